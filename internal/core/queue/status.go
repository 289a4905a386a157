package queue

import (
	"math"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/delay"
	"github.com/opencmq/cmq/internal/core/meter"
	"github.com/opencmq/cmq/internal/core/sorted"
)

// Status counts the shard's messages as they are at now, which must not be before the last operation.
// MinMsgTime is left empty: send times are not known here.
func (s *Shard) Status(now int64) api.ShardStatus {
	back := int64(s.flights.countExpired(now) - s.countDying(now))
	due := int64(s.delayed.dueBy(now))
	delayed := int64(s.delayed.total()+s.delayedInGroups(now)) - due
	st := api.ShardStatus{
		Active:   int64(s.pending()+s.returned.n) - delayed + back,
		Inactive: int64(s.flights.len()) + int64(s.transfers.total()) - back,
		Delayed:  delayed,
	}
	st.Prepared, st.Undecided = s.Prepared(now)
	if s.rewindEnabled() {
		st.Rewindable = int64(s.main.deleted() + s.groups.totals().deleted)
		if s.delayed != nil {
			sorted.AsMap(&s.delayed.lanes).Scan(func(_ int64, l *lane) bool {
				st.Rewindable += int64(l.deleted())
				return true
			})
			st.Rewindable += int64(s.delayed.spent.deleted)
		}
	}
	return st
}

// Stuck returns api.QueueShardDetails.Stuck.
func (s *Shard) Stuck(now int64) int64 {
	back := s.flights.countExpired(now) - s.countDying(now)
	return int64(s.returned.n+s.groups.totals().stuck) + int64(back)
}

// hasDeadLetterQueue reports whether the shard has a dead-letter policy.
func (s *Shard) hasDeadLetterQueue() bool { return s.attributes.Value().DeadLetter.Queue != 0 }

// diesOnUnlock reports whether the message becomes a dead letter when its lock ends.
func (s *Shard) diesOnUnlock(f *flight) bool {
	return (f.pause&uncounted == 0 && s.exceedsReceives(f.count)) || s.exceedsAge(s.lane(f.lane), f.seq)
}

// countDying counts the messages whose lock has expired by now and that will become dead letters.
func (s *Shard) countDying(now int64) (dead int) {
	if s.hasDeadLetterQueue() {
		s.flights.ended(now, func(f *flight) bool {
			if s.diesOnUnlock(f) {
				dead++
			}
			return true
		})
	}
	return dead
}

// maxCounted limits how many expired locks a query examines for messages to count. No receive asks for more.
const maxCounted = maxUnlocksPerBatch

// countReturning counts the messages whose lock has expired by now and that can be received again. If the shard has a dead-letter
// policy, it examines only maxCounted locks, and assumes that at least one of any further messages returns.
func (s *Shard) countReturning(now int64) (back int) {
	if !s.hasDeadLetterQueue() {
		return s.flights.countExpired(now)
	}
	examined := 0
	s.flights.ended(now, func(f *flight) bool {
		if examined == maxCounted {
			back = max(back, 1)
			return false
		}
		examined++
		if !s.diesOnUnlock(f) {
			back++
		}
		return true
	})
	return back
}

// Ready counts the messages that a receive at now could return, ignoring MaxInFlight. If thousands of locks have expired, the count
// may be too low, or 1 instead of 0.
//
// For groups the count is an estimate. It is never 0 if a receive would get a message. If it is above 0 and a receive gets nothing,
// that receive has processed the expired locks and delays that were counted.
func (s *Shard) Ready(now int64) int64 {
	if s.Paused() {
		return 0
	}
	if s.holdsForReplay() {
		return int64(s.readyReplayed()) + int64(min(s.flights.countExpired(now), 1))
	}
	n := int64(s.main.pending()+s.returned.ungrouped()+s.delayed.ready(now)) + int64(s.countReturning(now))
	if s.groups == nil {
		return n
	}
	n += int64(s.groups.total.available) + int64(s.groupsDue(now, maxCountedGroups))
	if n == 0 && s.flights.countExpired(now) > 0 { // a message that becomes a dead letter may free its group
		return 1
	}
	return n
}

// maxCountedGroups limits the groups with due delays that Ready counts.
const maxCountedGroups = 256

// Dying reports whether locks have expired by now whose messages will enter the transfer list with a later operation of any kind on the
// shard.
func (s *Shard) Dying(now int64) (dying bool) {
	if s.hasDeadLetterQueue() {
		s.flights.ended(now, func(f *flight) bool {
			dying = s.diesOnUnlock(f)
			return !dying
		})
	}
	return dying
}

// HasUnlockBacklog reports whether locks that had expired before the last operation are still in the in-flight table. They were too
// many for one batch, and another operation is needed to continue.
// The same holds for the delays of groups.
func (s *Shard) HasUnlockBacklog() bool {
	return s.flights.countExpired(s.now) > 0 || s.groupsDue(s.now, 1) > 0
}

