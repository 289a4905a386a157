package http1

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"
)

// newFallbackServer creates the net/http server for unusual requests. It serves one request per connection and then closes the
// connection.
func newFallbackServer(c *Config) *http.Server {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	s := &http.Server{
		Handler:                      c.Fallback,
		Protocols:                    protocols,
		DisableGeneralOptionsHandler: true, // the handler answers every method itself
		ReadTimeout:                  c.ShutdownTimeout + bodyBaseTimeout,
		MaxHeaderBytes:               c.MaxHead,
		ErrorLog:                     slog.NewLogLogger(c.Logger.Handler(), slog.LevelDebug),
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			return context.WithValue(ctx, connKey{}, conn.(*replayConn).Conn)
		},
	}
	s.SetKeepAlivesEnabled(false)
	return s
}

type connKey struct{}

// ConnOf returns the connection of a request that net/http handles, or nil if the request did not come through a Server.
func ConnOf(r *http.Request) net.Conn {
	conn, _ := r.Context().Value(connKey{}).(net.Conn)
	return conn
}

// handOver passes the connection, with the bytes already read from it, to net/http.
func (c *Conn) handOver() {
	s := c.server
	s.fallbackOnce.Do(func() { go s.fallback.Serve(s.fallbackListener) })
	c.net.SetDeadline(time.Time{})
	read := append([]byte(nil), c.buf[c.pos:c.end]...)
	c.releaseState()
	select {
	case s.fallbackListener.conns <- &replayConn{Conn: c.net, read: read, owner: c}:
	case <-s.fallbackListener.done: // only after Close: Shutdown stops the fallback when all connections have ended
		c.lingerAndClose(0)
	}
}

// handoverListener is the listener through which net/http gets connections.
type handoverListener struct {
	conns chan net.Conn
	done  chan struct{}
	close sync.Once
}

// Accept implements net.Listener.
func (l *handoverListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *handoverListener) Close() error {
	l.close.Do(func() { close(l.done) })
	return nil
}

// Addr implements net.Listener.
func (l *handoverListener) Addr() net.Addr { return &net.TCPAddr{} }

// replayConn is a connection that first returns the bytes that were already read from it.
type replayConn struct {
	net.Conn
	read  []byte
	owner *Conn
	once  sync.Once
}

func (r *replayConn) Read(b []byte) (int, error) {
	if len(r.read) == 0 {
		return r.Conn.Read(b)
	}
	n := copy(b, r.read)
	r.read = r.read[n:]
	return n, nil
}

// Close closes with lingering, so that a client that is still sending gets its response. It does not block net/http.
func (r *replayConn) Close() error {
	r.once.Do(func() { go r.owner.lingerAndClose(lingerTimeout) })
	return nil
}
