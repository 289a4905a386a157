package server

import (
	"math"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// Every change adds a record to the replicated audit log, with values that grow with the request. A token bucket for each account limits
// how fast its administrators can fill the log through one node.
const (
	maxChangeBurst = 1_000
	changeInterval = 10 * time.Second // one more change is allowed after this time
	bytesPerChange = 1 << 10          // a request counts once more for each of these in its body
)

// changeLimiter limits the changes of account administrators.
type changeLimiter struct {
	mu     sync.Mutex
	fullAt map[string]time.Time // by account: when its bucket is full again
}

// take counts a request with a body of the given size, or returns an error if the account has to wait.
func (l *changeLimiter) take(account string, bytes int, now time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	used := max(0, l.fullAt[account].Sub(now)) + time.Duration(1+bytes/bytesPerChange)*changeInterval
	if wait := used - maxChangeBurst*changeInterval; wait > 0 {
		refusal := adminapi.Wrap(adminapi.CodeThrottled, api.Errorf("the account's administrators have made too many changes: the limit is %d at once and then %d a minute, "+
			"and each KiB of a request counts as one more change; retry in %d seconds, or ask an operator to make the change",
			maxChangeBurst, int(time.Minute/changeInterval), int(math.Ceil(wait.Seconds()))))
		refusal.Details.RetryAfter = wait
		return refusal
	}
	if l.fullAt == nil {
		l.fullAt = map[string]time.Time{}
	}
	l.fullAt[account] = now.Add(used)
	return nil
}
