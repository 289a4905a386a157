package api

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"slices"
	"strings"
)

// Envelope is the content of the JSON object in which SNS delivers a published message.
type Envelope struct {
	MessageID string // the id that the publisher got
	TopicARN  string
	Subject   string
	Message   []byte
	Typed     []TypedAttribute // sorted by name
}

// EncodingAttribute marks a message that is in Base64 in its envelope, because JSON cannot carry its bytes. Only CMQ clients
// can publish a body that is not UTF-8. The SQS front end uses the same name.
const EncodingAttribute = "cmq.bodyEncoding"

// MayBeEnvelope is a fast test that also works on the beginning of a body, because an envelope begins with its type.
func MayBeEnvelope(body []byte) bool { return bytes.Contains(body, []byte(`"Notification"`)) }

// OpenEnvelope returns the content of a body that is an envelope, or nil. It goes by the form alone, so that it also opens
// envelopes that were imported from AWS or sent again from a file. It does not check the signature.
func OpenEnvelope(body []byte) *Envelope {
	if !MayBeEnvelope(body) {
		return nil
	}
	e := ParseEnvelope(body)
	if e == nil || e.TopicARN == "" || len(e.Message) == 0 {
		return nil
	}
	return e
}

// ParseEnvelope is like OpenEnvelope, but only the member Type is required.
func ParseEnvelope(body []byte) *Envelope {
	var raw struct {
		Type, MessageID, TopicARN, Subject, Message string
		MessageAttributes                           map[string]struct{ Type, Value string }
	}
	if json.Unmarshal(body, &raw) != nil || raw.Type != "Notification" {
		return nil
	}
	decoded := func(value string, isBase64 bool) []byte {
		if isBase64 {
			if exact, err := base64.StdEncoding.DecodeString(value); err == nil {
				return exact
			}
		}
		return []byte(value)
	}
	_, encoded := raw.MessageAttributes[EncodingAttribute]
	delete(raw.MessageAttributes, EncodingAttribute)
	e := &Envelope{MessageID: raw.MessageID, TopicARN: raw.TopicARN, Subject: raw.Subject, Message: decoded(raw.Message, encoded)}
	for name, a := range raw.MessageAttributes {
		typed := TypedAttribute{Name: name, Type: cmp.Or(a.Type, "String")}
		typed.Value = decoded(a.Value, typed.IsBinary())
		e.Typed = append(e.Typed, typed)
	}
	sortByName(e.Typed)
	return e
}

// contains reports whether the word occurs in what the publisher has sent, or is the whole message id or topic ARN. A short
// word would occur by chance in the other members, such as the signature.
func (e *Envelope) contains(word *wordSearch) bool {
	whole := string(word.lowered)
	return word.in(e.Message) || word.in([]byte(e.Subject)) ||
		strings.EqualFold(whole, e.MessageID) || strings.EqualFold(whole, e.TopicARN) ||
		slices.ContainsFunc(e.Typed, func(a TypedAttribute) bool { return word.in([]byte(a.Name)) || word.in(a.Value) })
}

// isEnvelopeWithout reports whether a body is an envelope that does not contain the word. Unlike OpenEnvelope, it accepts an
// empty message, which a publisher can choose for one protocol.
func isEnvelopeWithout(word *wordSearch, body []byte) bool {
	if len(word.lowered) == 0 || !MayBeEnvelope(body) {
		return false
	}
	e := ParseEnvelope(body)
	return e != nil && e.TopicARN != "" && !e.contains(word)
}

// AddTo returns the attributes of the message that carries the envelope, completed by the envelope's subject and attributes.
func (e *Envelope) AddTo(stored PackedAttributes) MessageAttributes {
	all := stored.Unpack()
	all.Subject = cmp.Or(all.Subject, e.Subject)
	all.AddMissing(e.Typed)
	return all
}

// hasAttribute reports whether an attribute has this name in any case, and this value unless that is nil. The subject counts
// as the attribute Subject.
func (e *Envelope) hasAttribute(name string, value *string) bool {
	matches := func(a TypedAttribute) bool {
		return strings.EqualFold(a.Name, name) && (value == nil || *value == a.Text())
	}
	subject := TypedAttribute{Name: "Subject", Type: "String", Value: []byte(e.Subject)}
	return slices.ContainsFunc(e.Typed, matches) || (e.Subject != "" && matches(subject))
}

// hasValue reports whether the published message has a value at a path, as in JSONPath.Matcher. The path may begin with the
// envelope's member Message.
func (e *Envelope) hasValue(steps []jsonStep, value *string) bool {
	viaMember := len(steps) > 1 && steps[0].name != nil && *steps[0].name == "Message"
	return hasValueAt(e.Message, steps, value) || (viaMember && hasValueAt(e.Message, steps[1:], value))
}
