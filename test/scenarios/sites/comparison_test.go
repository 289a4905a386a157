package sites

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// mustCallShard sends a call to a shard without a change of the metadata.
func mustCallShard(t *testing.T, n *nodetest.Node, set api.SetID, shard api.ShardID, call api.Call) *api.Reply {
	reply, err := n.Router.DoHere(nodetest.Context(t), set, api.Request{Shard: shard, Call: call})
	require.NoError(t, err)
	require.Nil(t, reply.Err)
	return reply
}

func TestShardThatIsAheadOfItsRecordIsRepaired(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		p := fixture.StartPartitionablePair(t)
		createPayAndNews(t, p)
		q := p.A.Meta.Table().Queue("1", "pay")
		call := func(c api.Call) *api.Reply { return mustCallShard(t, p.A, q.Shards[0].Set, q.Shards[0].ID, c) }
		lost := q.ShardSpec()
		lost.Version, lost.Attributes.Paused = 7, true
		call((*api.SetShard)(lost))
		call(&api.Send{Bodies: [][]byte{[]byte("m")}})
		require.Len(t, call(&api.Receive{Max: 1, Wait: 10 * time.Second}).Messages, 1)
		<-time.After(11 * time.Second)
		require.EqualValues(t, 8, p.B.Meta.Table().QueueByID(q.ID).Version, "one repair is enough")
	})
}

func TestReopenedSubscriptionRepeatsNoTransferNumber(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		p := fixture.StartPartitionablePair(t)
		createPayAndNews(t, p)
		settings := api.SubscriptionSettings{Protocol: new(api.ProtocolQueue), Endpoint: new("pay")}
		sub, err := p.A.Router.Subscribe(nodetest.Context(t), "1", "news", "pay", settings)
		require.NoError(t, err)
		topic, pay := p.A.Meta.Table().Topic("1", "news"), p.A.Meta.Table().Queue("1", "pay").Shards[0]
		for _, body := range []string{"first", "second", "third"} {
			nodetest.Await(t, func() bool { return fixture.HasShard(t, p.A, topic.Set, sub.Shard()) })
			mustCallShard(t, p.A, topic.Set, topic.ID.Shard(), &api.Publish{Bodies: [][]byte{[]byte(body)}})
			require.Len(t, mustCallShard(t, p.A, pay.Set, pay.ID, &api.Receive{Max: 1, Wait: 3 * time.Second}).Messages, 1, body)
			mustCallShard(t, p.A, topic.Set, sub.Shard(), new(api.DropShard))
		}
	})
}

func TestShardWithoutRecordIsKeptAndReportedUntilTheOldSiteReturns(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		p := fixture.StartPartitionablePair(t)
		createPayAndNews(t, p)
		p.Partition(t)
		p.FailOverToSouth(t)
		topic := p.B.Meta.Table().Topic("1", "news")
		hook := p.B.Meta.Table().Subscriptions(topic.ID)[0]
		unknown := (hook.ID + 1).Shard()
		mustCallShard(t, p.B, topic.Set, unknown, hook.ShardSpec(topic, api.NewestLevel))
		differences := func() []string {
			state, err := adminapi.GetState.Call(t.Context(), p.B.AdminClient(), nil)
			require.NoError(t, err)
			return state.Metadata.Differences
		}
		<-time.After(30 * time.Second)
		require.Empty(t, differences())
		<-time.After(50 * time.Second)
		require.Len(t, differences(), 1)
		require.True(t, fixture.HasShard(t, p.B, topic.Set, unknown))

		p.Repair(t)
		nodetest.Await(t, func() bool { return !fixture.HasShard(t, p.B, topic.Set, unknown) && len(differences()) == 0 })
	})
}

// cmq recover can leave set 0 older than a data set. The operator decides about the shards that lose their records.
func TestFormerlyLinkedSiteKeepsAShardThatIsNewerThanItsMetadata(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		p := fixture.StartPartitionablePair(t)
		createPayAndNews(t, p)
		p.A.MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Unlink})
		topic := p.A.Meta.Table().Topic("1", "news")
		hook := p.A.Meta.Table().Subscriptions(topic.ID)[0]
		newer := (hook.ID + 1).Shard()
		mustCallShard(t, p.A, topic.Set, newer, hook.ShardSpec(topic, api.NewestLevel))
		<-time.After(15 * time.Second)
		require.True(t, fixture.HasShard(t, p.A, topic.Set, newer))
	})
}
