package cmqhttp

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/frontend"
)

func TestDryRunsChangeNothing(t *testing.T) {
	r := newRig(t)
	r.ok("CreateQueue", "queueName=dead")
	r.ok("CreateQueue", "queueName=old", `deadLetterPolicy={"deadLetterQueue":"dead","policy":0,"maxReceiveCount":3}`)
	r.ok("CreateTopic", "topicName=old")
	r.ok("CreateTopic", "topicName=empty")
	r.ok("Subscribe", "topicName=old", "subscriptionName=old", "protocol=queue", "endpoint=old", "filterTag.1=a")
	before := r.fake.Meta.Table()
	checks := map[frontend.Action][]string{
		frontend.CreateQueue:                 {"queueName=new"},
		frontend.SetQueueAttributes:          {"queueName=old", "visibilityTimeout=9"},
		frontend.UnbindDeadLetterQueue:       {"queueName=old"},
		frontend.DeleteQueue:                 {"queueName=old"},
		frontend.StartJob:                    {"queueName=dead", "jobType=redrive"},
		frontend.CreateTopic:                 {"topicName=new"},
		frontend.SetTopicAttributes:          {"topicName=old", "maxMsgSize=2000"},
		frontend.DeleteTopic:                 {"topicName=empty"},
		frontend.Subscribe:                   {"topicName=old", "subscriptionName=new", "protocol=queue", "endpoint=old"},
		frontend.SetSubscriptionAttributes:   {"topicName=old", "subscriptionName=old", "filterTag.1=b"},
		frontend.ClearSubscriptionFilterTags: {"topicName=old", "subscriptionName=old"},
		frontend.Unsubscribe:                 {"topicName=old", "subscriptionName=old"},
	}
	for action := frontend.CreateQueue; action < frontend.ActionEnd; action++ {
		answer := r.do("Check"+action.String(), checks[action]...)
		if checks[action] == nil {
			require.Contains(t, answer, "(10430)", "%s has no dry run", action)
			continue
		}
		require.Contains(t, answer, `"code":0`, action)
		require.NotRegexp(t, "queueId|topicId|subscriptionId|jobId|maxMsgSize", answer)
		require.Same(t, before, r.fake.Meta.Table(), action)
	}
	r.ok("SetQueueAttributes", checks[frontend.SetQueueAttributes]...)
	require.NotSame(t, before, r.fake.Meta.Table(), "a real change is noticed")
	require.Contains(t, r.do("CheckCreateQueue", "queueName=new", "visibilityTimeout=0"), "visibilityTimeout")
	require.Contains(t, r.ok("CheckLimits"), `"maxSubscriptions":500`)
}
