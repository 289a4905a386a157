package meta

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func createTopic(t testing.TB, s *State, name string, settings api.TopicSettings) *api.Topic {
	r := s.Apply(&CreateTopic{owner, name, settings}, start)
	require.Nil(t, r.Err)
	return r.Topic
}

func subscribe(t testing.TB, s *State, topic, name string, settings api.SubscriptionSettings) *api.Subscription {
	r := s.Apply(&Subscribe{owner, topic, name, settings}, start)
	require.Nil(t, r.Err)
	return r.Subscription
}

// toQueue is a subscription that delivers to the queue.
func toQueue(queue string) api.SubscriptionSettings {
	return api.SubscriptionSettings{Protocol: ptr(api.ProtocolQueue), Endpoint: &queue}
}

// toURL is a subscription that delivers to a URL.
func toURL() api.SubscriptionSettings {
	return api.SubscriptionSettings{Protocol: ptr(api.ProtocolHTTP), Endpoint: new("http://e")}
}

func TestTopicsHaveThePublishedDefaults(t *testing.T) {
	s := cluster(t)
	at := time.UnixMilli(start).UTC()
	require.Equal(t, &api.Topic{
		ID: 1, Name: "News", Owner: owner, Set: 1, Filter: api.FilterTags, MaxMsgSize: 65536, MsgRetention: 24 * time.Hour,
		Version: 1, Created: at, Modified: at,
	}, createTopic(t, s, "News", api.TopicSettings{}))
	require.Equal(t, &api.Subscription{
		ID: 2, Topic: 1, Name: "reader", Owner: owner, Protocol: api.ProtocolHTTP, Endpoint: "http://e", Strategy: api.ExponentialRetry,
		Format: api.FormatJSON, Version: 1, Created: at, Modified: at,
	}, subscribe(t, s, "news", "reader", toURL()))
	asked := toQueue("q")
	asked.Format = ptr(api.FormatJSON)
	require.Equal(t, api.FormatSimplified, subscribe(t, s, "news", "outbox", asked).Format, "queues get bodies, whatever a client asks for")
	require.Equal(t, s.Table().Topic(owner, "NEWS"), s.Table().TopicByID(1))
	require.Equal(t, 1, s.Table().TopicCount())
	require.Equal(t, 2, s.Table().SubscriptionCount())
	require.Len(t, s.Table().AllTopics(), 1)
	require.Len(t, s.Table().AllSubscriptions(), 2)
}

func TestTopicsAreSpreadOverTheSets(t *testing.T) {
	s := cluster(t)
	var sets []api.SetID
	for i := range 4 {
		sets = append(sets, createTopic(t, s, fmt.Sprint("t", i), api.TopicSettings{}).Set)
	}
	require.Equal(t, []api.SetID{1, 2, 3, 1}, sets, "though they have no shards")
	for i := range 3 {
		subscribe(t, s, "t1", fmt.Sprint("s", i), toURL())
	}
	require.Equal(t, api.SetID(3), create(t, s, "q", api.QueueSettings{}).Shards[0].Set, "subscriptions count where their topic is")
	require.Nil(t, s.Apply(&DeleteTopic{Owner: owner, Name: "t0"}, start).Err)
	require.Nil(t, s.Apply(&DeleteTopic{Owner: owner, Name: "t3"}, start).Err)
	require.Equal(t, api.SetID(1), createTopic(t, s, "t", api.TopicSettings{}).Set, "what is deleted does not count any more")
	require.Equal(t, api.ErrInternal, New().planTopicAnywhere())
}

// planTopicAnywhere tries to create a topic where there is no data set.
func (s *State) planTopicAnywhere() *api.Error {
	s.maxTopics = 1
	return s.Apply(&CreateTopic{Owner: owner, Name: "x"}, start).Err
}

