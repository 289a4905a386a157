package replay

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// subscriber is a kind of subscription.
type subscriber struct {
	newSink func(w *world, name string) *sink
	// orderedBy returns what must keep its order: the group of a message, or "" for all messages. It is nil if there is no order.
	orderedBy func(body string) string
}

func inOneOrder(string) string   { return "" }
func byGroup(body string) string { return body[:2] }

func pushed(change func(*api.SubscriptionSettings)) func(*world, string) *sink {
	return func(w *world, _ string) *sink { return w.endpoint(change) }
}

func queued(settings api.QueueSettings) func(*world, string) *sink {
	return func(w *world, name string) *sink { return w.queue(name, settings) }
}

var fifoQueue = api.QueueSettings{Groups: api.GroupSettings{FIFO: new(true)}}

var subscribers = map[string]subscriber{
	"URL":         {pushed(nil), nil},
	"ordered URL": {pushed(func(s *api.SubscriptionSettings) { s.Ordered = new(true) }), inOneOrder},
	"FIFO URL":    {pushed(func(s *api.SubscriptionSettings) { s.FIFO = new(true) }), byGroup},
	"queue":       {queued(api.QueueSettings{}), byGroup},
	"FIFO queue":  {queued(fifoQueue), byGroup},
}

func forEachSubscriber(t *testing.T, test func(*testing.T, subscriber)) {
	forEach(t, subscribers, test)
}

// requireOrder compares two lists of bodies, in the order that the subscriber keeps.
func (s subscriber) requireOrder(t *testing.T, want, got []string) {
	t.Helper()
	sorted := func(bodies []string) []string {
		if s.orderedBy == nil {
			return slices.Sorted(slices.Values(bodies))
		}
		byKey := func(a, b string) int { return strings.Compare(s.orderedBy(a), s.orderedBy(b)) }
		return slices.SortedStableFunc(slices.Values(bodies), byKey)
	}
	require.Equal(t, sorted(want), sorted(got))
}

func TestLateSubscriberGetsWhatAnEarlyOneGot(t *testing.T) {
	forEachSubscriber(t, func(t *testing.T, kind subscriber) {
		w := start(t, 3, time.Hour)
		w.publish(5, "wanted") // too early for both
		from := mark()
		early, late := kind.newSink(w, "early"), kind.newSink(w, "late")
		early.settings.Tags = &[]string{"wanted"}
		w.subscribe("early", early.settings)
		want := w.publish(40, "wanted")
		w.publish(2500, "other")
		want = append(want, w.publish(40, "wanted", "other")...)
		early.await(len(want))

		late.settings.Tags = early.settings.Tags
		late.settings.ReplayFrom = new(from.UnixMilli())
		w.subscribe("late", late.settings)
		want = append(want, w.publish(40, "wanted")...)
		got := late.await(len(want))
		kind.requireOrder(t, want, bodiesOf(got))
		require.ElementsMatch(t, early.await(len(want)), got)
		status := w.awaitFinished("late")
		require.Equal(t, []int64{2580, 80, 0, 0}, []int64{status.Total, status.Accepted, status.Remaining, status.Missed})
	})
}

func TestNewMessagesWaitBehindARewind(t *testing.T) {
	forEachSubscriber(t, func(t *testing.T, kind subscriber) {
		w := start(t, 1, time.Hour)
		shop, other := kind.newSink(w, "shop"), w.queue("other", api.QueueSettings{})
		w.subscribe("shop", shop.settings)
		w.subscribe("other", other.settings)
		from := mark()
		old := w.publish(30)
		shop.await(30)
		w.setSubscription("shop", api.SubscriptionSettings{Paused: new(true)})
		require.EqualValues(t, 30, w.rewind("shop", from).Total)
		_, err := w.router().RewindSubscription(w.Context(), "", owner, topic, "shop", from)
		require.Equal(t, api.ErrReplayRunning.Reason, err.(*api.Error).Reason)
		fresh := w.publish(30)
		other.await(60)
		require.EqualValues(t, 30, w.status("shop").Replay.Remaining)

		w.Stop(1)
		w.Restart(1)
		w.AwaitReady()
		if *shop.settings.Protocol == api.ProtocolQueue { // its consumer has used the stopped node
			shop = w.consume("shop", shop.all())
		}
		w.setSubscription("shop", api.SubscriptionSettings{Paused: new(false)})
		kind.requireOrder(t, slices.Concat(old, fresh), bodiesOf(shop.await(90)[30:]))
		w.awaitFinished("shop")
	})
}

