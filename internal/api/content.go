package api

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Content is a message as its sender wrote it. It is the one model of a message, of which each protocol and each tool shows a view.
// Front ends convert to and from it. The layers below them carry the body, and the rest as PackedAttributes.
type Content struct {
	Body []byte
	MessageAttributes
}

// MessageAttributes is everything in a message but its body. A new field must be added to the stored form (PackedAttributes), to the
// text form (MessageFields) and to the SDK. TestEveryFieldIsCarried, in this package and in the SDK, fails until it is.
type MessageAttributes struct {
	Typed []TypedAttribute // sorted by name; a header is an attribute of the type String
	SystemAttributes
	MessageKeys

	// The service sets these fields. A client cannot, so its copy of a message does not have the values of the original.

	Sender   string // number of the user who sent the message through SQS or SNS
	Sequence uint64 // the number that a FIFO topic has given the message, or 0; only the leader of the topic's set writes it
	Copy     string // gives each queue's copy of a published message its own UUID; see SharedCopy
}

// SystemAttributes are the attributes that a sender may set and whose meaning the service defines.
type SystemAttributes struct {
	TraceHeader string `json:"AWSTraceHeader,omitempty"`
	Subject     string `json:"Subject,omitempty"` // of a published message
	// Structure is JSONStructure if the body is a JSON object with a text for each protocol, and is empty otherwise.
	Structure string `json:"MessageStructure,omitempty"`
}

// JSONStructure is the only value of SystemAttributes.Structure, as it is of SNS's parameter MessageStructure.
const JSONStructure = "json"

// Limits of SystemAttributes.
const (
	MaxTraceHeader = 4 << 10 // bytes; they do not count towards the size of the message
	MaxSubject     = 100     // characters
)

// ValidSubject reports whether a text may be the subject of a message.
func ValidSubject(subject string) bool {
	return subject != "" && utf8.RuneCountInString(subject) <= MaxSubject && utf8.ValidString(subject) && !strings.ContainsFunc(subject, unicode.IsControl)
}

func (s *SystemAttributes) check() *Error {
	switch {
	case len(s.TraceHeader) > MaxTraceHeader || !validInXML(s.TraceHeader):
		return ErrAttributes("AWSTraceHeader must be text of at most 4096 bytes")
	case s.Subject != "" && !ValidSubject(s.Subject):
		return ErrAttributes("Subject must have at most 100 characters, and no control characters")
	case s.Structure != "" && s.Structure != JSONStructure:
		return ErrAttributes("MessageStructure must be json, or be omitted")
	}
	return nil
}

// AddMissing adds those attributes whose names m does not have yet.
func (m *MessageAttributes) AddMissing(attributes []TypedAttribute) {
	for _, a := range attributes {
		i, found := slices.BinarySearchFunc(m.Typed, a.Name, func(b TypedAttribute, name string) int { return strings.Compare(b.Name, name) })
		if !found {
			m.Typed = slices.Insert(m.Typed, i, a)
		}
	}
}

func sortByName(list []TypedAttribute) {
	slices.SortStableFunc(list, func(a, b TypedAttribute) int { return strings.Compare(a.Name, b.Name) })
}

// Content returns the body and the attributes of a stored message.
func (m *Message) Content() Content { return Content{m.Body, m.Attributes.Unpack()} }

// UUID returns the id under which AWS clients know a stored message. All code that shows this id must call it.
func (m *Message) UUID(salt IDSalt) string {
	if m.Publication != nil {
		return m.ID.TopicUUID(salt)
	}
	if uuid := m.ID.copyUUID(salt, string(m.Attributes.scan().copy)); uuid != "" {
		return uuid
	}
	return m.ID.UUID(salt)
}

// TopicSequence returns the sequence number that a FIFO topic has given the message, or 0 for any other message.
func (m *Message) TopicSequence() uint64 { return m.Attributes.Sequence() }

// Add appends a message to the call.
func (s *Send) Add(c Content) { appendContent(&s.Bodies, &s.Attributes, &c) }

// Add appends a message to the call.
func (p *Publish) Add(c Content) { appendContent(&p.Bodies, &p.Attributes, &c) }

// appendContent appends a message to the lists of a call. The list of attributes stays empty until a message has some.
func appendContent(bodies *[][]byte, attributes *[]PackedAttributes, c *Content) {
	if packed := c.Pack(); !packed.IsZero() || len(*attributes) > 0 {
		*attributes = slices.Grow(*attributes, cap(*bodies)-len(*attributes))
		*attributes = append(*attributes, make([]PackedAttributes, len(*bodies)-len(*attributes))...)
		*attributes = append(*attributes, packed)
	}
	*bodies = append(*bodies, c.Body)
}

// AttributesIn returns the attributes of the messages in a call: an empty list, or one item for each message.
func AttributesIn(call Call) []PackedAttributes {
	switch c := call.(type) {
	case *Send:
		return c.Attributes
	case *Prepare:
		return c.Attributes
	case *Publish:
		return c.Attributes
	case *Transfer:
		return c.Attributes
	case *Spread:
		return c.Attributes
	case *ChangeDelay:
		return c.Attributes
	case *ReplayPage:
		return c.Attributes
	}
	return nil
}

// ListAttributes lists the attributes of messages in the form that calls use. It returns nil if no message has any.
func ListAttributes(messages []Message) (list []PackedAttributes) {
	for i := range messages {
		if !messages[i].Attributes.IsZero() && list == nil {
			list = make([]PackedAttributes, len(messages))
		}
		if list != nil {
			list[i] = messages[i].Attributes
		}
	}
	return list
}

// freeAttributeBytes is the size up to which typed attributes do not count towards the size of a message. All valid headers fit in it.
const freeAttributeBytes = MaxHeaderBytes + MaxHeaders*len("String")

// MessageSize returns the size of a message for the comparison with the limits of queues, topics and batches.
func MessageSize(body []byte, attributes PackedAttributes) int {
	if size := attributes.scan().typedBytes; size > freeAttributeBytes {
		return len(body) + size
	}
	return len(body)
}

// LargestMessage returns the highest MessageSize of the messages in a Send, Prepare or Publish.
func LargestMessage(call Call) (size int) {
	attributes := AttributesIn(call)
	for i, body := range BodiesIn(call) {
		size = max(size, len(body))
		if i < len(attributes) && attributes[i].Len() > freeAttributeBytes {
			size = max(size, MessageSize(body, attributes[i]))
		}
	}
	return size
}

// DuplicateIndexes returns the indexes of the messages that a Send or a Publish did not store, because they were duplicates.
func (r *Reply) DuplicateIndexes() (indexes []int) {
	switch int(r.Duplicates) {
	case 0:
	case len(r.IDs):
		for i := range r.IDs {
			indexes = append(indexes, i)
		}
	default:
		indexes, _ = ReadPayload[[]int](r.Payload)
	}
	return indexes
}
