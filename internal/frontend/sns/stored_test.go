package sns

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestStoredSettingsOfTopics(t *testing.T) {
	r := newRig(t)
	const delivery = `{"http": {"defaultHealthyRetryPolicy": {"numRetries": 1, "minDelayTarget": 5, "maxDelayTarget": 6}, "disableSubscriptionOverrides": true}}`
	r.ok("SetTopicAttributes", setting(topicT, "SignatureVersion", "2")...)
	r.ok("SetTopicAttributes", setting(topicT, "DeliveryPolicy", delivery)...)
	stored := r.fake.KnownTopic("1", "t")
	require.True(t, stored.SNS.SignWithSHA256)
	require.Equal(t, api.TopicDeliveryPolicy{
		Default: api.DeliveryPolicy{Retry: api.RetryPolicy{Retries: 1, MinDelay: 5 * time.Second, MaxDelay: 6 * time.Second}}, DisableOverrides: true,
	}, stored.SNS.Delivery)
	r.ok("SetTopicAttributes", setting(topicT, "DeliveryPolicy", "")...)
	require.Zero(t, r.fake.KnownTopic("1", "t").SNS.Delivery)

	arn := r.ok("CreateTopic", named("t.fifo", "FifoTopic", "True")...).Result.TopicARN
	r.ok("SetTopicAttributes", setting(arn, "ContentBasedDeduplication", "true")...)
	r.ok("SetTopicAttributes", setting(arn, "FifoThroughputScope", "MessageGroup")...)
	require.Equal(t, api.TopicGroups{FIFO: true, DedupByContent: true, DedupPerGroup: true}, r.fake.KnownTopic("1", "t.fifo").Groups)
}

func TestStoredSettingsOfSubscriptions(t *testing.T) {
	r := newRig(t)
	r.createQueue("dead")
	arn := r.subscribe(topicT, "sqs", queues+"q")
	require.Equal(t, r.base, r.stored("sqs", queues+"q").SNS.BaseURL)
	r.ok("SetSubscriptionAttributes", setting(arn, "RedrivePolicy", `{"deadLetterTargetArn": "`+queues+`dead"}`)...)
	require.Equal(t, "dead", r.stored("sqs", queues+"q").Push.DeadLetterName)

	for protocol, format := range map[string]api.Format{"email": api.FormatSNSRaw, "email-json": api.FormatSNS} {
		r.subscribe(topicT, protocol, "a@example.com", "RawMessageDelivery", "false")
		require.Equal(t, format, r.stored(protocol, "a@example.com").Format)
	}

	const policy = `{"healthyRetryPolicy":{"minDelayTarget":1,"maxDelayTarget":60,"numRetries":50,"numNoDelayRetries":3,"numMinDelayRetries":2,
		"numMaxDelayRetries":35,"backoffFunction":"exponential"},"sicklyRetryPolicy":null,"throttlePolicy":{"maxReceivesPerSecond":10},
		"requestPolicy":{"headerContentType":"application/json"},"guaranteed":false}`
	r.subscribe(topicT, "https", hook, "DeliveryPolicy", policy)
	require.Equal(t, api.DeliveryPolicy{Rate: 10, ContentType: "application/json", Retry: api.RetryPolicy{
		Retries: 50, NoDelayRetries: 3, MinDelayRetries: 2, MaxDelayRetries: 35, MinDelay: time.Second, MaxDelay: time.Minute, Curve: api.ExponentialBackoff,
	}}, r.stored("https", hook).SNS.Delivery)
}
