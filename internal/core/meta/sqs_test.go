package meta

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/golden"
)

// sqsQueueSettings gives a value to every setting of featureSQS.
func sqsQueueSettings() api.QueueSettings {
	return api.QueueSettings{DelaySeconds: new(int64(5)), VisibilityTimeout: new(int64(0)), SQS: api.SQSSettings{
		Tags:       &api.MapChange{Remove: []string{"old"}, Set: api.NewTextMap(map[string]string{"team": "payments"})},
		Stored:     &api.MapChange{Expect: api.NewTextMap(map[string]string{"Policy": ""}), Set: api.NewTextMap(map[string]string{"Policy": "{}"})},
		RequireTLS: new(true), Sources: new(api.OnlySources("A")), UnrestrictedDeadLetter: true,
	}}
}

func TestSQSSettingsNeedTheirLevelAtBothSites(t *testing.T) {
	s := cluster(t)
	require.Nil(t, s.Apply(&RaiseLevel{featureSQSInMetadata}, start).Err)
	link := api.Sites{Other: api.Site{Number: 2}, MetadataOwner: 1}
	require.Nil(t, s.Apply(&PutSites{Sites: link}, start).Err)
	create := &CreateQueue{owner, "1st", sqsQueueSettings(), 1}
	require.Equal(t, api.ErrQueueName, s.Apply(create, start).Err)
	require.Equal(t, api.ErrUpgradePending, s.Apply(&CreateQueue{owner, "first", sqsQueueSettings(), 1}, start).Err)

	link.Revision, link.PeerLevel = s.sites.Revision, featureSQSInMetadata
	require.Nil(t, s.Apply(&PutSites{Sites: link}, start).Err)
	created := s.Apply(create, start)
	require.Nil(t, created.Err)
	require.Equal(t, api.ErrQueueChanged, s.Apply(&SetQueue{owner, "1st", sqsQueueSettings()}, start).Err, "Policy is no longer empty")
	golden.Bytes(t, "settings of a queue of SQS clients", queueVersion, EncodeQueue(created.Queue))

	restored, err := DecodeState(s.Encode())
	require.NoError(t, err)
	require.Equal(t, created.Queue.Attributes, restored.Table().Queue(owner, "1st").Attributes)
	records, err := DecodeGlobalRecords(EncodeGlobalRecords([]GlobalRecord{{Value: created.Queue}}))
	require.NoError(t, err)
	require.Equal(t, created.Queue.Attributes, records[0].Value.(*api.Queue).Attributes)
}

func TestChangedTagsRaiseThePermissionsRevision(t *testing.T) {
	for level, step := range map[api.ClusterLevel]uint64{api.Level3: 0, featureTagRevision: 1} {
		s := cluster(t)
		raisedBy := func(c Command) uint64 {
			before := s.permissions
			require.Nil(t, s.Apply(c, start).Err)
			return s.permissions - before
		}
		raisedBy(&RaiseLevel{level})
		untaggedQueue := s.Apply(&CreateQueue{Owner: owner, Name: "q", Shards: 1}, start).Queue
		untaggedTopic := s.Apply(&CreateTopic{Owner: owner, Name: "t"}, start).Topic
		for _, c := range []Command{
			&SetQueue{owner, "q", api.QueueSettings{SQS: api.SQSSettings{Tags: setEntry("a", "b")}}},
			&SetTopic{Owner: owner, Name: "t", Settings: api.TopicSettings{SNS: api.SNSTopicSettings{Tags: setEntry("a", "b")}}},
		} {
			require.Equal(t, step, raisedBy(c), "%T at level %d", c, level)
			require.Zero(t, raisedBy(c), "the tags are unchanged")
		}
		s.sites = api.Sites{Other: api.Site{Number: 1}, MetadataOwner: 1}
		require.Equal(t, 2*step, raisedBy(&AdoptRecords{After: s.adoptions, Records: []GlobalRecord{{Value: untaggedQueue}, {Value: untaggedTopic}}}))
	}
}

func TestAwaitedDeadLetterPolicyNeedsItsLevel(t *testing.T) {
	s := cluster(t)
	settings := api.QueueSettings{DeadLetter: &api.DeadLetterSettings{Queue: "d", MaxReceiveCount: 4}, SQS: api.SQSSettings{AwaitDeadLetter: true}}
	create := &CreateQueue{owner, "q", settings, 1}
	require.Nil(t, s.Apply(&RaiseLevel{api.Level3}, start).Err)
	require.Equal(t, api.ErrUpgradePending, s.Apply(create, start).Err)
	require.Nil(t, s.Apply(&RaiseLevel{api.ClusterLevel(featureAwaitedDeadLetter)}, start).Err)
	require.Equal(t, api.AwaitedDeadLetter{Queue: "d", MaxReceiveCount: 4}, s.Apply(create, start).Queue.Attributes.SQS.Awaited)
	golden.Bytes(t, "command that creates a queue with an awaited dead-letter policy", commandVersion, Encode(create))
}

func TestAwaitedDeadLetterQueueOfASubscriptionNeedsItsLevel(t *testing.T) {
	s := cluster(t)
	settings := api.SubscriptionSettings{Protocol: new(api.ProtocolQueue), Endpoint: new("q"), AwaitedDeadLetter: new("d")}
	subscribe := roundTrip(t, &Subscribe{owner, "t", "s", settings})
	require.Nil(t, s.Apply(&RaiseLevel{api.Level4}, start).Err)
	require.Nil(t, s.Apply(&CreateTopic{Owner: owner, Name: "t"}, start).Err)
	require.Equal(t, api.ErrUpgradePending, s.Apply(subscribe, start).Err)
	require.Nil(t, s.Apply(&RaiseLevel{api.Level5}, start).Err)
	require.Equal(t, "d", s.Apply(subscribe, start).Subscription.Push.AwaitedDeadLetter)
}
