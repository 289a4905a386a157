package meta

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/golden"
)

func window(d time.Duration) api.TopicSettings {
	return api.TopicSettings{RewindSeconds: new(int64(d / time.Second))}
}

func TestBytesOfARewindWindow(t *testing.T) {
	s := cluster(t)
	create := &CreateTopic{Owner: owner, Name: "t", Settings: window(time.Hour)}
	require.Nil(t, s.Apply(&RaiseLevel{api.Level7}, start).Err)
	require.Equal(t, api.ErrUpgradePending, s.Apply(create, start).Err)
	require.Nil(t, s.Apply(&RaiseLevel{api.Level8}, start).Err)
	require.Nil(t, s.Apply(roundTrip(t, create), start).Err)
	subscribe := &Subscribe{owner, "t", "s", api.SubscriptionSettings{
		Protocol: new(api.ProtocolQueue), Endpoint: new("q"), ReplayFrom: new(int64(start - 1000)),
	}}
	made := s.Apply(roundTrip(t, subscribe), start)
	require.Nil(t, made.Err)
	golden.Bytes(t, "command CreateTopic of the controller with a rewind window", commandVersion, Encode(create))
	golden.Bytes(t, "command Subscribe of the controller with a replay", commandVersion, Encode(subscribe))
	encoded := EncodeTopic(made.Topic, made.Subscription)
	golden.Bytes(t, "topic with a rewind window and a replaying subscription", topicVersion, encoded)
	topic, sub, err := DecodeTopic(encoded)
	require.NoError(t, err)
	require.Equal(t, made.Topic.HistorySpec(), topic.HistorySpec())
	require.EqualValues(t, start-1000, sub.ShardSpec(topic, api.NewestLevel).Replay.From)
}

func TestHistoryShardFollowsItsTopic(t *testing.T) {
	s := cluster(t)
	require.Nil(t, s.Apply(&RaiseLevel{api.Level8}, start).Err)
	topic := s.Apply(&CreateTopic{Owner: owner, Name: "t"}, start).Topic
	shard := topic.ID.HistoryShard()
	require.Empty(t, s.Table().Tasks())

	// set changes the window, and returns the minute from which the history is complete.
	set := func(minute int64, to time.Duration, task TaskKind) int64 {
		topic = s.Apply(&SetTopic{Owner: owner, Name: "t", Settings: window(to)}, start+minute*60_000).Topic
		require.Equal(t, Task{Kind: task, Shard: shard, Set: topic.Set, Version: topic.Version}, s.Table().Task(shard))
		s.Apply(&CompleteTask{Shard: shard, Version: topic.Version}, start)
		return (topic.HistorySince - start) / 60_000
	}
	require.EqualValues(t, 10, set(10, time.Hour, OpenShard))
	require.EqualValues(t, 10, set(20, 2*time.Hour, SetShard))
	require.EqualValues(t, 180, set(300, 24*time.Hour, SetShard), "older messages have expired")
	require.True(t, topic.HistoryLacks(time.UnixMilli(start+179*60_000)))
	require.False(t, topic.HistoryLacks(time.UnixMilli(start+180*60_000)))
	set(400, 0, SetShard)
	require.EqualValues(t, 500, set(500, time.Hour, SetShard))

	s.Apply(&AdvanceVersion{Shard: shard, Above: 100}, start)
	require.EqualValues(t, 101, s.Table().Task(shard).Version)
	require.Nil(t, s.Apply(&DeleteTopic{Owner: owner, Name: "t"}, start).Err)
	require.Equal(t, []Task{{DropShard, topic.ID.Shard(), topic.Set, 101, owner}}, s.Table().Tasks())
}
