// Package retry computes when a failed delivery is retried. The result depends only on the strategy or policy, the number of attempts
// and the durations that the caller supplies. Package scheduler is the caller.
package retry

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// The values of the original CMQ service, see docs/guides/push.md.
const (
	// Day is how long a message is retried at most.
	Day = 86400 * time.Second

	minBackoff = 19 * time.Second
	maxBackoff = 29 * time.Second

	exponentialDoubles = 9 // the interval doubles this many times, up to 512 s
)

// Interval returns the time between attempt number n, counted from 1, and the next attempt. For BackoffRetry, random, which is in
// [0, 1), selects a value between 19 and 29 s.
func Interval(s api.Strategy, n int, random float64) time.Duration {
	if s == api.BackoffRetry {
		return minBackoff + time.Duration(random*float64(maxBackoff-minBackoff))
	}
	return time.Second << min(max(n, 1)-1, exponentialDoubles)
}

// Failure describes a failed attempt.
type Failure struct {
	Strategy api.Strategy
	Policy   api.RetryPolicy // replaces the strategy, unless it is zero
	Attempt  int             // the attempt's number, from 1
	Age      time.Duration   // time from the start of the Day, usually the publishing, until the failure
	Margin   time.Duration   // the last retry starts at least this long before the end of the Day
	Took     time.Duration   // duration of the attempt
	After    time.Duration   // the delay that the endpoint requested before a retry; 0: none
	Random   float64         // in [0, 1)
}

// Next returns how long to wait before the next attempt. It returns false if the strategy has no attempts left, or if the wait would
// be longer than TimeLeft. A delay requested by the endpoint can only lengthen the wait, and at most to TimeLeft.
//
// The intervals of BackoffRetry start when an attempt has failed. Those of ExponentialRetry start when the attempt began, because
// its 176 retries fill the whole day. Otherwise an endpoint that times out after 15 s each time would not get all of them. The wait
// of a strategy is always at least one second. The delays of a Policy start when an attempt has failed, and can be 0.
func (f *Failure) Next() (time.Duration, bool) {
	wait, again := f.scheduled()
	left := f.TimeLeft()
	if !again || wait > left {
		return 0, false
	}
	return max(wait, min(f.After, left)), true
}

// TimeLeft returns the longest wait after which a retry may still start.
func (f *Failure) TimeLeft() time.Duration { return Day - f.Margin - f.Age }

// HasAttemptsLeft reports whether the policy or the strategy allows another attempt, regardless of the message's age.
func (f *Failure) HasAttemptsLeft() bool {
	_, again := f.scheduled()
	return again
}

// scheduled returns the wait that the policy or the strategy prescribes, and whether it has a retry left.
func (f *Failure) scheduled() (wait time.Duration, again bool) {
	if f.Policy != (api.RetryPolicy{}) {
		return policyDelay(&f.Policy, f.Attempt), f.Attempt <= f.Policy.Retries
	}
	wait = Interval(f.Strategy, f.Attempt, f.Random)
	if f.Strategy != api.BackoffRetry {
		wait = max(wait-f.Took, time.Second)
	}
	return wait, f.Attempt < f.Strategy.MaxAttempts()
}
