package notice

import (
	"fmt"
	"time"

	"github.com/opencmq/cmq/internal/cli/output"
	"github.com/opencmq/cmq/internal/ops/expiry"
)

// LowRate returns a notice if a queue's deduplication settings allow only a low rate of sends.
func LowRate(queue string, window time.Duration, maxIDs int) []string {
	rate, low := expiry.DedupRate(window, maxIDs)
	if !low {
		return nil
	}
	return []string{fmt.Sprintf("with a deduplication window of %s, each shard of queue %s accepts deduplicated "+
		"messages at %s on average, and refuses more. For a higher rate, shorten --dedup-window or raise --max-dedup-ids",
		output.Duration(window), queue, rate)}
}

// LowRateOfTopic is LowRate for a topic's window, which is nil if it does not change.
func LowRateOfTopic(topic string, window *time.Duration) []string {
	if window == nil {
		return nil
	}
	rate, low := expiry.DedupRate(*window, 0)
	if !low {
		return nil
	}
	return []string{fmt.Sprintf("with a deduplication window of %s, topic %s accepts messages with deduplication "+
		"ids at %s on average, and refuses more. For a higher rate, shorten --dedup-window",
		output.Duration(*window), topic, rate)}
}
