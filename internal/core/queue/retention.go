package queue

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/event"
)

// Rewind makes the deleted messages at or after the given positions receivable again, as if they had never been delivered, as far
// back as each lane's watermarks allow. In-flight, returned and dead messages keep their state, locks and counts. The error is
// ErrNotRewindable if rewinding is off for the queue.
func (s *Shard) Rewind(to []command.LaneSeq) *api.Error {
	if !s.rewindEnabled() {
		return api.ErrNotRewindable
	}
	flightsOf := s.flightsOfLanes(to)
	for _, p := range to {
		if l := s.writableLane(p.Lane); l != nil {
			s.rewind(l, p.Seq, flightsOf)
			s.packIfSpent(l) // in case no message was restored
		}
	}
	return nil
}

// rewind restores the lane's deleted messages at or after to, and moves the cursor back to there if it is further on.
func (s *Shard) rewind(l *lane, to uint64, flightsOf flightFinder) {
	to = max(to, l.floor, l.low)
	if to >= l.tail {
		return
	}
	before := l.pending()
	kept := l.skip().within(0, to)
	l.setSkip(newSpanTree(union(kept, s.livePositions(l, to, flightsOf), l.purged().within(to, l.tail))))
	rewound := l.skip().gaps(to, l.tail)
	l.seek(min(l.cursor, to))
	if l.pending() > before { // a lane without deleted messages may have a state of its own on only some replicas
		s.reportSpans(event.Rewound, l.id, rewound)
	}
	s.updatePending(l, before)
	if s.hasAgeLimit() {
		s.moveOverdue(l)
	}
}

// RewindInFlight marks the locked messages of FIFO groups at or after the given positions, so that a delete restores
// them. Otherwise the replay of the group would have a gap. Ending the locks instead would give the group to a second
// consumer while the first still works. A message whose lock ends without a delete keeps its place anyway.
func (s *Shard) RewindInFlight(to []command.LaneSeq) {
	for _, p := range to {
		g := s.openedGroup(p.Lane)
		if g == nil {
			continue
		}
		for _, lock := range g.locks {
			if lock.seq >= p.Seq {
				s.markLock(api.NewHandle(s.ordinal, lock.counter), replayed)
			}
		}
	}
}

// restoreInGroup rewinds the one message that the current operation has deleted, if it is still in the rewind window.
func (s *Shard) restoreInGroup(lane int64, seq uint64) {
	if !s.isRewindable(command.LaneSeq{Lane: lane, Seq: seq}) {
		return
	}
	l := s.writableLane(lane)
	message, passed := newSpans([]span{{seq, seq + 1}}), newSpans([]span{{seq, max(seq, l.cursor)}})
	l.setSkip(newSpanTree(union(l.skip().all(), passed).minus(message)))
	l.seek(min(l.cursor, seq))
	s.reportSpans(event.Rewound, lane, message)
	if s.hasAgeLimit() {
		s.moveOverdue(l)
	}
}

// livePositions returns the lane's positions at or after from that are in flight, returned or dead.
func (s *Shard) livePositions(l *lane, from uint64, flightsOf flightFinder) spans {
	var list []span
	s.eachLive(l, flightsOf, func(p span) {
		if last := len(list) - 1; last >= 0 && p.lo >= from && list[last].hi == p.lo { // the usual order, which leaves little to sort
			list[last].hi = p.hi
			return
		}
		list = append(list, span{max(p.lo, from), p.hi})
	})
	return newSpans(list)
}

// expiryRules are the rules for the messages of a subscription that records ages. The zero value expires all messages.
type expiryRules struct {
	failedBefore int64 // see command.Expire
	fails        bool  // messages that wait for the endpoint fail instead of expiring
}

