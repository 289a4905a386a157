package engine

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// expiring returns a request that is valid for a second of the rig's time.
func (r *rig) expiring(call api.Call) api.Request {
	r.m.cfg.Instant = func() time.Time { return at(r.now) }
	return api.Request{Call: call, Expires: at(r.now + 1000)}
}

func TestCallThatArrivesAfterItsExpiryIsRefused(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	r.send("kept")
	for kind := api.Kind(1); kind < api.KindEnd; kind++ {
		call := kind.New()
		if call == nil { // a reserved number
			continue
		}
		req := r.expiring(call)
		if !req.CanExpire() {
			continue
		}
		r.now += 1000
		a, _ := r.submit(req)
		require.ErrorIs(t, a.err, api.ErrExpired, kind)
	}
	require.Equal(t, []string{"kept"}, bodies(r.receive(16)))
}

func TestAbandonedCallIsNotProposed(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	r.send("kept")
	expired, _ := r.submit(r.expiring(&api.Clear{}))
	cancelledClear, clearCall := r.submit(api.Request{Call: &api.Clear{}})
	cancelledSend, sendCall := r.submit(sendOf(3))
	r.m.Cancel(clearCall)
	r.m.Cancel(sendCall)
	r.now += 1000
	r.settle()
	require.ErrorIs(t, expired.err, api.ErrExpired)
	require.ErrorIs(t, cancelledClear.err, context.Canceled)
	require.ErrorIs(t, cancelledSend.err, context.Canceled)
	require.Zero(t, r.m.views.byID[testShard].sends)
	require.Equal(t, []string{"kept"}, bodies(r.receive(16)))
}

func TestSendsAndPollsThatArrivedInTimeKeepTheirPlace(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	poll, _ := r.submit(r.expiring(&api.Receive{Max: 1, Wait: time.Minute}))
	r.submit(r.expiring(sendOf(1).Call))
	r.now += 3000
	r.settle()
	require.NoError(t, poll.err)
	require.Len(t, poll.got.Reply.Messages, 1)
}

func TestClearDoesNotOvertakeThrottledSends(t *testing.T) {
	r := newRig(t)
	r.m.cfg.MaxRate = 100
	r.open(nil)
	r.submit(sendOf(90))
	throttled, _ := r.submit(r.expiring(sendOf(1).Call))
	r.submit(api.Request{Call: &api.Clear{}})
	r.settle()
	r.pass(2 * time.Second)
	require.NoError(t, throttled.err)
	require.Zero(t, r.status().Active)
}

// An operator purges a queue most often when its producers are overloading it.
func TestClearIsNotRefusedByAFullThrottle(t *testing.T) {
	r := newRig(t)
	r.m.cfg.MaxRate = 100
	r.open(nil)
	r.submit(sendOf(90))
	r.submit(sendOf(90))
	refused, _ := r.submit(sendOf(1))
	require.ErrorIs(t, refused.err, api.ErrBusy)
	cleared, _ := r.submit(api.Request{Call: &api.Clear{}})
	r.settle()
	r.pass(2 * time.Second)
	require.NoError(t, cleared.err)
	require.Zero(t, r.status().Active)
}
