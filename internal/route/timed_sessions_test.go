package route_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

func timedRequest(number uint64) api.Session {
	return api.Session{ID: 6, Number: number, Time: uint64(time.Now().UnixMilli())}
}

func requireReason(t *testing.T, reason string, err error) {
	t.Helper()
	refusal, ok := errors.AsType[*api.Error](err)
	require.True(t, ok, err)
	require.Equal(t, reason, refusal.Reason)
	require.Equal(t, api.EffectNone, api.EffectOf(err))
}

func TestTimedSessionUsesAllShardsAndStoresRepeatsOnce(t *testing.T) {
	c, q := withQueue(t, 3)
	for number := range uint64(6) {
		request := timedRequest(1 + number)
		ids, err := c.router(1).SendOnce(t.Context(), "me", "q", bodies("x"), 0, request)
		require.NoError(t, err)
		again, err := c.router(2).SendOnce(t.Context(), "me", "q", bodies("x"), 0, request)
		require.NoError(t, err)
		require.Equal(t, ids, again)
	}
	for _, shard := range q.Shards {
		active, _ := c.holds(shard.ID)
		require.Equal(t, 2, active)
	}
}

func TestFullShardOfATimedSessionSendsTheClientElsewhere(t *testing.T) {
	c, q := withQueue(t, 2)
	c.limit(q.Shards[0].ID)
	_, err := c.router(1).SendOnce(t.Context(), "me", "q", bodies("x", "y"), 0, timedRequest(2))
	requireReason(t, api.ReasonSessionShard, err)
	active, _ := c.holds(q.Shards[1].ID)
	require.Zero(t, active, "a repeat would not find it there")
}

func TestTimedSessionNeedsAValidTimeAndEpoch(t *testing.T) {
	c, _ := withQueue(t, 1)
	send := func(request api.Session) error {
		_, err := c.router(1).SendOnce(t.Context(), "me", "q", bodies("x"), 0, request)
		return err
	}
	require.NoError(t, send(timedRequest(1)))
	early, late, other := timedRequest(2), timedRequest(2), timedRequest(2)
	early.Time -= uint64(time.Hour.Milliseconds())
	late.Time += uint64(time.Hour.Milliseconds())
	other.Epoch = 5
	for _, request := range []api.Session{early, late, other} {
		requireReason(t, api.ReasonSessionTime, send(request))
	}
}

// The router has repeated the request itself, so the client must not take the refusal for proof that nothing is stored.
func TestRefusalOfATimedSessionAfterALostReplyIsAnUnknownOutcome(t *testing.T) {
	c, q := withQueue(t, 2)
	c.limit(q.Shards[0].ID)
	lost := false
	c.after = func(_ api.NodeID, req api.Request) error {
		if req.Call.Kind() != api.KindSend || lost {
			return nil
		}
		lost = true
		return api.ErrUnknownOutcome
	}
	_, err := c.router(2).SendOnce(t.Context(), "me", "q", bodies("x", "y"), 0, timedRequest(2))
	require.ErrorIs(t, err, api.ErrUnknownOutcome)
}

func TestJoinedRequestsAreStoredOnlyIfAllAreNewAndForOneShard(t *testing.T) {
	join := func(r frontend.Messages, numbers ...uint64) (*api.Reply, error) {
		send := &api.Send{Bodies: bodies("x", "y"), Joined: true, Session: timedRequest(numbers[0]), Numbers: numbers}
		return frontend.Ask(t.Context(), r, "me", "q", send)
	}
	c, q := withQueue(t, 1)
	reply, err := join(c.router(2), 2, 1)
	require.NoError(t, err)
	ids, err := c.router(1).SendOnce(t.Context(), "me", "q", bodies("y"), 0, timedRequest(1))
	require.NoError(t, err)
	require.Equal(t, reply.IDs[1:], ids)
	for _, numbers := range [][]uint64{{3, 2}, {4, 4}} {
		_, err = join(c.router(2), numbers...)
		requireReason(t, api.ErrNotJoinable.Reason, err)
	}
	active, _ := c.holds(q.Shards[0].ID)
	require.Equal(t, 2, active)

	c, _ = withQueue(t, 2)
	_, err = join(c.router(1), 1, 2)
	requireReason(t, api.ErrNotJoinable.Reason, err)
}
