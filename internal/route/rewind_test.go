package route_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

func TestRewindByTimeKeepsItsMarginInTheWindowAndIgnoresAStuckMessage(t *testing.T) {
	const second, window = time.Second, time.Minute
	for name, row := range map[string]struct {
		to       time.Duration // from the first deleted message, which is as old as the window
		restored int           // in each shard; -1: the time is refused
	}{
		"whole second":               {11 * second, 1},
		"fraction":                   {10*second + 1, 2},
		"fraction after the margin":  {11*second + time.Millisecond, 1},
		"start of the window":        {0, 3},
		"fraction within the window": {time.Millisecond, 3},
		"fraction before the window": {-time.Millisecond, -1},
		"the shard's time is late":   {window + 900*time.Millisecond, 0},
		"future":                     {window + second, -1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, q := withQueue(t, 2)
				c.change(t, api.QueueSettings{RewindSeconds: new(int64(window / second))})
				c.ask(q.Shards[1].ID, &api.Send{Bodies: bodies("stuck")})
				c.ask(q.Shards[1].ID, &api.Receive{Max: 1, Lock: time.Hour})
				first := time.Now().Add(time.Minute).Truncate(second)
				for _, at := range []time.Duration{time.Millisecond, 10 * second, 11 * second} {
					<-time.After(time.Until(first.Add(at)))
					for _, shard := range q.Shards {
						c.ask(shard.ID, &api.Send{Bodies: bodies("deleted")})
						c.ask(shard.ID, &api.Delete{Handles: handles(c.ask(shard.ID, &api.Receive{Max: 1}).Messages)})
					}
				}
				<-time.After(time.Until(first.Add(window)))
				reply, err := frontend.Ask(t.Context(), c.router(3), "me", "q", &api.Rewind{Time: first.Add(row.to)})
				if row.restored < 0 {
					require.ErrorIs(t, err, api.ErrRewindTime)
				} else {
					require.NoError(t, err)
					require.Equal(t, []uint64{2 * uint64(row.restored)}, reply.Restored)
				}
				for _, shard := range q.Shards {
					active, _ := c.holds(shard.ID)
					require.Equal(t, max(row.restored, 0), active)
				}
			})
		})
	}
}
