package protocol

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

// subscriberAccount creates an account that may subscribe to the topic "t" under the name "bus", and that has the queues "q" and "dead".
// It returns a client of that account, and the beginnings of its topic ARNs and queue ARNs.
func (r *snsRig) subscriberAccount(name string) (_ *snsRig, topics, queues string) {
	account := callAdmin(r.server, adminapi.ChangeAccount, &adminapi.AccountChange{Do: "create", Account: name})
	share := adminapi.Share{Owner: "1", Topic: "t", With: name, As: "bus", Preset: "subscriber"}
	callAdmin(r.server, adminapi.ChangeShare, &adminapi.ShareChange{Do: "share", Share: share})
	other := new(*r)
	other.key, other.sqs = adminapi.Key{ID: account.Key.ID, Secret: account.Key.Secret, Account: account.Number}, new(*r.sqs)
	other.sqs.key = other.key
	other.createQueue("q")
	other.createQueue("dead")
	return other, "arn:aws:sns:eu-west-1:" + account.Number + ":", "arn:aws:sqs:eu-west-1:" + account.Number + ":"
}

func TestOtherAccountsSubscribeTheirQueuesToASharedTopic(t *testing.T) {
	withSNS(t, func(t *testing.T, owner *snsRig) {
		own := owner.subscribe(topicT, "sqs", queues+"q", "RawMessageDelivery", "true")
		a, topicsA, queuesA := owner.subscriberAccount("a")
		b, topicsB, queuesB := owner.subscriberAccount("b")
		ofA := a.subscribe(topicsA+"bus", "sqs", queuesA+"q", "RawMessageDelivery", "true")
		require.Equal(t, ofA, a.subscribe(topicsA+"bus", "sqs", queuesA+"q"))
		ofB := b.subscribe(topicsB+"bus", "sqs", queuesB+"q", "RawMessageDelivery", "true")
		owner.ok("Publish", "TopicArn", topicT, "Message", "1")
		for _, r := range []*snsRig{owner, a, b} {
			require.Equal(t, "1", bodies(r.receive("q", 1)))
		}

		require.Equal(t, ofA, a.listedARN())
		require.Equal(t, own, owner.listedARN())
		require.Subset(t, a.subscription(ofA), map[string]string{"Owner": a.key.Account, "Endpoint": queuesA + "q"})
		seen := a.ok("ListSubscriptionsByTopic", "TopicArn", topicsA+"bus")
		require.Len(t, seen.Result.Subscriptions, 1)
		require.NotContains(t, seen.Text, b.key.Account)
		require.NotContains(t, seen.Text, queues)

		a.fails(denied, "Publish", "TopicArn", topicsA+"bus", "Message", "m")
		a.fails(denied, "Subscribe", to(topicsA+"bus", "http", a.hook)...)
		a.fails(badParameter, "Subscribe", to(topicsA+"bus", "sqs", queues+"q")...)
		ofOwner := topicsA + "bus" + own[len(topicT):]
		a.fails(absent, "GetSubscriptionAttributes", "SubscriptionArn", ofOwner)
		a.fails(absent, "SetSubscriptionAttributes", setting(ofOwner, "FilterPolicy", `{"n":[1]}`)...)
		a.fails(absent, "GetSubscriptionAttributes", "SubscriptionArn", topicsA+strings.TrimPrefix(ofB, topicsB))
		a.ok("Unsubscribe", "SubscriptionArn", ofOwner) // as for any unknown subscription
		owner.subscription(own)
		a.ok("SetSubscriptionAttributes", setting(ofA, "RawMessageDelivery", "false")...)

		for _, s := range owner.ok("ListSubscriptionsByTopic", "TopicArn", topicT).Result.Subscriptions {
			if s.Owner == b.key.Account {
				require.Equal(t, queuesB+"q", s.Endpoint)
				owner.fails(denied, "SetSubscriptionAttributes", setting(s.ARN, "RawMessageDelivery", "false")...)
				owner.ok("Unsubscribe", "SubscriptionArn", s.ARN)
			}
		}
		b.fails(absent, "GetSubscriptionAttributes", "SubscriptionArn", ofB)

		callAdmin(owner.server, adminapi.ChangeShare, &adminapi.ShareChange{Do: "unshare", Owner: "1", Topic: "t", With: "a"})
		require.Equal(t, "1", owner.topic(topicT)["SubscriptionsConfirmed"])
		owner.ok("Publish", "TopicArn", topicT, "Message", "2")
		owner.receive("q", 1)
		a.receive("q", 0)
	})
}

func TestSubscriberOfASharedTopicHasItsOwnDeadLetters(t *testing.T) {
	withSNS(t, func(t *testing.T, owner *snsRig) {
		a, topicsA, queuesA := owner.subscriberAccount("a")
		owner.createQueue("later")
		arn := a.subscribe(topicsA+"bus", "sqs", queuesA+"later", "RedrivePolicy", `{"deadLetterTargetArn":"`+queuesA+`dead"}`)
		owner.ok("Publish", "TopicArn", topicT, "Message", "m")
		a.sqs.requireCounts("dead", "1 0 0")
		a.createQueue("later")
		a.sqs.ok("StartMessageMoveTask", `{"SourceArn":"%sdead"}`, queuesA)
		a.advance(2 * time.Second)
		require.Contains(t, a.receive("later", 1)[0].Body, topicsA+"bus")
		owner.receive("later", 0)
		a.ok("Unsubscribe", "SubscriptionArn", arn)
		require.Equal(t, "0", owner.topic(topicT)["SubscriptionsConfirmed"])
	})
}

func TestShareWithSeveralPresetsPublishesAndSubscribesByOneARN(t *testing.T) {
	withSNS(t, func(t *testing.T, owner *snsRig) {
		a, topicsA, queuesA := owner.subscriberAccount("a")
		a.subscribe(topicsA+"bus", "sqs", queuesA+"q", "RawMessageDelivery", "true")
		share := adminapi.Share{Owner: "1", Topic: "t", With: "a", As: "bus", Preset: "subscriber,producer"}
		callAdmin(owner.server, adminapi.ChangeShare, &adminapi.ShareChange{Do: "share", Share: share})
		a.ok("Publish", "TopicArn", topicsA+"bus", "Message", "m")
		require.Equal(t, "m", bodies(a.receive("q", 1)))
		a.fails(denied, "DeleteTopic", "TopicArn", topicsA+"bus")
	})
}

func TestCMQClientSubscribesToASharedTopic(t *testing.T) {
	withSNS(t, func(t *testing.T, owner *snsRig) {
		a, _, _ := owner.subscriberAccount("a")
		cmq := owner.cmq()
		cmq.keys = map[string]adminapi.Key{"a": a.key}
		const subscription = "SecretId=a topicName=bus subscriptionName=s "
		cmq.ok("Subscribe", strings.Fields(subscription+"protocol=queue endpoint=q notifyContentFormat=SIMPLIFIED")...)
		require.Contains(t, cmq.do("GetSubscriptionAttributes", strings.Fields(subscription)...), `"endpoint":"q"`)
		require.Contains(t, cmq.do("GetSubscriptionAttributes", "topicName=t", "subscriptionName=s"), `"endpoint":"`+a.key.Account+`/q"`)
		require.NotContains(t, cmq.do("Subscribe", "topicName=t", "subscriptionName=x", "protocol=queue", "endpoint="+a.key.Account+"/q"), `"code":0`)
		cmq.ok("PublishMessage", "topicName=t", "msgBody=m")
		a.receive("q", 1)
		owner.receive("q", 0)
		cmq.ok("Unsubscribe", strings.Fields(subscription)...)
	})
}
