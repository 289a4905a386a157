// Package backoff computes the pauses between retries. A pause starts at a shortest duration, and doubles after each
// failure until it reaches a longest one.
//
// A loop that only retries ranges over Attempts. A state machine, or a loop that also waits for events, calls Next or
// After; both are pure.
package backoff

import (
	"context"
	"iter"
	"math/rand/v2"
	"time"

	"github.com/opencmq/cmq/internal/base/clock"
)

// Attempts yields 1, 2, 3 and so on until ctx ends, and pauses between them.
func Attempts(ctx context.Context, c clock.Clock, shortest, longest time.Duration) iter.Seq[int] {
	return func(yield func(int) bool) {
		for attempt := 1; ctx.Err() == nil && yield(attempt); attempt++ {
			clock.Wait(ctx, c, After(attempt, shortest, longest), nil)
		}
	}
}

// Next returns the pause that follows the previous one, which is 0 before the first failure.
func Next[Duration ~int64](previous, shortest, longest Duration) Duration {
	return min(max(2*previous, shortest), longest)
}

// After returns the pause after a number of consecutive failures. It is never less than shortest.
func After(failures int, shortest, longest time.Duration) time.Duration {
	pause := shortest
	for ; failures > 1 && pause < longest; failures-- {
		pause = Next(pause, shortest, longest)
	}
	return pause
}

// Jitter shortens a pause by up to half, so that callers that failed together do not retry together.
func Jitter(pause time.Duration) time.Duration { return pause/2 + rand.N(pause/2+1) }
