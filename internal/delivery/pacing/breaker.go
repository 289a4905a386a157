package pacing

import (
	"math/bits"
	"time"

	"github.com/opencmq/cmq/internal/base/backoff"
)

const (
	// OpenAfter is how many calls in a row must find the handler Unavailable before its consumer pauses.
	OpenAfter = 5
	// MinPause is the shortest time between two probes.
	MinPause = time.Second
	// MaxPause is the longest time between two probes.
	MaxPause = 30 * time.Second
)

// Breaker is a circuit breaker. While it is open, the consumer receives one message at a time, the probe. The zero
// value is closed.
//
// A new message is called after MinPause, so that a run of messages that crash the handler soon ends. A message that
// has failed before is called only at the slow pace: 1, 2, 4 ... 30 s after a refusal. So an outage takes one attempt
// from many messages, and the last attempt from few.
//
// No pause depends on the length of a Retry-After, which may be meant for one tenant. It delays only its own message.
type Breaker struct {
	refusals int    // calls in a row that the handler did not take
	recent   uint32 // a bit for each of the last 32 calls, which is set if it was refused
	served   bool   // a call has had a healthy result since Throttle last returned a pause

	// These fields are zero while the breaker is closed.
	pause   time.Duration // of the slow pace
	probeAt time.Time     // no receive begins before it
	retryAt time.Time     // no message that has failed before is called before it
}

// IsOpen reports whether the consumer is paused.
func (b *Breaker) IsOpen() bool { return b.pause > 0 }

// ProbeAt returns the earliest time for the next receive. It is zero if the breaker is closed.
func (b *Breaker) ProbeAt() time.Time { return b.probeAt }

// MaybeHold reports whether a received message that has failed before must be released without a call. It then
// postpones the next receive, which could return the same message at once. That delay grows with the slow pace, up to
// MinPause: a circuit that has just opened soon finds a new message behind held ones, and a long outage is cheap.
func (b *Breaker) MaybeHold(now time.Time) bool {
	if !now.Before(b.retryAt) {
		return false
	}
	b.probeAt = later(b.probeAt, now.Add(min(b.pause/(MaxPause/MinPause), b.retryAt.Sub(now))))
	return true
}

// Outcome describes a finished call.
type Outcome struct {
	Result
	Retry         bool // the message has been attempted before
	Probe         bool // the call began while the breaker was open
	HasRetryAfter bool // the handler has said when to retry the message
	// SlowProbes makes new messages wait for the slow pace too, as they must if they have only one attempt.
	SlowProbes bool
	// ManyGroups is set if this is a first attempt, and OpenAfter groups have failed without a success between them.
	ManyGroups bool
}

// setsSlowPace reports whether a refusal counts for the slow pace. A rate limit on a quick probe does not: the new
// messages of one limited tenant would hold the retries of all others for as long as its backlog lasts.
func (o Outcome) setsSlowPace() bool {
	isLimit := o.Result == Throttled || o.HasRetryAfter
	return !isLimit || o.Retry || o.SlowProbes
}

// Record takes the outcome of a call that has ended now. Each refused probe that sets the slow pace doubles its pause.
// Any call that the handler takes closes the breaker, even if it fails.
func (b *Breaker) Record(now time.Time, o Outcome) {
	if !o.IsRefusal() {
		*b = Breaker{recent: b.recent << 1, served: o.IsHealthy()}
		return
	}
	if !b.IsOpen() && o.Result == BadGateway && o.Retry { // a message that crashes its handler must count only once
		return
	}
	b.refusals++
	b.recent = b.recent<<1 | 1
	// A released message has no retry delay, so Unreached opens the breaker at once.
	opens := !b.IsOpen() && (b.refusals >= OpenAfter || o.Result == Unreached)
	if opens || (b.IsOpen() && o.Probe && o.setsSlowPace()) {
		b.pause = backoff.Next(b.pause, MinPause, MaxPause)
	}
	if b.IsOpen() {
		b.postponeProbes(now, o)
	}
}

// postponeProbes sets the times of the next probes after a refusal.
func (b *Breaker) postponeProbes(now time.Time, o Outcome) {
	if o.setsSlowPace() {
		b.retryAt = later(b.retryAt, now.Add(b.pause))
	}
	switch {
	case o.SlowProbes, o.Result == Unreached: // an unreached message stays new, and would be the probe every second
		b.probeAt = later(b.probeAt, now.Add(b.pause))
	case !o.Retry: // as in Throttle, a message that is refused again may be the cause, and does not delay new ones
		b.probeAt = later(b.probeAt, now.Add(MinPause))
	}
}

// Throttle returns for how long an adaptive consumer starts no call after an outcome that it has just recorded:
// MinPause or 0. Unlike an open breaker, this pause does not end when a running call succeeds.
//
// An occasional refusal says nothing about other messages, so OpenAfter of the last 32 calls must have been refused.
// Status 429 can be meant for one tenant or recipient, so it pauses only for MinPause, and a retry's not at all.
// A rate limiter may also answer 503, so that pauses too if the handler has just worked.
func (b *Breaker) Throttle(o Outcome) time.Duration {
	isLimited := o.Result == Throttled || (o.Result == Unavailable && b.served)
	if !isLimited || o.Retry || bits.OnesCount32(b.recent) < OpenAfter {
		return 0
	}
	b.served = false
	return MinPause
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
