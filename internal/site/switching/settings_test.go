package switching

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cluster/drift"
)

type fixedSettings struct{ here, there drift.Site }

func (s fixedSettings) SiteSettings(context.Context) drift.Site { return s.here }

func (s fixedSettings) OtherSiteSettings(context.Context) (drift.Site, error) { return s.there, nil }

func TestHarmlessDifferenceDoesNotHideThatASiteWasNotCompared(t *testing.T) {
	node := func(id api.NodeID, value string) drift.Node {
		return drift.Node{ID: id, Settings: []drift.Setting{{Name: "cluster.balance", Value: value, Digest: value, Impact: adminapi.ImpactBehavior}}}
	}
	here := drift.Site{Name: "north", Nodes: []drift.Node{node(1, "on"), node(2, "off")}}
	there := drift.Site{Name: "south", Nodes: []drift.Node{node(1, "on")}, Unchecked: []api.NodeID{2}}
	check := (&Cluster{settings: fixedSettings{here, there}}).checkSettings(t.Context())
	require.True(t, check.Warning)
	require.Contains(t, check.Problem, "cluster.balance differs")
	require.Contains(t, check.Problem, "node 2 of south has not reported")
}
