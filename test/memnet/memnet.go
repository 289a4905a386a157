// Package memnet is a network in memory for tests. Several nodes run in one process without using a port of the machine, and a goroutine
// that waits for a connection counts as blocked for testing/synctest, so virtual time can advance.
package memnet

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"syscall"
)

// A listener of port 0 gets a port of this range. The dialing end of every connection reports the port after it.
// cmq refuses to push to some ports, such as 10080 and 11211. The range starts above them, so that any listener can be a push endpoint.
const firstPort, ports = 12_000, 28_000

// Network connects dialers with listeners by address. The zero value is ready to use.
//
// An address is any string. One that consists of an IP address and a port behaves as in TCP: port 0 stands for a free port, and
// listeners and connections report it as a *net.TCPAddr.
type Network struct {
	// Buffer is the number of bytes that a connection holds in each direction. With 0 a write waits until the other end has read it.
	Buffer int

	mu        sync.Mutex
	listeners map[string]*listener
	assigned  int // number of ports given out so far
}

// Listen listens at an address that is not in use.
func (n *Network) Listen(addr string) (net.Listener, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	var at net.Addr = address(addr)
	if ip, err := netip.ParseAddrPort(addr); err == nil {
		if ip.Port() == 0 {
			ip = n.freePortLocked(ip.Addr())
		}
		at = net.TCPAddrFromAddrPort(ip)
	}
	if n.listeners[at.String()] != nil {
		return nil, fmt.Errorf("listen %s: the address is in use", addr)
	}
	if n.listeners == nil {
		n.listeners = map[string]*listener{}
	}
	l := &listener{net: n, addr: at, dialled: make(chan net.Conn), closed: make(chan struct{})}
	n.listeners[at.String()] = l
	return l, nil
}

// freePortLocked assigns ports in turn, so that the port of a stopped node stays free for its restart.
func (n *Network) freePortLocked(ip netip.Addr) netip.AddrPort {
	for {
		at := netip.AddrPortFrom(ip, uint16(firstPort+n.assigned%ports))
		n.assigned++
		if n.listeners[at.String()] == nil {
			return at
		}
	}
}

// Dial connects to the listener at the address, and returns when the listener has accepted. Its signature is that of [net.Dialer.DialContext].
func (n *Network) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	n.mu.Lock()
	l := n.listeners[addr]
	n.mu.Unlock()
	refused := &net.OpError{Op: "dial", Net: network, Addr: address(addr), Err: syscall.ECONNREFUSED}
	if l == nil {
		return nil, refused
	}
	local, far := n.connect(l.addr)
	select {
	case l.dialled <- far:
		return local, nil
	case <-l.closed:
		return nil, refused
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// connect makes both ends of a connection to a listener.
func (n *Network) connect(to net.Addr) (dialing, accepting net.Conn) {
	dialing, accepting = net.Pipe()
	if n.Buffer > 0 {
		dialing, accepting = bufferedPipe(n.Buffer)
	}
	tcp, ok := to.(*net.TCPAddr)
	if !ok {
		return dialing, accepting
	}
	from := &net.TCPAddr{IP: tcp.IP, Port: firstPort + ports}
	return addressed{dialing, from, to}, addressed{accepting, to, from}
}

// addressed is a connection that reports TCP addresses.
type addressed struct {
	net.Conn
	local, remote net.Addr
}

// LocalAddr implements net.Conn.
func (c addressed) LocalAddr() net.Addr { return c.local }

// RemoteAddr implements net.Conn.
func (c addressed) RemoteAddr() net.Addr { return c.remote }

type listener struct {
	net     *Network
	addr    net.Addr
	dialled chan net.Conn
	closed  chan struct{}
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.dialled:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. The address is free again.
func (l *listener) Close() error {
	l.net.mu.Lock()
	defer l.net.mu.Unlock()
	if l.net.listeners[l.addr.String()] == l {
		delete(l.net.listeners, l.addr.String())
		close(l.closed)
	}
	return nil
}

// Addr implements net.Listener.
func (l *listener) Addr() net.Addr { return l.addr }

type address string

func (address) Network() string  { return "memory" }
func (a address) String() string { return string(a) }
