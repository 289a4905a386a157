package notification

import (
	"encoding/json"
	"strings"

	"github.com/opencmq/cmq/internal/api"
)

// Text returns the text of a message for a subscription of any format. It is the body, unless the message was published with the
// MessageStructure json. The body is then a JSON object, and the text is the string under the name of the subscription's protocol, or
// under "default".
func Text(s *api.Subscription, m *api.Message) []byte {
	if _, structured := api.ScanAttributes(m.Headers); !structured {
		return m.Body
	}
	var members map[string]json.RawMessage
	if json.Unmarshal(m.Body, &members) != nil {
		return m.Body // the front end refuses such a message
	}
	for _, name := range []string{protocolName(s), "default"} {
		var text *string // stays nil for null
		if json.Unmarshal(members[name], &text) == nil && text != nil {
			return []byte(*text)
		}
	}
	return m.Body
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
