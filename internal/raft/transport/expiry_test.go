package transport_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/raft/transport"
	"github.com/opencmq/cmq/test/support/manualclock"
)

// expiries is a Handler that echoes calls, and gives their expiry times to the test.
type expiries struct {
	transport.Handler
	got chan time.Time
}

func (h expiries) Call(_ api.NodeID, p []byte, expires time.Time, reply func([]byte, error) bool) api.Pending {
	h.got <- expires
	reply(p, nil)
	return api.Answered{}
}

// expiringPair starts two nodes whose clocks stand still at different times, and returns a function that calls node 2. The function
// returns for how long the call was still valid there, or 0 if it had no expiry time.
func expiringPair(t *testing.T) (call func(validity time.Duration) time.Duration) {
	clocks := map[api.NodeID]*manualclock.Clock{1: manualclock.New(time.Unix(1, 0)), 2: manualclock.New(time.Unix(2, 0))}
	clocks[2].Advance(time.Hour)
	got := make(chan time.Time, 1)
	a, _, _, _ := pair(t, func(c *transport.Config) {
		c.Clock, c.Handler, c.IdleTimeout = clocks[c.Node], expiries{c.Handler, got}, time.Hour
	})
	return func(validity time.Duration) time.Duration {
		var expires time.Time
		if validity != 0 {
			expires = clock.Instant(clocks[1]).Add(validity)
		}
		reply, err := api.Await(t.Context(), func(done func([]byte, error)) api.Pending {
			return a.StartExpiring(2, []byte("payload"), expires, done, nil)
		})
		require.NoError(t, err)
		require.Equal(t, "payload", string(reply))
		expires = <-got
		if expires.IsZero() {
			return 0
		}
		return clock.Until(clocks[2], expires)
	}
}

func TestExpiryIsConvertedToTheClockOfThePeer(t *testing.T) {
	call := expiringPair(t)
	require.Equal(t, 998*time.Millisecond, call(time.Second), "less the allowance for drift")
	require.Negative(t, call(-time.Second))
	require.Zero(t, call(0))
}
