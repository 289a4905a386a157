package route_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// onCluster runs the test on a new cluster, with the fake time of testing/synctest.
func onCluster(t *testing.T, test func(t *testing.T, c *cluster)) {
	synctest.Test(t, func(t *testing.T) { test(t, newCluster()) })
}

// published returns the ids of the messages that wait in the subscription.
func (c *cluster) published(s api.SubscriptionID) (ids []api.MsgID) {
	for _, m := range c.ask(s.Shard(), &api.Peek{Max: 16}).Messages {
		ids = append(ids, m.ID)
	}
	return ids
}

// topicWith makes a topic with a subscription.
func topicWith(t *testing.T, c *cluster, name string, tags ...string) api.SubscriptionID {
	_, err := c.router(1).CreateTopic(t.Context(), "me", name, api.TopicSettings{})
	require.NoError(t, err)
	s, err := c.router(1).Subscribe(t.Context(), "me", name, "s", toURL(tags...))
	require.NoError(t, err)
	return s
}

func TestPublishAtAnyNode(t *testing.T) {
	onCluster(t, func(t *testing.T, c *cluster) {
		ctx := t.Context()
		red := topicWith(t, c, "News", "red")
		all, err := c.router(1).Subscribe(ctx, "me", "news", "all", toURL())
		require.NoError(t, err)
		var want []api.MsgID
		for _, id := range members {
			ids, err := c.router(id).Publish(ctx, "me", "NEWS", bodies("x", "y"), api.Publication{Tags: []string{"blue", "red"}})
			require.NoError(t, err)
			require.Len(t, ids, 2)
			want = append(want, ids...)
		}
		require.Equal(t, want, c.published(red))
		require.Equal(t, want, c.published(all))
	})
}

func TestPublishIsRefused(t *testing.T) {
	onCluster(t, func(t *testing.T, c *cluster) {
		ctx := t.Context()
		s := topicWith(t, c, "news", "red")
		_, err := c.router(1).CreateTopic(ctx, "me", "alone", api.TopicSettings{})
		require.NoError(t, err)
		_, err = c.router(1).CreateTopic(ctx, "me", "keys", api.TopicSettings{Filter: ptr(api.FilterKeys)})
		require.NoError(t, err)
		for _, row := range []struct {
			owner, topic, body string
			publication        api.Publication
			want               error
		}{
			{"me", "none", "x", api.Publication{}, api.ErrTopicNotExist},
			{"you", "news", "x", api.Publication{}, api.ErrTopicNotExist},
			{"me", "alone", "x", api.Publication{}, api.ErrNoSubscription},
			{"me", "news", "x", api.Publication{}, api.ErrNoMatch},
			{"me", "news", strings.Repeat("x", 65537), api.Publication{Tags: []string{"red"}}, api.ErrMsgSize},
			{"me", "keys", "x", api.Publication{Tags: []string{"red"}}, api.ErrRoutingKey},
			{"me", "keys", "x", api.Publication{RoutingKey: "a"}, api.ErrNoSubscription},
		} {
			_, err := c.router(3).Publish(ctx, row.owner, row.topic, bodies(row.body), row.publication)
			require.ErrorIs(t, err, row.want, "%s/%s", row.owner, row.topic)
		}
		require.Empty(t, c.published(s))
	})
}

// The node does not know yet that the topic was deleted and created again under the same name.
func TestPublishToRecreatedTopic(t *testing.T) {
	onCluster(t, func(t *testing.T, c *cluster) {
		ctx := t.Context()
		topicWith(t, c, "news")
		c.nodes[3].fallBehind()
		require.NoError(t, c.router(1).Unsubscribe(ctx, "me", "news", "s"))
		require.NoError(t, c.router(1).DeleteTopic(ctx, "me", "news"))
		s := topicWith(t, c, "news")
		ids, err := c.router(3).Publish(ctx, "me", "news", bodies("x"), api.Publication{})
		require.NoError(t, err)
		require.Equal(t, ids, c.published(s))

		c.nodes[3].fallBehind()
		require.NoError(t, c.router(1).Unsubscribe(ctx, "me", "news", "s"))
		require.NoError(t, c.router(1).DeleteTopic(ctx, "me", "news"))
		_, err = c.router(3).Publish(ctx, "me", "news", bodies("x"), api.Publication{})
		require.ErrorIs(t, err, api.ErrTopicNotExist)
	})
}

