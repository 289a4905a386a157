package link

import (
	"context"
	"crypto/tls"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/flow"
)

const (
	// maxUnauthenticated limits the connections that have not completed the TLS handshake. It allows 32 nodes to connect at once.
	maxUnauthenticated = 512
	// rejectLogInterval is the minimum time between two log lines about rejected connections.
	rejectLogInterval = 10 * time.Second
)

// Serve starts accepting connections from the other site.
func (l *Link) Serve() {
	if l.cfg.Listener != nil {
		l.wg.Go(l.accept)
	}
}

func (l *Link) accept() {
	unauthenticated := make(chan struct{}, maxUnauthenticated)
	for {
		raw, err := l.cfg.Listener.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil: // for example too many open files
			l.cfg.Logger.Warn("cannot accept a connection on site.addr", "error", err)
			sleep(context.Background(), maxBackoff)
			continue
		}
		select {
		case unauthenticated <- struct{}{}:
			l.wg.Go(func() { l.admit(raw, sync.OnceFunc(func() { <-unauthenticated })) })
		default:
			raw.Close()
		}
	}
}

// admit serves a connection. It calls authenticated when the handshake has succeeded or the connection has ended.
func (l *Link) admit(raw net.Conn, authenticated func()) {
	defer authenticated()
	defer raw.Close()
	l.mu.Lock()
	p := l.pairing
	l.mu.Unlock()
	if p == nil {
		rejectUnpaired(raw)
		return
	}
	conn := tls.Server(countingConn{raw, l}, p.keys)
	ctx, cancel := context.WithTimeout(p.ctx, readTimeout)
	defer cancel()
	if err := conn.HandshakeContext(ctx); err != nil {
		l.logRejected(raw, err)
		return
	}
	authenticated()
	if p.Other == 0 {
		l.serveJoin(conn)
		return
	}
	h, err := readHello(deadlineReader{conn})
	if err != nil {
		return
	}
	c := l.callerOf(p, h, raw.RemoteAddr().String())
	if c == nil {
		return
	}
	if h.first() {
		if _, err := conn.Write([]byte{byte(l.healthKind())}); err != nil {
			c.end(err)
		}
	}
	c.run(conn, h)
}

// rejectUnpaired answers the handshake with a random key. This lets a site whose peer has unlinked tell that case from a network
// failure.
func rejectUnpaired(raw net.Conn) {
	ctx, cancel := context.WithTimeout(context.Background(), suspectAfter)
	defer cancel()
	_ = tls.Server(raw, Keys(NewSecret(), 0, 0)).HandshakeContext(ctx) // always fails
}

func (l *Link) logRejected(raw net.Conn, err error) {
	if last := l.lastRejectLog.Load(); (last == 0 || l.since(&l.lastRejectLog) > rejectLogInterval) && l.lastRejectLog.CompareAndSwap(last, l.now()) {
		l.cfg.Logger.Info("an incoming connection on site.addr failed during the handshake", "remote", raw.RemoteAddr().String(), "error", err)
	}
}

func (l *Link) healthKind() kind {
	if l.draining.Load() || !l.cfg.Healthy() {
		return kindUnhealthy
	}
	return kindHealthy
}

// caller is a node of the other site that has a session with this node.
type caller struct {
	*session
	done     chan struct{} // closed when its pending calls have been cancelled
	isolated bool          // see Pair

	mu      sync.Mutex
	pending map[uint64]*servedCall // by call id
}

// servedCall is a call of the other site.
type servedCall struct {
	api.Pending      // set before its channel delivers the next message
	cancelled   bool // guarded by caller.mu
}

// callerOf finds the session to which a connection belongs, or creates it for a first connection. It returns nil if the session has
// ended.
func (l *Link) callerOf(p *pairing, h hello, addr string) *caller {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.callers[h.session]
	switch {
	case l.refusingCallers || l.pairing != p || h.first() && c != nil:
		return nil
	case !h.first():
		return c
	}
	c = &caller{pending: map[uint64]*servedCall{}, done: make(chan struct{}), isolated: p.Isolated}
	c.session = l.newSession(p, h.session, addr, c.receive)
	c.channels[channelControl].send(message{kind: kindClock, body: l.reading()}) // it arrives before the answer to Config.Open's call
	l.callers[h.session] = c
	l.wg.Go(c.cleanUp)
	return c
}

