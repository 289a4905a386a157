package cmqtcp

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// isWide reports whether the current frame is a wide request; see frontend.ErrTooWide.
func (c *conn) isWide() bool {
	e := &c.envelope
	return e.wide && (e.cmd == cmdBatchSend || e.cmd == cmdBatchPublish)
}

// bytesToCount returns how many bytes the current frame takes from the account's quota. checkWidth refuses a wide
// request that is counted only in part.
func (c *conn) bytesToCount(account string) int {
	size := len(c.envelope.frame)
	if !c.isWide() {
		return size
	}
	counted := frontend.WideBytes(size, c.server.config.Quotas.ByteRate(account))
	c.envelope.exceedsShare = counted < size
	return counted
}

// checkWidth returns the maximum number of messages of the current frame, which has count messages. It refuses a wide
// request that is too large for a rate limit or quota.
func (c *conn) checkWidth(count int) (maxEntries int, refused *api.Error) {
	config := &c.server.config
	limits := &config.Limits
	switch {
	case c.envelope.exceedsShare:
		return 0, frontend.ErrTooWide
	case !c.isWide():
		return limits.BatchEntries, nil
	case frontend.ExceedsWideShare(limits, count, config.MaxJoined):
		return 0, frontend.ErrTooWide
	}
	return limits.ReceiveEntries, nil
}
