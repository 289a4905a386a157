package notice

import "fmt"

// SmallQueue returns a notice if a subscription in a format of SNS cannot deliver the largest messages of its topic to
// its queue, or "". The other formats ignore the queue's limit.
func SmallQueue(queue string, queueLimit, topicLimit int) string {
	if queueLimit >= topicLimit {
		return ""
	}
	return fmt.Sprintf("the topic accepts messages of %d bytes, but queue %s accepts only %d, so larger messages "+
		"cannot be delivered in the formats sns and sns-raw. Raise the limit with: cmq queue set %[2]s --max-size 1M",
		topicLimit, queue, queueLimit)
}