func TestTopicRefusals(t *testing.T) {
	s := cluster(t)
	create(t, s, "dead", api.QueueSettings{})
	create(t, s, "source", deadLetter("dead"))
	create(t, s, "bank", api.QueueSettings{Transaction: new(true)})
	createTopic(t, s, "tags", api.TopicSettings{})
	createTopic(t, s, "keys", api.TopicSettings{Filter: ptr(api.FilterKeys)})
	subscribe(t, s, "tags", "Reader", toURL())
	with := func(change func(*api.SubscriptionSettings)) api.SubscriptionSettings {
		settings := toURL()
		change(&settings)
		return settings
	}
	tooMany := []string{"1", "2", "3", "4", "5", "6"}
	rows := []struct {
		name    string
		command Command
		err     *api.Error
	}{
		{"topic of that name in other case", &CreateTopic{Name: "TAGS"}, api.ErrTopicExists},
		{"name of a topic", &CreateTopic{Name: "1"}, api.ErrTopicName},
		{"filter", &CreateTopic{Name: "x", Settings: api.TopicSettings{Filter: ptr(api.FilterType(3))}}, api.ErrParameterRange("")},
		{"retention overflows", &CreateTopic{Name: "x", Settings: api.TopicSettings{MsgRetentionSeconds: new(int64(1) << 60)}}, api.ErrParameterRange("")},
		{"size below 0", &SetTopic{Name: "tags", Settings: api.TopicSettings{MaxMsgSize: new(int64(-1))}}, api.ErrParameterRange("")},
		{"no topic to set", &SetTopic{Name: "none"}, api.ErrTopicNotExist},
		{"no topic to delete", &DeleteTopic{Name: "none"}, api.ErrTopicNotExist},
		{"topic with subscriptions", &DeleteTopic{Name: "tags"}, api.ErrTopicInUse},
		{"no topic to subscribe", &Subscribe{Topic: "none", Name: "x"}, api.ErrTopicNotExist},
		{"name of a subscription", &Subscribe{Topic: "tags", Name: "a b", Settings: toURL()}, api.ErrSubscriptionName},
		{"subscription of that name in other case", &Subscribe{Topic: "tags", Name: "rEADER", Settings: toURL()}, api.ErrSubscriptionExists},
		{"no protocol", &Subscribe{Topic: "tags", Name: "x"}, api.ErrProtocol},
		{"no endpoint", &Subscribe{Topic: "tags", Name: "x", Settings: api.SubscriptionSettings{Protocol: ptr(api.ProtocolHTTP)}}, api.ErrEndpointFormat},
		{"no binding key", &Subscribe{Topic: "keys", Name: "x", Settings: toURL()}, api.ErrBindingKey},
		{"strategy", &Subscribe{Topic: "tags", Name: "x", Settings: with(func(s *api.SubscriptionSettings) { s.Strategy = ptr(api.Strategy("x")) })}, api.ErrStrategy},
		{"format", &Subscribe{Topic: "tags", Name: "x", Settings: with(func(s *api.SubscriptionSettings) { s.Format = ptr(api.Format("x")) })}, api.ErrFormat},
		{"too many tags", &Subscribe{Topic: "tags", Name: "x", Settings: with(func(s *api.SubscriptionSettings) { s.Tags = &tooMany })}, api.ErrFilterTags},
		{"too many keys", &Subscribe{Topic: "tags", Name: "x", Settings: with(func(s *api.SubscriptionSettings) { s.Keys = &tooMany })}, api.ErrBindingKeys},
		{"rate below 0", &Subscribe{Topic: "tags", Name: "x", Settings: with(func(s *api.SubscriptionSettings) { s.Rate = new(int64(-1)) })}, api.ErrParameterRange("")},
		{"rate overflows", &Subscribe{Topic: "tags", Name: "x", Settings: with(func(s *api.SubscriptionSettings) { s.Rate = new(int64(1) << 40) })}, api.ErrParameterRange("")},
		{"concurrency below 0", &Subscribe{Topic: "tags", Name: "x", Settings: with(func(s *api.SubscriptionSettings) { s.Concurrency = new(int64(-1)) })}, api.ErrParameterRange("")},
		{"an agent for a queue", &Subscribe{Topic: "tags", Name: "x", Settings: with(func(s *api.SubscriptionSettings) { s.Protocol, s.Agent = ptr(api.ProtocolQueue), new("plant") })}, api.ErrParameterRange("")},
		{"an agent for mail", &Subscribe{Topic: "tags", Name: "x", Settings: with(func(s *api.SubscriptionSettings) { s.Protocol, s.Agent = ptr(api.ProtocolMail), new("plant") })}, api.ErrParameterRange("")},
		{"no such dead-letter queue", &Subscribe{Topic: "tags", Name: "x", Settings: with(func(s *api.SubscriptionSettings) { s.DeadLetter = new("none") })}, api.ErrDeadLetterNotExist},
		{"dead-letter queue has a policy", &Subscribe{Topic: "tags", Name: "x", Settings: with(func(s *api.SubscriptionSettings) { s.DeadLetter = new("source") })}, api.ErrDeadLetterNest},
		{"dead-letter queue is transactional", &Subscribe{Topic: "tags", Name: "x", Settings: with(func(s *api.SubscriptionSettings) { s.DeadLetter = new("bank") })}, api.ErrDeadLetterParams},
		{"another protocol", &SetSubscription{Topic: "tags", Name: "reader", Settings: toQueue("q")}, api.ErrProtocol},
		{"endpoint taken away", &SetSubscription{Topic: "tags", Name: "reader", Settings: api.SubscriptionSettings{Endpoint: new("")}}, api.ErrEndpointFormat},
		{"topic of the subscription to set", &SetSubscription{Topic: "none", Name: "reader"}, api.ErrTopicNotExist},
		{"no subscription to set", &SetSubscription{Topic: "tags", Name: "none"}, api.ErrSubscriptionNotExist},
		{"subscription of another topic", &Unsubscribe{Topic: "keys", Name: "reader"}, api.ErrSubscriptionNotExist},
		{"topic of the subscription to end", &Unsubscribe{Topic: "none", Name: "reader"}, api.ErrTopicNotExist},
	}
	before := s.Digest()
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			switch c := row.command.(type) {
			case *CreateTopic:
				c.Owner = owner
			case *SetTopic:
				c.Owner = owner
			case *DeleteTopic:
				c.Owner = owner
			case *Subscribe:
				c.Owner = owner
			case *SetSubscription:
				c.Owner = owner
			case *Unsubscribe:
				c.Owner = owner
			}
			require.ErrorIs(t, s.Apply(row.command, start).Err, row.err)
			require.Equal(t, before, s.Digest(), "a refusal changes nothing")
		})
	}
	require.Equal(t, api.ErrParameters, s.Apply(&CreateTopic{Owner: "a\x00b", Name: "x"}, start).Err)
	require.Equal(t, api.ErrTopicNotExist, s.Apply(&DeleteTopic{Owner: owner + "1", Name: "tags"}, start).Err, "topic of another owner")
}

