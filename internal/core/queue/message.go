package queue

import (
	"cmp"
	"math"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/delay"
	"github.com/opencmq/cmq/internal/core/event"
	"github.com/opencmq/cmq/internal/core/sorted"
)

// Send stores n messages, delayed by wait milliseconds, at consecutive positions from seq on in the returned lane. If the shard
// would exceed MaxMsgHeapNum, it stores none of them.
func (s *Shard) Send(now, wait int64, n int) (lane int64, seq uint64, err *api.Error) {
	if s.exceedsLimit(n) {
		return 0, 0, api.ErrHeapFull
	}
	if wait > 0 {
		lane = dueTime(now, wait)
	}
	return lane, s.appendToLane(lane, uint64(n)), nil
}

// dueTime returns the time at which a delay of wait milliseconds ends.
func dueTime(now, wait int64) int64 { return min(delay.Due(now, wait), api.FirstGroupLane-1) }

// Arrive stores n messages with one group key that were transferred from another shard or published to a subscription. It ignores
// MaxMsgHeapNum: a subscription that does not consume its messages must not block the topic's other subscriptions. It also ignores
// deduplication ids, or a message that a job returns to its queue would vanish.
func (s *Shard) Arrive(key api.GroupKey, n int) (lane int64, seq uint64) {
	if n > 0 && s.hasGroupLane(key, 0) {
		return s.placeInGroup(key, s.now, 0, false, uint64(n))
	}
	return 0, s.appendToLane(0, uint64(n))
}

// Forward stores n messages in the main lane, regardless of MaxMsgHeapNum, and then puts all pending messages of the main lane on the transfer list, where they wait
// for transfer to another queue. Behind a replay they stay pending.
func (s *Shard) Forward(n int) (seq uint64) {
	seq = s.appendToLane(0, uint64(n))
	if !s.holdsForQueue() {
		s.forwardPending(&s.main)
	}
	return seq
}

// forwardPending puts the pending messages of a lane of an outbox on the transfer list.
func (s *Shard) forwardPending(l *lane) {
	defer s.ReportTo(s.events)
	s.ReportTo(nil) // they are not dead letters, so emit no such events
	s.moveToTransferList(l, l.tail)
}

// appendToLane appends n messages to a lane, and creates the lane if necessary.
func (s *Shard) appendToLane(due int64, n uint64) (seq uint64) {
	if s.epochBase != 0 {
		s.skipToEpochBase(due)
	}
	first := s.sent
	s.sent += n
	if l := s.lane(due); l != nil {
		seq = l.tail
		l.tail += n
	} else if w, ok := s.delayed.get(due); ok {
		seq = w.First + w.N
	} else {
		seq = first
	}
	if due != 0 {
		s.makeDelayed().Add(due, first, n)
	}
	return seq
}

// Receive locks the messages for a call, and appends them to out.
//
// Returned and new messages alternate. Among the new messages, those of due delayed lanes alternate with those of the main lane. If
// MaxInFlight is 1, which asks for order, or before featureFairRedelivery, returned messages come first, then the delayed lanes,
// then the main lane.
//
// If the shard has groups, see schedule.
//
// If messages are ready but the shard already has MaxInFlight locked, the error is ErrTooMany.
func (s *Shard) Receive(level api.SetLevel, now int64, call *api.Receive, out []Delivery) ([]Delivery, *api.Error) {
	var err *api.Error
	before, lock := len(out), call.Lock.Milliseconds()
	if call.NoLock {
		lock = 0
	}
	if call.OrderedDeadLetters {
		s.orderDeadLetters()
	}
	if call.At.N > 0 {
		return s.receiveAt(now, lock, call.At.Lane, call.At.Seq, out), nil
	}
	if counters, ok := s.repeatable(call.Attempt, now); ok {
		out = s.deliverAgain(counters, now, s.lockEndFor(now, lock), out)
	} else {
		s.unlockFor(call.Max)
		if call.DeadLetterExhausted {
			s.deadLetterExhausted(call.Max)
			s.Settle()
		}
		if call.Schedule.Fairness == api.QueueFairness && s.groups != nil && !s.FIFO() {
			s.excuseWaitingRetries(call.Max + maxExtraExcused)
		}
		// The options do not depend on the level in force, so a copy or mirror applies them as its owner did.
		fair := level >= featureFairRedelivery || call.ReceiveOptions != api.ReceiveOptions{}
		out, err = s.receive(receiveRules{call.ReceiveOptions, call.Schedule, fair, call.ReturnedFirst}, now, call.Max, lock, out)
	}
	if call.AllowNoLock && (call.NoLock || s.lockEndFor(now, lock) == now) {
		s.unlockDelivered(now, out[before:])
	} else {
		s.rememberAttempt(call.Attempt, now, out[before:])
	}
	return out, err
}

