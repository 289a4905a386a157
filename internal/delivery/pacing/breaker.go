package pacing

import (
	"time"

	"github.com/opencmq/cmq/internal/base/backoff"
)

const (
	// OpenAfter is how many calls in a row must find the handler Unavailable before its consumer pauses.
	OpenAfter = 5
	// MinPause is the time before the first probe.
	MinPause = time.Second
	// MaxPause is the longest time between two probes.
	MaxPause = 30 * time.Second
)

// Breaker is a circuit breaker. While it is open, the consumer leaves the waiting messages alone, except for single
// probes. The zero value is closed.
type Breaker struct {
	refusals int           // calls in a row that the handler did not take
	pause    time.Duration // 0: closed
}

// IsOpen reports whether the consumer is paused.
func (b *Breaker) IsOpen() bool { return b.pause > 0 }

// Record takes the result of a call, and returns the pause that begins now, or 0. Each refused probe doubles the pause.
// Any call that the handler takes closes the breaker, even if it fails.
func (b *Breaker) Record(r Result, probe bool) time.Duration {
	if r != Unavailable && r != Unreached {
		*b = Breaker{}
		return 0
	}
	b.refusals++
	// A released message has no retry delay, so Unreached opens the breaker at once.
	opens := !b.IsOpen() && (b.refusals >= OpenAfter || r == Unreached)
	staysOpen := b.IsOpen() && probe
	if !opens && !staysOpen {
		return 0
	}
	b.pause = backoff.Next(b.pause, MinPause, MaxPause)
	return b.pause
}
