package sites

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/site/link"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// createPayAndNews creates the queues pay and local, and the topic news with the subscription hook, which keeps its messages.
func createPayAndNews(t *testing.T, p *fixture.PartitionablePair) {
	ctx := nodetest.Context(t)
	for _, name := range []string{"pay", "local"} {
		_, err := p.A.Router.CreateQueue(ctx, "1", name, api.QueueSettings{})
		require.NoError(t, err)
	}
	_, err := p.A.Router.CreateTopic(ctx, "1", "news", api.TopicSettings{})
	require.NoError(t, err)
	settings := api.SubscriptionSettings{Protocol: new(api.ProtocolQueue), Endpoint: new("local"), Paused: new(true)}
	_, err = p.A.Router.Subscribe(ctx, "1", "news", "hook", settings)
	require.NoError(t, err)
	p.AwaitHealthy(t)
}

func payAndNewsToSouth(force bool) adminapi.SwitchChange {
	return adminapi.SwitchChange{To: "site-2", Force: force, Only: []adminapi.Subject{{Name: "pay"}, {Name: "news", Topic: true}}}
}

func TestDeletionDuringAnOutageIsRefusedIfMessagesCouldBeLost(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		ctx, p := nodetest.Context(t), fixture.StartPartitionablePair(t)
		a, b := p.A, p.B
		createPayAndNews(t, p)
		a.MustSwitch(t, payAndNewsToSouth(false), a)
		p.AwaitHealthy(t)
		fixture.Disconnect(p.A, p.B) // the link still counts as up
		require.ErrorContains(t, a.Router.DeleteQueue(ctx, "1", "pay"), "site-2 does not answer")
		p.Partition(t)
		require.ErrorContains(t, a.Router.Unsubscribe(ctx, "1", "news", "hook"), "site-2 does not answer")
		require.NoError(t, a.Router.DeleteQueue(ctx, "1", "local"), "it is active here")

		p.FailOverToSouth(t)
		require.ErrorContains(t, a.Router.DeleteQueue(ctx, "1", "pay"), "the other site has forced a switch")
		require.ErrorContains(t, b.Router.DeleteQueue(ctx, "1", "local"), "has not added its messages to the reconciliation report")
		_, err := b.Router.CreateQueue(ctx, "1", "brief", api.QueueSettings{})
		require.NoError(t, err)
		require.NoError(t, b.Router.DeleteQueue(ctx, "1", "brief"), "the old site has never had it")

		p.Repair(t)
		require.NoError(t, a.Router.DeleteQueue(ctx, "1", "pay"))
		require.NoError(t, b.Router.Unsubscribe(ctx, "1", "news", "hook"))
		require.NoError(t, b.Router.DeleteTopic(ctx, "1", "news"))
		p.AwaitHealthy(t)
		require.Nil(t, a.Meta.Table().Queue("1", "pay"))
	})
}

// The old site is no longer fenced, and has yet to learn that it has lost the ownership of the metadata.
func TestChangeAtTheOldSiteJustAfterAFailoverIsNotUndone(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		ctx, p := nodetest.Context(t), fixture.StartPartitionablePair(t)
		createPayAndNews(t, p)
		p.Partition(t)
		p.FailOverToSouth(t)
		nodetest.Heal(p.A.Machine)
		heal := nodetest.Lag(p.South.Machines(1), link.Metadata, time.Hour)
		nodetest.Await(t, func() bool { return p.A.Meta.Table().Sites().FailoverAcked != 0 })
		require.False(t, p.A.Meta.Table().IsMetadataFollower())
		change := func() error {
			_, err := p.A.Router.SetQueueAttributes(ctx, "1", "pay", api.QueueSettings{MaxInFlight: new(int64(7))})
			return err
		}
		require.ErrorContains(t, change(), "may own the metadata")

		heal()
		require.NoError(t, change())
		p.AwaitHealthy(t)
		require.Equal(t, 7, p.B.Meta.Table().Queue("1", "pay").Attributes.MaxInFlight)
	})
}