// receiveRules selects the variants of a receive.
type receiveRules struct {
	api.ReceiveOptions
	api.Schedule
	fair          bool // the rule of featureFairRedelivery
	returnedFirst bool // see api.Receive
}

// unlockDelivered ends the locks of a receive with a visibility timeout of 0. It follows the last delivery, so that one receive does not
// deliver a message twice.
func (s *Shard) unlockDelivered(now int64, deliveries []Delivery) {
	for i := range deliveries {
		deliveries[i].Deadline = now
		counter := s.counterOf(deliveries[i].Handle)
		if s.flights.get(counter).pauseTime() > 0 {
			s.changeLock(counter, now, 0)
			continue
		}
		f := s.removeFlight(counter)
		s.reportLock(event.LockEnded, &f, now)
		s.returnUnlessOverdue(f.run())
		if g := s.openedGroup(f.lane); g != nil {
			g.spared = true
		}
	}
}

// deadLetterExhausted dead-letters returned messages that have reached the receive count of the dead-letter policy, until none is
// left among the first limit returned messages.
func (s *Shard) deadLetterExhausted(limit int) {
	if s.returned.n == 0 || limit <= 0 || !s.hasDeadLetterQueue() {
		return
	}
	var exhausted []run
	deliverable := uint64(0)
	sorted.AsTree(s.returned.tree).Scan(func(r run) bool {
		if s.exceedsReceives(r.count) && !s.ordersDeadLetters(r.lane) {
			exhausted = append(exhausted, r)
		} else {
			deliverable += r.n
		}
		return deliverable < uint64(limit)
	})
	for _, r := range exhausted {
		s.returned.within(r.lane, r.seq, r.seq+r.n, s.deadLetter)
	}
}

// unlockFor processes expired locks until limit messages are ready or no such lock is left.
func (s *Shard) unlockFor(limit int) {
	for more := limit > 0; more && s.ready() < uint64(limit); s.Settle() {
		more = s.unlockExpired(limit)
	}
}

// receive is Receive without processing expired locks.
func (s *Shard) receive(rules receiveRules, now int64, limit int, lock int64, out []Delivery) ([]Delivery, *api.Error) {
	ready := s.ready()
	if limit <= 0 || ready == 0 || s.Paused() {
		return out, nil
	}
	maxInFlight := s.attributes.Value().MaxInFlight
	room := maxInFlight - s.flights.len()
	if room <= 0 {
		return out, api.ErrTooMany
	}
	turns := rules.fair && maxInFlight > 1 && !rules.returnedFirst
	if s.groups != nil {
		return s.deliverByTurns(rules, turns, now, s.lockEndFor(now, lock), min(limit, room), out), nil
	}
	return s.deliverNext(turns, now, s.lockEndFor(now, lock), min(uint64(min(limit, room)), ready), out), nil
}

// lockEndFor returns the end of a lock of this many milliseconds, or of the VisibilityTimeout if lock is not positive.
func (s *Shard) lockEndFor(now, lock int64) int64 {
	if lock <= 0 {
		lock = s.attributes.Value().VisibilityTimeout.Milliseconds()
	}
	return until(now, lock)
}

// ready counts the messages that can be delivered now. For groups the count is a lower bound; see groupCounts.available.
func (s *Shard) ready() uint64 {
	if s.holdsForReplay() {
		return s.readyReplayed()
	}
	return s.readyUngrouped() + s.groups.totals().available
}

