package converge

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/meta"
)

// No task announces this change, so only the comparison can bring it to the shard.
func TestUpgradePausesTheShardOfAPausedSubscription(t *testing.T) {
	state := meta.New()
	apply := func(c meta.Command) meta.Result {
		result := state.Apply(c, 1)
		require.Nil(t, result.Err)
		return result
	}
	node := []api.NodeID{1}
	sets := []api.Set{{ID: 0, Replicas: node}, {ID: 1, Replicas: node}}
	apply(&meta.Bootstrap{Cluster: 1, Nodes: []api.Node{{ID: 1}}, Sets: sets})
	apply(&meta.RaiseLevel{Level: api.Level9})
	apply(&meta.CreateTopic{Owner: "1", Name: "news"})
	settings := api.SubscriptionSettings{Protocol: new(api.ProtocolQueue), Endpoint: new("inbox"), Paused: new(true)}
	id := apply(&meta.Subscribe{Owner: "1", Topic: "news", Name: "s", Settings: settings}).Subscription.ID
	var digests Digests
	for _, level := range []api.ClusterLevel{api.Level9, api.Level10} {
		apply(&meta.RaiseLevel{Level: level})
		spec, _ := state.Table().WantedShards(api.QueueID(id))
		require.Equal(t, level == api.Level10, spec.Attributes.Paused)
		require.Equal(t, command.SpecSum(id.Shard(), *spec), digests.Of(state.Table(), 1))
	}
}
