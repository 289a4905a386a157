package client

import (
	"errors"
	"slices"
	"time"
)

// A wide request has more than MaxBatch messages. Its parts are requests of up to MaxBatch consecutive messages. One
// worker sends the parts one after another, so the messages keep their order.

// batchLimit returns the maximum number of messages in one request.
func (p *Producer) batchLimit() int {
	if p.narrow.Load() {
		return min(p.o.Batch, MaxBatch)
	}
	return min(p.o.Batch, p.c.carrier.maxPerRequest())
}

// deliverWide sends messages in one wide request, or in parts if the service refuses that. If the refusal was permanent
// and all parts succeed, the size of the request was the cause, and the Producer makes no more wide requests.
func (p *Producer) deliverWide(some []*outgoing, delay time.Duration) {
	bodies, o := requestFor(some, delay)
	ids, err := p.attempts(bodies, o, NotStored)
	outcome := OutcomeOf(err)
	if !partsMaySucceed(err) || !p.mayRepeat(o, outcome) {
		p.record(some, ids, p.endRequest(some, o, err))
		return
	}
	if outcome == Unknown && o.session != nil {
		some = p.repeatAsFirstPart(some, o)
		outcome = NotStored
	} else {
		_ = p.endRequest(some, o, err) // the parts get their own errors
	}
	if len(some) > 0 && p.deliverParts(some, delay, outcome) && !Temporary(err) {
		p.narrow.Store(true)
	}
}

// partsMaySucceed reports whether the service has refused the last attempt of a wide request, for a reason that need
// not apply to its parts. Any permanent refusal counts, because other services have their own error codes.
func partsMaySucceed(err error) bool {
	refused, ok := errors.AsType[*Error](err)
	if !ok || OutcomeOf(refused) != NotStored {
		return false
	}
	return !Temporary(refused) || lacksRoom(refused) || onlyThrottled(refused, OutcomeOf(err))
}

// onlyThrottled reports whether the last attempt of a request was throttled, and no attempt may have stored it. Only
// then may its messages be retried beyond RetryFor; otherwise the queue could forget their deduplication ids meanwhile.
func onlyThrottled(last error, outcome Outcome) bool {
	return outcome == NotStored && errors.Is(last, ErrThrottled)
}

// lacksRoom reports whether a queue has refused a request because it has no room for all its messages. A queue with a
// low limit may never have room for a wide request.
func lacksRoom(err error) bool { return errors.Is(err, ErrHeapFull) || errors.Is(err, ErrDedupFull) }

// repeatAsFirstPart resolves the unknown outcome of a session's wide request, which the service now refuses. It sends
// the first part under the number of that request. If the wide request is stored, the service returns all its ids.
// Otherwise it stores the part, and from then on treats a late attempt of the wide request as a duplicate.
//
// It returns the messages that are certainly not stored. All others have their results.
func (p *Producer) repeatAsFirstPart(some []*outgoing, wide *sendOptions) (rest []*outgoing) {
	bodies, o := requestFor(some[:MaxBatch], wide.delay)
	o.session = wide.session
	o.wideCount = len(some)
	ids, err := p.attempts(bodies, o, Unknown)
	decided := len(some)
	if err == nil {
		decided = len(ids)
	}
	p.record(some[:decided], ids, p.endRequest(some[:decided], o, err))
	return some[decided:]
}

// deliverParts sends messages in parts, and reports whether each part has succeeded. For earlier, see attempts.
func (p *Producer) deliverParts(some []*outgoing, delay time.Duration, earlier Outcome) (accepted bool) {
	accepted = true
	for part := range slices.Chunk(some, MaxBatch) {
		if !accepted { // the failure may have stopped a group
			part = p.withoutStopped(part, earlier)
		}
		if len(part) > 0 && !p.deliverPart(part, delay, earlier) {
			accepted = false
		}
	}
	return accepted
}

// withoutStopped fails the messages of stopped groups, and returns the others.
func (p *Producer) withoutStopped(part []*outgoing, earlier Outcome) (others []*outgoing) {
	for _, m := range part {
		switch {
		case !p.failIfStopped(m):
			others = append(others, m)
		case earlier == Unknown: // ErrGroupStopped alone would mean that the message is not stored
			m.err = &DeliveryError{Attempts: 1, Outcome: Unknown, Err: m.err}
		}
	}
	return others
}