// HasDueGroups reports whether a group's first delay has ended by now, and no operation has processed that yet. NextWake omits the
// later delays of such a group.
func (s *Shard) HasDueGroups(now int64) bool { return s.groupsDue(now, 1) > 0 }

// NextWake returns the first time after now at which a lock expires or a lane becomes due, or 0 if there is none.
func (s *Shard) NextWake(now int64) int64 {
	wake := s.flights.nextEnd(now)
	if wake == math.MaxInt64 {
		wake = 0
	}
	for _, due := range [...]int64{s.delayed.next(now), s.nextGroupDue(now)} {
		if due != 0 && (wake == 0 || due < wake) {
			wake = due
		}
	}
	return wake
}

// TransferCount counts the messages on the transfer list.
func (s *Shard) TransferCount() int64 { return int64(s.transfers.len()) }

// TransferTarget returns the target of the first message on the transfer list, and whether a job is moving it.
func (s *Shard) TransferTarget() (to api.QueueID, moved bool) {
	if s.transfers.len() > 0 && s.transfers.runs[0].to != 0 {
		return s.transfers.runs[0].to, true
	}
	return s.attributes.Value().DeadLetter.Queue, false
}

// InTransit is a message in transit to another queue.
type InTransit struct {
	command.LaneSeq
	Count   int    // deliveries
	GivenUp bool   // the consumer gave it up
	Why     string // the consumer's reason
}

// TransferHead returns the transfer number of the first message on the transfer list, and up to max messages from there that have
// consecutive numbers and the same target. No message with a lower number remains.
func (s *Shard) TransferHead(max int) (number uint64, at []InTransit) {
	if s.transfers.len() == 0 {
		return s.transfers.number(), nil
	}
	number = s.transfers.runs[0].number
	next, to := number, s.transfers.runs[0].to
	if max > 0 {
		at = make([]InTransit, 0, min(uint64(max), s.transfers.n))
	}
	for _, r := range s.transfers.runs {
		if r.number != next || r.to != to || len(at) >= max {
			break
		}
		k := min(r.n, uint64(max-len(at)))
		for i := range k {
			at = append(at, InTransit{command.LaneSeq{Lane: r.lane, Seq: r.seq + i}, int(r.count), r.givenUp, r.why})
		}
		next += r.n
	}
	return number, at
}

// LaneInfo describes one lane, for the code that stores its messages.
type LaneInfo struct {
	Lane   int64
	Low    uint64 // positions below it are gone
	Floor  uint64 // deleted messages below it cannot be rewound
	Age    uint64
	Cursor uint64
	Tail   uint64
	Oldest uint64 // first position not deleted: pending, in flight, returned or dead; Tail: none
	Needed uint64 // first position that may ever be delivered or moved again; Tail: none
	Passed uint64 // messages that are in flight, returned, dead, or deleted and can be rewound
	Since  int64  // for the lane of a group: a lower bound of the send times of its messages
	Skips  bool   // the cursor has positions to skip; see Shard.Skipped

	Copies        bool // the lane has the copies of a replay
	BlockedCopies bool // the lane has copies that a replay has made ahead of their turn; see replayLink.wasBlocked
}

// Lanes visits all lanes, in ascending order, until yield returns false. A lane that it does not
// visit has no messages left. The cost is linear in the number of lanes and in-flight messages.
func (s *Shard) Lanes(yield func(LaneInfo) bool) {
	s.refreshOldest()
	s.LanesFrom(0, yield)
}

// Undeleted is like Lanes, but skips the groups, and most lanes whose messages are all deleted. It also makes Oldest exact for a call
// of UndeletedGroups that follows.
func (s *Shard) Undeleted(yield func(LaneInfo) bool) {
	s.refreshOldest()
	if yield(s.info(&s.main)) && s.delayed != nil {
		mergeLanes(s, walkUnspent(s.delayed), 0, func(l *lane) bool { return yield(s.info(l)) })
	}
}

// UndeletedGroups visits the lanes of the groups that have a message which is not deleted, in ascending order, until yield returns
// false. It skips the other groups quickly, because a million of them may wait in the rewind window.
func (s *Shard) UndeletedGroups(yield func(LaneInfo) bool) {
	if s.groups == nil {
		return
	}
	open := sorted.AsMap(&s.groups.open).Iter()
	more := open.First()
	s.groups.table.from(0, func(r *groupRecord) bool {
		if more && open.Key() == r.lane {
			i := s.groupInfo(open.Value())
			more = open.Next()
			return i.Oldest == i.Tail || yield(i)
		}
		return r.cursor == r.tail || yield(s.groupInfo(new(r.unpack())))
	})
}