// Expire raises the watermarks of lanes. It ignores lanes that do not exist, and never lowers a watermark.
func (s *Shard) Expire(level api.SetLevel, c *command.Expire) {
	if c.RecordAges {
		s.RecordAges()
	}
	rules := expiryRules{failedBefore: c.FailedBefore, fails: c.FailedBefore != 0 && s.isDelivering()}
	if s.ages == nil {
		rules = expiryRules{}
	}
	for _, m := range c.Watermarks {
		l := s.writableLane(m.Lane)
		if l == nil {
			if w, ok := s.delayed.get(m.Lane); !ok || max(m.Low, m.Age) <= w.First {
				continue
			}
			l = s.openDelayedLane(m.Lane)
		}
		before := l.pending()
		undelivered := before + l.live
		failed := s.raiseLow(l, min(m.Low, l.tail), rules)
		s.countExpiredCopies(l.id, undelivered-l.pending()-l.live-failed)
		if s.rewindEnabled() {
			s.raiseFloor(l, min(m.Floor, l.cursor))
			if level >= featureRewindWindowBeyondCursor {
				s.purgeSkipped(l, m.Floor)
			}
		}
		s.updatePending(l, before)
		if s.hasAgeLimit() {
			l.age = max(l.age, min(m.Age, l.tail))
			s.moveOverdue(l)
		}
		s.compactLane(l)
	}
}

// raiseLow expires all messages below low, except the dead letters that expireLive keeps. It returns the number of
// messages that have failed instead.
func (s *Shard) raiseLow(l *lane, low uint64, rules expiryRules) (failed uint64) {
	if low <= l.low {
		return 0
	}
	if rules.failedBefore != 0 {
		s.expireFailed(l, low, rules.failedBefore)
		low, _ = s.firstRedriven(l, low)
	} else {
		s.removeFailed(api.Span{Lane: l.id, N: low}, event.Expired)
	}
	l.low = low
	failed = s.failed.len()
	if l.live > 0 && l.oldest < low {
		s.expireLive(l, low, rules.fails)
	}
	switch {
	case l.cursor >= low:
	case rules.fails:
		s.failPending(l, low)
	default:
		s.reportPending(event.Expired, l, l.cursor, low)
		l.seek(low)
	}
	firstFailed := s.failed.first(l.id)
	l.low = min(l.low, firstFailed)
	s.raiseFloor(l, min(low, firstFailed))
	s.ages.cut(l.id, 0, l.low)
	return s.failed.len() - failed
}

// failPending makes the lane's pending messages below limit failed messages.
func (s *Shard) failPending(l *lane, limit uint64) {
	pending := l.skip().gaps(l.cursor, limit)
	l.seek(limit)
	for _, p := range pending.list {
		l.addLive(p.lo, p.hi-p.lo)
		s.fail(run{lane: l.id, seq: p.lo, n: p.hi - p.lo}, &retentionEnded)
	}
}

// expireLive expires the in-flight, returned and dead messages below low. If a dead letter must be kept, l.low stops
// there. The floor still rises, so no rewind restores the expired messages behind it. With fails, the in-flight
// and returned messages fail instead.
func (s *Shard) expireLive(l *lane, low uint64, fails bool) {
	expire := func(r run) {
		s.report(event.Expired, r)
		l.removeLive(r.seq, r.n)
	}
	failOrExpire := func(r run) {
		if fails {
			s.fail(r, &retentionEnded)
		} else {
			expire(r)
		}
	}
	var ended []flightRef
	s.flightsOf(l, func(f *flight) {
		if f.seq < low {
			ended = append(ended, flightRef{f.lane, f.seq, f.counter})
		}
	})
	slices.SortFunc(ended, flightRef.compare) // flightsOf may use a different order on each replica, but the events must be equal
	for _, ref := range ended {
		f := s.removeFlight(ref.counter)
		failOrExpire(run{lane: f.lane, seq: f.seq, n: 1})
	}
	s.returned.below(l.id, low, failOrExpire)
	if l.live > 0 {
		s.transfers.endWaiting(l.id, low)
		if s.hasDeadLetterQueue() { // without one, an outbox forwards its former dead letters like other messages
			l.low = s.transfers.firstKept(l.id, low, s.mayWaitBehindCopies(l))
		}
		s.transfers.below(l.id, l.low, expire)
	}
	l.oldest = l.low
}

// raiseFloor makes the deletes below floor final.
func (s *Shard) raiseFloor(l *lane, floor uint64) {
	if floor <= l.floor {
		return
	}
	l.floor = floor
	if l.holes != nil {
		l.setPurged(l.purged().from(floor))
	}
	if l.live == 0 || l.oldest >= floor {
		return
	}
	l.under = 0
	oldest := l.tail
	s.eachLive(l, s.flightsOf, func(p span) {
		oldest = min(oldest, p.lo)
		if p.lo < floor {
			l.under += min(p.hi, floor) - p.lo
		}
	})
	l.oldest = oldest
}

