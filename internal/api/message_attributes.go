package api

import (
	"encoding/binary"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/opencmq/cmq/internal/base/codec"
)

// MessageAttributes is the data that an AWS client, or a client that uses MessageKeys, sends with a message beside its body. It is
// stored in place of the message's headers, from FeatureSQS on, so all code that stores or moves messages carries it without knowing
// it. Clients of CMQ's protocols see those attributes that are valid as headers: see HeaderJSON.
type MessageAttributes struct {
	Typed       []TypedAttribute // sorted by name
	Sender      string           // number of the user who sent the message
	TraceHeader string
	Subject     string // of a message that an SNS client has published
	// Structure is JSONStructure if the body is a JSON object with a text for each protocol, and is empty otherwise.
	Structure string
	// Sequence is the number that a FIFO topic has given the message, or 0. Only the leader of the topic's set writes it.
	Sequence uint64
	MessageKeys
}

// JSONStructure is the only value of MessageAttributes.Structure, as it is of SNS's parameter MessageStructure.
const JSONStructure = "json"

// TypedAttribute is an attribute that the sender has named.
type TypedAttribute struct {
	Name  string
	Type  string // String, Number or Binary, optionally followed by a period and a label
	Value []byte
}

// IsBinary reports whether the value is binary data instead of text.
func (a *TypedAttribute) IsBinary() bool { return strings.HasPrefix(a.Type, "Binary") }

// The stored form is the byte attributesMarker, with which no JSON text begins, and then any number of entries:
//
//	name, type, value   each with its length as a varint
//
// An entry with an empty type is one of the other fields of MessageAttributes, and is omitted if that field is empty. These
// entries come first.
const attributesMarker = 0xff

// The names of the entries for MessageKeys. The value of the priority is one byte.
const groupField, dedupField, priorityField = "g", "d", "p"

// structureField is the name of the entry for MessageAttributes.Structure.
const structureField = "j"

// sequenceField is the name of the entry for Sequence. Its value has 8 bytes, little endian, and it is the first entry.
const sequenceField = "n"

func (m *MessageAttributes) systemFields() [6]systemField {
	return [...]systemField{
		{"s", &m.Sender}, {groupField, &m.GroupID}, {"t", &m.TraceHeader}, {dedupField, &m.DedupID},
		{"u", &m.Subject}, {structureField, &m.Structure},
	}
}

type systemField struct {
	name  string
	value *string
}

// Encode returns the stored form, for the Headers of a call.
func (m *MessageAttributes) Encode() []byte {
	size := 24 + len(m.Sender) + len(m.GroupID) + len(m.DedupID) + len(m.TraceHeader) + len(m.Subject) + len(m.Structure)
	for _, a := range m.Typed {
		size += 8 + len(a.Name) + len(a.Type) + len(a.Value)
	}
	b := append(make([]byte, 0, size), attributesMarker)
	b = appendSequence(b, m.Sequence)
	for _, field := range m.systemFields() {
		if *field.value != "" {
			b = codec.AppendText(codec.AppendText(codec.AppendText(b, field.name), ""), *field.value)
		}
	}
	if m.Priority != PriorityNormal {
		b = codec.AppendBytes(codec.AppendText(codec.AppendText(b, priorityField), ""), []byte{byte(m.Priority)})
	}
	for _, a := range m.Typed {
		b = codec.AppendBytes(codec.AppendText(codec.AppendText(b, a.Name), a.Type), a.Value)
	}
	return b
}

// HasAttributes reports whether a message's stored headers are the result of MessageAttributes.Encode.
func HasAttributes(stored []byte) bool { return len(stored) > 0 && stored[0] == attributesMarker }

// DecodeAttributes reads the result of Encode. The values share the bytes of stored. Ordinary headers give the zero value.
func DecodeAttributes(stored []byte) (m MessageAttributes) {
	if !HasAttributes(stored) {
		return m
	}
	m.Sequence = SequenceOf(stored)
	for r := codec.NewReader(stored[1:]); r.Len() > 0; {
		a := TypedAttribute{Name: r.Text(), Type: r.Text(), Value: r.Bytes()}
		if r.Bad() {
			break // not possible for the result of Encode
		}
		if a.Type != "" {
			m.Typed = append(m.Typed, a)
			continue
		}
		if a.Name == priorityField {
			m.Priority = decodePriority(a.Value)
		}
		for _, field := range m.systemFields() {
			if field.name == a.Name {
				*field.value = string(a.Value)
			}
		}
	}
	return m
}

