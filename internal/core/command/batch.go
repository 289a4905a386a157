package command

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// The format of a batch. Numbers are little endian; offsets and sizes are in bytes:
//
//	 0  magic "cmqb"          4
//	 4  version               2   4 plus the feature level at which the batch was written
//	 6  slots                 2   number of bodies, up to api.MaxSlots
//	 8  proposer              8   node that built the batch
//	16  number                8   the proposer's own counter
//	24  time                  8   cluster time in Unix milliseconds
//	32  operations            4   number of operations
//	36  length of operations  4   in bytes
//	40  length of bodies      4   in bytes
//	44  check of the rest     4   CRC32C of operations and slot table
//	48  check of the header   4   CRC32C of bytes 0 to 47
//	52  operations            see fields.go
//	 …  slot table            20 for each body:
//	                           0  offset among the bodies  4
//	                           4  length                   4
//	                           8  origin                   8   id or properties of the message, see properties.go
//	                          16  check                    4   CRC32C of body, then bytes 0 to 15
//	 …  bodies
//
// The checks are split so that one message can be read and verified without reading its batch.
const (
	magic      = "cmqb"
	version    = 4 // the version field minus the feature level; level 0 never existed
	headerSize = 52
	slotSize   = 20
)

// MaxBytes is the maximum size of a batch. Its length fields have 32 bits, and real batches are far smaller.
const MaxBytes = 1 << 30

// The errors for a batch that cannot be used. After either, the replica must stop applying the log.
var (
	ErrDamaged = errors.New("batch is damaged")
	ErrVersion = errors.New("a batch of commands in the log has a feature level or an operation that this version of cmq does not know")
)

// Header identifies the node that built a batch, and carries the batch's time.
type Header struct {
	Level    api.SetLevel // feature level of the encoding; the broker's state decides which level's rules apply
	Proposer uint64       // node that built the batch
	Number   uint64       // the proposer's counter, by which it recognizes its own batches
	Time     int64        // cluster time, Unix milliseconds
}

// Batch is a parsed batch. It refers to the bytes it was parsed from.
type Batch struct {
	Header
	Count  int // operations
	Slots  int // bodies
	ops    []byte
	table  []byte
	bodies []byte
	reader *Reader

	isChange    bool // its operations borrow from a SharedBatch, and not from each other
	sharedSlots int  // of that SharedBatch
}

// Reader parses batches one after another and reuses the memory of their operations.
type Reader struct {
	calls    [2][len(kinds)]api.Call // one reusable call per kind, without and with hasTags; allocated at first use
	callers  []api.Caller            // indexed by caller number
	keys     []api.KeyHashes         // of the operation read last
	borrowed []uint16                // likewise
}

// Parse parses one batch with a new Reader.
func Parse(data []byte) (Batch, error) { return new(Reader).Parse(data) }

// Parse verifies the structure, the checksums and every operation of a batch. It does not verify the message bodies.
func (r *Reader) Parse(data []byte) (Batch, error) { return r.parse(data, false, 0) }

// ParseChange is Parse for a change from another set. Its operations may borrow only the slots of its SharedBatch, of
// which there are sharedSlots.
func (r *Reader) ParseChange(data []byte, sharedSlots int) (Batch, error) {
	return r.parse(data, true, sharedSlots)
}

func (r *Reader) parse(data []byte, isChange bool, sharedSlots int) (Batch, error) {
	b, err := parseHeader(data)
	if err != nil {
		return Batch{}, err
	}
	b.reader = r
	b.isChange = isChange
	b.sharedSlots = sharedSlots
	if codec.Checksum(data[headerSize:headerSize+len(b.ops)+len(b.table)]) != binary.LittleEndian.Uint32(data[44:]) {
		return Batch{}, fmt.Errorf("%w: checksum of the operations", ErrDamaged)
	}
	if err := b.check(); err != nil {
		return Batch{}, err
	}
	return b, nil
}

// parseHeader reads the header and splits data into the operations, the slot table and the bodies.
func parseHeader(data []byte) (Batch, error) {
	b, l, err := readHeader(data, int64(len(data)))
	if err != nil {
		return Batch{}, err
	}
	b.ops, b.table, b.bodies = data[headerSize:l.table:l.table], data[l.table:l.bodies:l.bodies], data[l.bodies:]
	return b, nil
}

// layout holds the offsets at which the slot table and the bodies begin.
type layout struct{ table, bodies int64 }