func TestQueueDeletedBehindTheActiveSiteKeepsItsMessages(t *testing.T) {
	for name, forced := range map[string]bool{"the link fails right after the check": false, "the other site takes it by force afterwards": true} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				ctx, p := nodetest.Context(t), fixture.StartPartitionablePair(t)
				a, b := p.A, p.B
				createPayAndNews(t, p)
				if !forced {
					a.MustSwitch(t, payAndNewsToSouth(false), a)
					p.AwaitHealthy(t)
				}
				p.Partition(t)
				for _, c := range []meta.Command{
					&meta.DeleteQueue{Owner: "1", Name: "pay"}, &meta.Unsubscribe{Owner: "1", Topic: "news", Name: "hook"},
					&meta.DeleteTopic{Owner: "1", Name: "news"}, &meta.CreateQueue{Owner: "1", Name: "pay", Shards: 1},
				} {
					_, err := a.Meta.Commit(ctx, c)
					require.NoError(t, err)
				}
				nodetest.Await(t, func() bool { return a.Meta.Table().QueueCount() == 2 && len(a.Meta.Table().Tasks()) <= 1 })
				if forced {
					b.MustSwitch(t, payAndNewsToSouth(true), b)
				}
				_, err := b.Calls().Send(ctx, "1", "pay", [][]byte{[]byte("paid")}, 0)
				require.NoError(t, err)
				_, err = b.Calls().Publish(ctx, "1", "news", [][]byte{[]byte("told")}, api.Publication{})
				require.NoError(t, err)

				p.Repair(t)
				a.MustSwitch(t, adminapi.SwitchChange{To: "site-1"}, b) // so the mirror at north is complete too
				msgs, err := a.Calls().Receive(ctx, "1", "pay-site2", 16, new(time.Duration), 0)
				require.NoError(t, err)
				require.Len(t, msgs, 1)
				_, waiting, err := a.Router.SubscriptionAttributes(ctx, "1", "news", "hook")
				require.NoError(t, err)
				require.EqualValues(t, 1, waiting)
			})
		})
	}
}

func TestUnlinkDropsASubscriptionThatOnlyTheLostSiteKnew(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		ctx, p := nodetest.Context(t), fixture.StartPartitionablePair(t)
		createPayAndNews(t, p)
		topic := p.A.Meta.Table().Topic("1", "news")
		hook := p.A.Meta.Table().Subscriptions(topic.ID)[0]
		// The shard of the next subscription reaches the mirror, and its record does not.
		lost := (hook.ID + 1).Shard()
		open := &api.OpenShard{Version: 1, Attributes: hook.ShardAttributes(topic), Subscriber: hook.Subscriber(topic)}
		reply, err := p.A.Router.DoHere(ctx, topic.Set, api.Request{Shard: lost, Call: open})
		require.NoError(t, err)
		require.Nil(t, reply.Err)
		<-time.After(time.Second)
		p.Partition(t)
		p.FailOverToSouth(t)
		p.North.Stop(1)
		later, err := p.B.Router.Subscribe(ctx, "1", "news", "later", api.SubscriptionSettings{Protocol: new(api.ProtocolQueue), Endpoint: new("pay")})
		require.NoError(t, err)
		set := p.B.Meta.Table().Topic("1", "news").Set
		<-time.After(2 * time.Second)
		require.True(t, fixture.HasShard(t, p.B, set, lost), "north may still return and offer the subscription")

		p.B.MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Unlink, OperatorConfirmed: true})
		nodetest.Await(t, func() bool { return !fixture.HasShard(t, p.B, set, lost) })
		<-time.After(2 * time.Second)
		require.True(t, fixture.HasShard(t, p.B, set, hook.ID.Shard()) && fixture.HasShard(t, p.B, set, later.Shard()))
	})
}