func TestCancelSkipsOnlyTheHistory(t *testing.T) {
	forEachSubscriber(t, func(t *testing.T, kind subscriber) {
		w := start(t, 1, time.Hour)
		from := mark()
		w.publish(4000) // more than a replay copies ahead
		shop := kind.newSink(w, "shop")
		shop.settings.Paused = new(true)
		shop.settings.ReplayFrom = new(from.UnixMilli())
		w.subscribe("shop", shop.settings)
		fresh := w.publish(20)
		mark()
		require.Less(t, w.status("shop").Replay.Accepted, int64(4000))
		status, err := w.router().CancelReplay(w.Context(), "", owner, topic, "shop")
		require.NoError(t, err)
		require.Equal(t, api.ReplayCancelled, status.State)
		require.Equal(t, []int64{4000, 4000, 0}, []int64{status.Total, status.Remaining, status.Accepted})
		w.setSubscription("shop", api.SubscriptionSettings{Paused: new(false)})
		kind.requireOrder(t, fresh, bodiesOf(shop.await(20)))
		require.Zero(t, w.status("shop").Discards.LastLoss)
		_, err = w.router().CancelReplay(w.Context(), "", owner, topic, "shop")
		require.ErrorIs(t, err, api.ErrNoReplay)
	})
}

func TestNewMessagesOutlastTheWindow(t *testing.T) {
	forEachSubscriber(t, func(t *testing.T, kind subscriber) {
		w := start(t, 1, time.Hour)
		from := mark()
		old := w.publish(2100)
		shop := kind.newSink(w, "shop")
		shop.settings.Paused = new(true)
		shop.settings.ReplayFrom = new(from.UnixMilli())
		w.subscribe("shop", shop.settings)
		fresh := w.publish(20)
		mark()
		w.setTopic(api.TopicSettings{RewindSeconds: seconds(0)})
		before := w.status("shop").Replay
		require.Positive(t, before.Missed)
		require.EqualValues(t, 2100, before.Accepted+before.Missed)

		w.setSubscription("shop", api.SubscriptionSettings{Paused: new(false)})
		want := slices.Concat(old[:before.Accepted], fresh)
		kind.requireOrder(t, want, bodiesOf(shop.await(len(want))))
		require.Equal(t, before.Missed, w.awaitFinished("shop").Missed)
	})
}

func TestHeldMessagesDoNotAgeBehindAPausedReplay(t *testing.T) {
	forEachSubscriber(t, func(t *testing.T, kind subscriber) {
		w := start(t, 1, time.Hour)
		w.setTopic(api.TopicSettings{MsgRetentionSeconds: seconds(time.Minute)})
		from := mark()
		w.publish(9000)
		dead, shop := w.queue("dead", fifoQueue), kind.newSink(w, "shop")
		shop.settings.Paused = new(true)
		shop.settings.DeadLetter = new("dead")
		shop.settings.ReplayFrom = new(from.UnixMilli())
		w.subscribe("shop", shop.settings)
		fresh := w.publish(3)
		<-time.After(90 * time.Second)
		require.Equal(t, api.ReplayRunning, w.status("shop").Replay.State)
		w.setSubscription("shop", api.SubscriptionSettings{Paused: new(false)})
		_, err := w.router().CancelReplay(w.Context(), "", owner, topic, "shop")
		require.NoError(t, err)
		require.Eventually(t, func() bool { return slices.Contains(bodiesOf(shop.all()), fresh[2]) }, time.Minute, time.Second)
		require.Empty(t, dead.all())
	})
}

func TestSlowEndpointGetsAHistoryThatOutlastsTheRetention(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		w := start(t, 1, time.Hour)
		w.setTopic(api.TopicSettings{MsgRetentionSeconds: seconds(time.Minute)})
		from := mark()
		old := w.publish(1500)
		shop := w.endpoint(func(s *api.SubscriptionSettings) { s.Ordered = new(true) })
		shop.takes = 100 * time.Millisecond
		shop.settings.ReplayFrom = new(from.UnixMilli())
		w.subscribe("shop", shop.settings)
		require.Zero(t, w.awaitFinished("shop").Missed)
		require.Equal(t, old, bodiesOf(shop.all()))
	})
}

func TestCopiesDoNotExpireDuringAPause(t *testing.T) {
	forEachSubscriber(t, func(t *testing.T, kind subscriber) {
		w := start(t, 1, time.Hour)
		w.setTopic(api.TopicSettings{MsgRetentionSeconds: seconds(time.Minute)})
		from := mark()
		w.publish(100)
		shop := kind.newSink(w, "shop")
		shop.settings.Paused = new(true)
		shop.settings.ReplayFrom = new(from.UnixMilli())
		w.subscribe("shop", shop.settings)
		<-time.After(90 * time.Second)
		w.setSubscription("shop", api.SubscriptionSettings{Paused: new(false)})
		require.Zero(t, w.awaitFinished("shop").Missed)
		shop.await(100)
	})
}

