package api

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"slices"

	"github.com/opencmq/cmq/internal/base/codec"
)

// PackedAttributes is MessageAttributes in its stored form, which only this file knows. Code that stores or moves a message carries it
// without decoding it, and so cannot lose a part of it. It is immutable. The zero value is a message without attributes.
//
// There are two forms. Attributes that are nothing but headers are an ASCII-only JSON object, sorted by name. All others
// are the byte entriesMarker, with which no JSON text begins, and then any number of entries:
//
//	name, type, value   each with its length as a varint
//
// An entry with an empty type is a field of MessageAttributes other than Typed, and is omitted if that field is empty. These entries come first.
// Only substitutionsEntry, which is no such field, comes last.
type PackedAttributes struct{ b []byte }

const entriesMarker = 0xff

// The names of entries.
const (
	senderEntry, groupEntry, dedupEntry, structureEntry, copyEntry = "s", "g", "d", "j", "c"

	scopeEntry         = "a" // from FeatureTopicDedup on
	priorityEntry      = "p" // its value is one byte
	sequenceEntry      = "n" // its value has 8 bytes, little endian, and it is the first entry
	substitutionsEntry = "v" // see substitutions.go; Unpack ignores it
)

// sequencePrefix is the start of attributes that have a Sequence: the marker, the entry's name, its empty type and its length.
const sequencePrefix = "\xff\x01" + sequenceEntry + "\x00\x08"

type textEntry struct {
	name  string
	value *string
}

func (m *MessageAttributes) textEntries() [8]textEntry {
	return [...]textEntry{
		{senderEntry, &m.Sender}, {groupEntry, &m.GroupID}, {"t", &m.TraceHeader}, {dedupEntry, &m.DedupID},
		{"u", &m.Subject}, {structureEntry, &m.Structure}, {copyEntry, &m.Copy}, {scopeEntry, &m.DedupScope},
	}
}

// PackedFrom is the inverse of Bytes. The result shares the bytes.
func PackedFrom(stored []byte) PackedAttributes { return PackedAttributes{stored} }

// Bytes returns the stored form, for the codecs of the log and of the network.
func (p PackedAttributes) Bytes() []byte { return p.b }

// Code encodes or decodes the attributes.
func (p *PackedAttributes) Code(f *codec.Form) { f.Bytes(&p.b) }