// readyUngrouped counts the messages of the main lane and the delayed lanes that can be delivered now.
func (s *Shard) readyUngrouped() uint64 { return s.returned.ungrouped() + s.readyNew() }

// readyNew counts the ready messages outside groups that were never delivered, or were rewound.
func (s *Shard) readyNew() uint64 { return s.delayed.ready(s.now) + s.main.pending() }

// deliverNext delivers the next n messages outside groups, which must be ready. If turns is true, every second delivery is a new
// message, if there is one. Otherwise a hundred messages that always fail could starve all later messages. The delivery counter determines whose turn
// it is.
func (s *Shard) deliverNext(turns bool, now, deadline int64, n uint64, out []Delivery) []Delivery {
	for all := len(out) + int(n); len(out) < all; {
		switch {
		case s.returned.ungrouped() == 0:
			out = s.deliverNew(turns, now, deadline, uint64(all-len(out)), out)
		case turns && s.counter%2 == 0 && s.readyNew() > 0:
			out = s.deliverNew(turns, now, deadline, 1, out)
		default:
			out = append(out, s.deliver(s.nextReturned(now), deadline))
		}
	}
	return out
}

// nextReturned removes and returns the next message that was received before.
func (s *Shard) nextReturned(now int64) run {
	r := s.returned.pop()
	if r.first == 0 {
		r.first = now
	}
	return r
}

// deliverNew delivers up to n new messages from one lane. If turns is true, two deliveries from due delayed lanes alternate with two
// from the main lane, so that a steady stream of delayed messages cannot starve the main lane.
func (s *Shard) deliverNew(turns bool, now, deadline int64, n uint64, out []Delivery) []Delivery {
	l, both := &s.main, false
	if w, ok := s.delayed.first(); ok {
		both = turns && s.main.pending() > 0
		if !both || s.counter&2 == 0 {
			l = s.openDelayedLane(w.Due)
		}
	}
	if both {
		n = min(n, 2-s.counter%2)
	}
	k := min(n, l.pending())
	for range k {
		out = append(out, s.deliver(run{lane: l.id, seq: l.next(), first: now}, deadline))
	}
	if l.id != 0 {
		s.delayed.Take(l.id, k)
		s.countHoles(l)
	}
	return out
}

func (s *Shard) deliver(r run, lockEnd int64) Delivery {
	s.counter++
	f := flight{counter: s.counter, seq: r.seq, lane: r.lane, first: r.first, count: r.count + 1}
	s.lock(&f, lockEnd)
	s.reportLock(event.Received, &f, lockEnd)
	return s.deliveryOf(&f)
}

func (s *Shard) deliveryOf(f *flight) Delivery {
	return Delivery{
		Lane: f.lane, Seq: f.seq, Handle: api.NewHandle(s.ordinal, f.counter),
		Count: int(f.count), First: f.first, Deadline: f.lockEnd(),
	}
}

// lock gives a flight its pause and its deadline, and adds it to the in-flight table.
func (s *Shard) lock(f *flight, lockEnd int64) {
	f.pause = s.pauseAfter(f)
	f.deadline = until(lockEnd, int64(f.pause))
	s.addFlight(f)
}

// addFlight puts a message into the in-flight table.
func (s *Shard) addFlight(f *flight) {
	if s.flights == nil {
		s.flights = &flights{}
	}
	s.flights.add(*f)
	s.delayed.resetSortedFlights()
	if api.IsGroupLane(f.lane) {
		s.groupLocked(f)
	}
}

// removeFlight takes a message out of the in-flight table. The counter must be in the table.
func (s *Shard) removeFlight(counter uint64) flight {
	f, _ := s.flights.remove(counter)
	s.flightRemoved(&f)
	return f
}

// flightRemoved must follow every removal from the in-flight table.
func (s *Shard) flightRemoved(f *flight) {
	if api.IsGroupLane(f.lane) {
		s.groupUnlocked(f)
	}
}

// finishDelete completes the delete of messages that were taken from the in-flight or the returned messages.
func (s *Shard) finishDelete(r run) {
	s.report(event.Deleted, r)
	s.removeLive(r)
}

