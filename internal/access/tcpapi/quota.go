package tcpapi

import (
	"time"

	"github.com/opencmq/cmq/internal/quota"
)

// countFor counts the connection for an account, if that may have one more.
func (c *conn) countFor(account string) *quota.Excess {
	if c.account == account {
		return nil
	}
	if e := c.door.config.Quotas.Connect(account); e != nil {
		return e
	}
	c.discount()
	c.account = account
	return nil
}

// discount is the end of countFor.
func (c *conn) discount() {
	if c.account != "" {
		c.door.config.Quotas.Disconnect(c.account)
		c.account = ""
	}
}

// wait lets the reader wait, unless the connection ends. So a request that exceeds a quota is refused late: a client that repeats it at
// once would get no more by that, but keep the server busy.
func (c *conn) wait(d time.Duration) {
	c.startJoined()
	c.mu.Lock()
	defer c.mu.Unlock()
	over := false
	timer := c.door.config.Clock.AfterFunc(d, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		over = true
		c.room.Signal()
	})
	defer timer.Stop()
	for !over && !c.closed && !c.draining.Load() {
		c.room.Wait()
	}
}