// MarshalText encodes the stored form as Base64, for calls between nodes and for the admin API. Clients get MessageFields instead.
func (p PackedAttributes) MarshalText() ([]byte, error) {
	return base64.StdEncoding.AppendEncode(nil, p.b), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (p *PackedAttributes) UnmarshalText(text []byte) (err error) {
	p.b, err = base64.StdEncoding.AppendDecode(nil, text)
	return err
}

// Len returns the size of the stored form.
func (p PackedAttributes) Len() int { return len(p.b) }

// IsZero reports whether the message has no attributes.
func (p PackedAttributes) IsZero() bool { return len(p.b) == 0 }

// OnlyHeaders reports whether the attributes are known to be nothing but headers.
func (p PackedAttributes) OnlyHeaders() bool { return len(p.b) == 0 || p.b[0] != entriesMarker }

// packHeaders returns the stored form of valid headers.
func packHeaders(headers map[string]string) PackedAttributes {
	return PackedAttributes{headersAsJSON(headers)}
}

// Pack returns the stored form. It chooses the older form if that can hold everything.
func (m *MessageAttributes) Pack() PackedAttributes {
	size := 0
	for _, entry := range m.textEntries() {
		size += len(*entry.value)
	}
	// Only strings can be headers. Checking that first saves building their map.
	onlyStrings := !slices.ContainsFunc(m.Typed, func(a TypedAttribute) bool { return a.Type != "String" })
	if size == 0 && m.Sequence == 0 && m.Priority == PriorityNormal && onlyStrings {
		if headers, complete := m.asHeaders(); complete {
			return packHeaders(headers)
		}
	}
	for _, a := range m.Typed {
		size += 8 + len(a.Name) + len(a.Type) + len(a.Value)
	}
	b := appendSequence(append(make([]byte, 0, 24+size), entriesMarker), m.Sequence)
	for _, entry := range m.textEntries() {
		if *entry.value != "" {
			b = codec.AppendText(codec.AppendText(codec.AppendText(b, entry.name), ""), *entry.value)
		}
	}
	if m.Priority != PriorityNormal {
		b = codec.AppendBytes(codec.AppendText(codec.AppendText(b, priorityEntry), ""), []byte{byte(m.Priority)})
	}
	return PackedAttributes{appendTyped(b, m.Typed)}
}

func appendTyped(b []byte, typed []TypedAttribute) []byte {
	for _, a := range typed {
		b = codec.AppendBytes(codec.AppendText(codec.AppendText(b, a.Name), a.Type), a.Value)
	}
	return b
}

// Unpack is the inverse of Pack. The values of the typed attributes may share the bytes of p.
func (p PackedAttributes) Unpack() (m MessageAttributes) {
	if p.OnlyHeaders() {
		for name, value := range p.HeaderMap() {
			m.Typed = append(m.Typed, TypedAttribute{Name: name, Type: "String", Value: []byte(value)})
		}
		sortByName(m.Typed)
		return m
	}
	m.Sequence = p.Sequence()
	for r := codec.NewReader(p.b[1:]); r.Len() > 0; {
		a := TypedAttribute{Name: r.Text(), Type: r.Text(), Value: r.Bytes()}
		if r.Bad() {
			break // not possible for the result of Pack
		}
		if a.Type != "" {
			m.Typed = append(m.Typed, a)
			continue
		}
		if a.Name == priorityEntry {
			m.Priority = decodePriority(a.Value)
		}
		for _, entry := range m.textEntries() {
			if entry.name == a.Name {
				*entry.value = string(a.Value)
			}
		}
	}
	return m
}

// HeaderMap returns the attributes that are valid as headers, or nil.
func (p PackedAttributes) HeaderMap() (headers map[string]string) {
	if !p.OnlyHeaders() {
		m := p.Unpack()
		headers, _ = m.asHeaders()
	} else if !p.IsZero() && json.Unmarshal(p.b, &headers) != nil {
		return nil // not possible for the result of Pack
	}
	return headers
}

// HeaderJSON returns the result of HeaderMap as an ASCII-only JSON object, or nil.
func (p PackedAttributes) HeaderJSON() []byte {
	if p.OnlyHeaders() {
		return p.b
	}
	return headersAsJSON(p.HeaderMap())
}

// mayHaveName reports false if no attribute has this name in any case. It is faster than HeaderMap.
func (p PackedAttributes) mayHaveName(name string) bool { return containsIgnoreCase(p.b, []byte(name)) }

// scanned is what can be read from the entries without allocation. Attributes in the older form give the zero value.
type scanned struct {
	group, dedup, copy []byte
	scope              []byte
	substitutions      []byte
	priority           Priority
	structured         bool
	typed, typedBytes  int // the number of typed attributes, and the size of their names, types and values
}

func (p PackedAttributes) scan() (s scanned) {
	if p.OnlyHeaders() {
		return s
	}
	for r := codec.NewReader(p.b[1:]); r.Len() > 0; {
		name, dataType, value := r.Bytes(), r.Bytes(), r.Bytes()
		switch {
		case r.Bad():
			return s
		case len(dataType) > 0:
			s.typed++
			s.typedBytes += len(name) + len(dataType) + len(value)
		case string(name) == groupEntry:
			s.group = value
		case string(name) == dedupEntry:
			s.dedup = value
		case string(name) == scopeEntry:
			s.scope = value
		case string(name) == copyEntry:
			s.copy = value
		case string(name) == substitutionsEntry:
			s.substitutions = value
		case string(name) == priorityEntry:
			s.priority = decodePriority(value)
		case string(name) == structureEntry:
			s.structured = true
		}
	}
	return s
}

// Scan returns the number of typed attributes, whether the message has a Structure, and whether it is a copy (see IsCopy). It does
// not allocate, and returns 0 for attributes that are OnlyHeaders.
func (p PackedAttributes) Scan() (typed int, structured, isCopy bool) {
	s := p.scan()
	return s.typed, s.structured, len(s.copy) > 0
}

func decodePriority(value []byte) Priority {
	if len(value) != 1 {
		return PriorityNormal
	}
	return Priority(value[0] % Priorities)
}

func appendSequence(b []byte, n uint64) []byte {
	if n == 0 {
		return b
	}
	return binary.LittleEndian.AppendUint64(append(b, sequencePrefix[1:]...), n)
}

// Sequence returns MessageAttributes.Sequence.
func (p PackedAttributes) Sequence() uint64 {
	if len(p.b) < len(sequencePrefix)+8 || string(p.b[:len(sequencePrefix)]) != sequencePrefix {
		return 0
	}
	return binary.LittleEndian.Uint64(p.b[len(sequencePrefix):])
}

// WithSequence returns the attributes with n as their Sequence.
func (p PackedAttributes) WithSequence(n uint64) PackedAttributes {
	if p.OnlyHeaders() || p.Sequence() != 0 {
		m := p.Unpack()
		m.Sequence = n
		return m.Pack()
	}
	b := append(make([]byte, 0, len(sequencePrefix)+8+len(p.b)), entriesMarker)
	return PackedAttributes{append(appendSequence(b, n), p.b[1:]...)}
}
