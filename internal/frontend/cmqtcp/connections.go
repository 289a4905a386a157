package cmqtcp

import (
	"container/list"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"

	"github.com/opencmq/cmq/internal/frontend/proxy"
)

// connTracker tracks all connections and enforces the connection limits.
type connTracker struct {
	mu          sync.Mutex
	conns       map[*conn]*list.Element // the element in unauthenticated; nil after login or eviction
	perIP       map[netip.Addr]int
	lastID      uint64
	closed      bool // permanently refuses new connections
	unavailable bool // temporarily refuses new connections

	// unauthenticated lists the connections that have not logged in, oldest first. When there are too many, the oldest is evicted: a
	// client with a valid key needs only a moment to log in.
	unauthenticated *list.List
}

func newConnTracker() *connTracker {
	return &connTracker{conns: make(map[*conn]*list.Element), perIP: make(map[netip.Addr]int), unauthenticated: list.New()}
}

// enter creates and counts a connection, or returns nil if it must be refused. evicted, if not nil, is an unauthenticated connection
// that the caller must close.
func (s *connTracker) enter(server *Server, nc net.Conn) (c, evicted *conn) {
	ip := proxy.RemoteAddr(nc).Addr()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || s.unavailable {
		return nil, nil
	}
	if config := &server.config; len(s.conns) >= config.MaxConns || s.perIP[ip] >= config.MaxConnsPerIP {
		server.limitLog.Reached(config.Logger, config.Clock.Mono(), "tcp", config.MaxConns)
		return nil, nil
	}
	s.lastID++
	c = newConn(server, s.lastID, nc)
	c.countedAs = ip
	if s.unauthenticated.Len() >= server.config.MaxUnauthenticated {
		evicted = s.unauthenticated.Front().Value.(*conn)
	}
	s.conns[c] = s.unauthenticated.PushBack(c)
	s.perIP[ip]++
	if evicted != nil {
		s.markAuthenticatedLocked(evicted) // it stays counted until it ends, but is not evicted twice
	}
	return c, evicted
}

// markAuthenticated removes the connection from the unauthenticated list.
func (s *connTracker) markAuthenticated(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.markAuthenticatedLocked(c)
}

func (s *connTracker) markAuthenticatedLocked(c *conn) {
	if e := s.conns[c]; e != nil {
		s.unauthenticated.Remove(e)
		s.conns[c] = nil
	}
}

// leave removes a closed connection.
func (s *connTracker) leave(c *conn) {
	ip := c.countedAs
	s.mu.Lock()
	defer s.mu.Unlock()
	s.markAuthenticatedLocked(c)
	delete(s.conns, c)
	s.perIP[ip]--
	if s.perIP[ip] == 0 {
		delete(s.perIP, ip)
	}
}

// close permanently refuses new connections and returns the open ones.
func (s *connTracker) close() []*conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	return slices.Collect(maps.Keys(s.conns))
}

// setUnavailable(true) is like close, but setUnavailable(false) reverts it.
func (s *connTracker) setUnavailable(unavailable bool) []*conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unavailable = unavailable
	if !unavailable {
		return nil
	}
	return slices.Collect(maps.Keys(s.conns))
}

// all returns all connections.
func (s *connTracker) all() []*conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.conns))
}

// count returns the number of connections, and how many of them are unauthenticated.
func (s *connTracker) count() (all, unauthenticated int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.conns), s.unauthenticated.Len()
}
