package queue

import (
	"unique"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/delay"
	"github.com/opencmq/cmq/internal/core/event"
	"github.com/opencmq/cmq/internal/core/sorted"
)

// Shard is the state of one shard of one queue. All times are cluster time in Unix milliseconds. Package broker guarantees that time
// never goes back between operations, calls AdvanceTime before the first operation of each batch, and calls Settle after each
// operation. A Shard is not safe for concurrent use.
//
// Most shards of a large cluster are idle, so unused parts are nil, and equal attributes are shared.
type Shard struct {
	attributes unique.Handle[api.ShardAttributes]
	counter    uint64 // of the last delivery; see also RecordPublished
	sent       uint64 // messages ever sent or folded; a new lane's positions begin here, so none is reused
	now        int64  // of the last AdvanceTime

	main      lane
	delayed   *delayed // nil: there are no delayed lanes
	groups    *groups  // nil: there are no groups
	flights   *flights // nil: nothing is in flight
	returned  returned
	transfers *transferList // nil: no message was ever on it
	failed    *failedSet    // nil: there are no failed messages
	prepared  *prepared     // nil: nothing is prepared
	decisions *decisions    // nil: none is remembered
	sessions  *sessions     // nil: no session was ever opened
	job       *Job          // the newest; nil: there was none
	replay    *Replay       // the newest; nil: there was none
	ages      *ages         // nil: the shard does not record them

	timed *timedSessions // nil: no request of a timed session was ever stored

	dedupIDs *recentIDs // nil: none; the value of an entry is a Stored
	attempts *recentIDs // nil: none; see attempts.go

	moves          *delayedMoves // nil: none since the shard was created or read; see knownMoves
	sentAtSnapshot uint64        // sent in the snapshot that the shard was read from

	kept         *kept       // nil: no messages are kept
	epochBase    uint64      // see AdvanceToEpochBase; 0: never advanced
	events       *event.List // see ReportTo
	ordinal      uint8
	activeShards uint8 // see DivideLimit

	ungroupedResults uint8 // not in the snapshot; see ungrouped_failures.go
}

// Delivery is one delivery of a message.
type Delivery struct {
	Lane     int64
	Seq      uint64
	Handle   api.Handle
	Count    int   // deliveries including this one
	First    int64 // time of the first delivery
	Deadline int64 // when the lock ends
}

// New returns an empty shard with this ordinal within its queue.
func New(ordinal uint8, a api.ShardAttributes) Shard {
	s := Shard{ordinal: ordinal}
	s.storeAttributes(a)
	return s
}

func (s *Shard) storeAttributes(a api.ShardAttributes) {
	if a.MaxInFlight <= 0 {
		a.MaxInFlight = api.DefaultMaxInFlight
	}
	s.attributes = unique.Make(a)
	s.prepared.setPolicy(a.Transaction)
}

// Attributes returns the shard's current settings.
func (s *Shard) Attributes() api.ShardAttributes { return s.attributes.Value() }

// Paused reports whether the shard's deliveries are paused.
func (s *Shard) Paused() bool {
	return s.attributes.Value().Paused
}

// rewindEnabled reports whether deleted messages are kept for a rewind.
func (s *Shard) rewindEnabled() bool { return s.attributes.Value().Rewind > 0 }

// pending counts the messages that were never delivered or were rewound, whether they are due or not.
func (s *Shard) pending() uint64 {
	return s.main.pending() + s.delayed.total() + s.groups.totals().pending
}

// messageCount counts the messages that are neither deleted nor failed.
func (s *Shard) messageCount() uint64 {
	return s.pending() + s.returned.n + uint64(s.flights.len()) + s.transfers.total() + uint64(s.prepared.len())
}

// exceedsLimit reports whether n more messages would exceed the shard's share of MaxMsgHeapNum.
func (s *Shard) exceedsLimit(n int) bool {
	m := s.limit()
	return m > 0 && s.messageCount()+uint64(n) > m
}

// Room returns how many of n more messages fit within the shard's share of MaxMsgHeapNum.
func (s *Shard) Room(n int) int {
	m := s.limit()
	if m == 0 {
		return n
	}
	return int(min(uint64(n), m-min(s.messageCount(), m)))
}

