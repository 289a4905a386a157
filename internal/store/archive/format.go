package archive

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/store/segment"
)

// Ref identifies a message by the Raft entry and the slot in which it was first stored. It never changes.
type Ref struct {
	Index uint64
	Slot  uint16
}

func (r Ref) before(o Ref) bool { return r.Index < o.Index || r.Index == o.Index && r.Slot < o.Slot }

// Message is a message with its stored metadata.
type Message struct {
	Ref
	Origin uint64 // the original id if the message came from another shard, otherwise 0
	Time   int64  // send time, Unix milliseconds
	Body   []byte
}

// ID identifies the replica that owns a file.
type ID struct {
	Cluster uint64
	Set     uint16
	Replica uint64
}

func (id ID) String() string {
	return fmt.Sprintf("cluster %d, set %d, replica %d", id.Cluster, id.Set, id.Replica)
}

// Info describes a file in the manifest.
type Info struct {
	Number   uint64
	Lo, Hi   uint64 // raft indexes of its messages, [Lo, Hi)
	Messages uint64
	Bytes    int64  // of the bodies
	Size     int64  // of the file
	Sum      uint32 // checksum of the tail, which covers the file's contents; it detects a different file under this name
}

// Name returns the file's name.
func (i *Info) Name() string { return fmt.Sprintf("%010d%s", i.Number, Suffix) }

// Suffix is the suffix of the names of archive files.
const Suffix = ".arc"

const (
	headMagic = "cmqarch\n"
	tailMagic = "cmqatail"
	version   = 1
	headSize  = 64
	tailSize  = 64
	dirItem   = 24
	sumSize   = 4

	// blockMessages is the number of messages per index block. It is small, because a lookup of one message reads a whole block.
	blockMessages = 128
	// MaxMessages limits the messages of a file, and so the memory of a Writer. MaxBytes limits the total size of the bodies.
	MaxMessages = 1 << 18
	MaxBytes    = 1 << 31
)

var le = binary.LittleEndian

// encodeHead writes the header:
//
//	0   magic    "cmqarch\n"
//	8   version  u32
//	12  set      u16, then 2 zero bytes
//	16  cluster  u64
//	24  replica  u64
//	32  number   u64   also the file's name
//	40  zeros
//	60  crc32c   u32   of bytes 0 to 59
func encodeHead(id ID, number uint64) []byte {
	p := make([]byte, headSize)
	copy(p, headMagic)
	le.PutUint32(p[8:], version)
	le.PutUint16(p[12:], id.Set)
	le.PutUint64(p[16:], id.Cluster)
	le.PutUint64(p[24:], id.Replica)
	le.PutUint64(p[32:], number)
	codec.PutChecksum(p[:headSize])
	return p
}

func checkHead(path string, p []byte, id ID, number uint64) error {
	switch {
	case string(p[:8]) != headMagic:
		return damage(path, 0, "the file does not begin with the magic number of an archive file")
	case !codec.HasChecksum(p[:headSize]):
		return damage(path, 0, "the header's checksum is wrong")
	case le.Uint32(p[8:]) != version:
		return &segment.VersionError{File: path, Version: le.Uint32(p[8:]), Known: version}
	}
	have := ID{Set: le.Uint16(p[12:]), Cluster: le.Uint64(p[16:]), Replica: le.Uint64(p[24:])}
	switch {
	case have != id:
		return &segment.ForeignError{File: path, Have: have.String(), Want: id.String()}
	case le.Uint64(p[32:]) != number:
		return damage(path, 32, "the header says that this is file %d, which does not match the file name", le.Uint64(p[32:]))
	}
	return nil
}

// item is the index entry of one message.
type item struct {
	Ref
	off    int64
	length int
	origin uint64
	time   int64
	sum    uint32 // see sumOf
}

// sumOf returns the checksum of a message: the CRC32C of the body followed by index, slot, origin and time. So one message's body
// cannot be mistaken for another's.
func sumOf(m *Message) uint32 {
	var p [26]byte
	le.PutUint64(p[0:], m.Index)
	le.PutUint16(p[8:], m.Slot)
	le.PutUint64(p[10:], m.Origin)
	le.PutUint64(p[18:], uint64(m.Time))
	return codec.UpdateChecksum(codec.Checksum(m.Body), p[:])
}

// appendBlock encodes an index block. All fields except the checksums are varints:
//
//	n, n × { index - previous index, slot, offset, length, time - previous time (zigzag), origin, sum u32 }
//	crc32c  u32  of all preceding bytes
func appendBlock(b []byte, items []item) []byte {
	at := len(b)
	b = binary.AppendUvarint(b, uint64(len(items)))
	var index uint64
	var time int64
	for i := range items {
		it := &items[i]
		b = binary.AppendUvarint(b, it.Index-index)
		b = binary.AppendUvarint(b, uint64(it.Slot))
		b = binary.AppendUvarint(b, uint64(it.off))
		b = binary.AppendUvarint(b, uint64(it.length))
		b = binary.AppendVarint(b, it.time-time)
		b = binary.AppendUvarint(b, it.origin)
		b = le.AppendUint32(b, it.sum)
		index, time = it.Index, it.time
	}
	return codec.AppendChecksum(b, at)
}