func TestLimitsOfTopicsAndSubscriptions(t *testing.T) {
	s, b := New(), threeNodes()
	b.MaxTopics, b.MaxSubscriptions = 2, 2
	require.Nil(t, s.Apply(b, start).Err)
	createTopic(t, s, "a", api.TopicSettings{})
	createTopic(t, s, "b", api.TopicSettings{})
	third := &CreateTopic{Owner: owner, Name: "c"}
	require.Equal(t, api.ErrTopicLimit, s.Apply(third, start).Err)
	require.Nil(t, s.Apply(&CreateTopic{Owner: "other", Name: "c"}, start).Err)

	subscribe(t, s, "a", "x", toURL())
	subscribe(t, s, "a", "y", toURL())
	require.Equal(t, api.ErrSubscriptionLimit, s.Apply(&Subscribe{owner, "a", "z", toURL()}, start).Err)
	subscribe(t, s, "b", "x", toURL())
	require.Nil(t, s.Apply(&Unsubscribe{Owner: owner, Topic: "a", Name: "x"}, start).Err)
	subscribe(t, s, "a", "z", toURL())

	require.Nil(t, s.Apply(&Unsubscribe{Owner: owner, Topic: "b", Name: "x"}, start).Err)
	require.Nil(t, s.Apply(&DeleteTopic{Owner: owner, Name: "b"}, start).Err)
	require.Nil(t, s.Apply(third, start).Err)
}

