package replay

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/test/support/nodetest"
)

func (w *world) deleteFirstGroup(o client.WaitingOptions) (client.WaitingResult, error) {
	o.GroupID = new("g0")
	return w.CMQ(1).Topic(topic).DeleteWaiting(w.Context(), "shop", o)
}

// subscribePaused leaves the subscription shop with a replay that has read only its first page.
func (w *world) subscribePaused(shop *sink, from time.Time) {
	shop.settings.Paused = new(true)
	shop.settings.ReplayFrom = new(from.UnixMilli())
	w.subscribe("shop", shop.settings)
	<-time.After(10 * time.Second)
}

// unorderedQueue is a subscription that is not limited to one message in flight, and yet has its groups in one lane.
var unorderedQueue = subscriber{func(w *world, name string) *sink {
	s := w.queue(name, api.QueueSettings{})
	s.settings.Strategy = new(api.ExponentialRetry)
	return s
}, byGroup}

func TestDeletedGroupLeavesOnlyTheRunningReplay(t *testing.T) {
	test := func(t *testing.T, kind subscriber) {
		w := start(t, 1, time.Hour)
		from := mark()
		old := w.publish(150)
		shop := kind.newSink(w, "shop")
		w.subscribePaused(shop, from)
		fresh := w.publish(6)
		mark()
		read := w.status("shop").Replay.Accepted
		require.Less(t, read, int64(100))

		preview, err := w.deleteFirstGroup(client.WaitingOptions{DryRun: true})
		require.NoError(t, err)
		require.True(t, preview.SkipsUnread)
		require.Equal(t, (read+2)/3+2, preview.Messages)
		require.Zero(t, w.status("shop").Replay.SkippedGroups)
		mark()
		later := w.publish(3)
		deleted, err := w.deleteFirstGroup(client.WaitingOptions{Until: preview.Until})
		require.NoError(t, err)
		require.Equal(t, preview, deleted)

		w.Stop(1)
		w.Restart(1)
		w.AwaitReady()
		if *shop.settings.Protocol == api.ProtocolQueue {
			shop = w.consume("shop", nil)
		}
		w.pause("shop", false)
		want := slices.Concat(withoutFirstGroup(old, fresh), later)
		kind.requireOrder(t, want, bodiesOf(shop.await(len(want))))
		status := w.awaitFinished("shop")
		require.Zero(t, status.Missed)
		require.EqualValues(t, 1, status.SkippedGroups)

		require.Zero(t, w.rewind("shop", from).SkippedGroups)
		want = slices.Concat(want, old, fresh, later)
		require.ElementsMatch(t, want, bodiesOf(shop.await(len(want))))
	}
	forEachSubscriber(t, test)
	forEach(t, map[string]subscriber{"limited": limitedURL, "unordered queue": unorderedQueue}, test)
}

func TestReplaySkipsAGroupOnlyUpToTheGivenTime(t *testing.T) {
	for name, early := range map[string]int{"among the copies": 6, "in the unread part": 90} {
		forEach(t, map[string]subscriber{name: inOrder["FIFO"]}, func(t *testing.T, kind subscriber) {
			w := start(t, 1, time.Hour)
			from := mark()
			before := w.publish(early)
			until := mark()
			after := w.publish(60)
			shop := kind.newSink(w, "shop")
			w.subscribePaused(shop, from)
			_, err := w.deleteFirstGroup(client.WaitingOptions{Until: until})
			require.NoError(t, err)
			w.pause("shop", false)
			want := slices.Concat(withoutFirstGroup(before), after)
			kind.requireOrder(t, want, bodiesOf(shop.await(len(want))))
		})
	}
}

func TestSkippedGroupStaysSkippedAtTheOtherSite(t *testing.T) {
	forEach(t, inOrder, func(t *testing.T, kind subscriber) {
		p := startPair(t)
		p.link()
		from := mark()
		old := p.publish(150)
		shop := kind.newSink(p.world, "shop")
		p.subscribePaused(shop, from)
		_, err := p.deleteFirstGroup(client.WaitingOptions{})
		require.NoError(t, err)
		mark()
		p.failOver(func() {})
		p.pause("shop", false)
		kind.requireOrder(t, withoutFirstGroup(old), bodiesOf(shop.await(100)))
	})
}

func TestGroupIsDeletedFromASubscriptionThatIsNoLongerOrdered(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		w := start(t, 1, 0)
		shop := inOrder["ordered"].newSink(w, "shop")
		shop.settings.Paused = new(true)
		w.subscribe("shop", shop.settings)
		all := w.publish(6)
		w.setSubscription("shop", api.SubscriptionSettings{Ordered: new(false)})
		all = append(all, w.publish(6)...)
		mark()
		deleted, err := w.deleteFirstGroup(client.WaitingOptions{})
		require.NoError(t, err)
		require.EqualValues(t, 4, deleted.Messages)
		require.False(t, deleted.SkipsUnread)
		w.pause("shop", false)
		require.ElementsMatch(t, withoutFirstGroup(all), bodiesOf(shop.await(8)))
	})
}

func TestGroupLeavesAReplayOnlyFromItsLevelOn(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		below := func(o *node.Options) { o.TestServer.InitialLevel = api.ClusterLevel(api.FeatureSkippedGroups - 1) }
		w := &world{Cluster: nodetest.Start(t, 3, below, nodetest.AllowLoopback)}
		settings := api.TopicSettings{RewindSeconds: seconds(time.Hour)}
		_, err := w.router().CreateTopic(w.Context(), owner, topic, settings)
		require.NoError(t, err)
		from := mark()
		w.publish(150)
		w.subscribePaused(w.endpoint(nil), from)
		for _, dryRun := range []bool{true, false} {
			_, err = w.deleteFirstGroup(client.WaitingOptions{DryRun: dryRun})
			require.ErrorContains(t, err, "finish the upgrade")
		}
	})
}