// decodeBlock parses an index block whose bodies must lie within [headSize, end). It uses the memory of buffer, which
// may be nil. If the block is invalid, why gives the reason.
func decodeBlock(buffer []item, p []byte, end int64) (items []item, why string) {
	if !codec.HasChecksum(p) {
		return nil, "the checksum of an index block is wrong"
	}
	const inconsistent = "an index block is inconsistent"
	p = p[:len(p)-sumSize]
	n, at := binary.Uvarint(p)
	if at <= 0 {
		return nil, inconsistent
	}
	if n > blockMessages {
		return nil, "an index block is too long"
	}
	items = slices.Grow(buffer[:0], int(n))[:n]
	last := new(item)
	var fields [6]uint64
	for i := range items {
		at = readVarints(p, at, &fields)
		if at+sumSize > len(p) {
			return nil, inconsistent
		}
		it := &items[i]
		it.Index, it.Slot = last.Index+fields[0], uint16(fields[1])
		it.off, it.length = int64(fields[2]), int(fields[3])
		it.time = last.time + (int64(fields[4]>>1) ^ -int64(fields[4]&1))
		it.origin, it.sum = fields[5], le.Uint32(p[at:])
		inBodies := it.off >= headSize && it.off <= end && it.length >= 0 && int64(it.length) <= end-it.off
		if fields[1] > math.MaxUint16 || !inBodies || (i > 0 && !last.before(it.Ref)) {
			return nil, inconsistent
		}
		at += sumSize
		last = it
	}
	if at < len(p) {
		return nil, "an index block has extra bytes at its end"
	}
	return items, ""
}

// readVarints reads the varints of an item at an offset. It returns the next offset, or len(p) if one is malformed.
// The check after a restart spends much of its time here, so varints of up to four bytes are read without a loop.
func readVarints(p []byte, at int, fields *[6]uint64) int {
	for i := range fields {
		if at+4 > len(p) { // the item's checksum must follow
			return len(p)
		}
		switch w := uint64(le.Uint32(p[at : at+4])); {
		case w&0x80 == 0:
			fields[i] = w & 0x7f
			at++
		case w&0x8000 == 0:
			fields[i] = w&0x7f | w>>1&0x3f80
			at += 2
		case w&0x800000 == 0:
			fields[i] = w&0x7f | w>>1&0x3f80 | w>>2&0x1fc000
			at += 3
		case w&0x80000000 == 0:
			fields[i] = w&0x7f | w>>1&0x3f80 | w>>2&0x1fc000 | w>>3&0xfe00000
			at += 4
		default:
			v, n := binary.Uvarint(p[at:])
			if n <= 0 {
				return len(p)
			}
			fields[i] = v
			at += n
		}
	}
	return at
}

// block is the location of an index block. Its encoding in the directory is:
//
//	0   index   u64   of its first message
//	8   slot    u16, then 2 zero bytes
//	12  length  u32   bytes, checksum included
//	16  offset  u64
type block struct {
	first  Ref
	length int
	off    int64
}

func appendDir(b []byte, blocks []block) []byte {
	for _, k := range blocks {
		b = le.AppendUint64(b, k.first.Index)
		b = le.AppendUint16(b, k.first.Slot)
		b = le.AppendUint16(b, 0)
		b = le.AppendUint32(b, uint32(k.length))
		b = le.AppendUint64(b, uint64(k.off))
	}
	return b
}

func decodeDir(p []byte) []block {
	var blocks []block
	for ; len(p) >= dirItem; p = p[dirItem:] {
		blocks = append(blocks, block{
			first:  Ref{Index: le.Uint64(p), Slot: le.Uint16(p[8:])},
			length: int(le.Uint32(p[12:])), off: int64(le.Uint64(p[16:])),
		})
	}
	return blocks
}

// tail is the last 64 bytes of a file.
//
//	0   magic     "cmqatail"
//	8   lo        u64   lowest Raft index
//	16  hi        u64   highest Raft index + 1
//	24  messages  u64
//	32  bytes     u64   of the bodies; the blocks begin at 64 + bytes
//	40  dir       u64   offset of the directory, which extends to the tail
//	48  dirSum    u32   CRC32C of the directory
//	52  sums      u32   CRC32C of the checksums of all blocks, so files with different messages have different tails
//	56  zeros
//	60  crc32c    u32   of bytes 0 to 59
type tail struct {
	lo, hi, messages uint64
	bytes, dir       int64
	dirSum, sums     uint32
}

func (t *tail) encode() []byte {
	p := make([]byte, tailSize)
	copy(p, tailMagic)
	le.PutUint64(p[8:], t.lo)
	le.PutUint64(p[16:], t.hi)
	le.PutUint64(p[24:], t.messages)
	le.PutUint64(p[32:], uint64(t.bytes))
	le.PutUint64(p[40:], uint64(t.dir))
	le.PutUint32(p[48:], t.dirSum)
	le.PutUint32(p[52:], t.sums)
	codec.PutChecksum(p[:tailSize])
	return p
}

// decodeTail reads the tail of a file of this size.
func decodeTail(p []byte, size int64) (t tail, ok bool) {
	if string(p[:8]) != tailMagic || !codec.HasChecksum(p[:tailSize]) {
		return t, false
	}
	t = tail{
		lo: le.Uint64(p[8:]), hi: le.Uint64(p[16:]), messages: le.Uint64(p[24:]),
		bytes: int64(le.Uint64(p[32:])), dir: int64(le.Uint64(p[40:])), dirSum: le.Uint32(p[48:]), sums: le.Uint32(p[52:]),
	}
	end := size - tailSize
	return t, t.bytes >= 0 && t.bytes <= end && t.dir >= headSize+t.bytes && t.dir <= end && (end-t.dir)%dirItem == 0
}

func damage(path string, off int64, why string, args ...any) error {
	return &segment.DamageError{File: path, Offset: off, Why: fmt.Sprintf(why, args...),
		Fix: "the node fetches the file's messages from the other replicas of the set; if there are none, the messages are lost"}
}
