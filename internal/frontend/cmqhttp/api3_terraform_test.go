package cmqhttp

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// requireEmptyPlan checks that the only entry of the list in a response has the given Name=value pairs. The Terraform
// provider keeps its own value for a null field, so a null field is no difference.
func requireEmptyPlan(t *testing.T, response api3Object, list, configured string) {
	t.Helper()
	require.Len(t, response[list], 1)
	described := response[list].([]any)[0].(api3Object)
	for name, values := range fields(strings.Fields(configured)...) {
		if described[name] != nil {
			require.Equal(t, values[0], fmt.Sprint(described[name]), name)
		}
	}
}

// The provider creates a topic with all its fields, which have Tencent's defaults, and updates the changed ones.
func TestApi3TerraformPlanOfATopicIsEmpty(t *testing.T) {
	const describe = "RequestClient=Terraform-latest TopicName=t"
	for _, filter := range []string{"FilterType=1", "FilterType=2"} {
		c := newTDMQClient(t)
		created := "TopicName=t MaxMsgSize=65536 MsgRetentionSeconds=86400 Trace=true " + filter
		c.must("CreateCmqTopic", created)
		requireEmptyPlan(t, c.must("DescribeCmqTopics", describe), "TopicList", created)

		const changed = "TopicName=t MaxMsgSize=1024 MsgRetentionSeconds=60 Trace=false"
		c.must("ModifyCmqTopicAttribute", changed)
		requireEmptyPlan(t, c.must("DescribeCmqTopics", describe), "TopicList", changed+" "+filter)
	}
}

// The provider always sends a strategy and a format, also for a queue, where they have no effect.
func TestApi3TerraformPlanOfASubscriptionIsEmpty(t *testing.T) {
	const name = "TopicName=t SubscriptionName=s "
	for _, target := range []string{"Protocol=queue Endpoint=q", "Protocol=http Endpoint=http://127.0.0.1:1/hook"} {
		c := newTDMQClient(t)
		c.must("CreateCmqQueue", "QueueName=q")
		c.must("CreateCmqTopic", "TopicName=t")
		action, given := "CreateCmqSubscribe", target
		for _, settings := range []string{
			" NotifyStrategy=EXPONENTIAL_DECAY_RETRY NotifyContentFormat=JSON",
			" NotifyStrategy=BACKOFF_RETRY NotifyContentFormat=SIMPLIFIED",
			" NotifyStrategy=EXPONENTIAL_DECAY_RETRY NotifyContentFormat=JSON",
		} {
			c.must(action, name+given+settings)
			described := c.must("DescribeCmqSubscriptionDetail", name+"RequestClient=Terraform-latest")
			requireEmptyPlan(t, described, "SubscriptionSet", name+target+settings)
			action, given = "ModifyCmqSubscriptionAttribute", ""
		}
	}
}
