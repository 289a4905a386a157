package scheduler

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/push/retry"
)

func TestALongPauseDoesNotUseUpTheRetries(t *testing.T) {
	const pause = 97 * time.Hour
	published := time.Unix(1_800_000_000, 0)
	now := published.Add(pause)
	for uncounted, want := range map[time.Duration]Disposition{0: Dropped, pause: Retry} {
		m := &api.Message{
			Enqueued: published, FirstDequeue: now, NextVisible: now.Add(LockTime), DequeueCount: 1, Uncounted: uncounted,
		}
		s := &api.Subscription{Strategy: api.ExponentialRetry}
		attempt := &Attempt{Message: m, Subscription: s, received: now, scheduler: &Scheduler{retention: retry.Day}}
		attempt.scheduler.flow = new(flowControl)
		require.Equal(t, want, attempt.decide(now, Outcome{}).Disposition)
	}
}
