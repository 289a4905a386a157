package link

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/flow"
)

// call is an outgoing call. The goroutine that removes it from Link.calls or Link.waiting must complete it.
type call struct {
	l *Link
	message
	channelID channelID
	expiresAt time.Time // on this node's clock; zero: never
	done      func([]byte, error)
	late      func([]byte)

	// Guarded by Link.mu:
	session   *session // nil: not sent yet
	cancelled bool     // done has been called
}

// Start calls a service at any node of the other site; see api.Pending for the rules on done. api.ErrSiteDown and api.ErrBusy mean
// that the call was not delivered, and api.ErrUnknownOutcome that it may have been. The link takes ownership of the payload. late is
// optional, and receives the response to a call that was cancelled. A call that arrives after expires fails with api.ErrExpired; zero
// means never.
func (l *Link) Start(s Service, payload []byte, expires time.Time, done func([]byte, error), late func([]byte)) api.Pending {
	return l.start(&call{service: s, body: payload, channelID: s.channelID(), expiresAt: expires, done: done, late: late})
}

// Replicate is Start for the Replication service. Requests of the same mode arrive in order, unless one fails.
func (l *Link) Replicate(mode api.LinkMode, batches []byte, done func([]byte, error)) {
	l.start(&call{service: Replication, body: batches, channelID: replicationChannels[mode], done: done})
}

func (l *Link) start(c *call) api.Pending {
	c.l, c.kind = l, kindCall
	c.single = l.sendsOnce(c.channelID)
	if err := l.submit(c); err != nil {
		c.done(nil, err)
		return api.Answered{}
	}
	return c
}

// callFirst calls the Pairs service through a session that is not in use yet.
func (l *Link) callFirst(ctx context.Context, s *session, payload []byte) ([]byte, error) {
	answers := make(chan func() ([]byte, error), 1)
	c := &call{l: l, kind: kindCall, service: Pairs, body: payload, channelID: Pairs.channelID(), session: s}
	c.done = func(answer []byte, err error) { answers <- func() ([]byte, error) { return answer, err } }
	l.mu.Lock()
	l.lastID++
	c.id, l.calls[l.lastID] = l.lastID, c
	s.channels[c.channelID].send(c.message) // fails only if the session has ended, which also ends ctx
	l.mu.Unlock()
	select {
	case outcome := <-answers:
		return outcome()
	case <-ctx.Done():
		l.failSent(func(other *call) bool { return other == c })
		return nil, context.Cause(ctx)
	}
}

// submit sends a call, or queues it while this node changes to another session.
func (l *Link) submit(c *call) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case len(c.body) > maxMessage:
		return fmt.Errorf("a request of %d bytes exceeds the maximum message size of the site link", len(c.body))
	case !l.Up():
		return api.ErrSiteDown
	case l.current != nil && l.current.channels[c.channelID].full():
		return fmt.Errorf("%w: %w", api.ErrBusy, flow.ErrSaturated)
	}
	l.lastID++
	c.id = l.lastID
	l.sendLocked(c)
	return nil
}

func (l *Link) sendLocked(c *call) {
	if l.current != nil {
		c.expires, c.expiring = l.current.peerClock.Translate(c.expiresAt)
	}
	if l.current == nil || !l.current.channels[c.channelID].send(c.message) {
		l.waiting = append(l.waiting, c)
		return
	}
	l.current.backlogs[c.channelID].unmarked += len(c.body)
	c.session, c.body, l.calls[c.id] = l.current, nil, c
}

// Cancel implements api.Pending.
func (c *call) Cancel() {
	l := c.l
	l.mu.Lock()
	open := !c.cancelled && l.calls[c.id] == c
	if open {
		c.cancelled = true
		b := c.session.channels[c.channelID]
		_, withdrawn := b.withdraw(kindCall, c.id)
		if withdrawn {
			delete(l.calls, c.id)
		} else {
			b.send(message{kind: kindCancel, id: c.id})
		}
	} else if i := slices.Index(l.waiting, c); i >= 0 {
		l.waiting, open = slices.Delete(l.waiting, i, i+1), true
	}
	l.mu.Unlock()
	if open {
		c.done(nil, context.Canceled)
	}
}

// complete handles the response to a call.
func (l *Link) complete(m message) {
	l.mu.Lock()
	c := l.calls[m.id]
	delete(l.calls, m.id)
	l.mu.Unlock()
	switch {
	case c == nil:
	case !c.cancelled:
		c.done(m.outcome())
	case c.late != nil && m.kind == kindAnswer:
		c.late(m.body)
	}
}

// failSent fails the chosen calls among those already sent, with api.ErrUnknownOutcome.
func (l *Link) failSent(choose func(*call) bool) {
	var lost []*call
	l.mu.Lock()
	for id, c := range l.calls {
		if choose(c) {
			lost = append(lost, c)
			delete(l.calls, id)
		}
	}
	l.mu.Unlock()
	for _, c := range lost {
		if !c.cancelled {
			c.done(nil, api.ErrUnknownOutcome)
		}
	}
}

// failWaiting fails the calls that have not been sent, if the link is down.
func (l *Link) failWaiting() {
	var lost []*call
	l.mu.Lock()
	if !l.Up() {
		lost, l.waiting = l.waiting, nil
	}
	l.mu.Unlock()
	for _, c := range lost {
		c.done(nil, api.ErrSiteDown)
	}
}
