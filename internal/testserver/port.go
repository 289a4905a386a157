package testserver

import (
	"errors"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"
)

// port is a client address of the Server. It accepts TCP connections, and passes them to the listener of the current node.
type port struct {
	listener net.Listener
	inOutage func() bool
	// closeWait is how long disconnect waits for clients to close their ends. Go's HTTP client detects a closed idle connection
	// asynchronously. Without this wait, the test's next request could use that connection and fail.
	closeWait time.Duration
	ended     chan struct{} // closed when the goroutine that accepts has ended

	mu      sync.Mutex
	changed *sync.Cond
	node    *nodeListener
	held    bool // the node is not ready, so new connections wait
	closed  bool
	conns   []tcpConn // those that were passed on; some may have been closed since
	pruneAt int       // the length of conns at which the closed connections are removed
}

func newPort(l net.Listener, inOutage func() bool, closeWait time.Duration) *port {
	p := &port{listener: l, inOutage: inOutage, closeWait: closeWait, ended: make(chan struct{}), held: true}
	p.changed = sync.NewCond(&p.mu)
	go p.accept()
	return p
}

func (p *port) accept() {
	defer close(p.ended)
	for {
		conn, err := p.listener.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil: // for example, the process has too many open files
			time.Sleep(10 * time.Millisecond)
		case !p.pass(conn.(tcpConn)):
			_ = conn.(tcpConn).SetLinger(0) // the client gets a reset, as from a server that is down
			conn.Close()
		}
	}
}

// pass gives a connection to the current node, and waits for a node if necessary. It returns false if the connection is refused.
func (p *port) pass(conn tcpConn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.held && !p.closed {
		p.changed.Wait()
	}
	if p.closed || p.inOutage() {
		return false
	}
	select {
	case p.node.conns <- conn:
	case <-p.node.closed:
		return false
	}
	if len(p.conns) >= p.pruneAt {
		p.conns = slices.DeleteFunc(p.conns, isClosed)
		p.pruneAt = 2*len(p.conns) + 16
	}
	p.conns = append(p.conns, conn)
	return true
}

func isClosed(conn tcpConn) bool {
	raw, err := conn.SyscallConn()
	return err != nil || raw.Control(func(uintptr) {}) != nil
}

// listen returns the listener for a new node. It gets connections after admit.
func (p *port) listen() net.Listener {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.node = &nodeListener{addr: p.listener.Addr(), conns: make(chan net.Conn), closed: make(chan struct{})}
	return p.node
}

// admit lets connections through to the node.
func (p *port) admit() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.held = false
	p.changed.Broadcast()
}

// refuse ends a hold when there is no node, so that clients get an error instead of waiting.
func (p *port) refuse() {
	p.listen().Close()
	p.admit()
}

// hold makes new connections wait for the next admit, and ends the open connections.
func (p *port) hold() {
	p.mu.Lock()
	p.held = true
	p.mu.Unlock()
	p.disconnect()
}

// disconnect ends the open connections. It only shuts them down, because the node owns them and closes them when it notices.
func (p *port) disconnect() {
	p.mu.Lock()
	conns := p.conns
	p.conns = nil
	p.mu.Unlock()
	for _, conn := range conns {
		_ = conn.CloseWrite() // this fails only if the connection has ended already
	}
	for began := time.Now(); len(conns) > 0 && time.Since(began) < p.closeWait; time.Sleep(100 * time.Microsecond) {
		conns = slices.DeleteFunc(conns, isClosed)
	}
	for _, conn := range conns {
		_ = conn.CloseRead()
	}
}

func (p *port) close() {
	p.mu.Lock()
	p.closed = true
	p.changed.Broadcast()
	p.mu.Unlock()
	p.listener.Close()
	<-p.ended
}

// nodeListener is the listener of one node. Closing it leaves the port open.
type nodeListener struct {
	addr   net.Addr
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func (l *nodeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *nodeListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *nodeListener) Addr() net.Addr { return l.addr }

// tcpConn is a *net.TCPConn, or the wrapper that package socket puts around one.
type tcpConn interface {
	net.Conn
	syscall.Conn
	SetLinger(seconds int) error
	CloseRead() error
	CloseWrite() error
}
