package scheduler

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// idleFor answers requests as an empty shard or its mirror does, and returns their number and the time afterwards.
func (c *Scheduler) idleFor(d time.Duration, mirror bool) (requests int, now time.Time) {
	for now = start; now.Sub(start) < d; {
		step := c.Next(now)
		switch {
		case step.Ask.Call == nil:
			now = step.Until
			continue
		case mirror && step.Ask.Call.Kind() == api.KindReceive:
			c.Answered(now, nil, api.ErrOtherSite)
		default:
			now = now.Add(step.Ask.Wait())
			c.Answered(now, &api.Reply{}, nil)
		}
		requests++
	}
	return requests, now
}

func TestIdleSubscriptionAsksRarely(t *testing.T) {
	for _, mirror := range []bool{false, true} {
		c := begun(t, subscription())
		c.SetMayWatch(true)
		requests, now := c.idleFor(time.Hour, mirror)
		require.LessOrEqual(t, requests, 12)
		require.Equal(t, &api.Watch{Wait: maxWatchTime}, c.Next(now).Ask.Call)
		now = now.Add(maxWatchTime - time.Second)
		c.Answered(now, &api.Reply{Ready: 1}, nil)
		require.Equal(t, api.KindReceive, c.Next(now).Ask.Call.Kind())
	}
}

func TestAgentNeverWatches(t *testing.T) {
	c := begun(t, subscription())
	_, now := c.idleFor(time.Hour, false)
	require.Equal(t, api.KindReceive, c.Next(now).Ask.Call.Kind())
}
