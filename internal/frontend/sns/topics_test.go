package sns

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestLimitsOnTopicsAndSubscriptions(t *testing.T) {
	r := newRig(t, func(l *api.Limits) { l.TopicsPerOwner, l.SubscriptionsPerTopic = 1, 1 })
	r.fails("403 TopicLimitExceeded", "CreateTopic", "Name", "u")
	r.ok("CreateTopic", "Name", "t")
	require.Equal(t, r.subscribe(topicT, "sqs", queues+"q"), r.subscribe(topicT, "sqs", queues+"q"))
	r.fails("403 SubscriptionLimitExceeded", "Subscribe", to(topicT, "https", hook)...)
}
