package api

import "time"

// CMQ's API has the published defaults, which can lose messages: a queue is too small for a notification of SNS, and a
// topic's retention is shorter than a weekend. The commands, the console and SNS create resources with these values.
const (
	SafeQueueMsgSize   = 1 << 20            // as in SQS
	SafeTopicMsgSize   = 256 << 10          // as in SNS
	SafeTopicRetention = 4 * 24 * time.Hour // as for a queue
)

// SafeQueueAttributes returns the attributes of a queue that a command or the console creates.
func SafeQueueAttributes() QueueAttributes {
	a := DefaultQueueAttributes()
	a.MaxMsgSize = SafeQueueMsgSize
	a.MaxMsgHeapNum = DefaultLimits().MaxMsgHeapNum.Max
	return a
}