// Release undoes the delivery with this handle: the lock ends and the delivery does not count. A delivery that a receive has
// repeated cannot be undone.
func (s *Shard) Release(h api.Handle) *api.Error {
	if s.wasRepeated(h) {
		return api.ErrHandleInvalid
	}
	f, ok := s.removeIfLocked(h)
	if !ok {
		return api.ErrHandleInvalid
	}
	f.count--
	if f.count == 0 {
		f.first = 0
	}
	r := f.run()
	s.report(event.Released, r)
	s.returnUnlessOverdue(r)
	return nil
}

// returnUnlessOverdue makes a message receivable again, whatever its receive count. If it is too old, it becomes a dead letter.
func (s *Shard) returnUnlessOverdue(r run) {
	if s.exceedsAge(s.lane(r.lane), r.seq) {
		s.deadLetterInOrder(r)
	} else {
		s.returned.add(r)
	}
}

// changeLock makes the lock of a flight end lock milliseconds from now, or now if lock is not positive.
func (s *Shard) changeLock(counter uint64, now, lock int64) {
	if f := s.flights.get(counter); lock > 0 || f.pauseTime() > 0 && !s.diesOnUnlock(f) {
		f = s.moveLockEnd(counter, until(now, max(lock, 0)))
		s.reportLock(event.LockChanged, f, f.lockEnd())
		return
	}
	f := s.removeFlight(counter)
	s.reportLock(event.LockEnded, &f, now)
	s.unlock(f)
}

// GiveUp makes the message of the delivery with this handle a dead letter, and keeps the consumer's reason. The errors are
// ErrHandleInvalid and ErrNoDeadLetters. For inOrder, see api.DeadLetterNow.
func (s *Shard) GiveUp(h api.Handle, why string, inOrder bool) *api.Error {
	if s.Holds(h) && !s.hasDeadLetterQueue() {
		return api.ErrNoDeadLetters
	}
	f, ok := s.removeIfLocked(h)
	if !ok {
		return api.ErrHandleInvalid
	}
	s.addToTransferList(transferRun{run: f.run(), givenUp: true, why: why, waits: inOrder})
	return nil
}

// until returns now + lock, limited to math.MaxInt64.
func until(now, lock int64) int64 {
	if lock < math.MaxInt64-now {
		return now + lock
	}
	return math.MaxInt64
}

// counterOf returns the delivery counter in a handle. For another shard's handle it returns 0, which no delivery has.
func (s *Shard) counterOf(h api.Handle) uint64 {
	counter := uint64(h) & (1<<56 - 1)
	if api.NewHandle(s.ordinal, counter) != h {
		return 0
	}
	return counter
}

// removeIfLocked removes the message with this handle from the in-flight table, if its lock is still held.
func (s *Shard) removeIfLocked(h api.Handle) (flight, bool) {
	if !s.Holds(h) {
		return flight{}, false
	}
	return s.removeFlight(s.counterOf(h)), true
}

// Waits reports whether the message with this transfer number is on the transfer list, and whether it is overdue: too old for any target
// but a dead-letter queue.
func (s *Shard) Waits(number uint64) (waits, overdue bool) {
	lane, seq, waits := s.transfers.find(number)
	return waits, waits && s.exceedsAge(s.lane(lane), seq)
}

// Forget removes the dead messages numbered below number, which have arrived at their target. They were moved, not deleted, so no
// rewind restores them here.
func (s *Shard) Forget(number uint64) {
	var arrived []run
	s.transfers.forget(number, func(r run) {
		arrived = append(arrived, r)
		if s.FIFO() {
			s.transfers.rememberDeparted(r)
		}
	})
	if s.rewindEnabled() {
		slices.SortFunc(arrived, func(a, b run) int { return cmp.Compare(a.lane, b.lane) })
		for i := 0; i < len(arrived); {
			l := s.lane(arrived[i].lane)
			var list []span
			for ; i < len(arrived) && arrived[i].lane == l.id; i++ {
				list = append(list, span{max(arrived[i].seq, l.floor), arrived[i].seq + arrived[i].n})
			}
			l.setPurged(l.purged().with(newSpans(list)))
		}
	}
	for _, r := range arrived {
		s.report(event.Left, r)
		s.removeLive(r)
	}
}