// TestTasksOfASubscription takes a subscription's shard through all kinds of tasks, and checks the contents of each task.
func TestTasksOfASubscription(t *testing.T) {
	s := cluster(t)
	dead := create(t, s, "dead", api.QueueSettings{})
	require.Nil(t, s.Apply(&CompleteTask{dead.Shards[0].ID, 1}, start).Err)
	topic := createTopic(t, s, "news", api.TopicSettings{})
	settings := toURL()
	settings.Tags, settings.DeadLetter = new([]string{"a"}), new("dead")
	sub := subscribe(t, s, "news", "reader", settings)
	shard := sub.ID.Shard()
	only := func() Task {
		t.Helper()
		tasks := s.Table().Tasks()
		require.Len(t, tasks, 1)
		require.Equal(t, shard, tasks[0].Shard)
		require.Equal(t, topic.Set, tasks[0].Set)
		return tasks[0]
	}
	done := func(version uint64) { require.Nil(t, s.Apply(&CompleteTask{shard, version}, start).Err) }
	set := func(settings api.SubscriptionSettings) *api.Subscription {
		r := s.Apply(&SetSubscription{owner, "news", "READER", settings}, start+1)
		require.Nil(t, r.Err)
		return r.Subscription
	}

	open := only()
	require.Equal(t, Task{Kind: OpenShard, Shard: shard, Set: topic.Set, Version: 1}, open)
	require.Equal(t, api.OpenShard{
		Version: 1,
		Attributes: api.ShardAttributes{
			MaxMsgHeapNum: 1_000_000_000, VisibilityTimeout: 30 * time.Second, MsgRetention: 48 * time.Hour, MaxInFlight: api.DefaultMaxInFlight,
			DeadLetter: api.DeadLetterPolicy{Queue: dead.ID, Policy: api.PolicyEither, MaxReceiveCount: 177, MaxTimeToLive: 24 * time.Hour},
		},
		Subscriber: &api.Subscriber{Topic: topic.ID.Shard(), Filter: api.FilterTags, Tags: []string{"a"}},
	}, specOf(s.Table(), open))
	done(1)
	require.Equal(t, uint64(2), set(api.SubscriptionSettings{Endpoint: new("http://other"), Paused: new(true)}).Version)
	require.Empty(t, s.Table().Tasks(), "the shard does not care where its messages go")

	require.Empty(t, set(api.SubscriptionSettings{Tags: new([]string{})}).Tags)
	require.Equal(t, SetShard, only().Kind)
	require.Empty(t, specOf(s.Table(), only()).Subscriber.Tags)
	done(2)
	require.Equal(t, uint64(3), only().Version)
	done(3)
	set(api.SubscriptionSettings{Strategy: ptr(api.BackoffRetry)})
	require.Equal(t, 1, specOf(s.Table(), only()).Attributes.MaxInFlight, "one at a time")
	require.Equal(t, 4, specOf(s.Table(), only()).Attributes.DeadLetter.MaxReceiveCount)
	done(4)

	require.Nil(t, s.Apply(&SetTopic{owner, "news", api.TopicSettings{MaxMsgSize: new(int64(2048))}}, start+2).Err)
	require.Empty(t, s.Table().Tasks())
	r := s.Apply(&SetTopic{owner, "news", api.TopicSettings{MsgRetentionSeconds: new(int64(60))}}, start+3)
	require.Equal(t, uint64(3), r.Topic.Version)
	require.Equal(t, time.Minute, specOf(s.Table(), only()).Attributes.DeadLetter.MaxTimeToLive, "retention is that of the topic")
	require.Equal(t, time.Minute+24*time.Hour, specOf(s.Table(), only()).Attributes.MsgRetention, "and a day more to reach the dead-letter queue")
	require.Equal(t, uint64(5), only().Version)
	require.Equal(t, time.UnixMilli(start+1).UTC(), s.Table().SubscriptionByShard(shard).Modified)
	done(5)

	byHeader := api.SubscriptionSettings{Headers: new([]string{"tenant=north"})}
	require.Equal(t, api.ErrUpgradePending, s.Apply(&SetSubscription{owner, "news", "reader", byHeader}, start+4).Err, "release 0.1.0 could not read it")
	require.Nil(t, s.Apply(&RaiseLevel{featureHeaders}, start+4).Err)
	require.Equal(t, api.ErrHeaderFilter, s.Apply(&SetSubscription{owner, "news", "reader", api.SubscriptionSettings{Headers: new([]string{"="})}}, start+4).Err)
	set(byHeader)
	require.Equal(t, *byHeader.Headers, specOf(s.Table(), only()).Subscriber.Headers)
	snapshot, err := DecodeState(s.Encode())
	require.NoError(t, err)
	require.Equal(t, *byHeader.Headers, snapshot.Table().SubscriptionByShard(shard).Headers)
	done(6)

	deleted := s.Apply(&Unsubscribe{Owner: owner, Topic: "news", Name: "reader"}, start+4).Subscription
	require.Equal(t, Task{Kind: DropShard, Shard: shard, Set: topic.Set, Version: deleted.Version, Owner: owner}, only())
	require.Nil(t, s.Table().SubscriptionByShard(shard))
	require.Nil(t, s.Table().SubscriptionByShard(dead.Shards[0].ID))
	require.Equal(t, []*Tombstone{{Queue: api.QueueID(sub.ID), Topic: topic.ID, Owner: owner, Name: "reader", Deleted: time.UnixMilli(start + 4).UTC(), Shards: 1}}, s.Table().Tombstones())
	done(deleted.Version)
	require.Empty(t, s.Table().Tasks())
	require.Empty(t, s.Table().Tombstones())
}

