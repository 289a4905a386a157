package route_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

func TestChangeVisibilityFindsTheShards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, q := withQueue(t, 3)
		r := c.router(2)
		for range 3 {
			_, err := r.Send(t.Context(), "me", "q", bodies("x"), 0)
			require.NoError(t, err)
		}
		var all []api.Message
		for range 3 {
			got, err := r.Receive(t.Context(), "me", "q", 1, nil, 7*time.Second)
			require.NoError(t, err)
			require.Equal(t, time.Now().Add(7*time.Second), got[0].NextVisible)
			all = append(all, got...)
		}
		hs := append(handles(all), 1<<63, api.NewHandle(9, 1))
		errs, err := r.ChangeVisibility(t.Context(), "me", "q", hs, time.Minute)
		require.NoError(t, err)
		require.Equal(t, []*api.Error{nil, nil, nil, api.ErrHandleInvalid, api.ErrHandleInvalid}, errs)
		for _, s := range q.Shards {
			for _, m := range c.ask(s.ID, &api.Peek{Max: 16, State: api.StateLocked}).Messages {
				require.Equal(t, time.Now().Add(time.Minute), m.NextVisible)
			}
		}
		errs, err = r.ChangeVisibility(t.Context(), "me", "q", hs[:1], 0)
		require.NoError(t, err)
		require.Nil(t, errs[0])
		again, err := r.Receive(t.Context(), "me", "q", 1, nil, 0)
		require.NoError(t, err)
		require.Equal(t, all[0].ID, again[0].ID)
	})
}

// Extending a lock twice is harmless. If a repeated request to end a lock finds the handle invalid, it is unknown whether the first
// attempt ended the lock.
func TestChangeVisibilityRepeatedAfterALostAnswer(t *testing.T) {
	for _, lock := range []time.Duration{time.Minute, 0} {
		c, _ := withQueue(t, 1)
		r := c.router(1)
		_, err := r.Send(t.Context(), "me", "q", bodies("x"), 0)
		require.NoError(t, err)
		got, err := r.Receive(t.Context(), "me", "q", 1, nil, 0)
		require.NoError(t, err)
		lost := false
		c.after = func(_ api.NodeID, req api.Request) error {
			if req.Call.Kind() == api.KindChangeVisibility && !lost {
				lost = true
				return api.ErrUnknownOutcome
			}
			return nil
		}
		errs, err := r.ChangeVisibility(t.Context(), "me", "q", handles(got), lock)
		if lock == 0 {
			require.ErrorIs(t, err, api.ErrUnknownOutcome)
			continue
		}
		require.NoError(t, err)
		require.Nil(t, errs[0])
	}
}

func TestOutcomesOfRequireLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := withQueue(t, 1)
		r := c.router(2)
		_, err := r.Send(t.Context(), "me", "q", bodies("locked", "unlocked", "deleted"), 0)
		require.NoError(t, err)
		got, err := r.Receive(t.Context(), "me", "q", 3, nil, time.Minute)
		require.NoError(t, err)
		_, err = r.ChangeVisibility(t.Context(), "me", "q", handles(got[1:2]), 0)
		require.NoError(t, err)
		_, err = r.Delete(t.Context(), "me", "q", handles(got[2:]))
		require.NoError(t, err)

		call := &api.Delete{Handles: handles(got), Receipts: []api.Receipt{got[0].Receipt, got[1].Receipt, got[2].Receipt}, RequireLock: true}
		reply, err := frontend.Ask(t.Context(), r, "me", "q", call)
		require.NoError(t, err)
		require.Equal(t, fmt.Sprint([]*api.Error{nil, api.ErrLockExpired, api.ErrMessageGone}), fmt.Sprint(reply.Errors))
		left, err := r.Receive(t.Context(), "me", "q", 3, nil, time.Minute)
		require.NoError(t, err)
		require.Len(t, left, 1)
	})
}
