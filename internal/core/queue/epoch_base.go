package queue

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// AdvanceToEpochBase makes future positions, handles, transfer numbers and session epochs begin at floor, which must be above
// HighestCounter. The old site may have kept assigning numbers from this same state. Starting at floor keeps the two sites' numbers
// from colliding.
func (s *Shard) AdvanceToEpochBase(floor uint64) {
	s.epochBase, s.sent = floor, floor
	s.counter = min(floor, max(s.counter, maxHandleFloor)+handleAdvance)
	s.AdvanceTransferNumbers(floor)
}

// The counter in a handle has only 56 bits, fewer than a position. When floor is above half of that range, the counter does not
// follow it, but advances by handleAdvance from maxHandleFloor or from its current value, whichever is higher.
const (
	counterEnd     = 1 << 56
	maxHandleFloor = 1 << 55
	handleAdvance  = 1 << 39
)

// AdvanceTransferNumbers is like AdvanceToEpochBase, but only for transfer numbers. Messages on the transfer list keep their numbers.
func (s *Shard) AdvanceTransferNumbers(floor uint64) {
	if s.transfers == nil {
		s.transfers = new(transferList)
	}
	s.transfers.next = max(s.transfers.next, floor)
}

// SkipNumbers leaves n handles, transfer numbers and session epochs unused. Unlike AdvanceToEpochBase, it needs no
// feature level and keeps the positions, which only a mirror would compare.
func (s *Shard) SkipNumbers(n uint64) {
	s.counter += n
	s.AdvanceTransferNumbers(s.transfers.number() + n)
	s.advanceSessionEpoch(n)
}

// RenumberDeadLetters gives the waiting dead letters new transfer numbers. It follows AdvanceToEpochBase in a forced failover.
// The old site may have made these messages receivable again, and then transferred others with higher numbers. The dead-letter queue
// would then discard the old numbers as duplicates. With a new number, a message that the old site did transfer arrives twice.
//
// Messages that a job is moving do not need new numbers, because the shard takes them back only if the job's target queue was deleted.
// They get new numbers only if they are behind a dead letter, so that the list keeps its order.
func (s *Shard) RenumberDeadLetters() {
	runs := s.transfers.list()
	first := slices.IndexFunc(runs, func(r transferRun) bool { return r.to == 0 })
	if first >= 0 {
		s.renumber(runs[first:])
	}
}

// RenumberTransferList is like RenumberDeadLetters, but includes the messages of jobs. It follows SkipNumbers in a recovery,
// which applies uncommitted entries: the lost majority may have given their numbers to other messages.
func (s *Shard) RenumberTransferList() { s.renumber(s.transfers.list()) }

func (s *Shard) renumber(runs []transferRun) {
	for i := range runs {
		runs[i].number = s.transfers.next
		s.transfers.next += runs[i].n
	}
}

// skipToEpochBase prepares a lane from before the failover for new messages. It moves the tail to the epoch base, and marks the
// positions in between as a hole that is never delivered or rewound.
func (s *Shard) skipToEpochBase(due int64) {
	l := s.lane(due)
	if w, ok := s.delayed.get(due); l == nil && ok && w.First < s.epochBase {
		l = s.openDelayedLane(due)
	}
	if l == nil || l.tail >= s.epochBase {
		return
	}
	hole := newSpans([]span{{l.tail, s.epochBase}})
	l.tail = s.epochBase
	l.setHoles(l.skip().with(hole), l.purged().with(hole))
	l.seek(l.cursor)
	s.countHoles(l)
}

// HandleRange is the deliveries whose counters are in (after, last].
type HandleRange struct{ after, last uint64 }

// Has reports whether a handle, in its internal form, is in the range.
func (r HandleRange) Has(h api.Handle) bool {
	counter := uint64(h) % counterEnd
	return counter > r.after && counter <= r.last
}

// EpochHandles returns the handles of earlier failover epochs, and the handles that the shard has issued in its own epoch.
func (s *Shard) EpochHandles() (earlier, own HandleRange) {
	base := min(s.epochBase, maxHandleFloor)
	return HandleRange{0, base}, HandleRange{base, s.counter}
}