// A name can be reused immediately. The new topic or subscription has a different id and a different shard.
func TestRecreatedTopicsAndSubscriptionsGetNewIDs(t *testing.T) {
	s := cluster(t)
	topic := createTopic(t, s, "news", api.TopicSettings{})
	old := subscribe(t, s, "news", "reader", toURL())
	require.Nil(t, s.Apply(&Unsubscribe{Owner: owner, Topic: "news", Name: "reader"}, start).Err)
	renewed := subscribe(t, s, "news", "READER", toURL())
	require.NotEqual(t, old.ID, renewed.ID)
	tasks := s.Table().Tasks()
	require.Equal(t, []TaskKind{DropShard, OpenShard}, []TaskKind{tasks[0].Kind, tasks[1].Kind})
	require.Nil(t, s.Apply(&Unsubscribe{Owner: owner, Topic: "news", Name: "reader"}, start).Err)
	require.Nil(t, s.Apply(&DeleteTopic{Owner: owner, Name: "news"}, start).Err)
	require.NotEqual(t, topic.ID, createTopic(t, s, "news", api.TopicSettings{}).ID)
	require.Len(t, s.Table().Tasks(), 2, "those to drop the shards are there after their topic")
	_, err := DecodeState(s.Encode())
	require.NoError(t, err)
}

