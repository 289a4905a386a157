package link

import (
	"context"
	"crypto/rand"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCancelledCallsLeaveTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(Config{})
		s := l.newSession(&pairing{ctx: t.Context()}, 1, "", nil) // it has no connection, so nothing is written
		l.current = s
		l.lastHeartbeat.Store(l.now())
		body := make([]byte, maxAssigned)
		rand.Read(body)
		for range 20 {
			var outcome error
			call := l.Start(Requests, body, time.Time{}, func(_ []byte, err error) { outcome = err }, nil)
			synctest.Wait()
			call.Cancel()
			require.ErrorIs(t, outcome, context.Canceled)
		}
		require.Len(t, l.calls, 2, "only the calls that have filled the two connections wait for responses")
		require.Zero(t, s.channels[channelRequests].out.bytes)
	})
}
