package worker

import (
	"context"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/cli/interrupt"
	"github.com/opencmq/cmq/internal/delivery/triage"
)

const (
	minBreakerPause = time.Second
	maxBreakerPause = 30 * time.Second
)

// breaker is a circuit breaker that keeps a broken handler from using up the receive counts of a backlog. While it is open, one call at a
// time, the probe, gets a single message. The pause before a probe doubles with each failed probe. Any success closes the breaker.
//
// The breaker stays closed while the triage searches for a message that the handler accepts.
type breaker struct {
	turn chan struct{} // holds a token while a loop waits for its probe or runs it

	mu       sync.Mutex
	triage   triage.Triage[string, message]
	samples  samples
	failedAt time.Time
	pause    time.Duration // 0: closed
	probeAt  time.Time
}

func newBreaker() *breaker {
	return &breaker{turn: make(chan struct{}, 1), samples: make(samples)}
}

func (b *breaker) state() (open bool, probeAt time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.pause > 0, b.probeAt
}

// await returns when a call is allowed, or ctx has ended. If the call is a probe, the caller must call endProbe after it.
func (b *breaker) await(ctx context.Context) (probe bool) {
	if open, _ := b.state(); !open {
		return false
	}
	select {
	case b.turn <- struct{}{}:
	case <-ctx.Done():
		return false
	}
	// An earlier call may succeed during the pause.
	for open, probeAt := b.state(); open; open, probeAt = b.state() {
		if !time.Now().Before(probeAt) || interrupt.Sleep(ctx, min(time.Until(probeAt), minBreakerPause)) != nil {
			return true
		}
	}
	b.endProbe()
	return false
}

func (b *breaker) endProbe() { <-b.turn }

func (b *breaker) begin() triage.Ticket {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.triage.Begin()
}

func (b *breaker) recordSuccess(call triage.Ticket, messages []message) (wasFailing bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	wasFailing = b.pause > 0 || b.triage.InDoubt()
	b.pause = 0
	clear(b.samples)
	for _, m := range messages {
		b.triage.Succeeded(call, m.id)
	}
	return wasFailing
}

// recordFailure records a call in which all messages have failed. It returns the pause that begins now, or 0, and the ids of
// the messages to hold. A failure without ids, which no message can have caused, opens the breaker at once.
func (b *breaker) recordFailure(probe bool, f triage.Failure[string]) (pause time.Duration, excused map[string]bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	b.failedAt = now
	excused = b.triage.Failed(now, f)
	for i, id := range f.IDs {
		delete(b.samples, id)
		if i == 0 && f.Cause == triage.Unclear && !excused[id] {
			b.samples.add(id)
		}
	}
	maySearch := f.MayHold && b.triage.MaySearch(now)
	switch {
	case b.pause > 0 && !probe: // the call began before the breaker opened
		return 0, excused
	case len(f.IDs) > 0 && (f.Cause == triage.Rejected || !b.triage.InDoubt() || maySearch):
		b.pause = 0
	default:
		b.pause = backoff.Next(b.pause, minBreakerPause, maxBreakerPause)
		b.probeAt = now.Add(b.pause)
	}
	return b.pause, excused
}

// isFailing reports whether the handler may be down, judging by a recent failure. An empty queue says nothing about it.
func (b *breaker) isFailing() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return (b.pause > 0 || b.triage.InDoubt()) && time.Since(b.failedAt) < 2*maxBreakerPause
}
