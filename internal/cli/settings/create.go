package settings

import (
	"cmp"
	"context"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/advice"
)

// HasAWSName reports whether a queue or a topic has a name that CMQ's API refuses without awsRules.
func HasAWSName(name string) bool { return !api.ValidName(name) && !api.HasFIFOSuffix(name) }

// CreateQueue creates a queue with any name that SQS allows. It sends the defaults of QueueTable, because a node of
// release 0.9.0 has lower ones.
func CreateQueue(ctx context.Context, c *client.Client, name string, s client.Settings) (id string, err error) {
	s.MaxMsgSize = cmp.Or(s.MaxMsgSize, new(api.SafeQueueMsgSize))
	s.MaxMsgHeapNum = cmp.Or(s.MaxMsgHeapNum, new(api.SafeQueueAttributes().MaxMsgHeapNum))
	if HasAWSName(name) {
		s.AWSRules = new(true)
	}
	return c.CreateQueue(ctx, name, s)
}

// CreateTopic creates a topic with the defaults of TopicTable. If the service does not allow that retention, the
// topic gets the server's default, which is the longest there.
func CreateTopic(ctx context.Context, c *client.Client, name string, s client.TopicSettings) (id string, err error) {
	s.MaxMsgSize = cmp.Or(s.MaxMsgSize, api.SafeTopicMsgSize)
	if s.MsgRetention == 0 {
		safe := s
		safe.MsgRetention = api.SafeTopicRetention
		id, err = c.CreateTopic(ctx, name, safe)
		if !advice.IsServiceError(err, api.ErrParameterRange("msgRetentionSeconds")) {
			return id, err
		}
	}
	return c.CreateTopic(ctx, name, s)
}
