package queue

import (
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/sorted"
)

// Fold merges lanes whose messages are all deleted, and which only a rewind could restore. There is one lane per due time, so
// without folding the state could grow with every delayed message in the rewind window.
//
// The new lane has the due time of the last merged lane. It holds the n messages from seq on in send order, and their
// own due times are lost. If any lane no longer matches its description, Fold changes nothing and returns false.
func (s *Shard) Fold(lanes []command.Folded, n uint64) (due int64, seq uint64, ok bool) {
	if !s.canFold(lanes, n) {
		return 0, 0, false
	}
	for _, f := range lanes {
		s.writableLane(f.Lane)
		sorted.AsMap(&s.delayed.lanes).Delete(f.Lane)
	}
	due, seq = lanes[len(lanes)-1].Lane, s.sent
	s.sent += n
	s.delayed.spent.add(&lane{id: due, low: seq, floor: seq, age: seq, cursor: s.sent, tail: s.sent})
	return due, seq, true
}

// canFold reports whether the lanes exist, are in ascending order, and hold exactly n rewindable messages and no others.
func (s *Shard) canFold(lanes []command.Folded, n uint64) bool {
	if !s.rewindEnabled() || s.delayed == nil || n == 0 {
		return false
	}
	last, found := int64(0), uint64(0)
	for _, f := range lanes {
		l := s.lane(f.Lane)
		if l == nil {
			l = s.delayed.spent.get(f.Lane)
		}
		if f.Lane <= last || f.Lane > s.now || l == nil || !l.isSpent() || l.floor != f.Floor || l.tail != f.Tail {
			return false
		}
		last, found = f.Lane, found+f.Tail-f.Floor
	}
	return found == n
}

// Spent counts the delayed lanes whose messages are all deleted.
func (s *Shard) Spent() int {
	if s.delayed == nil {
		return 0
	}
	return s.delayed.spent.n
}

// manyMessages is the size above which a lane is not worth folding. Most lanes that are the result of a fold are larger.
const manyMessages = 16

// maxFoldSearch is the number of lanes after which one call of Foldable begins no further span.
const maxFoldSearch = 1 << 16

// Foldable returns the lanes of the first span, from the due time from on, that has at least two lanes worth folding.
// The spans begin at the multiples of span milliseconds. The search continues at next, which is 0 if no lane is left.
// If it reaches maxFoldSearch first, it returns no lanes.
func (s *Shard) Foldable(from, span int64) (lanes []command.Folded, next int64) {
	if s.Spent() == 0 {
		return nil, 0
	}
	w := walkSpent(&s.delayed.spent, from)
	for visited := 0; w.lane.id != 0 && len(lanes) < 2 && visited < maxFoldSearch; {
		lanes = lanes[:0]
		for current := w.lane.id / span; w.lane.id != 0 && w.lane.id/span == current; w.next() {
			visited++
			if l := &w.lane; l.tail-l.floor <= manyMessages {
				lanes = append(lanes, command.Folded{Lane: l.id, Floor: l.floor, Tail: l.tail})
			}
		}
	}
	if len(lanes) < 2 {
		return nil, w.lane.id
	}
	return lanes, w.lane.id
}
