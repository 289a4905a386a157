package broker

import (
	"encoding/binary"
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// SnapshotWriter writes a snapshot of the state at one moment while further batches are applied. Step writes one shard after
// another, and a shard that is about to change before Step reaches it is written first. The state is therefore never held twice, and
// a batch waits only for the shards that it touches.
//
// A shard with many in-flight messages or lanes is not encoded at once but frozen, which is fast. Parts encodes it later, and the
// Broker's goroutine need not wait for that.
type SnapshotWriter struct {
	b               *Broker
	number          uint32
	head            head
	order           *ShardSet   // the shards at the moment of the snapshot
	next            api.ShardID // all shards below it are in parts
	done            bool
	maxInlineWeight int
	offered         map[*topicIndex]int64 // by how much the total of topicIndex.offered has grown since that moment

	ahead map[api.ShardID]snapshotPart // shards saved before Step reached them
	parts []snapshotPart               // in order
	open  bool                         // more shards may be appended to the last part
	last  api.ShardID                  // the last shard in parts
}

// snapshotPart is a part of the snapshot: encoded bytes, optionally followed by one frozen shard that is encoded later.
type snapshotPart struct {
	data   []byte
	frozen *shard
}

// partSize is the size up to which small shards are collected in one part.
const partSize = 256 << 10

// maxInlineWeight is the highest queue.Shard.Weight at which a shard is encoded at once. That takes about 50 µs.
const maxInlineWeight = 1024

// BeginSnapshot begins a snapshot of the current state. Only one runs at a time: an unfinished snapshot is abandoned.
func (b *Broker) BeginSnapshot() *SnapshotWriter {
	b.writers++
	s := &SnapshotWriter{b: b, number: b.writers, head: b.head(), order: b.order.Copy(), ahead: make(map[api.ShardID]snapshotPart), maxInlineWeight: maxInlineWeight}
	s.offered = make(map[*topicIndex]int64)
	s.head.dropped, s.head.meters = b.dropped.copy(), b.meters.copy()
	s.head.ownerships = copyOwnerships(&b.ownerships)
	b.writer = s
	return s
}

// saveForSnapshot gives the shard's current state to the running snapshot, if that still needs it. It must be called before the
// shard changes, so it also discards what DecodeAhead has derived from the shard.
func (b *Broker) saveForSnapshot(id api.ShardID, s *shard) {
	s.ownership.dropDecoded()
	n := b.writer
	if n == nil || s.saved == n.number {
		return
	}
	s.saved = n.number
	if s.Weight() > n.maxInlineWeight {
		n.ahead[id] = snapshotPart{frozen: s.freeze(n.filtered(s))}
	} else {
		n.ahead[id] = snapshotPart{data: s.appendSnapshotWith(nil, n.head.level, n.filtered(s))}
	}
}

// filtered returns the count of filtered messages that a shard, which is not saved yet, had at the moment of the snapshot.
func (s *SnapshotWriter) filtered(sh *shard) int64 {
	if sh.sub == nil || !sh.sub.followsTopic() {
		return sh.filtered()
	}
	return sh.filtered() - s.offered[sh.sub.index]
}

// freeze returns a read-only copy of the shard, with the given count of filtered messages.
func (s *shard) freeze(filtered int64) *shard {
	arrivals := slices.Clone(s.arrivalList())
	frozen := &shard{Shard: s.Freeze(), version: s.version, arrivals: &arrivals, adopts: s.adopts, discards: s.discards}
	if s.sub != nil {
		frozen.sub = &subscriber{Subscriber: s.sub.Subscriber, filter: s.sub.filter, base: filteredCounts{total: filtered}}
	}
	if s.meter != nil {
		frozen.meter = new(*s.meter)
	}
	return frozen
}

// Step writes shards until about limit bytes are written, and reports whether the snapshot is complete.
func (s *SnapshotWriter) Step(limit int) (done bool) {
	if s.done {
		return true
	}
	done = true
	s.order.Ascend(s.next, func(id api.ShardID) bool {
		if limit <= 0 {
			s.next, done = id, false
			return false
		}
		limit -= s.writeShard(id)
		return true
	})
	s.done = done
	if done && s.b.writer == s {
		s.b.writer = nil
	}
	return done
}

// writeShard adds the next shard to the snapshot and returns the cost, in bytes.
func (s *SnapshotWriter) writeShard(id api.ShardID) int {
	gap := uint64(id - s.last)
	s.last = id
	if p, ok := s.ahead[id]; ok {
		delete(s.ahead, id)
		if p.frozen != nil {
			s.freeze(gap, p.frozen)
			return 64
		}
		data := s.openPart(gap)
		*data = append(*data, p.data...)
		return 64 + len(p.data)/16
	}
	sh := s.b.shards[id]
	sh.saved = s.number
	if w := sh.Weight(); w > s.maxInlineWeight {
		s.freeze(gap, sh.freeze(s.filtered(sh)))
		return w
	}
	data := s.openPart(gap)
	before := len(*data)
	*data = sh.appendSnapshotWith(*data, s.head.level, s.filtered(sh))
	return len(*data) - before
}

// freeze appends a frozen shard, which Parts will encode.
func (s *SnapshotWriter) freeze(gap uint64, sh *shard) {
	s.parts = append(s.parts, snapshotPart{data: binary.AppendUvarint(nil, gap), frozen: sh})
	s.open = false
}

// openPart returns the part to which the next shard can be appended, after appending the shard's id to it.
func (s *SnapshotWriter) openPart(gap uint64) *[]byte {
	if !s.open {
		s.parts, s.open = append(s.parts, snapshotPart{}), true
	} else if len(s.parts[len(s.parts)-1].data) >= partSize { // the next part will probably be filled too
		s.parts = append(s.parts, snapshotPart{data: make([]byte, 0, partSize+partSize/32)})
	}
	data := &s.parts[len(s.parts)-1].data
	*data = binary.AppendUvarint(*data, gap)
	return data
}

// Parts returns the snapshot as parts to be concatenated in order. It may be called once, on any goroutine, after Step has reported
// completion. No shard spans two parts.
func (s *SnapshotWriter) Parts() [][]byte {
	if !s.done {
		panic("BUG: parts of a writer that is not done")
	}
	parts := [][]byte{s.head.append(nil)}
	for i := range s.parts {
		p := &s.parts[i]
		if p.frozen != nil {
			p.data = p.frozen.appendSnapshot(p.data, s.head.level)
			p.frozen = nil
		}
		parts = append(parts, p.data)
	}
	s.parts, s.head.dropped, s.head.meters, s.head.ownerships = nil, nil, nil, nil
	return parts
}
