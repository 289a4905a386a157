package client

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"
)

// DefaultThrottleWait is how long one call waits in total for a rate quota of the account, or for a node's memory.
const DefaultThrottleWait = 30 * time.Second

// WithThrottleWait sets how long one call waits in total while the service rejects it because of a rate quota or a
// node's memory, and says when to retry. These retries do not count against WithRetries, but WithRetries(0) disables
// them too. A call returns ErrThrottled at once if the wait would end after the limit or after the deadline of its
// context. notify, unless nil, is called before each wait, possibly by several goroutines at once.
func WithThrottleWait(limit time.Duration, notify func(refusal error)) Option {
	return func(c *Client) error { c.throttleWait, c.onThrottle = limit, notify; return nil }
}

// RetryAfter returns how long the service asked the client to wait when it rejected a request with ErrThrottled. It returns 0 for
// other errors, and if the service named no time.
func RetryAfter(err error) time.Duration {
	var refused *Error
	if !errors.As(err, &refused) || !refused.Is(ErrThrottled) {
		return 0
	}
	return refused.retryAfter
}

// exceedsRate reports whether a request was rejected by a rate quota, or because other requests fill the node's memory.
// Both recover with time, unlike the quota of connections.
func exceedsRate(err error) bool {
	var refused *Error
	if RetryAfter(err) == 0 || !errors.As(err, &refused) {
		return false
	}
	return refused.Reason == reasonRateQuota || refused.Reason == reasonRequestMemory
}

// callerWaits is the key of a context value that makes a call return at once when it exceeds a rate quota, because its caller has a retry loop.
type callerWaits struct{}

func withCallerWaiting(ctx context.Context) context.Context {
	return context.WithValue(ctx, callerWaits{}, true)
}

// awaitQuota waits for the time that a rate quota's error names, and reports whether to retry. since is when the call was first
// rejected.
func (c *Client) awaitQuota(ctx context.Context, since time.Time, refusal error) bool {
	retry := time.Now().Add(RetryAfter(refusal))
	deadline, limited := ctx.Deadline()
	if c.retries <= 0 || ctx.Value(callerWaits{}) != nil || retry.Sub(since) > c.throttleWait || limited && retry.After(deadline) {
		return false
	}
	if c.onThrottle != nil {
		c.onThrottle(refusal)
	}
	return pause(ctx, 0, refusal)
}

// maxThrottleJitter bounds the random time that is added to a wait, so that clients that were refused together do not return together.
const maxThrottleJitter = 250 * time.Millisecond

// pause waits before the next attempt, and returns false if ctx ends first. If err names a wait time, it waits that long plus
// jitter. Otherwise it waits up to 50 ms, doubled with each attempt up to 3.2 s, of which half is random.
func pause(ctx context.Context, attempt int, err error) bool {
	d := 25 * time.Millisecond << min(attempt, 6)
	jitter := d
	if asked := RetryAfter(err); asked > 0 {
		d, jitter = asked, min(asked/2, maxThrottleJitter)
	}
	t := time.NewTimer(d + rand.N(jitter))
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}