// A publish ends like a send under the same faults. A publish whose outcome is unknown is not repeated.
func TestPublishUnderFaults(t *testing.T) {
	failure := errors.New("disk of set 1 failed")
	for name, row := range map[string]struct {
		prepare func(c *cluster)
		want    error
		stored  int
	}{
		"another leader": {func(c *cluster) { c.lead(1, 3) }, nil, 1},
		"election":       {func(c *cluster) { c.lead(1, 0); time.AfterFunc(time.Second, func() { c.lead(1, 3) }) }, nil, 1},
		"dead leader":    {func(c *cluster) { c.kill(1); time.AfterFunc(time.Second, func() { c.lead(1, 3) }) }, nil, 1},
		"dropped":        {func(c *cluster) { c.before = onceOf(api.KindPublish, api.ErrDropped) }, nil, 1},
		"busy":           {func(c *cluster) { c.before = onceOf(api.KindPublish, api.ErrBusy) }, api.ErrBusy, 0},
		"failure":        {func(c *cluster) { c.before = onceOf(api.KindPublish, failure) }, failure, 0},
		"answer lost":    {func(c *cluster) { c.after = onceOf(api.KindPublish, api.ErrUnknownOutcome) }, api.ErrUnknownOutcome, 1},
	} {
		t.Run(name, func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *cluster) {
				s := topicWith(t, c, "news")
				row.prepare(c)
				ids, err := c.router(2).Publish(t.Context(), "me", "news", bodies("x"), api.Publication{})
				if row.want == nil {
					require.NoError(t, err)
				} else {
					require.ErrorContains(t, err, row.want.Error())
				}
				require.Len(t, c.published(s), row.stored)
				if err == nil {
					require.Equal(t, ids, c.published(s), fmt.Sprint(ids))
				}
			})
		})
	}
}

// A cancelled publish is answered immediately and exactly once.
func TestPublishCancelled(t *testing.T) {
	onCluster(t, func(t *testing.T, c *cluster) {
		topicWith(t, c, "news")
		c.lead(1, 0)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		_, err := c.router(2).Publish(ctx, "me", "news", bodies("x"), api.Publication{})
		require.Error(t, err)
		require.Equal(t, time.Second, time.Since(began))
	})
}

// start runs a call at a node and waits for its answer.
func (c *cluster) start(node api.NodeID, topic string, call api.Call) (*api.Reply, error) {
	return api.Await(context.Background(), func(done func(*api.Reply, error)) api.Pending {
		return c.router(node).Start("", "me", topic, call, done)
	})
}

func TestUnmatchedPublishWithAStaleTable(t *testing.T) {
	onCluster(t, func(t *testing.T, c *cluster) {
		ctx := t.Context()
		publish := func() (*api.Reply, error) {
			return c.start(3, "news", &api.Publish{Bodies: bodies("x"), AllowUnmatched: true})
		}
		red := topicWith(t, c, "news", "red")
		reply, err := publish()
		require.NoError(t, err, "no subscription matches")
		require.Len(t, reply.IDs, 1)
		require.Empty(t, c.published(red))

		require.NoError(t, c.router(1).Unsubscribe(ctx, "me", "news", "s"))
		reply, err = publish()
		require.NoError(t, err, "the topic has no subscription")
		require.Len(t, reply.IDs, 1)

		c.nodes[3].fallBehind()
		require.NoError(t, c.router(1).DeleteTopic(ctx, "me", "news"))
		all := topicWith(t, c, "news")
		reply, err = publish()
		require.NoError(t, err)
		require.Equal(t, reply.IDs, c.published(all), "the subscription of the new topic gets the message")

		c.nodes[3].fallBehind()
		require.NoError(t, c.router(1).Unsubscribe(ctx, "me", "news", "s"))
		require.NoError(t, c.router(1).DeleteTopic(ctx, "me", "news"))
		_, err = publish()
		require.ErrorIs(t, err, api.ErrTopicNotExist)
	})
}

