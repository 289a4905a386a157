package expiry

import (
	"cmp"
	"fmt"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// lowRate is the number of messages a second below which a limit deserves a notice. One producer can reach it.
const lowRate = 1000

// DedupRate returns the rate at which deduplication ids expire in a full shard, which is the highest lasting rate of
// messages with an id, and whether it is low. maxIDs 0 means the default.
func DedupRate(window time.Duration, maxIDs int) (rate string, low bool) {
	if window <= 0 {
		return "", false
	}
	perSecond := float64(cmp.Or(maxIDs, api.DefaultMaxDedupIDs)) / window.Seconds()
	if perSecond < 1 { // a window has at most 24 hours, so this is never 0
		return fmt.Sprintf("%.0f/d", perSecond*(24*time.Hour).Seconds()), true
	}
	return api.UnitPerSecond.Format(perSecond), perSecond < lowRate
}
