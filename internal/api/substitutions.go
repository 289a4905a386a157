package api

import (
	"bytes"
	"encoding/binary"

	"github.com/opencmq/cmq/internal/base/codec"
)

// The queues of a topic may get bodies that differ only in one short text, such as a link that names the subscription. They
// still share one stored message. Its body has a placeholder, and its attributes end with the entry substitutionsEntry,
// whose value is, with numbers little endian:
//
//	0  offset  4  of the placeholder in the body
//	4  size    1  of the placeholder, and of each text
//	5  rows       for each queue: its id in 8 bytes, and its text
//
// A text may be a secret of its queue. So every read from a queue calls Substitute, and only the store has the other queues' texts.
const substitutionsHead = 5

// Substitution is the text that replaces the placeholder for one queue.
type Substitution struct {
	Queue QueueID
	Text  string
}

// WithSubstitutions returns the attributes of a message that has a placeholder at this offset. There must be at least one substitution, and all
// texts must have the same size of at most 255 bytes.
func (p PackedAttributes) WithSubstitutions(offset int, substitutions []Substitution) PackedAttributes {
	size := len(substitutions[0].Text)
	table := make([]byte, 0, substitutionsHead+len(substitutions)*(8+size))
	table = append(binary.LittleEndian.AppendUint32(table, uint32(offset)), byte(size))
	for _, v := range substitutions {
		table = append(binary.LittleEndian.AppendUint64(table, uint64(v.Queue)), v.Text...)
	}
	b := bytes.Clone(p.b)
	if p.OnlyHeaders() {
		b = appendTyped([]byte{entriesMarker}, p.Unpack().Typed)
	}
	return PackedAttributes{codec.AppendBytes(codec.AppendText(codec.AppendText(b, substitutionsEntry), ""), table)}
}

// SubstitutionBytes returns the size of the substitutions in the attributes, or 0 if there are none.
func (p PackedAttributes) SubstitutionBytes() int { return len(p.scan().substitutions) }

// Substitute gives a stored message the body that it has in a queue, and removes the substitutions from its attributes. It does not
// modify the bytes of the stored body, which other readers may share.
func (m *Message) Substitute(queue QueueID) {
	table := m.Attributes.scan().substitutions
	if len(table) < substitutionsHead {
		return
	}
	attributes := m.Attributes.Unpack()
	m.Attributes = attributes.Pack()
	offset, size := uint64(binary.LittleEndian.Uint32(table)), int(table[4])
	for rows := table[substitutionsHead:]; len(rows) >= 8+size && offset < uint64(len(m.Body)); rows = rows[8+size:] {
		if QueueID(binary.LittleEndian.Uint64(rows)) == queue {
			m.Body = bytes.Clone(m.Body)
			copy(m.Body[offset:], rows[8:8+size])
			return
		}
	}
}
