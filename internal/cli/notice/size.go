package notice

import "fmt"

// SmallQueue returns a notice if a subscribed queue does not accept the largest messages of its topic, or "".
func SmallQueue(queue string, queueLimit, topicLimit int) string {
	if queueLimit >= topicLimit {
		return ""
	}
	return fmt.Sprintf("the topic accepts messages of %d bytes, but queue %s accepts only %d, so larger messages cannot "+
		"be delivered. Raise the limit with: cmq queue set %[2]s --max-size 1M", topicLimit, queue, queueLimit)
}