// maxUnlocksPerBatch is the number of expired locks that one batch processes in a shard. Further locks count as expired too, but
// their messages stay in the in-flight table until a later batch. Processing ten million at once would stall the replica for
// seconds. The same limit applies to timeouts of prepared messages' last queries.
const maxUnlocksPerBatch = 4096

// AdvanceTime advances the shard's time to now: delayed lanes become due, visibility timeouts end and last queries time out. It must
// be called before the first operation of every batch, even if that operation changes nothing.
func (s *Shard) AdvanceTime(now int64) {
	s.now = now
	s.delayed.advance(now)
	s.unlockExpired(maxUnlocksPerBatch)
	s.prepared.settle(now, maxUnlocksPerBatch)
	if s.groups != nil {
		s.endGroupDelays(maxUnlocksPerBatch)
		s.Settle()
	}
	if s.dedupIDs != nil || s.attempts != nil {
		s.dedupIDs = s.dedupIDs.without(s.dedupHorizon(), maxUnlocksPerBatch)
		s.attempts = s.attempts.without(attemptHorizon(now), maxUnlocksPerBatch)
	}
}

// unlockExpired processes up to n expired locks, and reports whether it found n.
func (s *Shard) unlockExpired(n int) bool {
	for ; n > 0; n-- {
		f, ok := s.flights.expire(s.now)
		if !ok {
			return false
		}
		s.flightRemoved(&f)
		s.reportLock(event.LockEnded, &f, f.lockEnd())
		s.unlock(f)
	}
	return true
}

// Warm reports whether the shard may hold spare memory, as most shards do just after use.
func (s *Shard) Warm() bool { return s.flights != nil || s.delayed != nil || s.returned.tree != nil }

// ReleaseMemory frees the shard's spare memory. It may be called between any two operations; the next operations are then slightly
// slower.
func (s *Shard) ReleaseMemory() {
	if s.flights != nil {
		s.flights.fit()
		if s.flights.n == 0 {
			s.flights = nil
		}
	}
	if s.delayed != nil && s.delayed.empty() {
		s.delayed = nil
	}
	if s.returned.n == 0 {
		s.returned.tree = nil
	}
}

// unlock makes a message whose lock has ended receivable again, or puts it on the transfer list.
func (s *Shard) unlock(f flight) {
	r := f.afterLock()
	if s.diesOnUnlock(&f) {
		s.deadLetterInOrder(r)
	} else {
		s.returned.add(r)
	}
}

// deadLetter puts messages on the transfer list.
func (s *Shard) deadLetter(r run) { s.addToTransferList(transferRun{run: r}) }

// addToTransferList puts messages on the transfer list, with their target and reason.
func (s *Shard) addToTransferList(r transferRun) {
	if s.transfers == nil {
		s.transfers = &transferList{}
	}
	s.reportLeaving(&r)
	switch {
	case r.waits && s.FIFO() && api.IsGroupLane(r.lane):
		s.transfers.addWaiting(r)
	case r.to == 0:
		s.transfers.endWaiting(r.lane, r.seq) // Settle would be too late: one operation can dead-letter the messages on both sides
		fallthrough
	default:
		s.transfers.add(r)
	}
	s.markGroup(r.lane)
}

// returnToQueue makes messages that were taken off the transfer list receivable again.
func (s *Shard) returnToQueue(r run) {
	s.report(event.Kept, r)
	s.returned.add(r)
	s.markGroup(r.lane)
}

// exceedsReceives reports whether the dead-letter policy applies to a message after this many receives.
func (s *Shard) exceedsReceives(count uint32) bool {
	p := s.attributes.Value().DeadLetter
	return p.LimitsReceives() && int64(count) >= int64(p.MaxReceiveCount)
}

// exceedsAge reports whether the dead-letter policy applies to the message at this position because of its age.
func (s *Shard) exceedsAge(l *lane, seq uint64) bool { return s.hasAgeLimit() && seq < l.age }

func (s *Shard) hasAgeLimit() bool {
	p := s.attributes.Value().DeadLetter
	return p.LimitsAge()
}

