package command

import (
	"encoding/binary"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// Builder collects the operations of one batch and encodes them. It keeps references to the message bodies and copies each body
// once, in Finish; until then the caller must not modify them. A Builder is not safe for concurrent use.
type Builder struct {
	header  Header
	ops     []byte
	count   int
	bytes   int // total size of the bodies
	bodies  []pendingMessage
	callers []api.Caller    // indexed by caller number
	keys    []api.KeyHashes // reused

	combinesGroups bool
}

// pendingMessage is a message that Finish will write: its slot's origin, its encoded properties (head) and its body.
type pendingMessage struct {
	origin     uint64
	head, body []byte
}

// NewBuilder returns an empty builder, ready for Reset.
func NewBuilder() *Builder { return &Builder{} }

// Reset begins the next batch. The batch's time is set by Finish.
func (b *Builder) Reset(h Header) {
	clear(b.bodies)
	*b = Builder{
		header: h,
		ops:    b.ops[:0], bodies: b.bodies[:0], callers: b.callers[:0], keys: b.keys,
	}
}

// CombineGroups makes Add mark all group keys with api.GroupKey.Combinable, until the next Reset.
func (b *Builder) CombineGroups() { b.combinesGroups = true }

// Size returns the size that the batch would have if it were finished now.
func (b *Builder) Size() int {
	return headerSize + len(b.ops) + len(b.bodies)*slotSize + b.bytes
}

// Slots returns the number of bodies in the batch.
func (b *Builder) Slots() int { return len(b.bodies) }

// Ops returns the number of operations in the batch.
func (b *Builder) Ops() int { return b.count }

// Fits reports whether the batch has enough slots and bytes left for the call's messages. An empty batch accepts any call with up to
// api.MaxSlots bodies whose total size is below MaxBytes. The call's other fields are not counted: MaxBytes is far enough below the
// format's limit to leave room for them.
func (b *Builder) Fits(call api.Call) bool {
	bodies, size := api.BodiesIn(call), b.Size()
	for _, attributes := range api.AttributesIn(call) {
		size += 2 * attributes.Len() // a Publish stores its attributes twice
	}
	for _, body := range bodies {
		size += len(body) + slotSize + fixedBytes
	}
	return len(b.bodies)+len(bodies) <= api.MaxSlots && size <= MaxBytes
}

// Add appends an operation, which must fit, and returns the slot of its first body. The IDs and Sources of a Transfer must each be
// empty or as long as its Bodies. A Spread must have one id per body, and its shares may refer only to its own bodies.
func (b *Builder) Add(op Op) (first uint16) {
	if !b.Fits(op.Call) || !listsMatch(op.Call) {
		panic("BUG: operation does not fit into the batch")
	}
	first, op.N = uint16(len(b.bodies)), 0
	b.keys = appendKeys(b.keys[:0], api.AttributesIn(op.Call))
	if b.combinesGroups {
		for i := range b.keys {
			b.keys[i].Group = b.keys[i].Group.Combinable()
		}
	}
	op.Keys = b.keys
	b.write(&op)
	for i, body := range api.BodiesIn(op.Call) {
		p := propertiesOf(op.Call, i)
		m := pendingMessage{body: body}
		m.origin, m.head = p.encode(b.header.Level)
		b.bodies = append(b.bodies, m)
		b.bytes += len(m.head) + len(body)
	}
	return first
}

// AddStored appends an operation that was read from another batch, with its messages in their stored form. The batch must have
// enough free slots.
func (b *Builder) AddStored(op Op, messages []Stored) {
	op.N = len(messages)
	if len(b.bodies)+op.N > api.MaxSlots {
		panic("BUG: operation does not fit into the batch")
	}
	b.write(&op)
	for _, m := range messages {
		b.bodies = append(b.bodies, pendingMessage{origin: m.Origin, body: m.Body})
		b.bytes += len(m.Body)
	}
}

func (b *Builder) write(op *Op) {
	number := op.kindAt(b.header.Level)
	if number == 0 {
		panic("BUG: no log has such an operation")
	}
	f := codec.Writer(b.ops)
	if len(op.Borrowed) > 0 {
		f.Out = append(f.Out, borrowedPrefix)
		borrowedSlots(&f, &op.Borrowed)
	}
	if len(op.Keys) > 0 {
		f.Out = append(f.Out, keysPrefix)
		keyHashes(&f, &op.Keys)
	}
	b.writeKind(&f, number, op.By)
	codec.Uint(&f, &op.Shard)
	op.optionalFields(&f, number)
	op.fields(&f)
	b.ops = f.Out
	b.count++
}

// Finish encodes the batch, stamped with the given cluster time in Unix milliseconds. The caller owns the returned bytes, and may
// Reset the builder.
func (b *Builder) Finish(time int64) []byte { return b.Append(nil, time) }

// Append is like Finish, but reuses the memory of dst if it is large enough. dst must have length 0.
func (b *Builder) Append(dst []byte, time int64) []byte {
	d := slices.Grow(dst, b.Size())[:headerSize]
	d = append(d, b.ops...)
	offset := uint32(0)
	for i := range b.bodies {
		m, at := &b.bodies[i], len(d)
		length := uint32(len(m.head) + len(m.body))
		d = binary.LittleEndian.AppendUint32(d, offset)
		d = binary.LittleEndian.AppendUint32(d, length)
		d = binary.LittleEndian.AppendUint64(d, m.origin)
		d = binary.LittleEndian.AppendUint32(d, codec.UpdateChecksum(codec.UpdateChecksum(codec.Checksum(m.head), m.body), d[at:]))
		offset += length
	}
	check := codec.Checksum(d[headerSize:])
	b.header.Time = time
	b.writeHeader(d[:headerSize], check)
	for i := range b.bodies {
		d = append(append(d, b.bodies[i].head...), b.bodies[i].body...)
	}
	return d
}

func (b *Builder) writeHeader(h []byte, check uint32) {
	copy(h, magic)
	binary.LittleEndian.PutUint16(h[4:], version+uint16(b.header.Level))
	binary.LittleEndian.PutUint16(h[6:], uint16(len(b.bodies)))
	binary.LittleEndian.PutUint64(h[8:], b.header.Proposer)
	binary.LittleEndian.PutUint64(h[16:], b.header.Number)
	binary.LittleEndian.PutUint64(h[24:], uint64(b.header.Time))
	binary.LittleEndian.PutUint32(h[32:], uint32(b.count))
	binary.LittleEndian.PutUint32(h[36:], uint32(len(b.ops)))
	binary.LittleEndian.PutUint32(h[40:], uint32(b.bytes))
	binary.LittleEndian.PutUint32(h[44:], check)
	codec.PutChecksum(h)
}

// publicationSize returns an upper bound of the encoded size of p, or 0 for nil.
func publicationSize(p *api.Publication) int {
	if p == nil {
		return 0
	}
	n := len(p.RoutingKey) + 2*binary.MaxVarintLen64
	for _, tag := range p.Tags {
		n += len(tag) + binary.MaxVarintLen64
	}
	return n
}
