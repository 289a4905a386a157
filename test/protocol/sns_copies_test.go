package protocol

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestEachCopyOfAPublishHasItsOwnMessageID(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		r.createQueue("dead")
		for queue, raw := range map[string]string{"a": "true", "b": "true", "c": "false"} {
			r.createQueue(queue)
			r.sqs.set(queue, "RedrivePolicy", redriveTo("dead", 1))
			r.subscribe(topicT, "sqs", queues+queue, "RawMessageDelivery", raw)
		}
		cmq := r.cmq()
		r.ok("Publish", "TopicArn", topicT, "Message", "from SNS")
		cmq.ok("PublishMessage", "topicName=t", "msgBody=from CMQ")
		var ids []string
		for _, queue := range []string{"a", "b", "c"} {
			for _, m := range r.receive(queue, 2) {
				require.Regexp(t, "^"+uuid+"$", m.MessageID)
				require.NotContains(t, ids, m.MessageID)
				ids = append(ids, m.MessageID)
			}
		}
		r.advance(35 * time.Second)
		r.sqs.requireCounts("dead", "6 0 0")

		peeked := cmq.do("PeekMessage", "queueName=dead", "msgId="+strings.ToUpper(ids[2]))
		require.Equal(t, 1, strings.Count(peeked, "msgUuid"), peeked)
		require.Contains(t, peeked, ids[2])
		cmq.ok("StartJob", "queueName=dead", "jobType=delete", "msgId="+ids[0])
		r.advance(2 * time.Second)
		cmq.ok("ResendMessage", "queueName=dead", "msgId="+ids[1])
		r.sqs.requireCounts("a", "1 0 0")
		for i, want := range map[int]string{0: "a dead", 1: "a dead", 2: "b dead", 3: "b dead", 5: "c dead"} {
			var trace struct {
				Complete  bool
				EventList []struct{ Event, QueueName string }
				StateList []struct{ QueueName, State string }
			}
			require.NoError(t, json.Unmarshal([]byte(cmq.do("TraceMessage", "msgId="+ids[i])), &trace))
			var arrivals []string
			for _, e := range trace.EventList[1:] {
				require.NotEqual(t, "published", e.Event)
				require.False(t, e.Event == "deleted" && i > 1, "the delete of another copy is in the trace of copy %d", i)
				if e.Event == "arrived" {
					arrivals = append(arrivals, e.QueueName)
				}
			}
			require.Equal(t, "published", trace.EventList[0].Event)
			require.Equal(t, want, strings.Join(arrivals, " "))
			require.True(t, trace.Complete)
			require.Len(t, trace.StateList, 1)
		}
		var left []string
		for _, m := range r.receive("dead", 4) {
			left = append(left, m.MessageID)
		}
		require.ElementsMatch(t, ids[2:], left, "dead letters keep their ids, and an id selects one copy")
	})
}

func TestDeadLettersOfSubscriptionsKeepTheDeduplicationID(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		topic := r.ok("CreateTopic", named("f.fifo", "FifoTopic", "true")...).Result.TopicARN
		r.createQueue("dead.fifo")
		for _, missing := range []string{"a.fifo", "b.fifo"} {
			r.subscribe(topic, "sqs", queues+missing, "RawMessageDelivery", "true", "RedrivePolicy", `{"deadLetterTargetArn":"`+queues+`dead.fifo"}`)
		}
		r.ok("Publish", "TopicArn", topic, "Message", "m", "MessageGroupId", "g", "MessageDeduplicationId", "mine")
		r.sqs.requireCounts("dead.fifo", "2 0 0")
		r.ok("Unsubscribe", "SubscriptionArn", r.ok("ListSubscriptions").Result.Subscriptions[0].ARN)
		dead := r.receive("dead.fifo", 2)
		require.NotEqual(t, dead[0].MessageID, dead[1].MessageID)
		for _, m := range dead {
			require.Equal(t, "mine", m.Attributes["MessageDeduplicationId"])
		}
	})
}

func TestQueueDelayAppliesToEveryFormat(t *testing.T) {
	withSNS(t, func(t *testing.T, r *snsRig) {
		fifo := r.ok("CreateTopic", named("f.fifo", "FifoTopic", "true", "ContentBasedDeduplication", "true")...).Result.TopicARN
		for _, queue := range []string{"raw", "wrapped", "f.fifo", "native"} {
			r.createQueue(queue)
			r.sqs.set(queue, "DelaySeconds", "60")
		}
		r.subscribe(topicT, "sqs", queues+"raw", "RawMessageDelivery", "true")
		r.subscribe(topicT, "sqs", queues+"wrapped")
		r.subscribe(fifo, "sqs", queues+"f.fifo", "RawMessageDelivery", "true")
		r.cmq().ok("Subscribe", "topicName=t", "subscriptionName=native", "protocol=queue", "endpoint=native", "notifyContentFormat=SIMPLIFIED")
		r.ok("Publish", "TopicArn", topicT, "Message", "1")
		r.ok("Publish", "TopicArn", topicT, "Message", "2", "MessageGroupId", "g")
		for _, body := range []string{"1", "2"} {
			r.ok("Publish", "TopicArn", fifo, "Message", body, "MessageGroupId", "g")
		}
		for _, queue := range []string{"raw", "wrapped", "f.fifo", "native"} {
			r.sqs.requireCounts(queue, "0 0 2")
		}
		r.advance(62 * time.Second)
		r.receive("raw", 2)
		r.receive("wrapped", 2)
		require.Equal(t, "1 2", bodies(r.receive("f.fifo", 2)))
	})
}
