package queue

import (
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/sorted"
)

// ages has the times that do not count towards a message's age. The leader derives the watermarks from it.
//
// A shard has it from its first Expire with RecordAges on. So logs of earlier levels replay unchanged, and a copy or
// mirror changes its rules together with its owner.
type ages struct {
	ofCopies Stops // the pauses
	// ofOthers also has the time in which a replay ran. The replay's copies age meanwhile, or it might never end.
	ofOthers Stops

	restarts *sorted.Tree[restart] // nil: none
}

// RecordAges makes the shard record its pauses, replays and failures from now on.
func (s *Shard) RecordAges() {
	if s.ages != nil {
		return
	}
	a := new(ages)
	a.ofCopies, a.ofOthers = s.unrecordedStops()
	s.ages = a
}

// RecordsAges reports whether RecordAges was called.
func (s *Shard) RecordsAges() bool { return s.ages != nil }

// unrecordedStops returns the ongoing stops of a shard without ages. Nothing says when its pause began, so the pause
// covers the whole life of its messages.
func (s *Shard) unrecordedStops() (ofCopies, ofOthers Stops) {
	switch {
	case s.Paused():
		always := Stops{{0, ongoing}}
		return always, always
	case s.replay.runs():
		return nil, Stops{{s.replay.Began, ongoing}}
	}
	return nil, nil
}

// Stops returns the intervals up to now in which the copies of a replay, and all other messages, did not age.
func (s *Shard) Stops(now int64) (ofCopies, ofOthers Stops) {
	switch {
	case s.ages != nil:
		ofCopies, ofOthers = s.ages.ofCopies, s.ages.ofOthers
	case s.Paused():
		ofCopies, ofOthers = s.unrecordedStops()
	}
	return ofCopies.asOf(now), ofOthers.asOf(now)
}

// settleStops begins or ends a stop, if the operation has changed a pause or a replay.
func (s *Shard) settleStops() {
	if a := s.ages; a != nil {
		a.ofCopies = a.ofCopies.set(s.Paused(), s.now)
		a.ofOthers = a.ofOthers.set(s.Paused() || s.replay.runs(), s.now)
	}
}

// copy returns a copy that another goroutine may read. a may be nil.
func (a *ages) copy() *ages {
	if a == nil {
		return nil
	}
	c := *a
	if a.restarts != nil {
		c.restarts = sorted.CopyTree(a.restarts)
	}
	return &c
}

// hasAges is the flag in a snapshot's delivery counter that announces this section, from level 10 on:
//
//	stops of copies, stops of other messages, restarts
const hasAges = 1 << 62

// appendAges appends the section, if the shard records ages.
func (s *Shard) appendAges(b []byte) []byte {
	if s.ages == nil {
		return b
	}
	return s.ages.appendRestarts(s.ages.ofOthers.append(s.ages.ofCopies.append(b)))
}

func readAges(r *codec.Reader) *ages {
	a := &ages{ofCopies: readStops(r), ofOthers: readStops(r)}
	a.readRestarts(r)
	return a
}
