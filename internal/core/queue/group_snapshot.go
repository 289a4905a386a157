package queue

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/sorted"
)

// The state that level 3 has added is written only if the shard has any, and a flag in the delivery counter announces it.
// A shard without such state is therefore encoded as at level 2, which a linked site of that level can read.
//
//	extension  groups, deduplication ids, receive attempts
//	groups     n; unless that is 0: turn, ungrouped turn, slot, shared bits + flags, n × group
//	group      lane - previous, low - first position, the rest of the lane, key (8 bytes), since - previous (signed), turn,
//	           n, n × delay
//	delay      from - previous, due - previous; for an exact delay: from - previous, 0, due
const hasExtension = 1 << 56

// ordersDeadLettersFlag stands for groups.orderedDeadLetters, in the number that has the shared bits.
const ordersDeadLettersFlag = 1 << 5

// groupBytes is the approximate size of a group in the snapshot.
const groupBytes = 26

func (s *Shard) needsExtension() bool {
	return s.groups != nil || s.dedupIDs != nil || s.attempts != nil
}

func (s *Shard) appendExtension(b []byte) []byte {
	return s.attempts.append(s.dedupIDs.append(s.appendGroups(b)))
}

func (s *Shard) readExtension(r *codec.Reader, inPlace bool) {
	s.readGroups(r, inPlace)
	s.dedupIDs, s.attempts = readRecentIDs(r), readRecentIDs(r)
	if !s.needsExtension() {
		r.Fail()
	}
}

func (s *Shard) appendGroups(b []byte) []byte {
	gs := s.groups
	b = appendNumbers(b, uint64(gs.len()))
	if gs == nil {
		return b
	}
	bitsAndFlags := uint64(gs.sharedBits)
	if gs.orderedDeadLetters {
		bitsAndFlags |= ordersDeadLettersFlag
	}
	b = appendNumbers(slices.Grow(b, groupBytes*gs.len()), gs.schedule.turn, gs.schedule.ungroupedTurn, uint64(gs.schedule.slot), bitsAndFlags)
	lane, since := int64(api.FirstGroupLane), int64(0)
	s.groupsFrom(0, func(g *group) bool {
		b = appendAboveLow(appendNumbers(b, uint64(g.id-lane), g.low-firstPosition(g.id)), &g.lane)
		b = binary.AppendVarint(binary.LittleEndian.AppendUint64(b, uint64(g.key)), g.since-since)
		b = appendNumbers(b, g.turn, uint64(len(g.delays)))
		previous := groupDelay{}
		for _, d := range g.delays {
			if d.exact {
				b = appendNumbers(b, d.from-previous.from, 0, uint64(d.due))
			} else {
				b = appendNumbers(b, d.from-previous.from, uint64(d.due-previous.due))
			}
			previous = d
		}
		lane, since = g.id, g.since
		return true
	})
	return b
}

func firstPosition(groupLane int64) uint64 { return uint64(groupLane - api.FirstGroupLane) }

// readGroups reads the groups. The caller must call Settle when it has read the in-flight, returned and dead messages.
func (s *Shard) readGroups(r *codec.Reader, inPlace bool) {
	n := r.Count(16)
	if n == 0 {
		return
	}
	gs := s.makeGroups()
	gs.schedule = schedule{turn: r.UpTo(maxPosition), ungroupedTurn: r.UpTo(maxPosition), slot: uint8(r.UpTo(api.PrioritySlots))}
	bitsAndFlags := uint8(r.UpTo(maxSharedBits | ordersDeadLettersFlag))
	gs.sharedBits, gs.orderedDeadLetters = bitsAndFlags&^ordersDeadLettersFlag, bitsAndFlags&ordersDeadLettersFlag != 0
	if gs.sharedBits > maxSharedBits {
		r.Fail()
	}
	g := group{id: api.FirstGroupLane}
	for gs.table.n < n {
		count, first := min(n-gs.table.n, groupsPerPage), int64(0)
		page := &groupPage{decode: pageDecoder(*r, g, count)}
		for i := range count {
			previous := g.id
			readGroup(r, &g)
			ascends := api.IsGroupLane(g.id) && (g.id > previous || gs.table.n+i == 0)
			if r.Bad() || !ascends || g.tail > s.sent || firstPosition(g.id) >= s.sent || g.turn > gs.schedule.turn {
				r.Fail()
				return
			}
			first = cmp.Or(first, g.id)
			s.adoptGroup(g)
		}
		if !inPlace {
			page = &groupPage{records: page.decode(make([]groupRecord, 0, count))}
		}
		gs.table.appendPage(first, count, page)
	}
}

// readGroup replaces g with the group that follows it.
func readGroup(r *codec.Reader, g *group) {
	since := g.since
	*g = group{id: g.id + int64(r.UpTo(maxPosition))}
	g.low = firstPosition(g.id) + r.Uvarint()
	readAboveLow(r, &g.lane)
	g.key, g.since, g.turn = api.GroupKey(r.Uint64()), since+r.Varint(), r.Uvarint()
	g.delays = readGroupDelays(r, g.tail)
}

// pageDecoder returns a groupPage.decode for the n groups that follow the group previous in r.
func pageDecoder(r codec.Reader, previous group, n int) func([]groupRecord) []groupRecord {
	id, since := previous.id, previous.since
	return func(list []groupRecord) []groupRecord {
		r, g := r, group{id: id, since: since}
		for range n {
			readGroup(&r, &g)
			record, _ := g.pack()
			list = append(list, record)
		}
		return list
	}
}

func readGroupDelays(r *codec.Reader, tail uint64) (list []groupDelay) {
	previous := groupDelay{}
	for n := r.Count(2); n > 0; n-- {
		d := groupDelay{from: sum(r, previous.from), due: int64(sum(r, uint64(previous.due)))}
		if d.due == previous.due {
			d.due, d.exact = int64(sum(r, 0)), true
		}
		if d.due == 0 || previous.exact && !d.exact || d.from >= tail {
			r.Fail()
			return nil
		}
		list, previous = append(list, d), d
	}
	return list
}

// adoptGroup counts a group from a snapshot, or opens it. The group stays closed only if settling would not change it.
func (s *Shard) adoptGroup(g group) {
	_, complete := g.pack()
	counts := s.countGroup(&g)
	firstFailed := s.failed.first(g.id)
	hasMessages := counts.pending+counts.deleted > 0 || firstFailed != noFailed
	if complete && (s.rewindEnabled() || g.floor == min(g.cursor, firstFailed)) && hasMessages && (counts.available > 0) == (g.turn != 0) {
		s.groups.total.replace(groupCounts{}, counts)
		return
	}
	sorted.AsMap(&s.groups.open).Set(g.id, new(g))
	s.groups.timers.delays += len(g.delays)
	s.markGroup(g.id)
}

// stageInGroup is the part of Stage for the lane of a group. The state that replaces the staged shard has the group's key.
func (s *Shard) stageInGroup(lane int64, seq, end uint64) {
	if s.findGroup(lane) == nil {
		s.makeGroups().table.set(groupRecord{lane: lane, floor: seq, cursor: seq, tail: seq})
	}
	s.openGroup(lane).tail = end
	s.sent = max(s.sent, firstPosition(lane)+1)
	s.Settle()
}
