package notification

import (
	"bytes"
	"encoding/json"
	"strings"

	"github.com/opencmq/cmq/internal/api"
)

// Text returns the text of a message for a subscription of any format. It is the body, unless the message was published with the
// MessageStructure json. The body is then a JSON object, and the text is the string under the name of the subscription's protocol, or
// under "default".
func Text(s *api.Subscription, m *api.Message) []byte {
	if _, structured, _ := m.Attributes.Scan(); !structured {
		return m.Body
	}
	for _, name := range []string{protocolName(s), "default"} {
		if text, found := Member(m.Body, name); found {
			return []byte(text)
		}
	}
	return m.Body // the front end refuses such a message
}

// Member returns the string that a JSON object has under a name. If the name occurs twice, the last one counts. Unlike json.Unmarshal, it
// takes no memory for the other members, of which a message can have a hundred thousand.
func Member(object []byte, name string) (text string, found bool) {
	if !json.Valid(object) || bytes.TrimSpace(object)[0] != '{' {
		return "", false
	}
	var value []byte
	depth, isName, wanted := 0, true, false
	for i := 0; i < len(object); i++ {
		switch object[i] {
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		case ',':
			isName = depth == 1
		case '"':
			literal := stringAt(object[i:])
			i += len(literal) - 1
			if isName {
				isName, wanted = false, isLiteralOf(literal, name)
				if wanted {
					value = nil
				}
			} else if depth == 1 && wanted {
				value = literal
			}
		}
	}
	found = value != nil && json.Unmarshal(value, &text) == nil
	return text, found
}

// stringAt returns the JSON string with which valid JSON text begins.
func stringAt(text []byte) []byte {
	end := 1
	for ; text[end] != '"'; end++ {
		if text[end] == '\\' {
			end++
		}
	}
	return text[:end+1]
}

// isLiteralOf reports whether a JSON string stands for name, which must consist of ASCII letters and hyphens.
func isLiteralOf(literal []byte, name string) bool {
	if !bytes.Contains(literal, []byte(`\u`)) {
		return string(literal[1:len(literal)-1]) == name
	}
	var text string
	return json.Unmarshal(literal, &text) == nil && text == name
}

// protocolName returns the name that SNS has for the subscription's protocol.
func protocolName(s *api.Subscription) string {
	const https = "https"
	switch s.Protocol {
	case api.ProtocolQueue:
		return "sqs"
	case api.ProtocolMail:
		if s.Format == api.FormatSNS {
			return "email-json"
		}
		return "email"
	case api.ProtocolSMS:
		return "sms"
	case api.ProtocolFunction:
		return "lambda"
	}
	if scheme, _, _ := strings.Cut(s.Endpoint, ":"); strings.EqualFold(scheme, https) {
		return https
	}
	return "http"
}

// HasDefaultText reports whether a body is valid with the MessageStructure json.
func HasDefaultText(body []byte) bool {
	_, found := Member(body, "default")
	return found
}
