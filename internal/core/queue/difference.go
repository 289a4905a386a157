package queue

import (
	"cmp"
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// Difference describes how a shard has changed since an earlier state, the base. The reconciliation report is built from it.
// Positions are sorted by lane and then ascending.
type Difference struct {
	Placed uint64     // messages placed since the base, or since the last advance to an epoch base if that was later
	New    []api.Span // messages that the base does not have, and that are not deleted

	Advanced bool // the shard has advanced to an epoch base since the base, so Placed may omit messages

	// The next three lists hold messages that were not deleted in the base.
	Left      []api.Span // now deleted or gone
	Dying     []api.Span // now on the transfer list
	Delivered []api.Span // delivered since the base, and in neither Left nor Dying

	// Overtaken were dead letters in transit in the base. The removal of the dead-letter policy has returned them to the shard, which still has
	// them, and messages with higher transfer numbers may have been sent since. A dead-letter queue remembers only the highest number that it has
	// received. So if the promoted mirror sends these messages with their old numbers (see RenumberDeadLetters), that queue may
	// acknowledge them without storing them.
	Overtaken []api.Span

	Prepared []PreparedMessage // sorted by id; the base does not have them
	Decided  []PreparedMessage // sorted by id; only the base has them
}

// Since compares the shard with an earlier state. The cost is linear in the lanes and the in-flight, returned, dead and prepared
// messages of both.
func (s *Shard) Since(base *Shard) Difference {
	d := Difference{Placed: s.sent - min(max(base.sent, s.epochBase), s.sent), Prepared: s.preparedNotIn(base), Decided: base.preparedNotIn(s)}
	d.Advanced = s.epochBase > base.sent
	was, is := base.undeleted(), s.undeleted()
	for _, l := range is {
		info, _ := base.Lane(l.id)
		d.New = appendOfLane(d.New, l.id, l.all.from(info.Tail))
	}
	next, overtaken := base.transfers.number(), s.mayHaveOvertaken(base)
	for _, old := range was {
		var now laneState
		if i, found := slices.BinarySearchFunc(is, old.id, func(l laneState, due int64) int { return cmp.Compare(l.id, due) }); found {
			now = is[i]
		}
		dying := now.dead.minus(old.dead).within(old.all)
		d.Left = appendOfLane(d.Left, old.id, old.all.minus(now.all))
		d.Dying = appendOfLane(d.Dying, old.id, dying)
		d.Delivered = appendOfLane(d.Delivered, old.id, now.deliveredSince(&old, base.counter).within(old.all).minus(dying))
		if overtaken {
			d.Overtaken = appendOfLane(d.Overtaken, old.id, old.deadLetters(next).within(now.all).minus(now.deadLetters(next)))
		}
	}
	return d
}

// mayHaveOvertaken reports whether the shard can have transferred anything after it returned the dead letters of the base: a message that got
// its number later, or a message that a job was moving, since those are not returned.
func (s *Shard) mayHaveOvertaken(base *Shard) bool {
	movedByJob := func(r transferRun) bool { return r.to != 0 }
	return s.transfers.number() > base.transfers.number() || slices.ContainsFunc(base.transfers.list(), movedByJob)
}

// Knows reports whether a position was assigned in a lane that the shard still has.
func (s *Shard) Knows(due int64, seq uint64) bool {
	info, _ := s.Lane(due)
	return seq < info.Tail
}

// laneState holds the messages of a lane that are not deleted.
type laneState struct {
	id      int64
	all     spans
	dead    spans
	failed  spans
	handled []handled // by position
}

// handled is a run that is in flight, returned or dead.
type handled struct {
	run
	counter uint64 // of its delivery, if it is in flight
	dead    bool
	letter  bool   // it is dead, has its transfer number, and is not moved by a job
	number  uint64 // transfer number of its first message, if it is dead
}

// undeleted lists the lanes that have undeleted messages, by due time.
func (s *Shard) undeleted() (lanes []laneState) {
	list := s.handledRuns()
	s.allLanes(func(l *lane) bool {
		n := 0
		for n < len(list) && list[n].lane <= l.id {
			n++
		}
		state := laneState{id: l.id, handled: list[:n], failed: newSpans(s.failed.spansOf(l.id, nil))}
		var all, dead []span
		for _, h := range state.handled {
			all = append(all, span{h.seq, h.seq + h.n})
			if h.dead {
				dead = append(dead, span{h.seq, h.seq + h.n})
			}
		}
		state.all, state.dead = union(newSpans(all), state.failed, l.skip().gaps(l.cursor, l.tail)), newSpans(dead)
		list = list[n:]
		if state.all.n > 0 {
			lanes = append(lanes, state)
		}
		return true
	})
	return lanes
}

func (s *Shard) handledRuns() (list []handled) {
	s.flights.each(func(f *flight) {
		list = append(list, handled{lane: f.lane, seq: f.seq, n: 1, count: f.count, first: f.first, counter: f.counter})
	})
	s.returned.each(func(r run) { list = append(list, handled{run: r}) })
	for r := range s.transfers.all {
		list = append(list, handled{run: r.run, dead: true, letter: r.to == 0 && !r.waits, number: r.number})
	}
	slices.SortFunc(list, func(a, b handled) int { return a.compare(b.run) })
	return list
}

// deadLetters returns the positions of the dead letters in transit whose transfer numbers are below limit.
func (l *laneState) deadLetters(limit uint64) spans {
	var list []span
	for _, h := range l.handled {
		if h.letter && h.number < limit {
			list = append(list, span{h.seq, h.seq + min(h.n, limit-h.number)})
		}
	}
	return newSpans(list)
}

// deliveredSince returns the positions that were delivered after the base; counter is that of the base's last delivery. A rewind
// resets a message's delivery count, but it also changes the time of its first delivery, which reveals the new delivery.
func (l *laneState) deliveredSince(base *laneState, counter uint64) spans {
	var delivered, alike []span
	old := base.handled
	for _, h := range l.handled {
		if h.count > 0 {
			delivered = append(delivered, span{h.seq, h.seq + h.n})
		}
		for len(old) > 0 && old[0].seq+old[0].n <= h.seq {
			old = old[1:]
		}
		for i := 0; i < len(old) && old[i].seq < h.seq+h.n && h.counter <= counter; i++ {
			if o := old[i]; h.count <= o.count && h.first == o.first {
				alike = append(alike, span{max(o.seq, h.seq), min(o.seq+o.n, h.seq+h.n)})
			}
		}
	}
	givenUp := l.failed.minus(base.failed).minus(base.dead) // an outbox gives messages up without a delivery
	return union(newSpans(delivered).minus(newSpans(alike)), givenUp)
}

// preparedNotIn lists the prepared messages that the other shard does not have.
func (s *Shard) preparedNotIn(other *Shard) (list []PreparedMessage) {
	for h := range s.EachPrepared {
		if _, has := other.findPrepared(h.ID); !has {
			list = append(list, h)
		}
	}
	return list
}

// within returns the intersection of s and t.
func (s spans) within(t spans) spans { return s.minus(s.minus(t)) }

func appendOfLane(list []api.Span, due int64, s spans) []api.Span {
	for _, p := range s.list {
		list = append(list, api.Span{Lane: due, Seq: p.lo, N: p.hi - p.lo})
	}
	return list
}

// WithoutCopies removes the copies of replays from the result of s.Since(base). If a replay was cancelled, or several
// have run since the base, Placed may still count some of them.
func (s *Shard) WithoutCopies(d Difference, base *Shard) Difference {
	keep := func(list []api.Span, of *Shard) []api.Span {
		return slices.DeleteFunc(list, func(p api.Span) bool {
			if !api.IsGroupLane(p.Lane) {
				return false
			}
			g := of.findGroup(p.Lane)
			return g != nil && g.key.Replayed()
		})
	}
	d.New = keep(d.New, s)
	for _, list := range []*[]api.Span{&d.Left, &d.Dying, &d.Delivered, &d.Overtaken} {
		*list = keep(*list, base)
	}
	if s.replay != nil {
		copied := s.replay.Accepted
		if base.replay != nil && base.replay.Number == s.replay.Number {
			copied -= min(base.replay.Accepted, copied)
		}
		d.Placed -= min(copied, d.Placed)
	}
	return d
}
