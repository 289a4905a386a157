package worker

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/delivery/triage"
)

func TestBreakerPausesUntilASuccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBreaker()
		fail := func(probe bool, ids ...string) time.Duration {
			pause, _ := b.recordFailure(probe, triage.Failure[string]{IDs: ids, Cause: triage.Unavailable, MayHold: true})
			return pause
		}
		for i := range 100 {
			require.Zero(t, fail(false, strconv.Itoa(i%(triage.Threshold-1))), "the same few messages fail again and again")
		}
		require.False(t, b.await(t.Context()))
		require.Equal(t, time.Second, fail(false, "another"))
		require.Zero(t, fail(false, "from a call that was already running"))
		for _, seconds := range []time.Duration{1, 2, 4, 8, 16, 30, 30} {
			begin := time.Now()
			require.True(t, b.await(t.Context()))
			require.Equal(t, seconds*time.Second, time.Since(begin))
			require.True(t, b.isFailing())
			fail(true, "another")
			b.endProbe()
		}

		require.True(t, b.await(t.Context()))
		second := make(chan bool, 1)
		go func() { second <- b.await(t.Context()) }()
		<-time.After(time.Hour)
		require.Empty(t, second, "there is one probe at a time")
		require.False(t, b.isFailing(), "the probe has found no message for an hour")
		require.True(t, b.recordSuccess(b.begin(), []message{{id: "good"}}))
		b.endProbe()
		require.False(t, <-second)
		require.Equal(t, time.Second, fail(false))
	})
}
