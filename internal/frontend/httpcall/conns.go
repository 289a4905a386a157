package httpcall

import (
	"container/list"
	"net"
	"net/netip"
	"sync"

	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/frontend/http1"
	"github.com/opencmq/cmq/internal/frontend/proxy"
	"github.com/opencmq/cmq/internal/iam/quota"
)

// connTracker tracks the connections of a port, and enforces the connection limits.
type connTracker struct {
	quotas *quota.Limiter

	mu    sync.Mutex
	all   map[net.Conn]*trackedConn
	perIP map[netip.Addr]int // all clients without an address (not TCP) share the zero value

	// unauthenticated lists the connections that have not sent a signed request yet, oldest first. When a limit is reached, the
	// oldest is evicted: a client with a valid key needs only a moment to authenticate.
	unauthenticated list.List // net.Conn
	// polling lists the connections that wait for a long poll, oldest first. Evicting one only ends its wait early.
	polling list.List // net.Conn
}

// trackedConn is the tracker's record of one connection.
type trackedConn struct {
	address         netip.Addr    // the address under which it is counted; a PROXY header changes the remote address later
	unauthenticated *list.Element // its element in connTracker.unauthenticated; nil after a signed request
	account         string        // the account whose connection quota it uses; empty if none

	polls   int           // its long polls; several if they are pipelined
	polling *list.Element // its element in connTracker.polling; nil if polls is 0, or after its removal
	evicted chan struct{} // closed to end its polls; the first poll creates it
	wake    *http1.Conn   // must be woken when evicted is closed; nil for net/http
}

// Enter counts a newly accepted connection, and returns the connection to close if a limit is exceeded.
func (p *Port) Enter(conn net.Conn) (evicted net.Conn) {
	evicted, atLimit := p.conns.enter(conn, p.MaxConns, p.MaxConnsPerIP)
	if atLimit {
		p.limitLog.Reached(p.Logger, clock.OrReal(p.Clock).Mono(), "http", p.MaxConns)
	}
	return evicted
}

// Leave stops counting a closed connection.
func (p *Port) Leave(conn net.Conn) { p.conns.leave(conn) }

// enter counts a connection. If a limit is reached, it evicts the connection that nextToEvict names, and returns it if
// the caller must close it. It returns conn itself if it can evict none. If the per-address limit is reached, only a
// connection with the same address is evicted.
func (s *connTracker) enter(conn net.Conn, limit, limitPerIP int) (toClose net.Conn, atLimit bool) {
	address := proxy.RemoteAddr(conn).Addr()
	s.mu.Lock()
	defer s.mu.Unlock()
	ipFull := s.perIP[address] >= limitPerIP
	atLimit = ipFull || len(s.all) >= limit
	if atLimit {
		evicted := s.nextToEvict()
		m := s.all[evicted]
		if m == nil || (ipFull && m.address != address) {
			return conn, true
		}
		if m.polls > 0 {
			m.endPolls()
		} else {
			toClose = evicted
		}
		s.remove(evicted)
	}
	s.all[conn] = &trackedConn{address: address, unauthenticated: s.unauthenticated.PushBack(conn)}
	s.perIP[address]++
	return toClose, atLimit
}

// nextToEvict returns the oldest connection of the longer list, or nil if both are empty. So a flood of strangers ends
// few polls, and a flood of polls leaves new connections the time to authenticate.
func (s *connTracker) nextToEvict() net.Conn {
	longer := &s.unauthenticated
	if s.polling.Len() > longer.Len() {
		longer = &s.polling
	}
	if longer.Len() == 0 {
		return nil
	}
	return longer.Front().Value.(net.Conn)
}

// endPolls makes the polls of an evicted connection answer at once. The connection then closes itself.
func (m *trackedConn) endPolls() {
	close(m.evicted)
	if m.wake != nil {
		m.wake.Wake()
	}
}

// enterPoll lets the connection be evicted until leavePoll. It returns nil if the connection is not counted.
func (s *connTracker) enterPoll(conn net.Conn, wake *http1.Conn) *trackedConn {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := s.all[conn]
	if m == nil {
		return nil
	}
	if m.evicted == nil {
		m.evicted = make(chan struct{})
		m.wake = wake
	}
	if m.polls == 0 {
		m.polling = s.polling.PushBack(conn)
	}
	m.polls++
	return m
}

// leavePoll is called when a poll has its outcome.
func (s *connTracker) leavePoll(m *trackedConn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m.polls--
	if m.polls == 0 {
		s.removePolling(m)
	}
}

// removePolling removes the connection from the polling list, if it is there.
func (s *connTracker) removePolling(m *trackedConn) {
	if m.polling != nil {
		s.polling.Remove(m.polling)
		m.polling = nil
	}
}

// eviction returns a channel that is closed when the connection is evicted during a poll. m may be nil.
func (m *trackedConn) eviction() <-chan struct{} {
	if m == nil {
		return nil
	}
	return m.evicted
}

// markAuthenticated counts a connection for the account after a signed request. Then it can be evicted only during a
// long poll. If the account has reached its connection quota, the connection stays unauthenticated.
func (s *connTracker) markAuthenticated(conn net.Conn, account string) *quota.Excess {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := s.all[conn]
	if m == nil || m.unauthenticated == nil {
		return nil
	}
	if e := s.quotas.Connect(account); e != nil {
		return e
	}
	m.account = account
	s.removeUnauthenticated(m)
	return nil
}

// accountOf returns the account for which the connection is counted, or "".
func (s *connTracker) accountOf(conn net.Conn) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if m := s.all[conn]; m != nil {
		return m.account
	}
	return ""
}

// removeUnauthenticated removes the connection from the unauthenticated list, if it is there.
func (s *connTracker) removeUnauthenticated(m *trackedConn) {
	if m.unauthenticated != nil {
		s.unauthenticated.Remove(m.unauthenticated)
		m.unauthenticated = nil
	}
}

// leave removes a closed connection.
func (s *connTracker) leave(conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.remove(conn)
}

// remove stops counting a connection, if it is counted. The caller holds s.mu.
func (s *connTracker) remove(conn net.Conn) {
	m := s.all[conn]
	if m == nil {
		return
	}
	s.removeUnauthenticated(m)
	s.removePolling(m)
	if m.account != "" {
		s.quotas.Disconnect(m.account)
	}
	delete(s.all, conn)
	s.perIP[m.address]--
	if s.perIP[m.address] == 0 {
		delete(s.perIP, m.address)
	}
}

// Conns returns the number of open connections, excluding evicted connections.
func (p *Port) Conns() int {
	p.conns.mu.Lock()
	defer p.conns.mu.Unlock()
	return len(p.conns.all)
}
