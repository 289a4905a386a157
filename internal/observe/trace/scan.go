package trace

import (
	"encoding/binary"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/event"
)

// One Scan call ends after the block in which it reaches scanEvents events or scanBlocks blocks.
const (
	scanEvents = 4096
	scanBlocks = 1024
)

// Scan returns the events in a span by which messages entered or left a shard. next is the entry after which to continue, or 0 at
// the end. Entries that are missing from the index or unreadable are skipped. So are the arrivals from history, if
// that is not 0.
func (x *Index) Scan(shard, history api.ShardID, within Span) (events []event.Timed, next uint64) {
	blocks := 0
	for _, p := range x.list() {
		entries := Span{max(p.From, within.From), min(p.To, within.To)}
		if entries.From >= entries.To {
			continue
		}
		x.read(p, func(f *file) []uint32 { return f.offsetsAfter(entries.From) }, func(block []byte) bool {
			last := uint64(0)
			_ = decode(block, func(r *record) { // its checksum has been verified
				last = r.index
				replayed := history != 0 && r.Other == history
				if r.Shard == shard && addsOrRemoves(r.Kind) && entries.has(r.index) && !replayed {
					events = append(events, event.Timed{Kind: r.Kind, Lane: r.Lane, Seq: r.Seq, N: r.N, ID: r.ID, Time: r.time})
				}
			})
			blocks++
			if len(events) >= scanEvents || blocks >= scanBlocks {
				next = min(max(last, entries.From+1), entries.To)
			}
			return next == 0
		})
		if next != 0 {
			break
		}
	}
	return events, next
}

func addsOrRemoves(k event.Kind) bool {
	switch k {
	case event.Sent, event.Published, event.Forwarded, event.Committed, event.Arrived, event.Requeued,
		event.RolledBack, event.Deleted, event.Discarded, event.Left, event.Rewound, event.Expired, event.Cleared:
		return true
	}
	return false
}

// Positions returns the latest position of each message in a shard, or nil for a message without a known position.
func (x *Index) Positions(shard api.ShardID, ids []api.MsgID) []*api.Position {
	sorted := slices.Sorted(slices.Values(ids))
	var keys []key
	for _, id := range sorted {
		keys = append(keys, idKey(id))
	}
	keys = slices.Compact(keys)
	found := make(map[api.MsgID]*api.Position)
	note := func(r *record) {
		if r.Shard != shard || !r.Kind.Places() {
			return
		}
		for i, _ := slices.BinarySearch(sorted, r.ID); i < len(sorted) && uint64(sorted[i]-r.ID) < r.N; i++ {
			found[sorted[i]] = &api.Position{Ordinal: shard.Ordinal(), Lane: r.Lane, Seq: r.Seq + uint64(sorted[i]-r.ID)}
		}
	}
	for _, p := range x.list() {
		x.read(p, func(f *file) []uint32 { return f.offsetsOf(keys) }, func(block []byte) bool { return decode(block, note) == nil })
	}
	positions := make([]*api.Position, len(ids))
	for i, id := range ids {
		positions[i] = found[id]
	}
	return positions
}

// read visits the blocks of a part until visit returns false. For a file, choose selects the blocks. The result is
// false if the file is unreadable.
func (x *Index) read(p part, choose func(*file) []uint32, visit func(block []byte) bool) (intact bool) {
	if !p.saved() {
		visit(p.block)
		return true
	}
	err := x.withFile(p.From, func(f *file) error {
		for _, offset := range choose(f) {
			if block := f.block(offset); f.err != nil || !visit(block) {
				break
			}
		}
		return f.err
	})
	if err != nil {
		x.Scrub(p.From) // the file may only have expired meanwhile
	}
	return err == nil
}

// offsetsOf lists the blocks that are listed under some keys, ascending.
func (f *file) offsetsOf(keys []key) (offsets []uint32) {
	for _, k := range keys {
		offsets = f.appendOffsets(offsets, k, 0)
	}
	slices.Sort(offsets)
	return slices.Compact(offsets)
}

// offsetsAfter lists the blocks that may have entries after index. Each block starts with the index of its first entry.
func (f *file) offsetsAfter(index uint64) (offsets []uint32) {
	for at := int64(0); at < f.table; {
		head := f.read(at, 4+1+binary.MaxVarintLen64)
		if f.err != nil {
			break
		}
		if first, _ := binary.Uvarint(head[5:]); first <= index+1 {
			offsets = offsets[:0]
		}
		offsets = append(offsets, uint32(at))
		at += 4 + int64(binary.LittleEndian.Uint32(head)) + checkSize
	}
	return offsets
}
