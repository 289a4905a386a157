package worker

import (
	"context"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/cli/interrupt"
)

const (
	// breakerThreshold is the number of failed calls in a row that opens the breaker. They must begin with different messages, so that the
	// retries of one bad message do not delay the others.
	breakerThreshold = 5

	minBreakerPause = time.Second
	maxBreakerPause = 30 * time.Second
)

// breaker is a circuit breaker that keeps a broken handler from using up the receive counts of a backlog. While it is open, one call at a
// time, the probe, gets a single message. The pause before a probe doubles with each failed probe. Any success closes the breaker.
type breaker struct {
	turn chan struct{} // holds a token while a loop waits for its probe or runs it

	mu      sync.Mutex
	failed  map[string]bool // the first message of each call that has failed since the last success, until the breaker opens
	pause   time.Duration   // 0: closed
	probeAt time.Time
}

func newBreaker() *breaker {
	return &breaker{turn: make(chan struct{}, 1), failed: make(map[string]bool)}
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

func (b *breaker) recordSuccess() (wasOpen bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	wasOpen = b.pause > 0
	b.pause = 0
	clear(b.failed)
	return wasOpen
}

// recordFailure records a call in which all messages have failed. It returns the pause that begins now, or 0. firstID is "" if no message
// can have caused the failure, which opens the breaker at once.
func (b *breaker) recordFailure(probe bool, firstID string) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.pause == 0 && firstID != "" {
		b.failed[firstID] = true
		if len(b.failed) < breakerThreshold {
			return 0
		}
	}
	if b.pause > 0 && !probe { // the call began before the breaker opened
		return 0
	}
	b.pause = backoff.Next(b.pause, minBreakerPause, maxBreakerPause)
	b.probeAt = time.Now().Add(b.pause)
	return b.pause
}

// isFailing reports whether the breaker is open because of a recent failure. It also stays open while the queue has no message for a probe,
// which says nothing about the handler.
func (b *breaker) isFailing() bool {
	open, probeAt := b.state()
	return open && time.Since(probeAt) < maxBreakerPause
}
