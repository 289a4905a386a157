package queue

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// maxFlightScans is how often one operation may scan the in-flight table to find the messages of delayed lanes. After that many scans,
// flightsOf builds a sorted list and searches it. Sorting is slower than a few scans, but much faster than thousands of scans.
const maxFlightScans = 16

func isDelayedLane(id int64) bool { return id != 0 && !api.IsGroupLane(id) }

// flightsOf visits the messages of a lane that are in flight, in no particular order.
func (s *Shard) flightsOf(l *lane, visit func(*flight)) {
	if api.IsGroupLane(l.id) {
		s.flightsOfGroup(s.openedGroup(l.id), visit)
		return
	}
	if d := s.delayed; isDelayedLane(l.id) {
		if d.scans == maxFlightScans {
			if d.sortedFlights == nil {
				d.sortedFlights = s.sortedFlightRefs(isDelayedLane, s.flights.len())
			}
			s.visitFlightRefs(d.sortedFlights, l.id, visit)
			return
		}
		d.scans++
	}
	s.flights.each(func(f *flight) {
		if f.lane == l.id {
			visit(f)
		}
	})
}

// flightFinder is flightsOf, or a function that gives the same messages.
type flightFinder func(l *lane, visit func(*flight))

// flightsOfLanes returns a flightFinder for these lanes, which is valid until a message is received. It sorts only the messages of the range
// of lanes that they span, whereas flightsOf may sort all messages in flight.
func (s *Shard) flightsOfLanes(lanes []command.LaneSeq) flightFinder {
	var list []flightRef
	return func(l *lane, visit func(*flight)) {
		if l.live == 0 {
			return
		}
		if l.id == 0 || api.IsGroupLane(l.id) && s.FIFO() { // flightsOf sorts nothing for these
			s.flightsOf(l, visit)
			return
		}
		if list == nil {
			lo, hi := l.id, l.id
			for _, p := range lanes {
				lo, hi = min(lo, p.Lane), max(hi, p.Lane)
			}
			list = s.sortedFlightRefs(func(lane int64) bool { return lane != 0 && lo <= lane && lane <= hi }, 0)
		}
		s.visitFlightRefs(list, l.id, visit)
	}
}

// flightsOfGroup visits the messages of a group that are in flight, by position. One operation may ask for thousands of groups, so
// the first call sorts the flights of all groups, and Settle drops that list.
func (s *Shard) flightsOfGroup(g *group, visit func(*flight)) {
	if g.inFlight == 0 {
		return
	}
	list := g.locks
	if !s.FIFO() {
		if s.groups.locked == nil {
			s.groups.locked = s.sortedFlightRefs(api.IsGroupLane, s.groups.inFlight)
		}
		list = s.groups.locked
	}
	s.visitFlightRefs(list, g.id, visit)
}

// sortedFlightRefs lists the in-flight messages of the selected lanes, by lane and position. The result is never nil.
func (s *Shard) sortedFlightRefs(selected func(lane int64) bool, capacity int) []flightRef {
	list := make([]flightRef, 0, capacity)
	s.flights.each(func(f *flight) {
		if selected(f.lane) {
			list = append(list, flightRef{f.lane, f.seq, f.counter})
		}
	})
	slices.SortFunc(list, flightRef.compare)
	return list
}

// visitFlightRefs visits the messages of one lane in a sorted list, and skips messages that are no longer in flight.
func (s *Shard) visitFlightRefs(list []flightRef, lane int64, visit func(*flight)) {
	i, _ := slices.BinarySearchFunc(list, flightRef{lane: lane}, flightRef.compare)
	for ; i < len(list) && list[i].lane == lane; i++ {
		if f := s.flights.get(list[i].counter); f != nil {
			visit(f)
		}
	}
}
