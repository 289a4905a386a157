package api

import (
	"cmp"
	"unicode/utf8"
)

// MessageRecord is a whole message as one JSON object. Every command and page that writes messages out embeds it, and cmq send reads it
// back, so a field of MessageFields needs no code in any of them.
type MessageRecord struct {
	ID    string `json:"msgId"`
	Body  string `json:"msgBody"`
	Exact []byte `json:"msgBodyBase64,omitempty"` // if the body is not UTF-8
	MessageFields
	// PublishedID is the id that the publisher got, if a topic has delivered the message to its queue. The copy has a UUID of its own.
	PublishedID string `json:"publishedMsgId,omitempty"`
	// Released versions of cmq send refuse unknown members. They ignore _state, because they take it for the member state.
	Written RecordState `json:"_state,omitempty"`
}

// NewMessageRecord returns the record of a message.
func NewMessageRecord(id, body string, fields MessageFields) MessageRecord {
	r := MessageRecord{ID: id, Body: body, MessageFields: fields, Written: recordStateOf(&fields)}
	if !utf8.ValidString(body) {
		r.Exact = []byte(body)
	}
	salt := SaltIn(fields.UUID)
	if n, _ := ParseMsgID(id); fields.UUID != "" && fields.UUID != n.UUID(salt) && fields.UUID != n.TopicUUID(salt) {
		r.PublishedID = id
		if fields.Sender != "" {
			r.PublishedID = n.TopicUUID(salt)
		}
	}
	return r
}

// Record returns the record of a stored message.
func (m *Message) Record(salt IDSalt) MessageRecord {
	return NewMessageRecord(m.ID.String(), string(m.Body), m.Fields(salt))
}

// SenderID returns the id in the form in which the message's sender got it.
func (r *MessageRecord) SenderID() string {
	return cmp.Or(r.PublishedID, r.UUID, r.ID)
}