// readHeader reads the header of a batch that is size bytes long. If it succeeds, all parts of the batch lie within size.
func readHeader(h []byte, size int64) (b Batch, l layout, err error) {
	if len(h) < headerSize {
		return b, l, fmt.Errorf("%w: %d bytes", ErrDamaged, len(h))
	}
	h = h[:headerSize]
	if string(h[:4]) != magic {
		return b, l, fmt.Errorf("%w: begins with %q", ErrDamaged, h[:4])
	}
	level := api.SetLevel(binary.LittleEndian.Uint16(h[4:]) - version)
	if level < api.FirstLevel || level > api.NewestLevel {
		return b, l, fmt.Errorf("%w: level %d", ErrVersion, level)
	}
	if !codec.HasChecksum(h) {
		return b, l, fmt.Errorf("%w: checksum of the header", ErrDamaged)
	}
	b = Batch{
		Level:    level,
		Proposer: binary.LittleEndian.Uint64(h[8:]),
		Number:   binary.LittleEndian.Uint64(h[16:]),
		Time:     int64(binary.LittleEndian.Uint64(h[24:])),
		Slots:    int(binary.LittleEndian.Uint16(h[6:])),
		Count:    int(binary.LittleEndian.Uint32(h[32:])),
	}
	l.table = headerSize + int64(binary.LittleEndian.Uint32(h[36:]))
	l.bodies = l.table + int64(b.Slots)*slotSize
	if b.Slots > api.MaxSlots || l.bodies+int64(binary.LittleEndian.Uint32(h[40:])) != size {
		return b, l, fmt.Errorf("%w: the lengths of the batch's parts do not add up to its size", ErrDamaged)
	}
	return b, l, nil
}

// check decodes all operations once, so that a later iteration with Ops cannot fail.
func (b *Batch) check() error {
	var op Op
	it := b.Ops()
	n := 0
	for it.Next(&op) {
		n++
		limit := it.slot
		if b.isChange {
			limit = b.sharedSlots
		}
		if len(op.Borrowed) > 0 && !op.borrowsValidSlots(limit) {
			return fmt.Errorf("%w: borrowed slots", ErrDamaged)
		}
	}
	switch {
	case it.unknown:
		return fmt.Errorf("%w: operation kind %d", ErrVersion, it.kind)
	case it.f.Bad() || n != b.Count || it.slot != b.Slots:
		return fmt.Errorf("%w: operations", ErrDamaged)
	}
	return nil
}

// Ops returns an iterator over the operations of the batch, in order.
func (b *Batch) Ops() Ops { return Ops{f: codec.FormOf(b.ops), reader: b.reader} }

// Ops is an iterator over the operations of a batch.
type Ops struct {
	f       codec.Form
	reader  *Reader
	callers int // number of callers read so far
	slot    int
	kind    byte // of the operation read last
	unknown bool // this program does not know that kind
}

// Next reads the next operation and reports whether there was one.
func (o *Ops) Next(op *Op) bool {
	if o.f.Len() == 0 {
		return false
	}
	first, keys := o.f.Byte(), []api.KeyHashes(nil)
	var borrowed []uint16
	if first == borrowedPrefix {
		borrowedSlots(&o.f, &o.reader.borrowed)
		if o.f.Bad() {
			return false
		}
		borrowed = o.reader.borrowed
		first = o.f.Byte()
	}
	if first == keysPrefix {
		keyHashes(&o.f, &o.reader.keys)
		first, keys = o.f.Byte(), o.reader.keys
	}
	o.kind = first &^ (hasCaller | hasTags)
	if o.kind == 0 || int(o.kind) >= len(kinds) {
		o.unknown = true
		return false
	}
	call := &o.reader.calls[(first&hasTags)/hasTags][o.kind]
	if *call == nil {
		*call = kinds[o.kind].new()
	}
	*op = Op{Call: *call, First: uint16(o.slot), Borrowed: borrowed, Keys: keys}
	if first&hasCaller != 0 {
		op.By = o.readCaller()
	}
	codec.Uint(&o.f, &op.Shard)
	op.optionalFields(&o.f, first&^hasCaller)
	op.fields(&o.f)
	if !op.decodedListsMatch() || len(keys) != 0 && len(keys) != op.N {
		o.f.Fail()
	}
	if len(borrowed) > 0 {
		op.First = borrowed[0]
	} else {
		o.slot += op.N
	}
	return !o.f.Bad()
}
