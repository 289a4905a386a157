package route_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/liveness"
)

func TestQuietNodeIsNotAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := withQueue(t, 1)
		r := c.router(3)
		_, err := r.Send(t.Context(), "me", "q", bodies("x"), 0)
		require.NoError(t, err)
		c.quiet, c.asked = map[api.NodeID]time.Duration{1: liveness.SuspectAfter}, nil
		time.AfterFunc(time.Second, func() { c.lead(1, 2) })
		_, err = r.Send(t.Context(), "me", "q", bodies("y"), 0)
		require.NoError(t, err)
		require.NotContains(t, c.asked, "1:1")
	})
}

// A change of leader ends a search's backoff.
func TestSearchResumesWithTheNewLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := withQueue(t, 1)
		c.lead(1, 0)
		began := time.Now()
		time.AfterFunc(3*time.Second, func() {
			c.lead(1, 2)
			c.router(3).LeaderChanged(1, 2)
		})
		_, err := c.router(3).Send(t.Context(), "me", "q", bodies("x"), 0)
		require.NoError(t, err)
		require.Equal(t, 3*time.Second, time.Since(began))
	})
}

// A node that cannot reach a majority reports that at once, whichever node fell silent first.
func TestNodeWithoutContactSaysSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := withQueue(t, 1)
		c.lead(1, 0)
		r := c.router(3)
		began := time.Now()
		c.quiet = map[api.NodeID]time.Duration{1: liveness.UnreachableAfter}
		time.AfterFunc(time.Second, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.quiet = map[api.NodeID]time.Duration{1: liveness.UnreachableAfter, 2: liveness.UnreachableAfter}
		})
		_, err := r.Send(t.Context(), "me", "q", bodies("x"), 0)
		require.ErrorIs(t, err, api.ErrNoContact)
		require.LessOrEqual(t, time.Since(began), 1200*time.Millisecond)
		require.GreaterOrEqual(t, time.Since(began), time.Second, "two of three are enough")
	})
}

// A partly executed request is not refused as if nothing had happened.
func TestRefusedInTheSecondStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := withQueue(t, 2)
		r := c.router(1)
		var all []api.Handle
		for range 4 {
			_, err := r.Send(t.Context(), "me", "q", bodies("x"), 0)
			require.NoError(t, err)
		}
		for len(all) < 4 {
			got, err := r.Receive(t.Context(), "me", "q", 1, nil, 0)
			require.NoError(t, err)
			all = append(all, handles(got)...)
		}
		c.lead(2, 0)
		_, err := r.Delete(context.Background(), "me", "q", all)
		require.ErrorIs(t, err, api.ErrUnknownOutcome)
		require.NotErrorIs(t, err, api.ErrNoContact)
		err = r.DeleteQueue(context.Background(), "me", "q")
		require.ErrorIs(t, err, api.ErrUnknownOutcome)
		require.NotErrorIs(t, err, api.ErrNoContact)

		c, _ = withQueue(t, 1)
		c.before = onceOf(api.KindDropShard, api.ErrBusy)
		err = c.router(1).DeleteQueue(context.Background(), "me", "q")
		require.ErrorIs(t, err, api.ErrUnknownOutcome)
		require.NotErrorIs(t, err, api.ErrBusy)
	})
}

// Node 3 cannot reach the leader, and node 2 reaches both. Requests, polls and releases go through node 2.
func TestBrokenLinkIsBypassed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := withQueue(t, 1)
		r := c.router(3)
		c.partitioned = [2]api.NodeID{3, 1}
		_, err := r.Send(t.Context(), "me", "q", bodies("x"), 0)
		require.NoError(t, err)
		got, err := r.Receive(t.Context(), "me", "q", 1, nil, 0)
		require.NoError(t, err)
		_, err = r.Delete(t.Context(), "me", "q", handles(got))
		require.NoError(t, err)

		ctx, cancel := context.WithCancel(t.Context())
		wait := time.Minute
		polled := make(chan error, 1)
		go func() {
			_, err := r.Receive(ctx, "me", "q", 1, &wait, 0)
			polled <- err
		}()
		synctest.Wait()
		cancel()
		require.ErrorIs(t, <-polled, context.Canceled)
		synctest.Wait()
		_, err = r.Send(t.Context(), "me", "q", bodies("y"), 0)
		require.NoError(t, err)
		got, err = c.router(1).Receive(t.Context(), "me", "q", 1, nil, 0)
		require.NoError(t, err)
		require.Len(t, got, 1, "it is locked for somebody who has gone")

		c.lead(1, 0) // a node that knows no leader must not be used as a relay again and again
		_, err = r.Send(t.Context(), "me", "q", bodies("z"), 0)
		require.ErrorIs(t, err, api.ErrNoContact)
	})
}

// A relayed request may have been executed if its answer is lost. It was not executed if the relay could not forward it.
func TestOutcomesOfRelayedRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := withQueue(t, 1)
		c.partitioned = [2]api.NodeID{3, 1}
		c.after = func(_ api.NodeID, req api.Request) error {
			if req.Call.Kind() == api.KindSend {
				return api.ErrUnknownOutcome
			}
			return nil
		}
		_, err := c.router(3).Send(t.Context(), "me", "q", bodies("x"), 0)
		require.ErrorIs(t, err, api.ErrUnknownOutcome)
		c.after = nil
		got, err := c.router(3).Receive(t.Context(), "me", "q", 16, nil, 0)
		require.NoError(t, err)
		require.Len(t, got, 1, "it was sent twice")

		c.quiet = map[api.NodeID]time.Duration{1: liveness.SuspectAfter} // now no node hears the leader
		time.AfterFunc(time.Second, func() { c.lead(1, 2) })
		_, err = c.router(3).Send(t.Context(), "me", "q", bodies("y"), 0)
		require.NoError(t, err)
	})
}
