package trace

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sort"

	"github.com/opencmq/cmq/internal/base/codec"
)

// A file is written at once and never modified. Numbers are little endian. Each check is the CRC32C of the preceding bytes in its
// line:
//
//	blocks    each: length 4, block, check 4
//	table     pages: up to 512 × (offset of a block 4, key 4), check 4; ascending by key, then by offset
//	trailer   magic "cmqt" 4, version 4, offset of the table 4, last entry 8, kept until (Unix milliseconds) 8, check 4
//
// The file's name is the index after which it is valid. It is valid up to its last entry or the start of the next file, whichever
// comes first. Another replica's file can therefore fill any gap that it overlaps. A file without blocks means that no events of its
// entries remain. If its "kept until" time is still in the future, the events were dropped early to free space.
const (
	magic       = "cmqt"
	version     = 1
	trailerSize = 32
	checkSize   = 4
	pageRows    = 512
	rowSize     = 8
	pageSize    = pageRows*rowSize + checkSize
)

var errDamaged = errors.New("the message trace file is damaged, or has a format version that this program does not support")

// row is a row of the table: the key in the upper half, and the block's offset in the lower half.
type row uint64

func (r row) key() key       { return key(r >> 32) }
func (r row) offset() uint32 { return uint32(r) }

// draft is a file that is being assembled in memory.
type draft struct {
	Span
	until  int64
	blocks []byte
	rows   []row
}

// add appends a block, which must follow the previous blocks in log order.
func (d *draft) add(p *part) {
	d.To, d.until = p.To, max(d.until, p.until)
	if len(p.block) == 0 {
		return
	}
	var keys []key
	if err := decode(p.block, func(r *record) { keys = appendKeysOf(keys, &r.Event) }); err != nil {
		panic("BUG: a block in memory cannot be read")
	}
	slices.Sort(keys)
	at := len(d.blocks)
	for _, k := range slices.Compact(keys) {
		d.rows = append(d.rows, row(k)<<32|row(at))
	}
	d.blocks = codec.AppendChecksum(append(binary.LittleEndian.AppendUint32(d.blocks, uint32(len(p.block))), p.block...), at)
}

// encode returns the file's bytes. The draft must not be used afterwards.
func (d *draft) encode() []byte {
	b := d.blocks
	slices.Sort(d.rows)
	for page := range slices.Chunk(d.rows, pageRows) {
		at := len(b)
		for _, r := range page {
			b = binary.LittleEndian.AppendUint64(b, uint64(r))
		}
		b = codec.AppendChecksum(b, at)
	}
	at := len(b)
	b = binary.LittleEndian.AppendUint32(append(b, magic...), version)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(d.blocks)))
	b = binary.LittleEndian.AppendUint64(b, d.To)
	b = binary.LittleEndian.AppendUint64(b, uint64(d.until))
	return codec.AppendChecksum(b, at)
}

// parse verifies a whole file and returns it as a draft that can be extended. The draft's From is not set, because it is in the
// file's name.
func parse(data []byte) (*draft, error) {
	f, err := readTrailer(bytes.NewReader(data), int64(len(data)))
	if err != nil {
		return nil, err
	}
	d := &draft{To: f.last, until: f.until, blocks: data[:f.table:f.table]}
	for at := int64(0); at < f.table && f.err == nil; {
		at += 4 + int64(len(f.block(uint32(at)))) + checkSize
	}
	for i := range f.pages {
		d.rows = append(d.rows, f.page(i)...)
	}
	return d, f.err
}

// file reads a trace file. After the first error, all reads return nothing.
type file struct {
	from       io.ReaderAt
	table, end int64 // offsets of the table and of the trailer
	last       uint64
	until      int64
	pages      [][]row // cache of the pages read so far
	err        error
}

func readTrailer(from io.ReaderAt, size int64) (*file, error) {
	f := &file{from: from, end: size - trailerSize}
	if f.end < 0 {
		return nil, errDamaged
	}
	r := codec.NewReader(f.checked(f.end, trailerSize))
	if f.err != nil {
		return nil, f.err
	}
	known := string(r.Take(len(magic))) == magic && r.Uint32() == version
	f.table, f.last, f.until = int64(r.Uint32()), r.Uint64(), int64(r.Uint64())
	if !known || f.table > f.end {
		return nil, errDamaged
	}
	f.pages = make([][]row, (f.end-f.table+pageSize-1)/pageSize)
	return f, nil
}

// read reads n bytes; nil after an error.
func (f *file) read(at, n int64) []byte {
	if f.err == nil && at+n > f.end+trailerSize {
		f.err = errDamaged
	}
	if f.err != nil {
		return nil
	}
	b := make([]byte, n)
	if got, err := f.from.ReadAt(b, at); got < len(b) {
		f.err = fmt.Errorf("%w: %d bytes at %d: %w", errDamaged, n, at, err)
		return nil
	}
	return b
}

// checked reads n bytes that end with a checksum, and returns them without it. It returns nil after an error.
func (f *file) checked(at, n int64) []byte {
	b := f.read(at, n)
	if f.err == nil && (n < 2*checkSize || !codec.HasChecksum(b)) {
		f.err = errDamaged
	}
	if f.err != nil {
		return nil
	}
	return b[:n-checkSize]
}

func (f *file) block(offset uint32) []byte {
	length := codec.NewReader(f.read(int64(offset), 4))
	if b := f.checked(int64(offset), 4+int64(length.Uint32())+checkSize); b != nil {
		return b[4:]
	}
	return nil
}

func (f *file) page(i int) []row {
	if f.pages[i] == nil {
		at := f.table + int64(i)*pageSize
		b := f.checked(at, min(pageSize, f.end-at))
		f.pages[i] = make([]row, len(b)/rowSize)
		for k := range f.pages[i] {
			f.pages[i][k] = row(binary.LittleEndian.Uint64(b[k*rowSize:]))
		}
	}
	return f.pages[i]
}

// appendOffsets appends the offsets of the blocks listed under a key, starting at offset from.
func (f *file) appendOffsets(offsets []uint32, k key, from uint32) []uint32 {
	first := row(k)<<32 | row(from)
	i := sort.Search(len(f.pages), func(i int) bool {
		page := f.page(i)
		return len(page) == 0 || page[len(page)-1] >= first
	})
	for ; i < len(f.pages); i++ {
		at, _ := slices.BinarySearch(f.page(i), first)
		for _, r := range f.page(i)[at:] {
			if r.key() != k {
				return offsets
			}
			offsets = append(offsets, r.offset())
		}
	}
	return offsets
}
