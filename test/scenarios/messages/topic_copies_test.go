package messages

import (
	"bytes"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// subscribeQueues creates the topic "news" with n queues, and returns the number of queues on each set.
func subscribeQueues(c *nodetest.Cluster, n int) map[api.SetID]int {
	ctx, r := c.Context(), c.Node(1).Router
	on := map[api.SetID]int{}
	for i := range n { // before the subscriptions, whose shards would keep the queues away from the topic's set
		id, err := r.CreateQueue(ctx, "1", fmt.Sprint("q", i), api.QueueSettings{})
		require.NoError(c.T, err)
		on[c.Node(1).Meta.Table().QueueByID(id).Shards[0].Set]++
	}
	_, err := r.CreateTopic(ctx, "1", "news", api.TopicSettings{})
	require.NoError(c.T, err)
	for i := range n {
		name := fmt.Sprint("q", i)
		_, err := r.Subscribe(ctx, "1", "news", name, toQueue(name))
		require.NoError(c.T, err)
	}
	return on
}

// copiesWritten publishes to "news" from several clients, and returns how many times node 1 has written each body.
func copiesWritten(c *nodetest.Cluster, queues int) float64 {
	const clients, each, size = 4, 50, 8 << 10
	written := func() (sum uint64) {
		for _, set := range c.Node(1).Meta.Table().Sets() {
			if set.ID != api.ControllerSet {
				sum += c.Node(1).Sets.Get(set.ID).WrittenBytes()
			}
		}
		return sum
	}
	ctx, before := c.Context(), written()
	var publishers sync.WaitGroup
	for range clients {
		publishers.Go(func() {
			for range each {
				body := bytes.Repeat([]byte("x"), size)
				_, err := c.Node(1).Calls().Publish(ctx, "1", "news", [][]byte{body}, api.Publication{})
				assert.NoError(c.T, err)
			}
		})
	}
	publishers.Wait()
	awaitDelivered(ctx, c, 1, "news")
	c.AwaitReplicated()
	copies := float64(written()-before) / (clients * each * size)
	c.T.Logf("each body was written %.2f times", copies)
	for i := range queues {
		got, _ := takeBodies(c.Context(), c, 1, fmt.Sprint("q", i), clients*each)
		require.Len(c.T, got, clients*each)
	}
	return copies
}

// A commit takes longer than a batcher waits for a listing, as it does in a busy cluster.
func TestBodyIsStoredOncePerSetWhileCommitsAreSlow(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := nodetest.Start(t, 3)
		c.AwaitNewestLevel()
		on := subscribeQueues(c, 9)
		require.GreaterOrEqual(t, min(on[1], on[2], on[3]), 2, "queues on each set: %v", on)
		for _, m := range c.Machines(c.IDs()...) {
			m.AddJitter(time.Millisecond, 50*time.Millisecond)
		}
		require.InDelta(t, 3, copiesWritten(c, 9), 0.2)
	})
}

// A mirror cannot follow a reference into the log of the other site, so the queues need one copy beside the topic's.
func TestLinkedQueuesOnTheTopicsSetShareOneCopy(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, _ := nodetest.StartSites(t, 1)
		require.Equal(t, map[api.SetID]int{1: 3}, subscribeQueues(c, 3))
		c.Machine(1).AddJitter(time.Millisecond, 5*time.Millisecond)
		require.InDelta(t, 2, copiesWritten(c, 3), 0.2)
	})
}
