//go:build linux && faults

package faults

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/support/cluster"
)

// The leaders of the queue and of the topic are killed and frozen in turn. Each stays away until every client is served
// again, and a frozen one then executes the requests that it still has.
func TestDefaultSendersSurviveKillsAndFreezes(t *testing.T) {
	c := cluster.Start(t, cluster.Options{Binary: cmq})
	senders := c.StartDefaultSenders()
	sdk := c.SDK(false)
	sent, err := sdk.Queue(cluster.DefaultQueue).Send(t.Context(), "probe of the queue")
	require.NoError(t, err)
	published, err := sdk.Topic(cluster.DefaultTopic).Publish(t.Context(), "probe", client.PublishOptions{})
	require.NoError(t, err)
	sets := []uint64{cluster.SetOf(t, sent), cluster.SetOf(t, published)}
	recovers := func(n *cluster.Node) {
		c.WaitReady(n)
		c.AwaitReplicated()
		senders.AwaitCalls(5)
	}
	senders.AwaitCalls(5)
	for round := range cluster.Size(t, "CMQ_KILLS_AND_FREEZES", 2) {
		killed := c.Leader(sets[round%2])
		c.Kill(killed)
		senders.AwaitCalls(1)
		c.Start(killed)
		recovers(killed)

		frozen := c.Leader(sets[round%2])
		c.Freeze(frozen)
		senders.AwaitCalls(1)
		c.Signal(frozen, syscall.SIGCONT)
		recovers(frozen)
	}
	require.Empty(t, senders.Finish())
}