// purgeSkipped makes the deletes between the cursor and limit final. The floor cannot pass the cursor, so it does not reach them.
func (s *Shard) purgeSkipped(l *lane, limit uint64) {
	lo, hi := l.skipped()
	s.purgeSkippedIn(l, lo, min(hi, limit))
}

// purgeSkippedIn makes the deletes final that lie beyond the cursor and in [lo, hi).
func (s *Shard) purgeSkippedIn(l *lane, lo, hi uint64) {
	if skipped := l.skip().within(lo, hi); skipped.n > 0 {
		l.setPurged(l.purged().with(skipped.minus(s.livePositions(l, l.cursor, s.flightsOf))))
	}
}

// Skipped returns the smallest range [lo, hi) that has all rewindable messages beyond a lane's cursor. It may also include live messages
// that the cursor skips.
func (s *Shard) Skipped(lane int64) (lo, hi uint64) {
	l := s.findLane(lane)
	if l == nil {
		return 0, 0
	}
	return l.skipped()
}

// AfterHoles returns the position that follows the first n holes ahead of a lane's cursor, or limit if that is lower.
func (s *Shard) AfterHoles(lane int64, n int, limit uint64) uint64 {
	l := s.findLane(lane)
	if l == nil {
		return limit
	}
	for hole := range l.skip().walk(l.cursor, limit, false) {
		n--
		if n == 0 {
			return hole.hi
		}
	}
	return limit
}

// moveOverdue moves the unlocked messages below the lane's age watermark to the transfer list.
func (s *Shard) moveOverdue(l *lane) {
	if s.ordersDeadLetters(l.id) {
		s.markGroup(l.id) // Settle does it
		return
	}
	s.returned.below(l.id, l.age, s.deadLetter)
	before := l.pending()
	s.moveToTransferList(l, l.age)
	s.updatePending(l, before)
}

// moveToTransferList moves the lane's pending messages below limit to the transfer list.
func (s *Shard) moveToTransferList(l *lane, limit uint64) {
	for l.cursor < limit {
		upto := limit
		if l.skip().n > 0 {
			upto = min(upto, l.skip().firstFrom(l.cursor).lo)
		}
		n := upto - l.cursor
		s.deadLetter(run{lane: l.id, seq: l.cursor, n: n})
		l.addLive(l.cursor, n)
		l.seek(upto)
	}
}

// Set changes the attributes. If there is no dead-letter policy now, the waiting dead letters become receivable again. Switching
// rewinding off drops the rewindable messages. Switching it on does not make earlier deletes rewindable.
func (s *Shard) Set(a api.ShardAttributes) {
	s.Adjust(a)
	if a.DeadLetter.Queue == 0 {
		s.returnDead()
	}
}

// Adjust is like Set, but leaves the transfer list unchanged. It is for outboxes, whose messages wait there without a dead-letter
// policy; see Forward.
func (s *Shard) Adjust(a api.ShardAttributes) {
	old := s.Attributes()
	a.Groups.FIFO = old.Groups.FIFO
	s.storeAttributes(a)
	if a.Dedup.Window == 0 {
		s.dedupIDs = nil
	}
	if old.DeadLetter != a.DeadLetter {
		for _, l := range s.openLanes() {
			l.age = l.low
			s.markGroup(l.id)
		}
		if s.delayed != nil {
			s.delayed.spent.resetAges()
		}
	}
	switch {
	case old.Rewind <= 0 && a.Rewind > 0:
		for _, l := range s.openLanes() {
			s.purgeSkippedIn(l, l.cursor, l.tail)
			s.raiseFloor(l, l.cursor)
			s.countHoles(l)
		}
	case old.Rewind > 0 && a.Rewind <= 0:
		for _, l := range s.openLanes() {
			s.compactLane(l)
		}
		if s.delayed != nil {
			s.delayed.spent = spent{}
		}
	}
	if (old.Rewind > 0) != (a.Rewind > 0) || old.Groups.MaxInFlight != a.Groups.MaxInFlight {
		s.recountGroups()
	}
}

// returnDead makes all waiting dead letters receivable again. Messages that a job is moving stay on the transfer list.
func (s *Shard) returnDead() {
	if s.transfers == nil {
		return
	}
	for _, r := range s.transfers.waiting {
		s.returnToQueue(r.run)
	}
	s.transfers.waiting = nil
	s.transfers.reclaim(s.transfers.number(), func(to api.QueueID) bool { return to == 0 }, s.returnToQueue)
}
