package httpcall

import (
	"container/list"
	"net"
	"net/netip"
	"sync"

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
}

// trackedConn is the tracker's record of one connection.
type trackedConn struct {
	address         netip.Addr    // the address under which it is counted; a PROXY header changes the remote address later
	unauthenticated *list.Element // its element in connTracker.unauthenticated; nil after a signed request
	account         string        // the account whose connection quota it uses; empty if none
}

// Enter counts a newly accepted connection, and returns the connection to close if a limit is exceeded.
func (p *Port) Enter(conn net.Conn) (evicted net.Conn) {
	return p.conns.enter(conn, p.MaxConns, p.MaxConnsPerIP)
}

// Leave stops counting a closed connection.
func (p *Port) Leave(conn net.Conn) { p.conns.leave(conn) }

// enter counts a connection. If a limit is reached, it returns the connection to close: the oldest unauthenticated connection, or
// conn itself if there is none. If the per-address limit is reached, the oldest is evicted only if it has the same address.
func (s *connTracker) enter(conn net.Conn, limit, limitPerIP int) (evicted net.Conn) {
	address := proxy.RemoteAddr(conn).Addr()
	s.mu.Lock()
	defer s.mu.Unlock()
	if ipFull := s.perIP[address] >= limitPerIP; ipFull || len(s.all) >= limit {
		first := s.unauthenticated.Front()
		if first == nil || ipFull && s.all[first.Value.(net.Conn)].address != address {
			return conn
		}
		evicted = first.Value.(net.Conn)
		s.remove(evicted)
	}
	s.all[conn] = &trackedConn{address: address, unauthenticated: s.unauthenticated.PushBack(conn)}
	s.perIP[address]++
	return evicted
}

// markAuthenticated counts a connection for the account after a signed request, which protects it from eviction. If the account has
// reached its connection quota, the connection stays unauthenticated.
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
