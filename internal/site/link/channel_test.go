package link

import (
	"context"
	"crypto/rand"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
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

type dropCounter struct {
	api.Answered
	dropped int
}

func (d *dropCounter) ReplyDropped([]byte) { d.dropped++ }

func TestUnsentResponsesAreReportedWhenTheSessionEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(Config{})
		l.pairing = &pairing{ctx: t.Context()}
		body := make([]byte, maxAssigned)
		rand.Read(body)
		var calls dropCounter
		l.Handle(Requests, func(_ []byte, _ time.Time, reply func([]byte, error) bool) api.Pending {
			require.True(t, reply(body, nil))
			return &calls
		})
		c := l.callerOf(l.pairing, hello{session: 1}, "") // it has no connection, so nothing is written
		for id := range uint64(20) {
			c.serve(channelRequests, message{kind: kindCall, service: Requests, id: id})
		}
		synctest.Wait()
		c.end(errRetired)
		<-c.done
		require.Equal(t, 18, calls.dropped, "the responses that have filled the two connections may have arrived")
	})
}
