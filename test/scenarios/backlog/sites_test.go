package backlog

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/nodetest"
	"github.com/opencmq/cmq/test/scenarios/fixture"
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
