package queue

import "github.com/opencmq/cmq/internal/core/command"

// holesMemory estimates the bytes of the lane's holes in constant time. Replicas may differ, because their trees do.
func (l *lane) holesMemory() int64 {
	if l.holes == nil {
		return 0
	}
	return laneHolesMemory + spanMemory*int64(l.skip().weight()+l.purged().weight())
}

// holeSizes sums holesMemory over the groups of a shard, or over its delayed lanes. It is not replicated, and read-only
// copies of a shard omit it.
type holeSizes struct {
	byLane map[int64]int64 // only the lanes that have holes, all of which are open; nil if there is none
	sum    int64
}

// set records the holesMemory of a lane. That of a removed lane is 0.
func (h *holeSizes) set(lane, bytes int64) {
	old := h.byLane[lane]
	if bytes == old {
		return
	}
	h.sum += bytes - old
	switch {
	case h.sum == 0:
		h.byLane = nil // a map does not shrink
	case bytes == 0:
		delete(h.byLane, lane)
	case h.byLane == nil:
		h.byLane = map[int64]int64{lane: bytes}
	default:
		h.byLane[lane] = bytes
	}
}

// countHoles must follow each change that may affect the holes of a delayed lane. It ignores other lanes: Settle counts
// the holes of groups, and Memory those of the main lane.
func (s *Shard) countHoles(l *lane) {
	if isDelayedLane(l.id) {
		s.delayed.holes.set(l.id, l.holesMemory())
	}
}

// AddsHoles reports whether the cursors would have more holes to skip after a step of a job. Messages that leave at a
// cursor or beside a hole add none, so a job that takes all messages never does. It changes nothing.
func (s *Shard) AddsHoles(step []command.Picked) bool {
	var lanes []int64
	byLane := map[int64][]span{}
	for _, p := range step {
		if byLane[p.Lane] == nil {
			lanes = append(lanes, p.Lane)
		}
		byLane[p.Lane] = append(byLane[p.Lane], span{p.Seq, p.Seq + min(p.N, maxPosition)})
	}
	added := 0
	for _, id := range lanes {
		if l := s.findLane(id); l != nil {
			added += l.holesAddedBy(newSpans(byLane[id]))
		}
	}
	return added > 0
}

// holesAddedBy returns by how much the number of spans in skip would grow if these positions left. It may be negative.
func (l *lane) holesAddedBy(leaving spans) (n int) {
	skip := l.skip()
	for _, p := range leaving.list {
		for _, fresh := range skip.gaps(max(p.lo, l.cursor), min(p.hi, l.tail)).list {
			if fresh.lo > l.cursor && !skip.has(fresh.lo-1) {
				n++
			}
			if skip.has(fresh.hi) {
				n--
			}
		}
	}
	return n
}
