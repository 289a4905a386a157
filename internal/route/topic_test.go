package route_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// toURL returns the settings of a push subscription with filter tags.
func toURL(tags ...string) api.SubscriptionSettings {
	return api.SubscriptionSettings{Protocol: ptr(api.ProtocolHTTP), Endpoint: new("http://e"), Tags: &tags}
}

// subscriber returns the subscription's metadata as the set was notified of it, and the controller's pending tasks.
func (c *cluster) subscriber(s api.SubscriptionID) (*api.Subscriber, api.ShardAttributes, []meta.Task) {
	c.mu.Lock()
	defer c.mu.Unlock()
	notified := c.notified[s.Shard()]
	if notified == nil {
		notified = new(api.OpenShard)
	}
	return notified.Subscriber, notified.Attributes, c.metadataCache.Table().Tasks()
}

func TestAnyNodeTakesAnyActionOnTopics(t *testing.T) {
	for _, id := range members {
		c, dead := withQueue(t, 1)
		r, ctx := c.router(id), t.Context()
		topic, err := r.CreateTopic(ctx, "me", "News", api.TopicSettings{})
		require.NoError(t, err)
		_, err = r.CreateTopic(ctx, "me", "news", api.TopicSettings{})
		require.ErrorIs(t, err, api.ErrTopicExists)

		settings := toURL("a")
		settings.DeadLetter = &dead.Name
		sub, err := r.Subscribe(ctx, "me", "news", "Reader", settings)
		require.NoError(t, err)
		known, attributes, left := c.subscriber(sub)
		require.Equal(t, &api.Subscriber{Topic: topic.Shard(), Filter: api.FilterTags, Tags: []string{"a"}}, known, "the set knows it when Subscribe answers")
		require.Equal(t, api.DefaultTopicRetention, attributes.DeadLetter.MaxTimeToLive)
		require.Equal(t, dead.ID, attributes.DeadLetter.Queue)
		require.Empty(t, left)
		_, err = r.Subscribe(ctx, "me", "news", "reader", settings)
		require.ErrorIs(t, err, api.ErrSubscriptionExists)

		require.NoError(t, r.SetSubscriptionAttributes(ctx, "me", "news", "reader", api.SubscriptionSettings{Ordered: new(true)}))
		known, attributes, left = c.subscriber(sub)
		require.Equal(t, []string{"a"}, known.Tags)
		require.Equal(t, 1, attributes.MaxInFlight)
		require.Empty(t, left)
		require.NoError(t, r.ClearFilterTags(ctx, "me", "news", "reader"))
		known, _, _ = c.subscriber(sub)
		require.Empty(t, known.Tags)
		require.NoError(t, r.SetTopicAttributes(ctx, "me", "news", api.TopicSettings{MsgRetentionSeconds: ptr[int64](60)}))
		_, attributes, left = c.subscriber(sub)
		require.Equal(t, time.Minute, attributes.DeadLetter.MaxTimeToLive)
		require.Empty(t, left)

		s, n, err := r.SubscriptionAttributes(ctx, "me", "news", "READER")
		require.NoError(t, err)
		require.Equal(t, "q", s.Push.DeadLetterName)
		require.Zero(t, n)
		got, n, err := r.TopicAttributes(ctx, "me", "NEWS")
		require.NoError(t, err)
		require.Equal(t, time.Minute, got.MsgRetention)
		require.Zero(t, n)

		require.ErrorIs(t, r.DeleteTopic(ctx, "me", "news"), api.ErrTopicInUse)
		require.NoError(t, r.Unsubscribe(ctx, "me", "news", "reader"))
		require.Nil(t, c.ask(sub.Shard(), &api.Status{}))
		require.Empty(t, c.metadataCache.Table().Tasks())
		require.NoError(t, r.DeleteTopic(ctx, "me", "news"))
		require.ErrorIs(t, r.DeleteTopic(ctx, "me", "news"), api.ErrTopicNotExist)
	}
}