// LanesFrom visits the lanes from this number on, in ascending order, until yield returns false. The cost is linear in the lanes
// visited, because Oldest and Needed are only lower bounds.
func (s *Shard) LanesFrom(id int64, yield func(LaneInfo) bool) {
	if s.ungroupedFrom(id, func(l *lane) bool { return yield(s.info(l)) }) {
		s.groupsFrom(id, func(g *group) bool { return yield(s.groupInfo(g)) })
	}
}

// allLanes visits all lanes in ascending order, including those without a state of their own, until yield returns false.
func (s *Shard) allLanes(yield func(*lane) bool) {
	if s.ungroupedFrom(0, yield) {
		s.groupsFrom(0, func(g *group) bool { return yield(&g.lane) })
	}
}

// ungroupedFrom visits the main lane, if due is 0, and then all delayed lanes from due on, including those without a state of their
// own. It stops and returns false when yield returns false.
func (s *Shard) ungroupedFrom(due int64, yield func(*lane) bool) bool {
	if due <= 0 && !yield(&s.main) {
		return false
	}
	return s.delayed == nil || mergeLanes(s, walkLanes(s.delayed, due), due, yield)
}

// mergeLanes visits, by due time, the lanes of the walk and the lanes from due on that have no state of their own.
func mergeLanes(s *Shard, own walk, due int64, yield func(*lane) bool) bool {
	going := true
	next := func(l *lane) {
		going = yield(l)
		if going {
			own.next()
		}
	}
	s.delayed.LanesFrom(due, func(w delay.Lane) bool {
		l := own.lane()
		for ; going && l != nil && l.id < w.Due; l = own.lane() {
			next(l)
		}
		switch {
		case !going:
		case l != nil && l.id == w.Due:
			next(l)
		default:
			going = yield(newLane(w))
		}
		return going
	})
	for l := own.lane(); going && l != nil; l = own.lane() {
		next(l)
	}
	return going
}

// Lane describes one lane. Oldest and Needed are only lower bounds.
func (s *Shard) Lane(id int64) (LaneInfo, bool) {
	if api.IsGroupLane(id) {
		if g := s.findGroup(id); g != nil {
			return s.groupInfo(g), true
		}
		return LaneInfo{}, false
	}
	if l := s.findLane(id); l != nil {
		return s.info(l), true
	}
	return LaneInfo{}, false
}

// findLane returns a lane for reading, even if it has no state of its own. It returns nil if there is no such lane.
func (s *Shard) findLane(id int64) *lane {
	if api.IsGroupLane(id) {
		return s.findGroup(id).laneOrNil()
	}
	if l := s.lane(id); l != nil || s.delayed == nil {
		return l
	}
	if l := s.delayed.spent.get(id); l != nil {
		return l
	}
	if w, ok := s.delayed.get(id); ok {
		return newLane(w)
	}
	return nil
}

// refreshOldest makes the lower bound lane.oldest exact for every lane.
func (s *Shard) refreshOldest() {
	for _, l := range s.openLanes() {
		if l.live > 0 {
			l.oldest = l.tail
		}
	}
	l := &s.main
	see := func(due int64, seq uint64) {
		if l.id != due {
			l = s.lane(due)
		}
		l.oldest = min(l.oldest, seq)
	}
	s.flights.each(func(f *flight) { see(f.lane, f.seq) })
	s.returned.each(func(r run) { see(r.lane, r.seq) })
	for r := range s.transfers.all {
		see(r.lane, r.seq)
	}
}

func (s *Shard) info(l *lane) LaneInfo {
	i := LaneInfo{
		Lane: l.id, Low: l.low, Floor: l.floor, Age: l.age, Cursor: l.cursor, Tail: l.tail,
		Oldest: l.cursor, Skips: l.skip().n > 0,
	}
	if l.live > 0 {
		i.Oldest = min(i.Oldest, l.oldest)
	}
	i.Needed, i.Passed = min(i.Oldest, s.failed.first(l.id)), l.live
	if s.rewindEnabled() {
		i.Needed = min(i.Needed, l.floor)
		i.Passed += l.deleted()
	}
	return i
}

func (s *Shard) groupInfo(g *group) LaneInfo {
	i := s.info(&g.lane)
	i.Since = g.since
	i.Copies = g.key.Replayed()
	i.BlockedCopies = g.link != nil && g.link.wasBlocked
	return i
}

// Backlog counts the messages that have a position and are not deleted.
func (s *Shard) Backlog() int64 {
	return int64(s.messageCount()) - int64(s.prepared.len()) + s.Failed()
}

// Stock counts the messages that were never received or were rewound, and all other undeleted messages.
func (s *Shard) Stock() meter.Stock {
	waiting := s.pending()
	return meter.Stock{Waiting: waiting, Taken: s.messageCount() - waiting + s.failed.len()}
}
