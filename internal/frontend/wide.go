package frontend

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// A batch that a client marks as wide may have more than Limits.BatchEntries messages. Without the mark it is refused,
// because clients that try a larger batch rely on the refusal to send smaller ones.
//
// A request passes a rate limit as a whole, and other requests then wait in proportion to its size. So a wide send or
// publish may use at most a tenth of a second of a set's rate and of the account's quota of bytes.
const wideRequestsPerSecond = 10

// ErrTooWide refuses a wide send or publish above that share.
var ErrTooWide = api.ErrParameterBatch("msgBody").Because(
	"a wide request may use at most a tenth of a second of a rate limit or quota; send batches of 16 messages")

// WideBytes returns how many bytes of a wide request count against a quota of byteRate, which is 0 for no quota. A
// request above its share takes only that share, so that its messages can be sent again soon, and must be refused.
func WideBytes(size int, byteRate int64) int {
	if byteRate <= 0 {
		return size
	}
	return int(min(int64(size), max(1, byteRate/wideRequestsPerSecond)))
}

// ExceedsWideShare reports whether a wide request of count messages is within the limits, but above the share of
// messages that a set's rate allows.
func ExceedsWideShare(l *api.Limits, count, share int) bool {
	return count > max(l.BatchEntries, share) && count <= l.ReceiveEntries
}

// ReadDelays is ReadDelay for a batch of n messages that have one delay each.
func ReadDelays(l *api.Limits, seconds []int64, n int) ([]time.Duration, *api.Error) {
	if len(seconds) != n {
		return nil, api.ErrParameterBatch("delaySeconds")
	}
	delays := make([]time.Duration, n)
	for i := range delays {
		var refusal *api.Error
		delays[i], refusal = ReadDelay(l, seconds[i])
		if refusal != nil {
			return nil, refusal
		}
	}
	return delays, nil
}