func TestMissingTopicOrSubscriptionIsReported(t *testing.T) {
	c := newCluster()
	r, ctx := c.router(1), t.Context()
	_, err := r.CreateTopic(ctx, "me", "news", api.TopicSettings{})
	require.NoError(t, err)
	for _, row := range []struct {
		topic string
		err   *api.Error
	}{{"none", api.ErrTopicNotExist}, {"news", api.ErrSubscriptionNotExist}} {
		require.ErrorIs(t, r.SetSubscriptionAttributes(ctx, "me", row.topic, "x", api.SubscriptionSettings{}), row.err)
		require.ErrorIs(t, r.ClearFilterTags(ctx, "me", row.topic, "x"), row.err)
		require.ErrorIs(t, r.Unsubscribe(ctx, "me", row.topic, "x"), row.err)
		_, _, err := r.SubscriptionAttributes(ctx, "me", row.topic, "x")
		require.ErrorIs(t, err, row.err)
	}
	_, err = r.Subscribe(ctx, "me", "none", "x", toURL())
	require.ErrorIs(t, err, api.ErrTopicNotExist)
	_, _, err = r.ListSubscriptions(ctx, "me", "none", "", 0, 9)
	require.ErrorIs(t, err, api.ErrTopicNotExist)
	_, _, err = r.TopicAttributes(ctx, "you", "news")
	require.ErrorIs(t, err, api.ErrTopicNotExist)
	_, err = r.TopicRoute(ctx, "me", "none")
	require.ErrorIs(t, err, api.ErrTopicNotExist)
	require.ErrorIs(t, r.SetTopicAttributes(ctx, "me", "none", api.TopicSettings{}), api.ErrTopicNotExist)
}

// If the set could not be notified of a subscription, Subscribe returns an error, but the subscription exists.
func TestSubscriptionTheSetDidNotHearOf(t *testing.T) {
	c := newCluster()
	r, ctx := c.router(1), t.Context()
	_, err := r.CreateTopic(ctx, "me", "news", api.TopicSettings{})
	require.NoError(t, err)
	failure := errors.New("cannot")
	c.before = func(_ api.NodeID, req api.Request) error {
		if req.Call.Kind() == api.KindOpenShard {
			return failure
		}
		return nil
	}
	sub, err := r.Subscribe(ctx, "me", "news", "reader", toURL("a"))
	require.ErrorIs(t, err, failure)
	require.NotZero(t, sub)
	known, _, left := c.subscriber(sub)
	require.Nil(t, known)
	require.Len(t, left, 1, "so that the controller opens it")
	_, n, err := r.SubscriptionAttributes(ctx, "me", "news", "reader")
	require.NoError(t, err)
	require.Zero(t, n)
	c.before = nil
	require.NoError(t, r.SetSubscriptionAttributes(ctx, "me", "news", "reader", api.SubscriptionSettings{Paused: new(true)}))
	known, _, left = c.subscriber(sub)
	require.Equal(t, []string{"a"}, known.Tags, "a shard that is not open is opened")
	require.Empty(t, left)
}

// A change that arrives after the subscription was deleted does not bring it back.
func TestSubscriptionThatHasEndedMeanwhile(t *testing.T) {
	c := newCluster()
	r, ctx := c.router(1), t.Context()
	_, err := r.CreateTopic(ctx, "me", "news", api.TopicSettings{})
	require.NoError(t, err)
	var subs []api.SubscriptionID
	for i := range 40 {
		sub, err := r.Subscribe(ctx, "me", "news", fmt.Sprint("s", i), toURL())
		require.NoError(t, err)
		subs = append(subs, sub)
	}
	_, err = r.Publish(ctx, "me", "news", bodies("x"), api.Publication{})
	require.NoError(t, err)
	drop := func(s api.SubscriptionID) {
		_, err := r.Do(ctx, 1, api.Request{Shard: s.Shard(), Call: &api.DropShard{}})
		require.NoError(t, err)
	}
	drop(subs[7])
	require.NoError(t, r.SetTopicAttributes(ctx, "me", "news", api.TopicSettings{MsgRetentionSeconds: ptr[int64](60)}))
	_, n, err := r.TopicAttributes(ctx, "me", "news")
	require.NoError(t, err)
	require.EqualValues(t, 39, n)
	for i, s := range subs {
		_, attributes, _ := c.subscriber(s)
		require.Equal(t, time.Minute, attributes.MsgRetention)
		require.Equal(t, i != 7, c.ask(s.Shard(), &api.Status{}) != nil)
	}
	require.ErrorIs(t, r.SetSubscriptionAttributes(ctx, "me", "news", "s7", api.SubscriptionSettings{}), api.ErrSubscriptionNotExist)
	require.NoError(t, r.Unsubscribe(ctx, "me", "news", "s7"), "it is gone, as was asked for")
}

