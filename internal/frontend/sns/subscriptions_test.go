package sns

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSubscribeChecksTheEndpoint(t *testing.T) {
	r := newRig(t)
	r.createQueue("q.fifo")
	fifo := r.ok("CreateTopic", named("t.fifo", "FifoTopic", "true")...).Result.TopicARN
	for _, c := range [][2]string{
		{"", hook}, {"ftp", hook}, {"sqs", ""}, {"sqs", "q"}, {"sqs", r.base + "/000000000001/q"}, {"sqs", "arn:aws:sqs:eu-west-1:000000000002:q"}, {"sqs", queues + "Q"},
		{"sqs", queues + "q.fifo"}, {"http", hook}, {"https", "example.com"}, {"email", "nobody"},
	} {
		r.fails(badParameter, "Subscribe", to(topicT, c[0], c[1])...)
	}
	for protocol, reason := range map[string]string{"lambda": "Lambda", "firehose": "Firehose", "application": "mobile push"} {
		require.Contains(t, r.fails(badParameter, "Subscribe", to(topicT, protocol, "+15555550100")...), reason)
	}
	r.fails(denied, "Subscribe", to(topicT, "http", "http://db.internal/")...)
	r.fails(badParameter, "Subscribe", to(fifo, "https", hook)...)
	r.fails(badParameter, "Subscribe", to(fifo, "sqs", queues+"q.fifo", "RedrivePolicy", `{"deadLetterTargetArn":"`+queues+`q"}`)...)
	require.Empty(t, r.ok("ListSubscriptions").Result.Subscriptions)

	r.subscribe(fifo, "sqs", queues+"q.fifo")
	r.subscribe(fifo, "sqs", queues+"q")
	r.subscribe(topicT, "sqs", queues+"0-created-later")
	r.subscribe(topicT, "sms", "+15555550100") // only the delivery needs a gateway
}

func TestSubscribeCanBeRepeatedAfterItsAddressWasBlocked(t *testing.T) {
	r := newRig(t)
	arn := r.subscribe(topicT, "https", hook)
	r.blocked.Store(true)
	require.Equal(t, arn, r.subscribe(topicT, "https", hook))
	r.fails(denied, "Subscribe", to(topicT, "https", hook+"/other")...)
}
