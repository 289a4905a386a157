package protocol

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

func confirmLink(token string) string {
	return "/?Action=ConfirmSubscription&TopicArn=" + topicT + "&Token=" + token
}

func unsubscribeLink(arn string) string { return "/?Action=Unsubscribe&SubscriptionArn=" + arn }

func TestSNSUnsubscribeWithTheLinkCanBeUndone(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		arn := r.subscribe(topicT, "http", r.hook)
		old := r.nextToken()
		r.get(confirmLink(old))
		require.Equal(t, "200", r.get(unsubscribeLink(topicT+":"+anyUUID)).outcome())
		require.Equal(t, arn, r.listedARN())

		require.Equal(t, "200", r.get(unsubscribeLink(arn)).outcome())
		token := r.nextToken()
		require.Equal(t, "200", r.get(unsubscribeLink(arn)).outcome())
		require.Equal(t, "Deleted", r.listedARN())
		require.Equal(t, "1", r.topic(topicT)["SubscriptionsDeleted"])
		r.fails(absent, "GetSubscriptionAttributes", "SubscriptionArn", arn)

		require.Equal(t, badParameter, r.get(confirmLink(old)).outcome())
		require.Equal(t, arn, r.get(confirmLink(token)).Result.SubscriptionARN)
		require.Equal(t, arn, r.listedARN())
	})
}

func TestSNSSubscribeAfterUnsubscribingWithTheLink(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		old := r.subscribe(topicT, "http", r.hook)
		r.get(confirmLink(r.nextToken()))
		r.get(unsubscribeLink(old))
		arn := r.subscribe(topicT, "http", r.hook, "RawMessageDelivery", "true")
		require.NotEqual(t, old, arn)
		all := r.subscription(arn)
		require.Equal(t, "true true", all["RawMessageDelivery"]+" "+all["PendingConfirmation"])
	})
}

func TestSNSUnsubscribeAQueueWithTheLink(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		require.Equal(t, "200", r.get(unsubscribeLink(r.subscribe(topicT, "sqs", queues+"q"))).outcome())
		require.Empty(t, r.ok("ListSubscriptions").Result.Subscriptions)
	})
}

func TestSNSAuthenticateOnUnsubscribe(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		arn := r.subscribe(topicT, "http", r.hook)
		token := r.nextToken()
		r.ok("ConfirmSubscription", "TopicArn", topicT, "Token", token, "AuthenticateOnUnsubscribe", "true")
		r.get(confirmLink(token))
		require.Equal(t, "true", r.subscription(arn)["ConfirmationWasAuthenticated"], "the link does not undo the protection")
		require.Equal(t, denied, r.get(unsubscribeLink(arn)).outcome())
		r.ok("Unsubscribe", "SubscriptionArn", arn)
		require.Empty(t, r.ok("ListSubscriptions").Result.Subscriptions)
	})
}

func TestSNSOtherActionsNeedASignature(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		r.key = adminapi.Key{}
		for _, action := range []string{"Publish", "ListTopics", "DeleteTopic", "Subscribe"} {
			r.fails("403 MissingAuthenticationToken", action, "TopicArn", topicT)
		}
		r.key.ID = "unknown"
		r.fails("403 InvalidClientTokenId", "Unsubscribe", "SubscriptionArn", topicT+":"+anyUUID)
	})
}
