package queue

import (
	"encoding/binary"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// recentIDs remembers a value for each id, in the order of arrival, until the caller drops the oldest. Entries never change, so a
// copy shares them. The methods that only read treat nil as empty, and a shard keeps no empty table.
type recentIDs struct {
	chunks  [][]recentID // all but the last have idsPerChunk entries
	dropped int          // entries at the start of the first chunk that are gone
	n       int

	// index maps the first half of an id to the number of its newest entry. It is nil until it is needed. If two ids have the same
	// first half, which has a chance of 1 in 10^13 for a send to a full table, the older id is not recognized again.
	index map[uint64]uint32
	first uint32 // number of the oldest entry; the numbers wrap around
}

type recentID struct {
	id    api.DedupHash
	at    int64
	value [2]uint64
}

const idsPerChunk = 1024

func (t *recentIDs) len() int {
	if t == nil {
		return 0
	}
	return t.n
}

// entry returns the i-th oldest entry.
func (t *recentIDs) entry(i int) *recentID {
	i += t.dropped
	return &t.chunks[i/idsPerChunk][i%idsPerChunk]
}

// find returns the newest entry of an id if it was added after the given time, or nil.
func (t *recentIDs) find(id api.DedupHash, after int64) *recentID {
	if t == nil {
		return nil
	}
	if t.index == nil {
		t.index = make(map[uint64]uint32, t.n)
		for i := range t.n {
			t.index[t.entry(i).id[0]] = t.first + uint32(i)
		}
	}
	if number, found := t.index[id[0]]; found {
		if e := t.entry(int(number - t.first)); e.id == id && e.at > after {
			return e
		}
	}
	return nil
}

// with appends an entry and returns the table. t may be nil.
func (t *recentIDs) with(e recentID) *recentIDs {
	if t == nil {
		t = new(recentIDs)
	}
	last := len(t.chunks) - 1
	switch {
	case last < 0:
		t.chunks = append(t.chunks, []recentID{e})
	case len(t.chunks[last]) == idsPerChunk:
		t.chunks = append(t.chunks, append(make([]recentID, 0, idsPerChunk), e))
	default:
		t.chunks[last] = append(t.chunks[last], e)
	}
	if t.index != nil {
		t.index[e.id[0]] = t.first + uint32(t.n)
	}
	t.n++
	return t
}

// without drops up to limit of the oldest entries, as far as they were added at or before the given time. It returns the table, or
// nil if the table is empty. t may be nil.
func (t *recentIDs) without(upTo int64, limit int) *recentIDs {
	for ; t.len() > 0 && limit > 0 && t.entry(0).at <= upTo; limit-- {
		if key := t.entry(0).id[0]; t.index[key] == t.first {
			delete(t.index, key)
		}
		t.first, t.n, t.dropped = t.first+1, t.n-1, t.dropped+1
		if t.dropped == idsPerChunk {
			t.chunks[0] = nil
			t.chunks, t.dropped = t.chunks[1:], 0
		}
	}
	if t.len() == 0 {
		return nil
	}
	return t
}

// copy returns a copy that another goroutine may read. t may be nil.
func (t *recentIDs) copy() *recentIDs {
	if t == nil {
		return nil
	}
	return &recentIDs{chunks: slices.Clone(t.chunks), dropped: t.dropped, n: t.n}
}

// recentIDBytes is the approximate size of an entry in the snapshot.
const recentIDBytes = 20

// append appends the table to a snapshot:
//
//	n, n × (id (16 bytes), then the time and both values, each as the signed difference from the previous entry)
func (t *recentIDs) append(b []byte) []byte {
	b = appendNumbers(slices.Grow(b, recentIDBytes*t.len()), uint64(t.len()))
	previous := new(recentID)
	for i := range t.len() {
		e := t.entry(i)
		b = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(b, e.id[0]), e.id[1])
		b = binary.AppendVarint(b, e.at-previous.at)
		b = binary.AppendVarint(b, int64(e.value[0]-previous.value[0]))
		b = binary.AppendVarint(b, int64(e.value[1]-previous.value[1]))
		previous = e
	}
	return b
}

func readRecentIDs(r *codec.Reader) (t *recentIDs) {
	var e recentID
	for n := r.Count(19); n > 0; n-- {
		e.id = api.DedupHash{r.Uint64(), r.Uint64()}
		e.at += r.Varint()
		e.value[0] += uint64(r.Varint())
		e.value[1] += uint64(r.Varint())
		t = t.with(e)
	}
	return t
}