func TestDeadLetterQueuesOfSubscriptions(t *testing.T) {
	s := cluster(t)
	create(t, s, "dead", api.QueueSettings{})
	create(t, s, "dead2", api.QueueSettings{})
	createTopic(t, s, "news", api.TopicSettings{})
	settings := toURL()
	settings.DeadLetter = new("DEAD")
	for i := range 8 {
		subscribe(t, s, "news", fmt.Sprint("s", i), settings) // more than the limit for queues that share a dead-letter queue
	}
	refused := func(c Command, err *api.Error) {
		t.Helper()
		require.Equal(t, err, s.Apply(c, start).Err)
	}
	refused(&DeleteQueue{Owner: owner, Name: "dead"}, api.ErrDeadLetterInUse)
	refused(&SetQueue{owner, "dead", deadLetter("dead2")}, api.ErrDeadLetterNest)
	refused(&SetQueue{owner, "dead", api.QueueSettings{Transaction: new(true)}}, api.ErrNotAllowed)
	create(t, s, "source", deadLetter("dead"))
	require.Nil(t, s.Apply(&DeleteQueue{Owner: owner, Name: "source"}, start).Err)
	for i := range 7 {
		require.Nil(t, s.Apply(&Unsubscribe{Owner: owner, Topic: "news", Name: fmt.Sprint("s", i)}, start).Err)
	}
	refused(&DeleteQueue{Owner: owner, Name: "dead"}, api.ErrDeadLetterInUse)
	require.Nil(t, s.Apply(&SetSubscription{owner, "news", "s7", api.SubscriptionSettings{DeadLetter: new("dead2")}}, start).Err)
	require.Nil(t, s.Apply(&DeleteQueue{Owner: owner, Name: "dead"}, start).Err)
	refused(&DeleteQueue{Owner: owner, Name: "dead2"}, api.ErrDeadLetterInUse)
	require.Nil(t, s.Apply(&SetSubscription{owner, "news", "s7", api.SubscriptionSettings{DeadLetter: new("")}}, start).Err)
	require.Nil(t, s.Apply(&DeleteQueue{Owner: owner, Name: "dead2"}, start).Err)
}

func TestTopicsAreListedByCreationThenName(t *testing.T) {
	s := cluster(t)
	for i, name := range []string{"zeta", "beta", "Alpha", "omega"} {
		at := start + int64(i+1)/2
		require.Nil(t, s.Apply(&CreateTopic{Owner: owner, Name: name}, at).Err)
		require.Nil(t, s.Apply(&Subscribe{owner, "zeta", name, toURL()}, at).Err)
	}
	var topics, subs []string
	for _, topic := range s.Table().Topics(owner) {
		topics = append(topics, topic.Name)
	}
	for _, sub := range s.Table().Subscriptions(s.Table().Topic(owner, "zeta").ID) {
		subs = append(subs, sub.Name)
	}
	require.Equal(t, []string{"zeta", "Alpha", "beta", "omega"}, topics)
	require.Equal(t, topics, subs)
	require.Empty(t, s.Table().Topics("nobody"))
	require.Empty(t, s.Table().Subscriptions(99))
}

func TestQueueDelayAndSCFFormatNeedTheirLevelAndProtocol(t *testing.T) {
	for _, settings := range []api.SubscriptionSettings{
		{Protocol: new(api.ProtocolQueue), Endpoint: new("q"), QueueDelay: new(true)},
		{Protocol: new(api.ProtocolFunction), Endpoint: new("http://f.test/"), Format: new(api.FormatSCF)},
	} {
		s, subscribe := cluster(t), roundTrip(t, &Subscribe{owner, "t", "s", settings})
		require.Nil(t, s.Apply(&RaiseLevel{api.Level5}, start).Err)
		require.Nil(t, s.Apply(&CreateTopic{Owner: owner, Name: "t"}, start).Err)
		require.Equal(t, api.ErrUpgradePending, s.Apply(subscribe, start).Err)
		require.Nil(t, s.Apply(&RaiseLevel{api.Level6}, start).Err)
		created := s.Apply(subscribe, start)
		require.Nil(t, created.Err)
		_, stored, err := DecodeTopic(EncodeTopic(created.Topic, created.Subscription))
		require.NoError(t, err)
		require.Equal(t, settings.QueueDelay != nil, stored.UsesQueueDelay())
		require.Equal(t, settings.Format != nil, stored.Format == api.FormatSCF)

		settings.Protocol = new(api.ProtocolHTTP)
		require.ErrorContains(t, s.Apply(&Subscribe{owner, "t", "other", settings}, start).Err, "only a subscription that")
	}
}
