package protocol

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

func TestSNSEachActionNeedsItsPermission(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		arn := r.subscribe(topicT, "sqs", queues+"q")
		r.key = r.userWith("cmqqueue:ListQueue")
		for _, action := range []string{
			"CreateTopic", "DeleteTopic", "GetTopicAttributes", "SetTopicAttributes", "ListTagsForResource", "TagResource", "UntagResource", "AddPermission",
			"RemovePermission", "Subscribe", "Unsubscribe", "ListSubscriptionsByTopic", "GetSubscriptionAttributes", "SetSubscriptionAttributes", "Publish", "PublishBatch",
		} {
			r.fails(denied, action, "Name", "t", "TopicArn", topicT, "ResourceArn", topicT, "SubscriptionArn", arn)
		}
		r.fails(denied, "GetSubscriptionAttributes", "SubscriptionArn", topics+"none:"+anyUUID)
		require.Empty(t, r.ok("ListTopics").Result.Topics)
		require.Empty(t, r.ok("ListSubscriptions").Result.Subscriptions)
	})
}

func TestSNSDirectingMessagesToAQueueNeedsSendMessage(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		arn := r.subscribe(topicT, "sqs", queues+"q")
		r.key = r.userWith("cmqtopic:*")
		r.fails(denied, "Subscribe", to(topicT, "sqs", queues+"other")...)
		r.fails(denied, "Subscribe", to(topicT, "http", r.hook, "RedrivePolicy", `{"deadLetterTargetArn":"`+queues+`q"}`)...)
		r.fails(denied, "SetSubscriptionAttributes", setting(arn, "FilterPolicy", `{"a":["b"]}`)...)
		require.Equal(t, api.Mask, r.subscription(arn)["Endpoint"])
		r.key = r.userWith("cmqtopic:*", "cmqqueue:SendMessage")
		r.subscribe(topicT, "sqs", queues+"other")
	})
}

func TestSNSDeleteTopicNeedsUnsubscribeForItsSubscriptions(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		r.subscribe(topicT, "sqs", queues+"q")
		r.key = r.userWith("cmqtopic:DeleteTopic")
		r.fails(denied, "DeleteTopic", "TopicArn", topicT)
		r.key = r.userWith("cmqtopic:DeleteTopic", "cmqtopic:Unsubscribe")
		r.ok("DeleteTopic", "TopicArn", topicT)
	})
}

func TestSNSAViewerDoesNotLearnTheSecretARN(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		secret := r.subscribe(topicT, "sqs", queues+"q")
		r.key = r.userWith("cmqtopic:ListSubscriptionByTopic", "cmqtopic:GetSubscriptionAttributes")
		public := r.listedARN()
		require.NotEqual(t, secret, public)
		require.Equal(t, public, r.subscription(public)["SubscriptionArn"])
		r.get(unsubscribeLink(public))
		r.key = r.root
		require.Equal(t, secret, r.subscription(public)["SubscriptionArn"])
	})
}

func TestSNSRefusalsDoNotNameASubscription(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		r.subscribe(topicT, "sqs", queues+"q")
		r.key = r.userWith("cmqtopic:DeleteTopic")
		require.NotContains(t, r.fails(denied, "Subscribe", to(topicT, "sqs", queues+"q")...), "sns-", "the name would confirm a guess of the endpoint")
		require.NotContains(t, r.fails(denied, "DeleteTopic", "TopicArn", topicT), "sns-")
	})
}

func TestSNSCredentialsInAnEndpointAreMasked(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		arn := r.subscribe(topicT, "http", strings.Replace(r.hook, "//", "//user:password@", 1))
		require.Equal(t, strings.Replace(r.hook, "//", "//***@", 1), r.subscription(arn)["Endpoint"])
	})
}

func TestSNSSharedTopic(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		r.ok("TagResource", "ResourceArn", topicT, "Tags.member.1.Key", "private")
		arn := r.subscribe(topicT, "sqs", queues+"q", "RawMessageDelivery", "true")
		r.key = r.shareAsPartner(adminapi.Share{Topic: "t"})
		partner := "arn:aws:sns:eu-west-1:" + r.key.Account + ":partner"
		r.ok("Publish", "TopicArn", partner, "Message", "hello")
		require.Equal(t, "hello", bodies(r.receive("q", 1)))
		require.Empty(t, r.ok("ListTagsForResource", "ResourceArn", partner).Result.Tags)
		require.Empty(t, r.ok("ListSubscriptionsByTopic", "TopicArn", partner).Result.Subscriptions)
		r.fails(absent, "GetSubscriptionAttributes", "SubscriptionArn", partner+arn[len(topicT):])
		r.fails(denied, "Subscribe", to(partner, "http", r.hook)...)
		r.fails(denied, "DeleteTopic", "TopicArn", partner)
	})
}

func TestSNSDeletingWithTheARNOfAnotherAccountFails(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		arn := r.subscribe(topicT, "sqs", queues+"q")
		r.key = r.otherAccount()
		for _, topic := range []string{topicT, topics + "none"} { // the answer does not reveal which topics exist
			require.Contains(t, r.fails(denied, "DeleteTopic", "TopicArn", topic), r.key.Account)
			r.fails(denied, "Unsubscribe", "SubscriptionArn", topic+arn[len(topicT):])
		}
		r.key = r.root
		r.subscription(arn)
	})
}