// The failure of one of many subscriptions is reported.
func TestFailureOfOneSubscription(t *testing.T) {
	c := newCluster()
	r, ctx := c.router(1), t.Context()
	_, err := r.CreateTopic(ctx, "me", "news", api.TopicSettings{})
	require.NoError(t, err)
	var subs []api.SubscriptionID
	for i := range 20 {
		sub, err := r.Subscribe(ctx, "me", "news", fmt.Sprint("s", i), toURL())
		require.NoError(t, err)
		subs = append(subs, sub)
	}
	failure := errors.New("cannot")
	c.before = func(_ api.NodeID, req api.Request) error {
		if req.Shard == subs[3].Shard() {
			return failure
		}
		return nil
	}
	require.ErrorIs(t, r.SetTopicAttributes(ctx, "me", "news", api.TopicSettings{MsgRetentionSeconds: ptr[int64](60)}), failure)
	_, _, err = r.TopicAttributes(ctx, "me", "news")
	require.ErrorIs(t, err, failure)
	require.NoError(t, r.SetTopicAttributes(ctx, "me", "news", api.TopicSettings{Trace: new(true)}), "no subscription has to be notified")
}

func TestListsOfTopicsAndSubscriptions(t *testing.T) {
	onCluster(t, listTopics)
}

func listTopics(t *testing.T, c *cluster) {
	r, ctx := c.router(3), t.Context()
	for _, name := range []string{"Alpha", "beta", "alphabet"} {
		_, err := r.CreateTopic(ctx, "me", name, api.TopicSettings{})
		require.NoError(t, err)
		_, err = r.Subscribe(ctx, "me", "Alpha", name, toURL())
		require.NoError(t, err)
		<-time.After(time.Second) // the oldest comes first
	}
	c.nodes[3].fallBehind()
	_, err := c.router(1).CreateTopic(ctx, "me", "omega", api.TopicSettings{})
	require.NoError(t, err)
	for _, row := range []struct {
		search        string
		offset, limit int
		total         int
		names         []string
	}{
		{"", 0, 9, 4, []string{"Alpha", "beta", "alphabet", "omega"}},
		{"ALPHA", 0, 9, 2, []string{"Alpha", "alphabet"}},
		{"alpha", 1, 1, 2, []string{"alphabet"}},
		{"a", 9, 9, 4, nil},
	} {
		total, topics, err := r.ListTopics(ctx, "me", row.search, row.offset, row.limit)
		require.NoError(t, err)
		require.Equal(t, row.total, total)
		var names []string
		for _, topic := range topics {
			names = append(names, topic.Name)
		}
		require.Equal(t, row.names, names)
	}
	total, subs, err := r.ListSubscriptions(ctx, "me", "alpha", "ALPHA", 1, 5)
	require.NoError(t, err)
	require.Equal(t, 2, total)
	require.Len(t, subs, 1)
	require.Equal(t, "alphabet", subs[0].Name)
}

func TestTopicRouteBeginsWithTheLeader(t *testing.T) {
	c := newCluster()
	r, ctx := c.router(1), t.Context()
	_, err := r.CreateTopic(ctx, "me", "news", api.TopicSettings{})
	require.NoError(t, err)
	c.lead(1, 3)
	_, err = r.Subscribe(ctx, "me", "news", "reader", toURL())
	require.NoError(t, err)
	addrs, err := r.TopicRoute(ctx, "me", "news")
	require.NoError(t, err)
	require.Equal(t, "node3:7671", addrs[0])
	require.ElementsMatch(t, []string{"node1:7671", "node2:7671", "node3:7671"}, addrs)
}

func TestForcedDeletionsReachTheShardsOfSubscriptions(t *testing.T) {
	c, dead := withQueue(t, 1)
	r, ctx := c.router(1), t.Context()
	topicID, err := r.CreateTopic(ctx, "me", "news", api.TopicSettings{})
	require.NoError(t, err)
	settings := toURL()
	settings.DeadLetter = &dead.Name
	sub, err := r.Subscribe(ctx, "me", "news", "reader", settings)
	require.NoError(t, err)

	require.NoError(t, r.ForceDeleteQueue(ctx, "me", dead.Name))
	_, attributes, left := c.subscriber(sub)
	require.Zero(t, attributes.DeadLetter)
	require.Empty(t, left)

	require.NoError(t, r.ForceDeleteTopic(ctx, "me", "news"))
	require.Nil(t, r.KnownTopic("me", "news"))
	require.Nil(t, c.ask(sub.Shard(), &api.Status{}))
	tasks := c.metadataCache.Table().Tasks()
	require.Len(t, tasks, 1, "only the drop of the topic's deduplication ids is left to the controller")
	require.Equal(t, topicID.Shard(), tasks[0].Shard)
}
