package httpcall

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/frontend"
)

// Admit completes the caller of a request whose signature is valid, and checks the quotas of its account. size is the number of bytes
// of the request. It then reserves the request's memory. The error is a *quota.Excess or frontend.ErrNoRequestMemory.
func (c *Call) Admit(size int) error {
	c.Caller.RequestID, c.Caller.Audit = c.ID, c.port.Audit
	account := c.Caller.Principal.Account()
	excess := c.Peer.markAuthenticated(&c.port.conns, account)
	switch {
	case c.Action.Settles(): // also on a connection beyond the quota, which stays among the unauthenticated connections
		excess = c.port.Quotas.TakeSettlement(account)
	case excess == nil:
		excess = c.port.Quotas.Take(account, size)
	default: // a client's pool would choose this connection again, although others are counted and idle
		c.Peer.closeAfterResponse()
	}
	if excess != nil {
		return excess
	}
	return c.reserveCopies(size)
}

// AdmitUnsigned is Admit for a request that needs no signature. The error is an *api.Error.
func (c *Call) AdmitUnsigned(size int) error {
	c.Caller.RequestID, c.Caller.Audit = c.ID, c.port.Audit
	if excess := c.port.Quotas.TakeUnsigned(c.Caller.RemoteAddr.Addr()); excess != nil {
		return excess.Refusal()
	}
	return c.reserveCopies(size)
}

// Authorize checks the permission and the quotas for the call's action on the named queue or topic, or on a subscription of the topic.
// The name is empty for an action on the whole account. A front end calls it once for each request.
func (c *Call) Authorize(b *frontend.Backend, name, subscription string) (frontend.Target, error) {
	target, denied := b.Authorize(&c.Caller, c.Action, name, subscription)
	if denied != nil {
		return target, denied
	}
	c.target = target
	if name != "" && !c.Action.Settles() {
		if e := c.port.Quotas.TakeForQueue(c.Caller.Principal.Account(), name); e != nil {
			return target, e
		}
	}
	if c.Action.Sends() {
		if full := c.port.Quotas.CheckBacklog(target.Account()); full != nil {
			return target, full
		}
	}
	return target, nil
}

// RecordRefusal passes the refusal of the call, or of one of its entries, to b.RecordRefusal.
func (c *Call) RecordRefusal(b *frontend.Backend, err error) {
	b.RecordRefusal(c.Action, &c.Caller, c.target, err)
}

// Advise passes the refusal of the call, or of one of its entries, to b.Advise.
func (c *Call) Advise(b *frontend.Backend, refusal *api.Error) *api.Error {
	return b.Advise(c.target, refusal)
}

// LogRefusal passes the refusal of a send to b.LogRefusal. name is the queue or topic as the request has it.
func (c *Call) LogRefusal(b *frontend.Backend, name, reason, text string) {
	b.LogRefusal(&c.Caller, frontend.RefusedSend{Action: c.Action, To: c.target, Name: name, Reason: reason, Text: text})
}

// DelayRefusal makes the request fail with refusal after the given time, and returns ErrStarted. It is for requests that exceed a
// quota: a client that retried at once would gain nothing and keep the server busy. The request waits in the same way as a long poll,
// at the same low cost.
func (c *Call) DelayRefusal(delay time.Duration, refusal error) error {
	c.waitLong(delay + pollGrace)
	h := &delayedRefusal{done: func() { c.complete(nil, refusal) }}
	h.timer = c.port.Clock.AfterFunc(delay, h.done)
	c.pending = h
	return ErrStarted
}

// delayedRefusal is a refusal that a timer delivers.
type delayedRefusal struct {
	timer clock.Timer
	done  func()
}

// Cancel implements api.Pending.
func (h *delayedRefusal) Cancel() {
	if h.timer.Stop() {
		h.done()
	}
}