// cleanUp waits for the session to end, and then cancels the pending calls and drops the queued responses.
func (c *caller) cleanUp() {
	defer close(c.done)
	<-c.ctx.Done()
	for _, b := range c.channels { // after this, no new call starts
		b.stopDelivery()
	}
	c.mu.Lock()
	open := slices.Collect(maps.Values(c.pending))
	c.mu.Unlock()
	for _, p := range open {
		p.Cancel()
	}
	for _, b := range c.channels {
		for _, m := range b.withdrawAll() {
			if m.kind == kindAnswer {
				flow.ReportDropped(m.served.Pending, m.body)
			}
		}
	}
	c.l.mu.Lock()
	defer c.l.mu.Unlock()
	delete(c.l.callers, c.number)
}

// receive handles a message from the caller.
func (c *caller) receive(w channelID, m message) {
	switch m.kind {
	case kindHeartbeat:
		if !c.isolated {
			c.channels[w].send(message{kind: c.l.healthKind(), id: m.id, body: c.l.reading()})
		}
	case kindCall:
		c.serve(w, m)
	case kindCancel:
		c.cancel(w, m.id)
	}
}

// cancel cancels a running call, or drops its queued response.
func (c *caller) cancel(w channelID, id uint64) {
	c.mu.Lock()
	p := c.pending[id]
	if p != nil {
		p.cancelled = true
	}
	c.mu.Unlock()
	if p != nil {
		p.Cancel()
		return
	}
	response, withdrawn := c.channels[w].withdraw(kindAnswer, id)
	if withdrawn {
		c.channels[w].send(answerOf(id, nil, context.Canceled, false))
		flow.ReportDropped(response.served.Pending, response.body)
	}
}

// mayCall reports whether the caller may use a service.
func (c *caller) mayCall(s Service) bool {
	return s == Pairs || (s != Joins && c.isOpen() && !c.isolated)
}

func (c *caller) serve(w channelID, m message) {
	id, single := m.id, m.single
	var expires time.Time
	if m.expiring {
		expires = m.expires.Instant(c.l.origin)
		if !c.l.instant().Before(expires) {
			c.channels[w].send(answerOf(id, nil, api.ErrExpired, false))
			return
		}
	}
	c.l.serving.Add(1)
	p := new(servedCall)
	c.mu.Lock()
	c.pending[id] = p
	c.mu.Unlock()
	p.Pending = c.l.handler(m.service, c.mayCall(m.service))(m.body, expires, func(answer []byte, err error) bool {
		defer c.l.serving.Done()
		c.mu.Lock()
		delete(c.pending, id)
		dropped := p.cancelled && len(answer) >= flow.MinDroppedReply
		c.mu.Unlock()
		if dropped {
			answer, err = nil, context.Canceled
		}
		if err == nil && m.service == Pairs {
			c.opened.Store(true)
		}
		withReason := m.service != Pairs && m.service != Joins // a site of any release must be able to read their refusals
		response := answerOf(id, answer, err, withReason)
		response.single, response.served = single, p
		return c.channels[w].send(response) && !dropped
	})
}

// handler returns the handler of a service. If there is none, or the caller is not allowed to use it, the returned handler fails
// with api.ErrSiteDown.
func (l *Link) handler(s Service, allowed bool) Handler {
	if allowed && s < numServices {
		if h := l.handlers[s].Load(); h != nil {
			return *h
		}
	}
	return func(_ []byte, _ time.Time, reply func([]byte, error) bool) api.Pending {
		reply(nil, api.ErrSiteDown)
		return api.Answered{}
	}
}

// drainRoundTrips is what a calling node needs to learn of a drain, open another session, and get its last responses.
const drainRoundTrips = 10

// Drain tells the calling nodes to change to another node. It waits for that until ctx ends, but no longer than
// downAfter and drainRoundTrips. When it returns, no handler is running. Outgoing calls of this node are not affected.
func (l *Link) Drain(ctx context.Context) {
	l.draining.Store(true)
	ctx, cancel := context.WithTimeout(ctx, downAfter+l.roundTrips(drainRoundTrips))
	defer cancel()
	for _, c := range l.allCallers(false) {
		select {
		case <-c.done:
		case <-ctx.Done():
		}
	}
	l.stopServing()
}

func (l *Link) stopServing() {
	if l.cfg.Listener != nil {
		l.cfg.Listener.Close()
	}
	for _, c := range l.allCallers(true) {
		c.end(errRetired)
		<-c.done
	}
	l.serving.Wait()
}

// allCallers lists the callers. If last is true, no further callers are accepted.
func (l *Link) allCallers(last bool) []*caller {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.refusingCallers = l.refusingCallers || last
	return slices.Collect(maps.Values(l.callers))
}
