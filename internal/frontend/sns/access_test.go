package sns

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestEachActionNeedsItsPermission(t *testing.T) {
	r := newRig(t)
	arn := r.subscribe(topicT, "sqs", queues+"q")
	r.actAs("cmqqueue:ListQueue")
	for _, action := range []string{
		"CreateTopic", "DeleteTopic", "GetTopicAttributes", "SetTopicAttributes", "ListTagsForResource", "TagResource", "UntagResource", "AddPermission",
		"RemovePermission", "Subscribe", "Unsubscribe", "ListSubscriptionsByTopic", "GetSubscriptionAttributes", "SetSubscriptionAttributes", "Publish", "PublishBatch",
	} {
		r.fails(denied, action, "Name", "t", "TopicArn", topicT, "ResourceArn", topicT, "SubscriptionArn", arn)
	}
	r.fails(denied, "GetSubscriptionAttributes", "SubscriptionArn", topics+"none:"+anyUUID)
	require.Empty(t, r.ok("ListTopics").Result.Topics)
	require.Empty(t, r.ok("ListSubscriptions").Result.Subscriptions)
}

func TestDirectingMessagesToAQueueNeedsSendMessage(t *testing.T) {
	r := newRig(t)
	arn := r.subscribe(topicT, "sqs", queues+"q")
	r.actAs("cmqtopic:*")
	r.fails(denied, "Subscribe", to(topicT, "sqs", queues+"other")...)
	r.fails(denied, "Subscribe", to(topicT, "https", hook, "RedrivePolicy", `{"deadLetterTargetArn":"`+queues+`q"}`)...)
	r.fails(denied, "SetSubscriptionAttributes", setting(arn, "FilterPolicy", `{"a":["b"]}`)...)
	require.Equal(t, api.Mask, r.subscription(arn)["Endpoint"])
	r.actAs("cmqtopic:*", "cmqqueue:SendMessage")
	r.subscribe(topicT, "sqs", queues+"other")
}

func TestDeleteTopicNeedsUnsubscribeForItsSubscriptions(t *testing.T) {
	r := newRig(t)
	r.subscribe(topicT, "sqs", queues+"q")
	r.actAs("cmqtopic:DeleteTopic")
	r.fails(denied, "DeleteTopic", "TopicArn", topicT)
	r.actAs("cmqtopic:DeleteTopic", "cmqtopic:Unsubscribe")
	r.ok("DeleteTopic", "TopicArn", topicT)
}

func TestAViewerDoesNotLearnTheSecretARN(t *testing.T) {
	r := newRig(t)
	secret := r.subscribe(topicT, "sqs", queues+"q")
	r.actAs("cmqtopic:ListSubscriptionByTopic", "cmqtopic:GetSubscriptionAttributes")
	public := r.listedARN()
	require.NotEqual(t, secret, public)
	require.Equal(t, public, r.subscription(public)["SubscriptionArn"])
	r.get(unsubscribeLink(public))
	r.user = "1"
	require.Equal(t, secret, r.subscription(public)["SubscriptionArn"])
}

func TestCredentialsInAnEndpointAreMasked(t *testing.T) {
	r := newRig(t)
	arn := r.subscribe(topicT, "https", "https://user:password@example.com/")
	require.Equal(t, "https://***@example.com/", r.subscription(arn)["Endpoint"])
}

func TestSharedTopic(t *testing.T) {
	r := newRig(t)
	r.ok("TagResource", "ResourceArn", topicT, "Tags.member.1.Key", "private")
	arn := r.subscribe(topicT, "sqs", queues+"q", "RawMessageDelivery", "true")
	r.user = "2"
	const partner = "arn:aws:sns:eu-west-1:000000000002:partner"
	r.ok("Publish", "TopicArn", partner, "Message", "hello")
	require.Equal(t, "hello", bodies(r.receive("q", 1)))
	require.Empty(t, r.ok("ListTagsForResource", "ResourceArn", partner).Result.Tags)
	listed := r.ok("ListSubscriptionsByTopic", "TopicArn", partner)
	require.Len(t, listed.Result.Subscriptions, 1)
	require.NotContains(t, listed.text, arn[len(topicT):])
	require.NotContains(t, listed.text, queues)
	r.fails(denied, "Subscribe", to(partner, "https", hook)...)
	r.fails(denied, "DeleteTopic", "TopicArn", partner)
}

func TestQuota(t *testing.T) {
	r := newRig(t)
	r.quotas.Set(map[string]*api.AccountQuotas{"1": {Bytes: 100}})
	r.ok("Publish", message(string(make([]byte, 1000)))...)
	r.fails("400 Throttling", "Publish", message("m")...)
}

func TestRefusedActions(t *testing.T) {
	r := newRig(t)
	require.Contains(t, r.fails("400 InvalidAction", "CreatePlatformApplication"), "does not support mobile push")
	r.fails("400 InvalidAction", "SendMessage")
	r.level.Store(uint32(api.FeatureSNS - 1))
	require.Contains(t, r.fails("400 InvalidAction", "ListTopics"), "cmq cluster version --finalize")
}

func TestDeletingWithTheARNOfAnotherAccountFails(t *testing.T) {
	r := newRig(t)
	arn := r.subscribe(topicT, "sqs", queues+"q")
	r.user = "2"
	for _, topic := range []string{topicT, topics + "none"} { // the answer does not reveal which topics exist
		require.Contains(t, r.fails(denied, "DeleteTopic", "TopicArn", topic), "000000000002")
		r.fails(denied, "Unsubscribe", "SubscriptionArn", topic+arn[len(topicT):])
	}
	r.user = "1"
	r.subscription(arn)
}
