package queue

import (
	"github.com/opencmq/cmq/internal/core/delay"
	"github.com/opencmq/cmq/internal/core/sorted"
	"github.com/tidwall/btree"
)

// delayed holds the delayed lanes of a shard. Its query methods treat nil as empty.
type delayed struct {
	delay.Set                          // pending messages of all lanes; a lane that was only sent to exists only here
	lanes     sorted.Map[int64, *lane] // lanes that need a state of their own
	spent     spent                    // lanes whose messages are all deleted and can be rewound
	holes     holeSizes                // see Shard.countHoles

	// Shard.flightsOf uses the following fields during an operation, and addFlight and Settle reset them. They are not replicated.

	// scans counts how often, since the last reset, flightsOf has scanned the in-flight table to find the messages of a delayed lane.
	scans int
	// sortedFlights lists the in-flight messages of all delayed lanes, sorted by lane and position. It is nil until flightsOf builds it.
	// Removing a message from the in-flight table does not remove the message from this list.
	sortedFlights []flightRef
}

// resetSortedFlights drops the sorted list of in-flight messages. d may be nil.
func (d *delayed) resetSortedFlights() {
	if d != nil {
		d.scans, d.sortedFlights = 0, nil
	}
}

// makeDelayed returns s.delayed, and allocates it if necessary.
func (s *Shard) makeDelayed() *delayed {
	if s.delayed == nil {
		s.delayed = &delayed{}
		s.delayed.Advance(s.now)
	}
	return s.delayed
}

func (d *delayed) empty() bool {
	return d.Total() == 0 && sorted.AsMap(&d.lanes).Len() == 0 && d.spent.n == 0
}

func (d *delayed) advance(now int64) {
	if d != nil {
		d.Advance(now)
	}
}

// total counts the pending messages, due or not.
func (d *delayed) total() uint64 {
	if d == nil {
		return 0
	}
	return d.Total()
}

// dueBy counts the pending messages that are due at now.
func (d *delayed) dueBy(now int64) uint64 {
	if d == nil {
		return 0
	}
	return d.DueBy(now)
}

// ready is like dueBy, but omits the messages in and behind a held lane.
func (d *delayed) ready(now int64) uint64 {
	if d == nil {
		return 0
	}
	return d.Ready(now)
}

// next returns the first time after now at which a lane becomes due, or 0 if there is none.
func (d *delayed) next(now int64) int64 {
	if d == nil {
		return 0
	}
	return d.Next(now)
}

// first returns the earliest lane that is due and has pending messages, if there is one.
func (d *delayed) first() (delay.Lane, bool) {
	if d == nil {
		return delay.Lane{}, false
	}
	return d.First()
}

// get finds a lane that has pending messages.
func (d *delayed) get(due int64) (delay.Lane, bool) {
	if d == nil {
		return delay.Lane{}, false
	}
	return d.Get(due)
}

// openLaneCount counts the lanes that have a state of their own, except the spent lanes.
func (d *delayed) openLaneCount() int {
	if d == nil {
		return 0
	}
	return sorted.AsMap(&d.lanes).Len()
}

// copy returns a copy that another goroutine may read.
func (d *delayed) copy() *delayed {
	if d == nil {
		return nil
	}
	c := &delayed{Set: d.Copy(), spent: d.spent.copy()}
	sorted.AsMap(&d.lanes).Scan(func(due int64, l *lane) bool {
		own := *l
		sorted.AsMap(&c.lanes).Load(due, &own)
		return true
	})
	return c
}

// walk iterates, by due time, over the lanes that have a state of their own, including spent lanes.
// It contains types of package btree, so no method of a shard or its parts may take or return it: see package sorted.
type walk struct {
	lanes btree.MapIter[int64, *lane]
	more  bool
	spent spentWalk
}

// walkLanes begins a walk at the first lane that falls due at or after due.
func walkLanes(d *delayed, due int64) walk {
	w := walk{lanes: sorted.AsMap(&d.lanes).Iter(), spent: walkSpent(&d.spent, due)}
	w.more = w.lanes.Seek(due)
	return w
}

// walkUnspent begins a walk that skips the spent lanes.
func walkUnspent(d *delayed) walk {
	w := walk{lanes: sorted.AsMap(&d.lanes).Iter()}
	w.more = w.lanes.First()
	return w
}

// lane returns the current lane, or nil at the end. It is valid until next is called.
func (w *walk) lane() *lane {
	switch {
	case w.more && (w.spent.lane.id == 0 || w.lanes.Key() < w.spent.lane.id):
		return w.lanes.Value()
	case w.spent.lane.id != 0:
		return &w.spent.lane
	}
	return nil
}

func (w *walk) next() {
	if w.lane() == &w.spent.lane {
		w.spent.next()
	} else {
		w.more = w.lanes.Next()
	}
}
