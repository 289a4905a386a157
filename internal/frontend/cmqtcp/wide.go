package cmqtcp

import "github.com/opencmq/cmq/internal/api"

// A batch send or publish with the field wide may have more than Limits.BatchEntries messages. Without that field it is
// refused, because clients that try a larger batch rely on the refusal to send smaller ones.
//
// A request passes a rate limit as a whole, and other requests then wait in proportion to its size. So a wide request
// may use at most a tenth of a second of a set's rate (Config.MaxJoined) and of the account's quota of bytes.
const wideRequestsPerSecond = 10

var errTooWide = api.ErrParameterBatch("msgBody").Because(
	"a wide request may use at most a tenth of a second of a rate limit or quota; send batches of 16 messages")

// isWide reports whether the current frame is a wide request.
func (c *conn) isWide() bool {
	e := &c.envelope
	return e.wide && (e.cmd == cmdBatchSend || e.cmd == cmdBatchPublish)
}

// bytesToCount returns how many bytes the current frame takes from the account's quota. A wide request above its share
// takes only that share, so that its messages can be sent again soon. checkWidth then refuses it.
func (c *conn) bytesToCount(account string) int {
	size := len(c.envelope.frame)
	if !c.isWide() {
		return size
	}
	rate := c.server.config.Quotas.ByteRate(account)
	share := max(1, rate/wideRequestsPerSecond)
	if rate <= 0 || int64(size) <= share {
		return size
	}
	c.envelope.exceedsShare = true
	return int(share)
}

// checkWidth returns the maximum number of messages of the current frame, which has count messages. It refuses a wide
// request that is too large for a rate limit or quota.
func (c *conn) checkWidth(count int, prepared bool) (maxEntries int, refused *api.Error) {
	config := &c.server.config
	limits := &config.Limits
	exceedsRate := count > max(limits.BatchEntries, config.MaxJoined) && count <= limits.ReceiveEntries
	switch {
	case c.envelope.exceedsShare:
		return 0, errTooWide
	case !c.isWide(), prepared: // prepared messages keep the published limit
		return limits.BatchEntries, nil
	case exceedsRate:
		return 0, errTooWide
	}
	return limits.ReceiveEntries, nil
}
