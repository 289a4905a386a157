package queue

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/event"
)

// Claim is the delivery that a consumer deletes or whose lock it changes.
type Claim struct {
	Handle      api.Handle
	Receipt     *api.Receipt // nil: only a lock that is still held counts, and every refusal is ErrHandleInvalid
	RequireLock bool         // the receipt only determines the refusal
	AnyDelivery bool         // the receipt also counts while a later delivery holds the lock
}

// resolve finds the message of a claim. If the refusal is nil, the claim may change the message: f is its flight, or nil if it is a
// returned message. redelivered says that the message was received again since the claim's delivery.
func (s *Shard) resolve(c Claim) (f *flight, redelivered bool, refusal *api.Error) {
	if c.Receipt == nil {
		if !s.Holds(c.Handle) {
			return nil, false, api.ErrHandleInvalid
		}
		return s.flights.get(s.counterOf(c.Handle)), false, nil
	}
	f = s.flightOf(c.Handle, *c.Receipt)
	if f != nil {
		if c.RequireLock && !s.Holds(c.Handle) {
			return nil, false, api.ErrLockExpired
		}
		return f, false, nil
	}
	if c.AnyDelivery && !c.RequireLock {
		later, counter := s.laterFlight(*c.Receipt), s.counterOf(c.Handle)
		if later != nil && counter != 0 && counter < later.counter {
			return later, true, nil
		}
	}
	count, found := s.returnedCount(c.Handle, *c.Receipt)
	redelivered = int64(count) != int64(c.Receipt.Count)
	switch {
	case !found:
		return nil, false, api.ErrMessageGone
	case !c.RequireLock:
		return nil, redelivered, nil
	case redelivered:
		return nil, true, api.ErrRedelivered
	}
	return nil, false, api.ErrLockExpired
}

// Delete deletes the message of a claim; see api.Delete.
func (s *Shard) Delete(c Claim) *api.Error {
	f, _, refusal := s.resolve(c)
	switch {
	case refusal != nil:
		return refusal
	case f == nil:
		s.returned.within(c.Receipt.Lane, c.Receipt.Seq, c.Receipt.Seq+1, s.finishDelete)
	default:
		removed := s.removeFlight(f.counter)
		s.recordUngroupedResult(removed.lane, false)
		s.finishDelete(run{lane: removed.lane, seq: removed.seq, n: 1})
		if removed.pause&replayed != 0 {
			s.restoreInGroup(removed.lane, removed.seq)
		}
	}
	return nil
}

// ChangeVisibility makes the lock of a claim expire lock milliseconds from now, which may be earlier or later than before. If lock is
// 0, the delivery still counts. With deadLetter, the message becomes a dead letter instead if the shard has a dead-letter policy.
func (s *Shard) ChangeVisibility(c Claim, now, lock int64, deadLetter bool) *api.Error {
	f, redelivered, refusal := s.resolve(c)
	switch {
	case refusal != nil:
		return refusal
	case redelivered:
		return api.ErrRedelivered
	case f == nil:
		return s.lockAgain(c, now, lock)
	case c.Receipt != nil && f.deadline <= now:
		return api.ErrLockExpired
	case deadLetter && s.hasDeadLetterQueue():
		removed := s.removeFlight(f.counter)
		s.reportLock(event.LockEnded, &removed, now)
		s.deadLetter(removed.run())
	case c.Receipt == nil || lock > 0 || f.lockEnd() > now: // ending a lock again would restart the pause
		s.changeLock(f.counter, now, lock)
	}
	return nil
}

// lockAgain locks a returned message under the handle of its last delivery. That is not a new delivery.
func (s *Shard) lockAgain(c Claim, now, lock int64) *api.Error {
	counter := s.counterOf(c.Handle)
	switch {
	case counter > s.counter || s.flights.get(counter) != nil: // the handle does not belong to the receipt
		return api.ErrHandleInvalid
	case lock <= 0:
		return nil
	case s.flights.len() >= s.attributes.Value().MaxInFlight:
		return api.ErrTooMany
	}
	s.returned.within(c.Receipt.Lane, c.Receipt.Seq, c.Receipt.Seq+1, func(r run) {
		f := flight{counter: counter, seq: r.seq, lane: r.lane, first: r.first, count: r.count}
		s.lock(&f, until(now, lock))
		s.reportLock(event.LockChanged, &f, f.lockEnd())
	})
	return nil
}

// InFlight returns the number of messages in flight.
func (s *Shard) InFlight() int { return s.flights.len() }

// IsInFlight reports whether a later delivery has the message of a receipt in flight.
func (s *Shard) IsInFlight(receipt api.Receipt) bool { return s.laterFlight(receipt) != nil }

// laterFlight returns the flight of a later delivery of the receipt's message, or nil.
func (s *Shard) laterFlight(receipt api.Receipt) *flight {
	f := s.flights.redeliveryAt(receipt.Lane, receipt.Seq)
	if f == nil || !f.has(receipt) || int64(f.count) <= int64(receipt.Count) {
		return nil
	}
	return f
}

// OutlivesLock reports whether the position of a receipt has a message that was not deleted during one of its locks:
// it is returned, in flight again, on the transfer list, or has recently left through that list. That includes a message
// that an operator has released.
func (s *Shard) OutlivesLock(receipt api.Receipt) bool {
	has := func(r run) bool { return r.lane == receipt.Lane && receipt.Seq-r.seq < r.n }
	if s.returned.n > 0 && has(s.returned.firstFrom(receipt.Lane, receipt.Seq)) {
		return true
	}
	if s.transfers != nil && slices.ContainsFunc(s.transfers.departed, has) {
		return true
	}
	for r := range s.transfers.all {
		if has(r.run) {
			return true
		}
	}
	return s.flights.redeliveryAt(receipt.Lane, receipt.Seq) != nil
}

func (f *flight) has(receipt api.Receipt) bool {
	return f.seq == receipt.Seq && f.lane == receipt.Lane && f.first == receipt.First
}

// flightOf returns the flight with this handle if it has the message of the receipt, or nil. Its lock may have expired.
func (s *Shard) flightOf(h api.Handle, receipt api.Receipt) *flight {
	if f := s.flights.get(s.counterOf(h)); f != nil && f.has(receipt) {
		return f
	}
	return nil
}

// returnedCount looks for the message of a receipt among the returned messages, and returns how often it was delivered.
func (s *Shard) returnedCount(h api.Handle, receipt api.Receipt) (count uint32, found bool) {
	if s.returned.n == 0 || s.counterOf(h) == 0 {
		return 0, false
	}
	r := s.returned.firstFrom(receipt.Lane, receipt.Seq)
	return r.count, r.n > 0 && r.seq <= receipt.Seq && r.count > 0 && r.first == receipt.First
}

// IsReturned reports whether the message of a receipt is receivable again or waits for its retry, as it does at once after a
// visibility timeout of 0.
func (s *Shard) IsReturned(h api.Handle, receipt api.Receipt) bool {
	_, found := s.returnedCount(h, receipt)
	f := s.flightOf(h, receipt)
	return found || f != nil && f.pauseTime() > 0
}