// lane returns the lane with this number if it has a state of its own, or nil. It does not find spent lanes and closed groups, which
// have no in-flight, returned or dead messages.
func (s *Shard) lane(id int64) *lane {
	switch {
	case id == 0:
		return &s.main
	case api.IsGroupLane(id):
		return s.openedGroup(id).laneOrNil()
	case s.delayed == nil:
		return nil
	}
	l, _ := sorted.AsMap(&s.delayed.lanes).Get(id)
	return l
}

func (g *group) laneOrNil() *lane {
	if g == nil {
		return nil
	}
	return &g.lane
}

// writableLane is like lane, but also unpacks a spent lane or opens a group, so that the caller can change it.
func (s *Shard) writableLane(id int64) *lane {
	if api.IsGroupLane(id) {
		return s.openGroup(id).laneOrNil()
	}
	l := s.lane(id)
	if l == nil && s.delayed != nil {
		l = s.delayed.spent.take(id)
		if l != nil {
			sorted.AsMap(&s.delayed.lanes).Set(id, l)
		}
	}
	return l
}

// openDelayedLane is like lane, but gives a state of its own to a delayed lane that was only sent to so far. It returns nil if there is no such
// lane.
func (s *Shard) openDelayedLane(due int64) *lane {
	if l := s.lane(due); l != nil {
		return l
	}
	w, ok := s.delayed.get(due)
	if !ok {
		return nil
	}
	l := newLane(w)
	sorted.AsMap(&s.delayed.lanes).Set(due, l)
	return l
}

func newLane(w delay.Lane) *lane {
	return &lane{id: w.Due, low: w.First, floor: w.First, age: w.First, cursor: w.First, tail: w.First + w.N}
}

// updatePending updates the delay set after the number of a lane's pending messages has changed from before.
func (s *Shard) updatePending(l *lane, before uint64) {
	if l.id == 0 || api.IsGroupLane(l.id) {
		s.markGroup(l.id)
		return
	}
	s.countHoles(l)
	if after := l.pending(); after > before {
		s.delayed.Add(l.id, 0, after-before)
	} else {
		s.delayed.Take(l.id, before-after)
	}
}

// compactLane forgets a delayed lane that has nothing left, or packs it if it is spent. Settle does the same for a group.
func (s *Shard) compactLane(l *lane) {
	if api.IsGroupLane(l.id) {
		s.markGroup(l.id)
		return
	}
	if l.id != 0 && l.cursor == l.tail && l.live == 0 && (!s.rewindEnabled() || l.deleted() == 0) {
		sorted.AsMap(&s.delayed.lanes).Delete(l.id)
		s.delayed.holes.set(l.id, 0)
		return
	}
	s.countHoles(l)
	s.packIfSpent(l)
}

// packIfSpent packs a lane into the spent lanes if it is spent.
func (s *Shard) packIfSpent(l *lane) {
	if l.isSpent() {
		sorted.AsMap(&s.delayed.lanes).Delete(l.id)
		s.delayed.spent.add(l)
	}
}

// openLanes lists the main lane and all lanes that have a state of their own, except the spent lanes, in ascending order. The caller
// may change the lanes while it iterates.
func (s *Shard) openLanes() []*lane {
	list := make([]*lane, 1, 1+s.delayed.openLaneCount())
	list[0] = &s.main
	if s.delayed != nil {
		sorted.AsMap(&s.delayed.lanes).Scan(func(_ int64, l *lane) bool {
			list = append(list, l)
			return true
		})
	}
	if s.groups != nil {
		sorted.AsMap(&s.groups.open).Scan(func(_ int64, g *group) bool {
			list = append(list, &g.lane)
			return true
		})
	}
	return list
}

// removeLive stops counting positions as live, because they were deleted, moved away or expired.
func (s *Shard) removeLive(r run) {
	l := s.lane(r.lane)
	l.removeLive(r.seq, r.n)
	s.compactLane(l)
}

// eachLive visits the positions of the lane that are in flight, returned or dead, in no particular order.
func (s *Shard) eachLive(l *lane, flightsOf flightFinder, visit func(span)) {
	left := l.live
	see := func(r run) {
		left -= r.n
		visit(span{r.seq, r.seq + r.n})
	}
	flightsOf(l, func(f *flight) { see(f.run()) })
	s.returned.eachOf(l.id, see)
	for r := range s.transfers.all {
		if left == 0 {
			break
		}
		if r.lane == l.id {
			see(r.run)
		}
	}
}
