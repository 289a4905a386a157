package cmqtcp

import (
	"time"

	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/iam/quota"
)

// countForAccount counts the connection against the account's connection quota, or fails if the quota is reached.
func (c *conn) countForAccount(account string) *quota.Excess {
	if c.account == account {
		return nil
	}
	if e := c.server.config.Quotas.Connect(account); e != nil {
		return e
	}
	c.uncount()
	c.account = account
	return nil
}

// uncount undoes countForAccount.
func (c *conn) uncount() {
	if c.account != "" {
		c.server.config.Quotas.Disconnect(c.account)
		c.account = ""
	}
}

// takeQuota counts the current frame against the quotas of the account.
func (c *conn) takeQuota() *quota.Excess {
	quotas, account := c.server.config.Quotas, c.caller.Principal.Account()
	switch c.envelope.cmd {
	case cmdDelete, cmdBatchDelete, cmdChangeVisibility, cmdDeadLetter, cmdConfirm, cmdStopWaiting:
		return quotas.TakeSettlement(account)
	}
	return quotas.Take(account, c.bytesToCount(account))
}

// recordExcess records that a quota refuses the current frame, if that is a send.
func (c *conn) recordExcess(excess *quota.Excess) {
	switch c.envelope.cmd {
	case cmdSend, cmdBatchSend, cmdPublish, cmdBatchPublish:
		c.server.config.Backend.RecordRefusal(frontend.SendMessage, c.caller, frontend.Target{}, excess.Refusal())
	}
}

// respondLater delays the refusal of a request that exceeds a quota, so that a client which retries at once does not keep the server
// busy. The reader continues meanwhile, because deletes on the same connection must not wait behind refused sends. maxCalls limits
// the number of delayed refusals.
func (c *conn) respondLater(h head, delay time.Duration) {
	r := c.newRequest(0)
	if !c.begin(r) {
		return
	}
	c.server.config.Clock.AfterFunc(delay, func() {
		if r.end() {
			c.respond(h)
			r.answered()
		}
	})
}

// wait pauses the reader, unless the connection ends. It slows down a client whose one-way requests exceed a quota.
func (c *conn) wait(d time.Duration) {
	c.startJoined()
	c.mu.Lock()
	defer c.mu.Unlock()
	over := false
	timer := c.server.config.Clock.AfterFunc(d, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		over = true
		c.changed.Signal()
	})
	defer timer.Stop()
	for !over && !c.closed && !c.draining.Load() {
		c.changed.Wait()
	}
}
