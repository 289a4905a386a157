package interrupt

import (
	"context"
	"time"

	"github.com/opencmq/cmq/internal/base/clock"
)

// SleepUntil waits until a time. It returns false if ctx ends first.
func SleepUntil(ctx context.Context, at time.Time) bool {
	d := time.Until(at)
	if d <= 0 {
		return ctx.Err() == nil
	}
	return Sleep(ctx, d) == nil
}

// Sleep waits for d, or until ctx ends. It returns the error of ctx.
func Sleep(ctx context.Context, d time.Duration) error {
	clock.Wait(ctx, clock.Real(), d, nil)
	return ctx.Err()
}

// WithGrace returns a context that ends a grace period after ctx.
func WithGrace(ctx context.Context, grace time.Duration) (context.Context, context.CancelFunc) {
	later, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		SleepUntil(later, time.Now().Add(grace))
		cancel()
	})
	return later, func() {
		stop()
		cancel()
	}
}
