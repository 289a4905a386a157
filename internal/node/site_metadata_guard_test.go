package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
)

// createPayAndNews creates the queues pay and local, and the topic news with the subscription hook, which keeps its messages.
func (p *partitionablePair) createPayAndNews(t *testing.T) {
	ctx := timeout(t)
	for _, name := range []string{"pay", "local"} {
		_, err := p.a.router.CreateQueue(ctx, "1", name, api.QueueSettings{})
		require.NoError(t, err)
	}
	_, err := p.a.router.CreateTopic(ctx, "1", "news", api.TopicSettings{})
	require.NoError(t, err)
	settings := api.SubscriptionSettings{Protocol: new(api.ProtocolQueue), Endpoint: new("local"), Paused: new(true)}
	_, err = p.a.router.Subscribe(ctx, "1", "news", "hook", settings)
	require.NoError(t, err)
	p.awaitHealthy(t)
}

func payAndNewsToSouth(force bool) adminapi.SwitchChange {
	return adminapi.SwitchChange{To: "site-2", Force: force, Only: []adminapi.Subject{{Name: "pay"}, {Name: "news", Topic: true}}}
}

func TestDeletionDuringAnOutageIsRefusedIfMessagesCouldBeLost(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		ctx, p := timeout(t), startPartitionablePair(t)
		a, b := p.a, p.b
		p.createPayAndNews(t)
		a.mustSwitch(t, payAndNewsToSouth(false), a)
		p.awaitHealthy(t)
		p.between.set(true) // the link still counts as up
		require.ErrorContains(t, a.router.DeleteQueue(ctx, "1", "pay"), "site-2 does not answer")
		p.partition(t)
		require.ErrorContains(t, a.router.Unsubscribe(ctx, "1", "news", "hook"), "site-2 does not answer")
		require.NoError(t, a.router.DeleteQueue(ctx, "1", "local"), "it is active here")

		p.failOverToSouth(t)
		require.ErrorContains(t, a.router.DeleteQueue(ctx, "1", "pay"), "the other site has forced a switch")
		require.ErrorContains(t, b.router.DeleteQueue(ctx, "1", "local"), "has not added its messages to the reconciliation report")
		_, err := b.router.CreateQueue(ctx, "1", "brief", api.QueueSettings{})
		require.NoError(t, err)
		require.NoError(t, b.router.DeleteQueue(ctx, "1", "brief"), "the old site has never had it")

		p.repair(t)
		require.NoError(t, a.router.DeleteQueue(ctx, "1", "pay"))
		require.NoError(t, b.router.Unsubscribe(ctx, "1", "news", "hook"))
		require.NoError(t, b.router.DeleteTopic(ctx, "1", "news"))
		p.awaitHealthy(t)
		require.Nil(t, a.meta.Table().Queue("1", "pay"))
	})
}

func TestQueueDeletedBehindTheActiveSiteKeepsItsMessages(t *testing.T) {
	for name, forced := range map[string]bool{"the link fails right after the check": false, "the other site takes it by force afterwards": true} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				ctx, p := timeout(t), startPartitionablePair(t)
				a, b := p.a, p.b
				p.createPayAndNews(t)
				if !forced {
					a.mustSwitch(t, payAndNewsToSouth(false), a)
					p.awaitHealthy(t)
				}
				p.partition(t)
				for _, c := range []meta.Command{
					&meta.DeleteQueue{Owner: "1", Name: "pay"}, &meta.Unsubscribe{Owner: "1", Topic: "news", Name: "hook"},
					&meta.DeleteTopic{Owner: "1", Name: "news"}, &meta.CreateQueue{Owner: "1", Name: "pay", Shards: 1},
				} {
					_, err := a.meta.Commit(ctx, c)
					require.NoError(t, err)
				}
				awaitSites(t, func() bool { return a.meta.Table().QueueCount() == 2 && len(a.meta.Table().Tasks()) <= 1 })
				if forced {
					b.mustSwitch(t, payAndNewsToSouth(true), b)
				}
				_, err := b.calls().Send(ctx, "1", "pay", [][]byte{[]byte("paid")}, 0)
				require.NoError(t, err)
				_, err = b.calls().Publish(ctx, "1", "news", [][]byte{[]byte("told")}, api.Publication{})
				require.NoError(t, err)

				p.repair(t)
				a.mustSwitch(t, adminapi.SwitchChange{To: "site-1"}, b) // so the mirror at north is complete too
				msgs, err := a.calls().Receive(ctx, "1", "pay-site2", 16, zero(), 0)
				require.NoError(t, err)
				require.Len(t, msgs, 1)
				_, waiting, err := a.router.SubscriptionAttributes(ctx, "1", "news", "hook")
				require.NoError(t, err)
				require.EqualValues(t, 1, waiting)
			})
		})
	}
}

func TestUnlinkDropsASubscriptionThatOnlyTheLostSiteKnew(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		ctx, p := timeout(t), startPartitionablePair(t)
		p.createPayAndNews(t)
		topic := p.a.meta.Table().Topic("1", "news")
		hook := p.a.meta.Table().Subscriptions(topic.ID)[0]
		// The shard of the next subscription reaches the mirror, and its record does not.
		lost := (hook.ID + 1).Shard()
		open := &api.OpenShard{Version: 1, Attributes: hook.ShardAttributes(topic), Subscriber: hook.Subscriber(topic)}
		reply, err := p.a.router.DoHere(ctx, topic.Set, api.Request{Shard: lost, Call: open})
		require.NoError(t, err)
		require.Nil(t, reply.Err)
		p.a.pause(nil, time.Second)
		p.partition(t)
		p.failOverToSouth(t)
		p.north.stop(0)
		later, err := p.b.router.Subscribe(ctx, "1", "news", "later", api.SubscriptionSettings{Protocol: new(api.ProtocolQueue), Endpoint: new("pay")})
		require.NoError(t, err)
		set := p.b.meta.Table().Topic("1", "news").Set
		p.b.pause(nil, 2*time.Second)
		require.True(t, p.b.hasShard(t, set, lost), "north may still return and offer the subscription")

		p.b.mustChangeLink(t, adminapi.LinkChange{Do: adminapi.Unlink, OperatorConfirmed: true})
		awaitSites(t, func() bool { return !p.b.hasShard(t, set, lost) })
		p.b.pause(nil, 2*time.Second)
		require.True(t, p.b.hasShard(t, set, hook.ID.Shard()) && p.b.hasShard(t, set, later.Shard()))
	})
}