func TestFilteredPublishNeedsASubscriptionEvenWithAStaleTable(t *testing.T) {
	onCluster(t, func(t *testing.T, c *cluster) {
		publish := func() error {
			_, err := c.start(3, "news", &api.Publish{Bodies: bodies("x"), AllowFiltered: api.FilteredIfConfirmed})
			return err
		}
		c.nodes[3].fallBehind()
		red := topicWith(t, c, "news", "red")
		require.NoError(t, publish(), "the table lacks the topic")
		require.NoError(t, publish())
		require.Empty(t, c.published(red))

		c.nodes[3].fallBehind()
		require.NoError(t, c.router(1).Unsubscribe(t.Context(), "me", "news", "s"))
		require.ErrorIs(t, publish(), api.ErrNoSubscription, "the table still has the subscription")
		require.ErrorIs(t, publish(), api.ErrNoSubscription)
	})
}

func TestPublishToAFIFOTopic(t *testing.T) {
	onCluster(t, func(t *testing.T, c *cluster) {
		ctx := t.Context()
		publish := func(topic, body string, keys api.MessageKeys) (*api.Reply, error) {
			return c.start(3, topic, &api.Publish{Bodies: bodies(body), Attributes: []api.PackedAttributes{api.PackedAttributes{}.WithKeys(keys)}, AllowUnmatched: true})
		}
		_, err := c.router(1).CreateTopic(ctx, "me", "orders.fifo", api.TopicSettings{Groups: api.TopicGroupSettings{FIFO: new(true)}})
		require.NoError(t, err)
		topicWith(t, c, "news")

		keys := api.MessageKeys{GroupID: "g", DedupID: "d"}
		first, err := publish("orders.fifo", "x", keys)
		require.NoError(t, err, "the topic has no subscription")
		again, err := publish("orders.fifo", "y", keys)
		require.NoError(t, err)
		require.Equal(t, first.IDs, again.IDs)
		require.Equal(t, first.Sequences, again.Sequences)

		for want, keys := range map[string]api.MessageKeys{
			"needs a group id": {DedupID: "d"}, "needs a deduplication id": {GroupID: "g"}, "priority": {GroupID: "g", DedupID: "d", Priority: api.PriorityHigh},
		} {
			_, err = publish("orders.fifo", "x", keys)
			require.ErrorContains(t, err, want)
		}
		off := api.TopicSettings{DedupWindowSeconds: new(int64(0))}
		require.NoError(t, c.router(3).SetTopicAttributes(ctx, "me", "news", off))
		_, err = publish("news", "x", keys)
		require.ErrorContains(t, err, "the topic does not deduplicate")

		c.nodes[3].fallBehind()
		require.NoError(t, c.router(1).SetTopicAttributes(ctx, "me", "orders.fifo", api.TopicSettings{Groups: api.TopicGroupSettings{DedupByContent: new(true)}}))
		byContent, err := publish("orders.fifo", "x", api.MessageKeys{GroupID: "g"})
		require.NoError(t, err, "the node synchronizes its table before it refuses the keys")
		require.Greater(t, byContent.Sequences[0], first.Sequences[0])
		again, err = publish("orders.fifo", "x", api.MessageKeys{GroupID: "h"})
		require.NoError(t, err)
		require.Equal(t, byContent.IDs, again.IDs)

		s, err := c.router(1).Subscribe(ctx, "me", "orders.fifo", "s", api.SubscriptionSettings{Protocol: new(api.ProtocolQueue), Endpoint: new("q")})
		require.NoError(t, err)
		c.after = onceOf(api.KindPublish, api.ErrUnknownOutcome)
		retried, err := publish("orders.fifo", "z", api.MessageKeys{GroupID: "g"})
		require.NoError(t, err, "the router repeats a publish whose answer was lost")
		waiting := c.ask(s.Shard(), &api.TransferList{Max: 16}).Messages
		require.Len(t, waiting, 1)
		require.Equal(t, retried.IDs[0], waiting[0].ID)
		require.Equal(t, retried.Sequences[0], waiting[0].TopicSequence())
	})
}

func TestWidePublishIsLimitedByTheNumberOfSubscriptions(t *testing.T) {
	onCluster(t, func(t *testing.T, c *cluster) {
		publish := func(n int) error {
			_, err := c.start(3, "news", &api.Publish{Bodies: slices.Repeat(bodies("x"), n)})
			return err
		}
		topicWith(t, c, "news")
		require.NoError(t, publish(256))
		for i := range 39 {
			_, err := c.router(1).Subscribe(t.Context(), "me", "news", fmt.Sprint("s", i), toURL())
			require.NoError(t, err)
		}
		require.NoError(t, publish(200))
		require.ErrorContains(t, publish(201), "publish at most 200 at once to a topic with 40 subscriptions")
	})
}
