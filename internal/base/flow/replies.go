package flow

import (
	"sync"
	"time"
)

const (
	// replyBytes is the amount of replies after which the link is probed, and the least that counts as a queue.
	replyBytes = 64 << 10
	// Replies are queued if they keep arriving ahead of a probe for queuedSteps periods of at least replyStep. A
	// pause of either process counts as only one step, however long it is.
	replyStep   = 400 * time.Millisecond
	queuedSteps = 2
	// If replies wait longer than maxReplyWait, only one call is admitted for every two replies.
	maxReplyWait = 3 * time.Second
)

// Replies limits small calls with large replies, whose size is not known in advance. While replies are queued at the
// destination, it admits one call for each reply that arrives, so that the queue stops growing. Callers that wait
// for a reply before they call again are then still admitted. Replies is safe for concurrent use.
type Replies struct {
	probe Probe
	now   func() time.Time

	mu       sync.Mutex
	probedAt time.Time // zero: no probe is in flight
	bytes    int       // since the last probe was sent
	steps    int
	stepAt   time.Time
	lastWait time.Duration // of the previous probe

	limited        bool
	credit         float64 // calls that may still be admitted while limited
	saturatedUntil time.Time

	round      Ticket // the number of the latest probe
	endedRound Ticket // the latest probe that found no queue
	// The calls that hold credit, by whether they were admitted before or after the latest probe was sent.
	heldBefore, heldAfter int
}

// Ticket is the number of the probe during which a call has taken credit, or 0 if the call needed none.
type Ticket uint64

// NewReplies returns the limiter of an idle link. now must be monotonic.
func NewReplies(probe Probe, now func() time.Time) *Replies { return &Replies{probe: probe, now: now} }

// Admit reports whether a call may be sent. If so, Ended must follow once.
func (r *Replies) Admit() (Ticket, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case !r.limited:
		return 0, true
	case r.credit < 1:
		return 0, false
	}
	r.credit--
	r.heldAfter++
	return r.round, true
}

// Arrived records the size of a reply, also if its caller has gone.
func (r *Replies) Arrived(size int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.bytes += size
	if r.probedAt.IsZero() {
		if r.bytes >= replyBytes {
			r.probeLocked()
		}
		return
	}
	now := r.now()
	if now.Sub(r.stepAt) >= replyStep {
		r.steps, r.stepAt = r.steps+1, now
	}
	if r.queuedLocked() {
		r.limited, r.saturatedUntil = true, now.Add(saturatedFor)
	}
}

// Ended returns the credit of a call that has failed, or whose reply was passed to Arrived.
func (r *Replies) Ended(t Ticket) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case t <= r.endedRound: // admitted before the current limit
	case t == r.round:
		r.heldAfter--
	case t == r.round-1:
		r.heldBefore--
	default:
		return // answered has returned its credit
	}
	switch {
	case !r.limited:
	case max(r.lastWait, r.now().Sub(r.probedAt)) > maxReplyWait:
		r.credit += 0.5
	default:
		r.credit++
	}
}

// Saturated reports whether replies have recently been queued.
func (r *Replies) Saturated() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.now().Before(r.saturatedUntil)
}

func (r *Replies) queuedLocked() bool { return r.steps >= queuedSteps && r.bytes >= replyBytes }

// probeLocked sends a probe. It releases the lock meanwhile.
func (r *Replies) probeLocked() {
	r.probedAt = r.now()
	r.round++
	r.bytes, r.steps, r.stepAt = 0, 0, r.probedAt
	r.mu.Unlock()
	defer r.mu.Lock()
	r.probe(r.answered)
}

func (r *Replies) answered(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lastWait = r.now().Sub(r.probedAt)
	if err == nil && r.queuedLocked() {
		// The calls that the probe has overtaken have no reply in the queue. They are long polls that wait for messages.
		r.credit += float64(r.heldBefore)
		r.heldBefore, r.heldAfter = r.heldAfter, 0
		r.probeLocked() // only a probe ends the limit
		return
	}
	r.probedAt, r.limited, r.credit = time.Time{}, false, 0
	r.endedRound, r.heldBefore, r.heldAfter = r.round, 0, 0
}
