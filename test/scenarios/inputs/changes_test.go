package inputs

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// request is an action with its settings, and a part of its error, or "" if it must succeed.
type request struct{ action, settings, refusal string }

func (r *trial) check(object string, requests []request) {
	for _, q := range requests {
		err := r.call(q.action, parse(q.settings), object)
		if q.refusal == "" {
			require.NoError(r.t, err, q)
		} else {
			require.ErrorContains(r.t, err, q.refusal, q)
		}
	}
}

const setSubscription = "SetSubscriptionAttributes"

func TestChangeCannotTakeTheEffectFromAValue(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		newWorld(t).newTrial().check("topicName=t subscriptionName=s", []request{
			{"CreateTopic", "", ""},
			{"Subscribe", "protocol=http endpoint=$https ca=$ca concurrency=5", ""},
			{setSubscription, "ordered=1", "the stored concurrency would lose its effect"},
			{"Check" + setSubscription, "notifyStrategy=BACKOFF_RETRY", "the stored concurrency would lose"},
			{setSubscription, "ordered=1 concurrency=0", ""},
			{setSubscription, "concurrency=1", ""},
			{setSubscription, "newEndpoint=$http", "the stored ca would lose its effect"},
			{setSubscription, "newEndpoint=$http ca=", ""},
			{setSubscription, "bindingKey.1=a", "the topic filters by tags"},
		})
	})
}

func TestChangeMayOnlyRepeatWhatIsFixed(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		r := newWorld(t).newTrial()
		r.check("topicName=t subscriptionName=s", []request{
			{"CreateTopic", "", ""},
			{"SetTopicAttributes", "filterType=1", ""},
			{"SetTopicAttributes", "filterType=0", ""},
			{"SetTopicAttributes", "filterType=2", "filterType is chosen at creation"},
			{"Subscribe", "protocol=http endpoint=$http?token=a notifyContentFormat=SNS", ""},
			{setSubscription, "protocol=HTTP endpoint=$http?token=a", ""},
			{setSubscription, "protocol= endpoint=$http?token=***", ""},
			{setSubscription, "endpoint=$http?token=b", "give newEndpoint"},
			{setSubscription, "protocal=queue", "protocol is chosen at creation"},
			{setSubscription, "region=us-east-1 confirmation=pending authenticateOnUnsubscribe=0", ""},
			{setSubscription, "confirmation=confirmed", "confirmation is chosen at creation"},
		})
		topic := r.c.Topic("t")
		require.ErrorContains(t, topic.SetAttributes(r.ctx, client.TopicSettings{Filter: client.ByKey}), "filterType")
		moved := client.Subscription{Endpoint: r.https}
		require.ErrorContains(t, topic.SetSubscription(r.ctx, "s", moved), "give newEndpoint")
	})
}

func TestPublishWithADelayIsRefused(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		newWorld(t).newTrial().check("topicName=t", []request{
			{"CreateTopic", "rewindSeconds=60", ""},
			{"PublishMessage", "msgBody=a delaySeconds=0", ""},
			{"PublishMessage", "msgBody=a delaySeconds=", ""},
			{"PublishMessage", "msgBody=a delaySeconds=5", "cannot have delaySeconds"},
			{"BatchPublishMessage", "msgBody.1=a delaySeconds=5s", "cannot have delaySeconds"},
		})
	})
}

func TestStoredValuesWithoutEffectStayAndAreListed(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		r := newWorld(t).newTrial()
		r.must("CreateTopic", "topicName=t")
		router := r.cluster.Node(1).Router // it stores what release 0.9.0 has accepted
		_, err := router.CreateQueue(r.ctx, "1", "q", api.QueueSettings{MaxDedupIDs: new(int64(7))})
		require.NoError(t, err)
		_, err = router.Subscribe(r.ctx, "1", "t", "s", api.SubscriptionSettings{
			Protocol: new(api.ProtocolQueue), Endpoint: new("q"), Keys: &[]string{"a"}, Rate: new(int64(5)),
			Strategy: new(api.BackoffRetry), DeadLetter: new("q"),
		})
		require.NoError(t, err)
		listed := func() (texts []string) {
			for _, v := range fixture.ReadState(t, r.cluster, 1).Ineffective.First {
				texts = append(texts, v.Topic+"/"+v.Name+" "+v.Flag)
			}
			return texts
		}
		require.Equal(t, []string{"t/s key", "t/s rate", "t/s dead-letter", "/q max-dedup-ids"}, listed())

		again := client.Subscription{Protocol: client.ToQueue, Endpoint: "q", BindingKeys: []string{"a"}}
		_, err = r.c.Topic("t").Subscribe(r.ctx, "s", again)
		require.ErrorIs(t, err, client.ErrSubscribed)
		_, err = r.c.CreateQueue(r.ctx, "q", client.Settings{MaxDedupIDs: new(7)})
		require.ErrorIs(t, err, client.ErrQueueExists)
		r.check("topicName=t subscriptionName=s queueName=q", []request{
			{setSubscription, "paused=1", ""},
			{setSubscription, "bindingKey.1=a rateLimit=5 deadLetterQueueName=q endpoint=Q", ""},
			{setSubscription, "rateLimit=6", "rateLimit would have no effect"},
			{setSubscription, "bindingKey.1= rateLimit=0 deadLetterQueueName=", ""},
			{"SetQueueAttributes", "maxDedupIds=7", ""},
			{"SetQueueAttributes", "maxDedupIds=8", "no deduplication window"},
			{"SetQueueAttributes", "dedupWindowSeconds=60 maxInFlight=1", ""},
			{"SetQueueAttributes", "maxGroups=8", "one order for all groups"},
			{"SetQueueAttributes", "maxDedupIds=8", ""},
		})
		require.Equal(t, adminapi.IneffectiveSettings{}, fixture.ReadState(t, r.cluster, 1).Ineffective)
		r.must("SetQueueAttributes", "queueName=q dedupWindowSeconds=0") // a feature can be turned off by itself
	})
}
