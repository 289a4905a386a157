package web

import (
	"context"
	"crypto/tls"
	"net"
	"net/http/httptrace"
	"net/netip"
	"sync/atomic"
)

// requestState follows one request through net/http.
//
// It also makes the operating system drop the unsent part of a request that is given up. The system would otherwise
// keep retransmitting it, and the endpoint could get the message minutes later, after the following ones. After a
// response, the connection closes normally.
type requestState struct {
	connecting atomic.Bool                 // stays true after a failed TLS handshake, or a timeout while connecting
	socket     atomic.Pointer[net.TCPConn] // closing it resets the connection, until the response begins
	remote     atomic.Pointer[net.Addr]    // of the connection; nil: there is none yet
}

// follow returns the context for the request. One trace has all hooks, because httptrace joins traces by reflection.
func (s *requestState) follow(ctx context.Context) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn:              func(string) { s.connecting.Store(true) },
		GotConn:              s.connected,
		GotFirstResponseByte: s.answered,
	})
}

func (s *requestState) connected(got httptrace.GotConnInfo) {
	s.connecting.Store(false)
	conn := got.Conn
	s.remote.Store(new(conn.RemoteAddr()))
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	if tcp, ok := conn.(*net.TCPConn); ok && tcp.SetLinger(0) == nil {
		s.socket.Store(tcp)
	}
}

func (s *requestState) answered() {
	if tcp := s.socket.Load(); tcp != nil {
		_ = tcp.SetLinger(-1) // fails only if the connection is closed already
	}
}

// remoteAddr returns the address at which the request was sent, or the zero value.
func (s *requestState) remoteAddr() (at netip.AddrPort) {
	if remote := s.remote.Load(); remote != nil && *remote != nil {
		at, _ = netip.ParseAddrPort((*remote).String())
	}
	return at
}
