package push

import (
	"context"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func goroutinesStarted() int {
	sample := []metrics.Sample{{Name: "/sched/goroutines-created:goroutines"}}
	metrics.Read(sample)
	return int(sample[0].Value.Uint64())
}

func TestBacklogStartsFewGoroutinesAndLeavesNone(t *testing.T) {
	const messages = 1000
	bubble(t, func(t *testing.T, r *rig) {
		var calls atomic.Int64
		answer := func(context.Context, string, int) error {
			after(time.Millisecond + time.Duration(calls.Add(1))*time.Microsecond)
			return nil
		}
		id, e := r.subscribe(api.ExponentialRetry, answer, func(s *api.Subscription) { s.Push.Concurrency = 32 })
		r.sets.publish(id, bodies("m", messages)...)
		before := goroutinesStarted()
		r.Update(r.outlets)
		r.pass(time.Second)
		started := goroutinesStarted() - before
		t.Logf("%d goroutines for %d messages", started, messages)
		require.Len(t, r.shard(id).deleted, messages)
		require.Equal(t, 32, e.maxInFlight)
		require.Less(t, started, messages/5)
		r.attempts.Wait() // blocks if a goroutine still waits for an attempt
	})
}

func TestHangingAttemptKeepsFewSpareGoroutines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := runners{group: new(sync.WaitGroup)}
		r.start(func() { after(time.Minute) })
		for range 100 {
			r.start(func() { after(time.Second) })
		}
		after(2 * time.Second)
		r.mu.Lock()
		spares := len(r.spares)
		r.mu.Unlock()
		require.Equal(t, sparesPerAttempt, spares)
		r.group.Wait()
	})
}

func TestLockIsExtendedOnlyDuringASlowAttempt(t *testing.T) {
	const s = time.Second
	for took, want := range map[time.Duration][]time.Duration{
		14 * s: nil,
		16 * s: {15 * s},
		50 * s: {15 * s, 30 * s, 45 * s},
	} {
		bubble(t, func(t *testing.T, r *rig) {
			extensions := make(chan time.Duration, 100)
			r.sets.before = func(req api.Request) error {
				if _, ok := req.Call.(*api.ChangeVisibility); ok {
					extensions <- time.Since(begin)
				}
				return nil
			}
			id, _ := r.subscribe(api.ExponentialRetry, func(context.Context, string, int) error {
				after(took)
				return nil
			})
			r.Update(r.outlets)
			r.sets.publish(id, "m")
			r.pass(2 * time.Minute)
			var got []time.Duration
			for len(extensions) > 0 {
				got = append(got, <-extensions)
			}
			require.Equal(t, want, got)
		})
	}
}
