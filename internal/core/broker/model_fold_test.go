package broker

import (
	"maps"
	"slices"

	"pgregory.net/rapid"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// fold gives new positions to the deleted messages of some lanes, if those lanes have no other messages.
func (s *modelShard) fold(now int64, c *command.Fold, r *Result) (placed []Placed) {
	last, moved := int64(0), 0
	for _, f := range c.Folded {
		if f.Lane <= last || f.Lane > now || !s.inUse(f.Lane) || s.lanes[f.Lane].tail != f.Tail {
			return nil
		}
		last = f.Lane
		n := s.count(func(m *message) bool { return m.lane == f.Lane && m.state == deleted && m.seq >= f.Floor })
		if uint64(n) != f.Tail-f.Floor || n != s.count(func(m *message) bool { return m.lane == f.Lane }) {
			return nil
		}
		moved += n
	}
	for _, at := range c.Runs {
		r.N += int(at.N)
	}
	if r.N != moved || moved == 0 {
		r.N = 0
		return nil
	}
	for _, f := range c.Folded {
		s.removeForGood(f.Lane, func(*message) bool { return true })
	}
	for _, at := range c.Runs {
		p := s.place(last, at.Slot, int(at.N))[0]
		p.Index, p.Bytes, p.Time, p.due = at.Index, at.Bytes, at.Time, 0
		placed = append(placed, p)
	}
	for _, m := range s.messages {
		if m.lane == last && m.state == fresh {
			m.state = deleted
		}
	}
	return placed
}

// fold draws lanes to fold, usually with a valid description.
func (h *history) fold(op *command.Op) api.Call {
	c, s := new(command.Fold), h.m.shards[op.Shard]
	if s == nil {
		return c
	}
	n := uint64(0)
	for _, lane := range slices.Sorted(maps.Keys(s.lanes)) {
		if lane == 0 || h.below("leave out", 5) == 0 {
			continue
		}
		f := command.Folded{Lane: lane, Floor: s.lanes[lane].floor, Tail: s.lanes[lane].tail}
		whole := s.count(func(m *message) bool { return m.lane == lane && m.state != deleted }) == 0 && s.inUse(lane)
		if !whole && h.below("though not over", 20) > 0 {
			continue
		}
		if h.below("wrong floor", 20) == 0 {
			f.Floor--
		}
		c.Folded, n = append(c.Folded, f), n+f.Tail-f.Floor
	}
	for i := uint64(0); i < n && i < 100; {
		at := command.Run{Index: 5 + i, Slot: uint16(i), N: uint16(min(n-i, 1+uint64(h.below("run", 3)))), Bytes: 7, Time: 900_000 + int64(i)}
		c.Runs, i = append(c.Runs, at), i+uint64(at.N)
	}
	return c
}

// work sends, receives and deletes delayed messages, a sequence that is too rare by chance.
func (h *history) work() {
	shard := shardIDs[h.below("worker's shard", 2)]
	for range 1 + h.below("moments", 3) {
		h.step([]command.Op{{Shard: shard, Call: &api.Send{Delay: ms(1 + int64(h.below("work's delay", 3000))), Bodies: bodies(1 + h.below("work", 2))}}})
	}
	h.now += 3000
	h.step([]command.Op{{Shard: shard, Call: &api.Receive{Max: 10, Lock: ms(1 << 40)}}})
	done := new(api.Delete)
	for _, d := range h.out.Results[0].Deliveries {
		done.Handles = append(done.Handles, d.Handle)
	}
	h.step([]command.Op{{Shard: shard, Call: done}})
}

// below draws a number.
func (h *history) below(what string, n int) int { return rapid.IntRange(0, n-1).Draw(h.T, what) }
