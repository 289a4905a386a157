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
