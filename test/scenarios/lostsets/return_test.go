package lostsets

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// The two nodes find each other before they find the others, so the set has a leader with outdated metadata.
func TestReturningShardDeliversNothingThatWasPausedOrDeleted(t *testing.T) {
	for _, fault := range []string{"unplugged", "stopped"} {
		t.Run(fault, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) { returnAfterChanges(t, fault == "stopped") })
		})
	}
}

func returnAfterChanges(t *testing.T, stopped bool) {
	c := start(t, spreading)
	var queues []string
	for range 3 {
		q := c.createOn(doomed, api.QueueSettings{})
		require.NoError(t, c.at(4).send(q, "old"))
		queues = append(queues, q)
	}
	paused, deleted, changed := queues[0], queues[1], queues[2]
	setPaused := func(on bool) {
		_, err := c.calls().SetQueueAttributes(c.Context(), account, paused, api.QueueSettings{Paused: &on})
		require.NoError(t, err)
	}

	nodetest.Cut(c.Machines(4, 5), c.Machines(1, 2, 3))
	reconnect := nodetest.Cut(c.Machines(4), c.Machines(5))
	if stopped {
		c.Stop(4, 5)
	}
	c.awaitLoss()
	require.NoError(t, c.calls().DeleteQueue(c.Context(), account, deleted))
	setPaused(true)
	_, err := c.calls().SetQueueAttributes(c.Context(), account, changed, api.QueueSettings{VisibilityTimeout: new(int64(3600))})
	require.NoError(t, err)

	reconnect()
	if stopped {
		c.Restart(4)
		c.Restart(5)
	}
	c.await(func() bool { return c.Node(4).Sets.Leader(doomed) != 0 })
	time.AfterFunc(200*time.Millisecond, func() { nodetest.Heal(c.Machines()...) })
	each(queues, func(_ int, q string) {
		for q == changed && c.Context().Err() == nil {
			if got, _ := c.at(4).calls().Receive(c.Context(), account, q, 1, new(time.Duration), 0); len(got) > 0 {
				assert.Greater(t, time.Until(got[0].NextVisible), 59*time.Minute, "the first delivery has the new settings")
				return
			}
			<-time.After(10 * time.Millisecond)
		}
		for range 100 {
			bodies, _ := c.at(4).take(q, 0)
			assert.Empty(t, bodies, q)
			<-time.After(50 * time.Millisecond)
		}
	})
	c.heal()
	setPaused(false)
	require.Equal(t, []string{"old"}, c.drain(paused))
}

func TestPurgeIsRefusedOnBothSidesWhileAShardIsOutOfReach(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := start(t, spreading)
		q := c.createOn(doomed, api.QueueSettings{})
		require.NoError(t, c.at(4).send(q, "old"))
		nodetest.Cut(c.Machines(4, 5), c.Machines(1, 2, 3))
		c.awaitLoss()
		require.NoError(t, c.send(q, "at the spare"))
		counts, err := c.CMQ(1).Queue(q).Attributes(c.Context())
		require.NoError(t, err)
		require.True(t, counts.PartialCounts)
		require.Positive(t, counts.ActiveMsgNum)

		err = c.calls().ClearQueue(c.Context(), account, q)
		require.ErrorContains(t, err, "has lost its majority")
		require.Equal(t, api.EffectNone, api.EffectOf(err))
		require.Error(t, c.at(4).calls().ClearQueue(c.Context(), account, q), "this node does not know the spare shard")
		c.heal()
		require.ElementsMatch(t, []string{"old", "at the spare"}, c.drain(q))
		require.NoError(t, c.calls().ClearQueue(c.Context(), account, q))
	})
}
