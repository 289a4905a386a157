package api

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"slices"
	"strconv"
)

// MessageFields is the text form of MessageAttributes, for CMQ's protocols and for files. An empty field is omitted.
type MessageFields struct {
	Headers    JSONText `json:"msgHeaders,omitempty"` // see ReadHeaders
	GroupID    string   `json:"groupId,omitempty"`
	DedupID    string   `json:"dedupId,omitempty"`
	Priority   string   `json:"priority,omitempty"`
	Attributes JSONText `json:"msgAttributes,omitempty"`       // all typed attributes; empty if Headers shows them exactly
	System     JSONText `json:"msgSystemAttributes,omitempty"` // SystemAttributes

	// The service sets these fields, and Pack ignores them.

	Sender        string `json:"sender,omitempty"`
	TopicSequence string `json:"topicSequence,omitempty"`
	UUID          string `json:"msgUuid,omitempty"` // Message.UUID, if the message has a Sender or a Copy
}

// MessageField is one of the MessageFields.
type MessageField struct {
	Name   string
	Value  *string
	IsJSON bool
}

// SentFields is the number of the fields, at the start of List, that a sender can set.
const SentFields = 6

// List lists the fields. Their order gives them their numbers in the TCP protocol, so it must not change.
func (f *MessageFields) List() [9]MessageField {
	return [...]MessageField{
		{"msgHeaders", (*string)(&f.Headers), true}, {"groupId", &f.GroupID, false}, {"dedupId", &f.DedupID, false}, {"priority", &f.Priority, false},
		{"msgAttributes", (*string)(&f.Attributes), true}, {"msgSystemAttributes", (*string)(&f.System), true},
		{"sender", &f.Sender, false}, {"topicSequence", &f.TopicSequence, false}, {"msgUuid", &f.UUID, false},
	}
}

// JSONText is a JSON value that is kept as text.
type JSONText string

// MarshalJSON implements json.Marshaler.
func (t JSONText) MarshalJSON() ([]byte, error) { return []byte(cmp.Or(t, "null")), nil }

// UnmarshalJSON implements json.Unmarshaler.
func (t *JSONText) UnmarshalJSON(text []byte) error {
	if string(text) != "null" {
		*t = JSONText(text)
	}
	return nil
}

// Fields returns the text form of the message's attributes. Only the UUID depends on the salt.
func (m *Message) Fields(salt IDSalt) MessageFields {
	if m.Attributes.OnlyHeaders() {
		return MessageFields{Headers: JSONText(m.Attributes.HeaderJSON())}
	}
	a := m.Attributes.Unpack()
	headers, complete := a.asHeaders()
	f := MessageFields{Headers: JSONText(headersAsJSON(headers)), GroupID: a.GroupID, DedupID: a.DedupID, Sender: a.Sender}
	if a.Priority != PriorityNormal {
		f.Priority = a.Priority.String()
	}
	if !complete {
		f.Attributes = JSONText(CompactJSON(a.Typed))
	}
	if a.SystemAttributes != (SystemAttributes{}) {
		f.System = JSONText(CompactJSON(a.SystemAttributes))
	}
	if a.Sequence != 0 {
		f.TopicSequence = strconv.FormatUint(a.Sequence, 10)
	}
	if a.Sender != "" || a.Copy != "" {
		f.UUID = m.UUID(salt)
	}
	return f
}

// Pack validates the fields that a sender can set, and returns them as attributes. It is the inverse of Message.Fields.
func (f *MessageFields) Pack() (headers PackedAttributes, refusal *Error) {
	if f.Headers != "" {
		headers, refusal = ReadHeaders([]byte(f.Headers))
	}
	if refusal != nil || *f == (MessageFields{Headers: f.Headers}) {
		return headers, refusal
	}
	m := headers.Unpack()
	m.GroupID, m.DedupID = f.GroupID, f.DedupID
	m.Priority, refusal = ParsePriority(f.Priority)
	refusal = cmp.Or(refusal, m.Check(), m.addTyped(f.Attributes), m.setSystem(f.System))
	if refusal != nil {
		return PackedAttributes{}, refusal
	}
	return m.Pack(), nil
}

// addTyped validates a JSON list of attributes, and merges it with the headers that m has. An attribute may repeat a header, and gives it its type.
func (m *MessageAttributes) addTyped(text JSONText) *Error {
	if text == "" {
		return nil
	}
	list, err := parseAttributes(text)
	if err != nil {
		return ErrAttributes("msgAttributes must be a JSON list of objects with name, type, and value or valueBase64: %.200v", err)
	}
	if len(list) > MaxAttributes {
		return ErrAttributes("msgAttributes has %d attributes; a message can have %d", len(list), MaxAttributes)
	}
	sortByName(list)
	for i, a := range list {
		if refusal := a.Check(); refusal != nil {
			return refusal
		}
		conflicts := func(header TypedAttribute) bool { return header.Name == a.Name && !bytes.Equal(header.Value, a.Value) }
		if i > 0 && list[i-1].Name == a.Name || slices.ContainsFunc(m.Typed, conflicts) {
			return ErrAttributes("the attribute %.64q has two values in msgAttributes and msgHeaders; remove one", a.Name)
		}
	}
	headers := m.Typed
	m.Typed = list
	m.AddMissing(headers)
	return nil
}

func (m *MessageAttributes) setSystem(text JSONText) *Error {
	if text == "" {
		return nil
	}
	var system SystemAttributes
	if err := unmarshalStrictly([]byte(text), &system); err != nil {
		return ErrAttributes("msgSystemAttributes must be a JSON object with AWSTraceHeader, Subject or MessageStructure: %.200v", err)
	}
	m.SystemAttributes = system
	return system.check()
}

// CompactJSON is Payload without the escapes for HTML, which could make a large attribute six times as long.
func CompactJSON(v any) []byte {
	text, err := jsonv2.Marshal(v, compactly)
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return text
}

var compactly = jsonv2.JoinOptions(json.DefaultOptionsV1(), jsontext.EscapeForHTML(false))

// unmarshalStrictly is json.Unmarshal that refuses an unknown member, whose value would be lost.
func unmarshalStrictly(text []byte, v any) error { return jsonv2.Unmarshal(text, v, strictly) }

var strictly = jsonv2.JoinOptions(json.DefaultOptionsV1(), jsonv2.RejectUnknownMembers(true))