// AttributesOf is like DecodeAttributes, but returns ordinary headers as attributes of the type String.
func AttributesOf(stored []byte) (m MessageAttributes) {
	if HasAttributes(stored) {
		return DecodeAttributes(stored)
	}
	for name, value := range HeaderMap(stored) {
		m.Typed = append(m.Typed, TypedAttribute{Name: name, Type: "String", Value: []byte(value)})
	}
	slices.SortFunc(m.Typed, func(a, b TypedAttribute) int { return strings.Compare(a.Name, b.Name) })
	return m
}

// ScanAttributes returns the number of typed attributes in a message's stored headers, and whether the message has a Structure. It
// does not allocate. Ordinary headers are not counted.
func ScanAttributes(stored []byte) (typed int, structured bool) {
	if !HasAttributes(stored) {
		return 0, false
	}
	for r := codec.NewReader(stored[1:]); r.Len() > 0; {
		name, dataType, _ := r.Bytes(), r.Bytes(), r.Bytes()
		switch {
		case r.Bad():
			return typed, structured
		case len(dataType) > 0:
			typed++
		case string(name) == structureField:
			structured = true
		}
	}
	return typed, structured
}

// sequencePrefix is the start of stored attributes that have a Sequence: the marker, the entry's name, its empty type and its length.
const sequencePrefix = "\xff\x01" + sequenceField + "\x00\x08"

func appendSequence(b []byte, n uint64) []byte {
	if n == 0 {
		return b
	}
	return binary.LittleEndian.AppendUint64(append(b, sequencePrefix[1:]...), n)
}

// SequenceOf returns MessageAttributes.Sequence from a message's stored headers.
func SequenceOf(stored []byte) uint64 {
	if len(stored) < len(sequencePrefix)+8 || string(stored[:len(sequencePrefix)]) != sequencePrefix {
		return 0
	}
	return binary.LittleEndian.Uint64(stored[len(sequencePrefix):])
}

// WithSequence returns a copy of stored, which must be a result of Encode, with n as its Sequence.
func WithSequence(stored []byte, n uint64) []byte {
	rest := stored[1:]
	if SequenceOf(stored) != 0 {
		rest = stored[len(sequencePrefix)+8:]
	}
	b := append(make([]byte, 0, len(sequencePrefix)+8+len(rest)), attributesMarker)
	return append(appendSequence(b, n), rest...)
}

// TopicSequence returns the sequence number that a FIFO topic has given the message, or 0 for any other message.
func (m *Message) TopicSequence() uint64 { return SequenceOf(m.Headers) }

// asHeaders returns the text attributes that satisfy the rules for headers, or nil. If they exceed a limit together, or if names
// differ only in case, the attributes that come first are chosen.
func (m *MessageAttributes) asHeaders() (headers map[string]string) {
	size := 0
	for _, a := range m.Typed {
		n := len(a.Name) + len(a.Value)
		if a.IsBinary() || size+n > MaxHeaderBytes || len(headers) == MaxHeaders || !validHeader(a.Name) || !utf8.Valid(a.Value) {
			continue
		}
		value := string(a.Value)
		if _, taken := HeaderOf(headers, a.Name); taken || strings.ContainsFunc(value, isControl) {
			continue
		}
		if headers == nil {
			headers = make(map[string]string)
		}
		headers[a.Name], size = value, size+n
	}
	return headers
}

// WithHeaders returns a message's stored headers with edited, a result of ReadHeaders, in place of the headers that HeaderMap shows. The
// message keeps its keys and the attributes that are not valid as headers. An attribute whose value is unchanged keeps its type.
func WithHeaders(stored, edited []byte) []byte {
	if !HasAttributes(stored) {
		return edited
	}
	m, wanted := DecodeAttributes(stored), HeaderMap(edited)
	shown := m.asHeaders()
	m.Typed = slices.DeleteFunc(m.Typed, func(a TypedAttribute) bool {
		_, wasShown := shown[a.Name]
		value, isWanted := wanted[a.Name]
		return isWanted && value != string(a.Value) || wasShown && !isWanted
	})
	m.AddMissing(AttributesOf(edited).Typed)
	return m.Encode()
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

// HeaderJSON returns the headers that a client of CMQ's protocols sees, as the JSON object of ReadHeaders, or nil if there are none.
func HeaderJSON(stored []byte) []byte {
	if !HasAttributes(stored) {
		return stored
	}
	if headers := HeaderMap(stored); headers != nil {
		return ASCII(Payload(headers))
	}
	return nil
}
