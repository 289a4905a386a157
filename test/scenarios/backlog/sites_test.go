//go:build integration

package backlog

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

func TestLinkedQueueFillsBothSitesThroughASwitchoverAndAFailover(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		north, south := nodetest.StartSites(t, nodes, smallDisks)
		pair := fixture.PartitionablePair{North: north, South: south, A: north.Node(1), B: south.Node(1)}
		limitDisks(north)
		limitDisks(south)
		b := &backlog{Cluster: north}
		b.create("q", api.QueueSettings{SiteMode: new(api.SiteWait)})
		pair.AwaitHealthy(t)
		b.fillTo(50)
		require.Greater(t, len(b.shards("q")), 1)

		pair.A.MustSwitch(t, adminapi.SwitchChange{To: "site-2"}, pair.A)
		b.Cluster = south
		b.fillTo(78)
		pair.AwaitHealthy(t)

		south.StopTogether(south.IDs()...)
		pair.A.MustSwitch(t, adminapi.SwitchChange{To: "site-1", Force: true, OperatorConfirmed: true}, pair.A)
		b.Cluster = north
		b.fillTo(80)
		b.drain()
	})
}

func TestTransfersDoNotNeedTheSetThatALinkedQueueHasLeft(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		fixedReplicas := func(o *node.Options) { o.Balance = false }
		north, south := nodetest.StartSite(t, 1, 5, smallDisks, fixedReplicas), nodetest.StartSite(t, 2, 1)
		nodetest.LinkSites(t, north.Node(1), south.Node(1))
		b, table := &backlog{Cluster: north}, north.Node(1).Meta.Table
		lost := []api.NodeID{4, 5} // set 0 keeps its majority
		isLost := func(s api.Shard) bool {
			replicas := table().Set(s.Set).Replicas
			return slices.Contains(replicas, lost[0]) && slices.Contains(replicas, lost[1])
		}
		b.create("first", api.QueueSettings{})
		b.create("second", api.QueueSettings{})
		b.create("q", api.QueueSettings{})
		require.True(t, isLost(b.shards("q")[0]))
		b.send("q")
		for _, m := range north.Machines(lost...) {
			m.Disk.SetBudget(m.Disk.Used() + reserve*3/4)
		}
		nodetest.Await(t, func() bool { return len(b.shards("q")) == 2 })
		b.drain()
		<-time.After(15 * time.Second) // for the next load report

		north.StopTogether(lost...)
		b.transferTwo()
		nodetest.Await(t, func() bool { return b.heldBy(b.shards("q")[1]) == 2 })
		b.drain()
	})
}

func TestProducerFollowsALinkedQueueWhenTheSetOfItsSessionIsFull(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		fixedReplicas := func(o *node.Options) { o.Balance = false }
		north, south := nodetest.StartSite(t, 1, 5, smallDisks, fixedReplicas), nodetest.StartSite(t, 2, 1)
		nodetest.LinkSites(t, north.Node(1), south.Node(1))
		b := &backlog{Cluster: north}
		b.create("q", api.QueueSettings{})
		producer := north.CMQ(1).Queue("q").NewProducer(client.ProducerOptions{Once: true})
		_, err := producer.Send(b.Context(), "before")
		require.NoError(t, err)

		replicas := north.Node(1).Meta.Table().Set(b.shards("q")[0].Set).Replicas
		for _, m := range north.Machines(replicas[:2]...) {
			m.Disk.SetBudget(m.Disk.Used() + reserve*3/4)
		}
		nodetest.Await(t, func() bool { return len(b.shards("q")) == 2 })
		_, err = producer.Send(b.Context(), "after")
		require.NoError(t, err)
		require.NoError(t, producer.Close(b.Context()))
		require.EqualValues(t, 1, b.heldBy(b.shards("q")[1]))
	})
}