func TestCopiesExpireButNewMessagesBehindThemDoNot(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		w := start(t, 1, time.Hour)
		w.setTopic(api.TopicSettings{MsgRetentionSeconds: seconds(time.Minute)})
		from := mark()
		w.publish(100)
		shop := w.endpoint(nil)
		shop.settings.Agent = new("absent")
		shop.settings.ReplayFrom = new(from.UnixMilli())
		w.subscribe("shop", shop.settings)
		fresh := w.publish(3)
		<-time.After(90 * time.Second)
		w.setSubscription("shop", api.SubscriptionSettings{Agent: new("")})
		require.EqualValues(t, 16, w.awaitFinished("shop").Missed)
		require.Subset(t, bodiesOf(shop.await(100-16+3)), fresh)
	})
}

func TestLimitForEachGroupSparesCopiesWithoutAGroup(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		w := start(t, 1, time.Hour)
		from := mark()
		require.NoError(t, w.call(&api.Publish{Bodies: [][]byte{[]byte("one"), []byte("two")}}))
		shop := w.endpoint(func(s *api.SubscriptionSettings) { s.MaxInFlightPerGroup = new(int64(1)) })
		shop.takes = 2 * time.Second
		shop.settings.ReplayFrom = new(from.UnixMilli())
		w.subscribe("shop", shop.settings)
		require.Eventually(t, func() bool { return len(shop.all()) == 2 }, 3500*time.Millisecond, 100*time.Millisecond)
	})
}

func TestRetriesStartAnewAndHoldNoUnorderedMessage(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		w := start(t, 1, time.Hour)
		w.setTopic(api.TopicSettings{MsgRetentionSeconds: seconds(time.Minute)})
		from := mark()
		old := w.publish(3)
		<-time.After(2 * time.Minute)
		shop := w.endpoint(nil)
		shop.refuseIf(func(d delivery) bool { return d.Body == old[0] })
		shop.settings.ReplayFrom = new(from.UnixMilli())
		w.subscribe("shop", shop.settings)
		fresh := w.publish(1)
		require.ElementsMatch(t, slices.Concat(old[1:], fresh), bodiesOf(shop.await(3)))
		require.EqualValues(t, 1, w.status("shop").Replay.Remaining)
		shop.refuseIf(nil)
		require.Equal(t, old[0], shop.await(4)[3].Body)
		w.awaitFinished("shop")
	})
}

func TestWindowKeepsAndFreesUnmatchedMessages(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		w := start(t, 1, time.Minute)
		kept := func() int64 {
			record, err := w.router().FindTopic(w.Context(), owner, topic)
			require.NoError(t, err)
			status, err := w.router().HistoryStatus(w.Context(), record)
			require.NoError(t, err)
			return status.Messages
		}
		w.publish(3)
		<-time.After(40 * time.Second)
		w.publish(2)
		require.EqualValues(t, 5, kept())
		<-time.After(30 * time.Second)
		require.EqualValues(t, 2, kept())

		w.setTopic(api.TopicSettings{RewindSeconds: seconds(0)})
		require.ErrorIs(t, w.call(&api.Publish{Bodies: [][]byte{{1}}}), api.ErrNoSubscription)
		w.setTopic(api.TopicSettings{RewindSeconds: seconds(time.Hour)})
		require.Zero(t, kept())
		w.publish(1)
		require.EqualValues(t, 1, kept())

		record := w.router().KnownTopic(owner, topic)
		require.NoError(t, w.router().DeleteTopic(w.Context(), owner, topic))
		nodetest.Await(t, func() bool {
			reply, err := w.router().DoHere(w.Context(), record.Set, api.Request{Shard: record.ID.HistoryShard(), Call: &api.Status{}})
			return err == nil && reply.Err != nil
		})
	})
}

func TestReplaysThatAreRefused(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		w := start(t, 1, time.Hour)
		now := mark()
		w.subscribe("shop", w.endpoint(nil).settings)
		w.subscribe("mail", api.SubscriptionSettings{Protocol: new(api.ProtocolMail), Endpoint: new("a@example.com")})
		refused := func(name string, from time.Time, text string) {
			t.Helper()
			_, err := w.router().RewindSubscription(w.Context(), "", owner, topic, name, from)
			require.ErrorContains(t, err, text)
			old := w.Node(1).Meta.Table().Subscription(w.router().KnownTopic(owner, topic).ID, name)
			settings := api.SubscriptionSettings{Protocol: &old.Protocol, Endpoint: &old.Endpoint, ReplayFrom: new(from.UnixMilli())}
			_, err = w.router().Subscribe(w.Context(), owner, topic, "new", settings)
			require.ErrorContains(t, err, text)
		}
		refused("shop", now.Add(-time.Hour-time.Second), now.Add(-time.Hour).UTC().Format(time.RFC3339))
		refused("shop", now.Add(time.Minute), "and now")
		refused("mail", now, "mail or SMS")
		w.setTopic(api.TopicSettings{RewindSeconds: seconds(0)})
		refused("shop", now, "no rewind window")
		err := w.router().SetSubscriptionAttributes(w.Context(), owner, topic, "shop", api.SubscriptionSettings{ReplayFrom: new(int64(1))})
		require.ErrorContains(t, err, "only a new subscription")
	})
}
