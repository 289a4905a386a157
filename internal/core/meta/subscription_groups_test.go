package meta

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

func pushing(s api.SubscriptionSettings) api.SubscriptionSettings {
	s.Protocol, s.Endpoint = ptr(api.ProtocolHTTP), new("http://example.com/")
	return s
}

func clusterWithTopic(t *testing.T) (*State, *api.Topic) {
	s := cluster(t)
	require.Nil(t, s.Apply(&RaiseLevel{api.ClusterLevel(featureGroups)}, start).Err)
	return s, createTopic(t, s, "news", api.TopicSettings{})
}

func TestGroupSettingsOfSubscriptionsAreStored(t *testing.T) {
	s, topic := clusterWithTopic(t)
	for name, row := range map[string]struct {
		settings api.SubscriptionSettings
		want     api.GroupPolicy
	}{
		"fifo":    {api.SubscriptionSettings{FIFO: new(true), Strategy: ptr(api.BackoffRetry)}, api.GroupPolicy{FIFO: true}},
		"limited": {api.SubscriptionSettings{MaxInFlightPerGroup: new(int64(300)), Paused: new(true), Headers: &[]string{"a=b"}}, api.GroupPolicy{MaxInFlight: 300}},
	} {
		command, err := Decode(Encode(&Subscribe{owner, "news", name, pushing(row.settings)}))
		require.NoError(t, err)
		r := s.Apply(command, start)
		require.Nil(t, r.Err)
		shard := r.Subscription.ShardAttributes(topic)
		require.Equal(t, row.want, shard.Groups)
		require.Equal(t, api.DefaultMaxInFlight, shard.MaxInFlight)

		restored, err := DecodeState(s.Encode())
		require.NoError(t, err)
		require.Equal(t, r.Subscription, restored.Table().Subscription(topic.ID, name))
		records, err := DecodeGlobalRecords(EncodeGlobalRecords([]GlobalRecord{{Value: r.Subscription}}))
		require.NoError(t, err)
		require.Equal(t, r.Subscription, records[0].Value)
	}
	changed := s.Apply(&SetSubscription{owner, "news", "limited", api.SubscriptionSettings{MaxInFlightPerGroup: new(int64(2))}}, start)
	require.Nil(t, changed.Err)
	pending, _ := sortedmap.Get(s.tasks, changed.Subscription.ID.Shard())
	require.EqualValues(t, 2, pending.Version, "the shard must get the new limit")
}

func TestUnsupportedGroupSettingsOfSubscriptions(t *testing.T) {
	s, _ := clusterWithTopic(t)
	on, two, backoff := new(true), new(int64(2)), ptr(api.BackoffRetry)
	subscribe(t, s, "news", "fifo", pushing(api.SubscriptionSettings{FIFO: on}))
	subscribe(t, s, "news", "plain", pushing(api.SubscriptionSettings{}))
	subscribe(t, s, "news", "queue", toQueue("orders"))
	for _, row := range []struct {
		name   string
		change api.SubscriptionSettings
		want   string
	}{
		{"plain", api.SubscriptionSettings{FIFO: on}, "cannot be changed"},
		{"fifo", api.SubscriptionSettings{FIFO: new(false)}, "cannot be changed"},
		{"fifo", api.SubscriptionSettings{Ordered: on}, "both FIFO"},
		{"fifo", api.SubscriptionSettings{MaxInFlightPerGroup: two}, "a FIFO subscription cannot have"},
		{"plain", api.SubscriptionSettings{MaxInFlightPerGroup: two, Strategy: backoff}, "one message at a time"},
		{"plain", api.SubscriptionSettings{MaxInFlightPerGroup: new(int64(-1))}, "maxInFlightPerGroup"},
		{"queue", api.SubscriptionSettings{MaxInFlightPerGroup: two}, "forwards to a queue"},
	} {
		err := s.Apply(&SetSubscription{owner, "news", row.name, row.change}, start).Err
		require.NotNil(t, err, row.want)
		require.Contains(t, err.Text, row.want)
	}
	require.Nil(t, s.Apply(&SetSubscription{owner, "news", "fifo", api.SubscriptionSettings{FIFO: on}}, start).Err, "the same value is no change")
}

func TestGroupSettingsOfSubscriptionsNeedTheirLevelAtBothSites(t *testing.T) {
	s, _ := clusterWithTopic(t)
	link := api.Sites{Other: api.Site{Number: 2}, MetadataOwner: 1}
	require.Nil(t, s.Apply(&PutSites{Sites: link}, start).Err)
	create := &Subscribe{owner, "news", "s", pushing(api.SubscriptionSettings{FIFO: new(true)})}
	require.Equal(t, api.ErrUpgradePending, s.Apply(create, start).Err)
	link.Revision, link.PeerLevel = s.sites.Revision, api.ClusterLevel(featureGroups)
	require.Nil(t, s.Apply(&PutSites{Sites: link}, start).Err)
	require.Nil(t, s.Apply(create, start).Err)
}
