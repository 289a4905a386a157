package proxy

import (
	"errors"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
)

// Listener accepts connections that may begin with a header of the PROXY protocol. A connection without a header is served as it is, so direct
// clients and health checks can use the same port. A header that is malformed, or comes from an untrusted address, fails the first Read.
type Listener struct {
	net.Listener
	trusted  Trusted
	log      *slog.Logger
	warnings rate.Sometimes
}

// NewListener wraps a listener. It logs at most one refused header a minute.
func NewListener(l net.Listener, trusted Trusted, log *slog.Logger) *Listener {
	return &Listener{Listener: l, trusted: trusted, log: log, warnings: rate.Sometimes{Interval: time.Minute}}
}

// Accept implements net.Listener. It does not wait for the header: the first Read does, so the server's own timeouts and connection limits apply.
func (l *Listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &Conn{Conn: conn, listener: l}, nil
}

// NetListener returns the underlying listener.
func (l *Listener) NetListener() net.Listener { return l.Listener }

// SetDeadline ends an Accept that waits.
func (l *Listener) SetDeadline(t time.Time) error {
	if below, ok := l.Listener.(interface{ SetDeadline(time.Time) error }); ok {
		return below.SetDeadline(t)
	}
	return errors.ErrUnsupported
}

var errUntrusted = errors.New("the client sent a PROXY header, but its address is not in proxy.trusted")

// Conn is a connection of a Listener. Only one goroutine at a time may read.
type Conn struct {
	net.Conn
	listener *Listener

	// Only the reader uses these.
	buffered []byte // read from the connection, and neither parsed nor returned yet
	parsed   bool   // the header has been removed, or there is none
	refusal  error  // why the header was refused

	proxied atomic.Bool                 // the connection began with a header
	client  atomic.Pointer[net.TCPAddr] // nil: no header has named a client
	drained atomic.Bool                 // parsed is true and buffered is empty
}

// Read implements net.Conn. It may be called again after a timeout, also in the middle of the header.
func (c *Conn) Read(b []byte) (int, error) {
	if c.drained.Load() || len(b) == 0 {
		return c.Conn.Read(b)
	}
	if err := c.readHeader(b); err != nil {
		return 0, err
	}
	n := copy(b, c.buffered)
	c.buffered = c.buffered[n:]
	if len(c.buffered) == 0 {
		c.buffered = nil
		c.drained.Store(true)
	}
	if n == 0 {
		return c.Conn.Read(b)
	}
	return n, nil
}

// readHeader reads until the header is complete, or until it is clear that there is none. It overwrites scratch.
func (c *Conn) readHeader(scratch []byte) error {
	for !c.parsed && c.refusal == nil {
		n, err := c.Conn.Read(scratch)
		if n == 0 {
			if err != nil {
				return err
			}
			continue
		}
		c.buffered = append(c.buffered, scratch[:n]...)
		c.parseBuffered()
	}
	return c.refusal
}

func (c *Conn) parseBuffered() {
	client, size, err := parseHeader(c.buffered)
	switch {
	case err == errNoHeader:
		c.parsed = true
	case err == errIncomplete && len(c.buffered) < len(signatureV2): // it may still turn out to be a request
	case !c.listener.trusted.Contains(RemoteAddr(c.Conn).Addr()):
		c.refuse(errUntrusted)
	case err == errIncomplete:
	case err != nil:
		c.refuse(err)
	default:
		c.parsed, c.buffered = true, c.buffered[size:]
		c.proxied.Store(true)
		if client.IsValid() {
			c.client.Store(net.TCPAddrFromAddrPort(client))
		}
	}
}

func (c *Conn) refuse(reason error) {
	c.refusal, c.buffered = reason, nil
	c.listener.warnings.Do(func() {
		c.listener.log.Warn("a connection was refused", "addr", c.LocalAddr().String(), "remote", c.Conn.RemoteAddr().String(), "error", reason)
	})
}

// RemoteAddr implements net.Conn. It returns the proxy's address until the header has been read, and the client's address afterwards.
func (c *Conn) RemoteAddr() net.Addr {
	if client := c.client.Load(); client != nil {
		return client
	}
	return c.Conn.RemoteAddr()
}

// Proxied reports whether the connection began with a header, even a header that names no client.
func (c *Conn) Proxied() bool { return c.proxied.Load() }

// NetConn returns the underlying connection.
func (c *Conn) NetConn() net.Conn { return c.Conn }

// Socket returns the underlying connection once it may be read directly, and nil before.
func (c *Conn) Socket() net.Conn {
	if c.drained.Load() {
		return c.Conn
	}
	return nil
}

// CloseWrite shuts down the sending half of the connection.
func (c *Conn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}
