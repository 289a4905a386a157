package http1

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/base/clock"
)

// Request is a client's request. Its byte slices point into the connection's buffer. The call may read and modify them until it is
// finished, or until its Waits method returns true.
type Request struct {
	Method  string // GET or POST
	Host    string
	Path    string // as sent
	Query   []byte
	Headers Headers
	Body    []byte
	Encoded bool  // the body has a Content-Encoding
	Err     error // why the body is missing: ErrTooLarge, ErrNoMemory, ErrBody or SlowBodyError

	ForwardedFor []byte // all X-Forwarded-For headers, joined by commas
}

// Errors from reading a body.
var (
	ErrTooLarge = errors.New("the request body is too large")
	ErrNoMemory = errors.New("there is no memory for the request")
	ErrBody     = errors.New("the body ended early")
)

// SlowBodyError means that a body arrived too slowly.
type SlowBodyError struct {
	Bytes   int // received so far
	Elapsed time.Duration
}

func (l SlowBodyError) Error() string {
	return fmt.Sprintf("%d bytes arrived in %v", l.Bytes, l.Elapsed.Round(time.Second))
}

// Handler handles requests.
type Handler interface {
	// Begin starts a request. first is true if no earlier request on this connection is in progress.
	Begin(c *Conn, r *Request, first bool) Call
}

// Call is a request in progress. Its connection calls Finish exactly once, after it has finished all earlier calls.
type Call interface {
	// Barrier reports whether later requests must not begin until this call is finished.
	Barrier() bool
	// Ready reports whether Finish would return without blocking.
	Ready() bool
	// Waits reports whether the call is still in a wait that may take minutes. The event that ends the wait must wake the
	// connection. Waits returns false from the time that Deadline returns. A waiting call must not need the bytes of its request.
	Waits() bool
	Deadline() time.Time
	// ReleaseMemory frees the memory that a waiting call does not need. It may be called more than once.
	ReleaseMemory()
	// Finish waits for the result and passes the response to Conn.Respond.
	Finish()
}

// Reservation is the memory of a buffer.
type Reservation interface {
	// Grow adds to the reservation without waiting, and reports whether there was room.
	Grow(bytes int64) bool
	Free()
}

// Config configures a Server.
type Config struct {
	Handler  Handler
	Fallback http.Handler // handles unusual requests through net/http, one request per connection
	Pages    string       // path prefix that goes to Fallback, as does a browser's request for "/"; empty disables both
	Admin    string       // another path prefix that goes to Fallback; may be empty

	MaxHead int // bytes of a request line and headers
	MaxBody int // bytes of a body
	// MaxBodyOf may allow a request more than MaxBody bytes. Its argument has only the query and the headers. It may be nil.
	MaxBodyOf func(*Request) int

	// Reserve reserves the buffer of a request that is larger than MaxUnreserved. It returns nil if it finds no room
	// within MemoryWait.
	Reserve       func(conn net.Conn, bytes int64) Reservation
	MaxUnreserved int
	MemoryWait    time.Duration

	HeadTimeout     time.Duration // from the first byte of a request to the end of its head, and from accepting to its beginning
	IdleTimeout     time.Duration // between requests
	ShutdownTimeout time.Duration // for clients that send or read slowly while the server stops

	// NoticeForGo is a whole response that tells the Go SDK that its request was not executed; see notice.go. Its
	// status must be 408, because net/http logs any other response on an idle connection.
	NoticeForGo []byte

	Enter func(net.Conn) (evicted net.Conn) // is called for every new connection, and returns a connection to close, or nil
	Leave func(net.Conn)
	Wake  <-chan struct{} // when it is closed, all connections check whether their calls still wait

	Clock  clock.Clock // the node's clock, only to sweep when the node wakes up anyway; see clock.RealOf. It may be nil
	Logger *slog.Logger
}

// Server serves connections. Its methods may be called concurrently.
type Server struct {
	config    Config
	dateCache atomic.Pointer[cachedDate]
	closing   atomic.Bool
	closed    chan struct{} // closed by Shutdown or Close

	stopped          time.Time // when the shutdown began; set before closing
	shutdownDeadline time.Time // until when incomplete requests may still arrive; set before closing

	fallback         *http.Server
	fallbackListener *handoverListener
	fallbackOnce     sync.Once // starts the fallback server

	watcher socketWatcher

	mu             sync.Mutex
	listeners      map[net.Listener]struct{}
	nextLingerRead time.Time // when the next lingerChunk may be discarded, see lingerRate
	aborted        bool      // set by Close: new connections are not served
	connList       Conn      // sentinel of the ring of all connections
	running        sync.WaitGroup
}

// NewServer creates a Server.
func NewServer(config Config) *Server {
	s := &Server{config: config, closed: make(chan struct{}), listeners: make(map[net.Listener]struct{})}
	s.connList.next, s.connList.prev = &s.connList, &s.connList
	s.fallback, s.fallbackListener = newFallbackServer(&s.config), &handoverListener{conns: make(chan net.Conn), done: make(chan struct{})}
	return s
}

// Serve accepts connections until the listener fails or the server is closed. In the second case it returns http.ErrServerClosed.
func (s *Server) Serve(l net.Listener) error {
	if !s.listen(l) {
		l.Close()
		return http.ErrServerClosed
	}
	defer s.running.Done()
	defer l.Close()
	go s.sweepLoop()
	pause := time.Duration(0)
	for {
		conn, err := l.Accept()
		switch {
		case err == nil:
			pause = 0
			s.accept(conn)
			continue
		case s.closing.Load():
			s.acceptBacklog(l)
			return http.ErrServerClosed
		}
		var temporary interface{ Temporary() bool } // too many open files, or a client that has already disconnected
		if !errors.As(err, &temporary) || !temporary.Temporary() {
			return err
		}
		pause = backoff.Next(pause, 5*time.Millisecond, time.Second)
		s.config.Logger.Warn("an HTTP connection could not be accepted", "error", err, "retry_in", pause)
		select {
		case <-time.After(pause):
		case <-s.closed:
		}
	}
}

func (s *Server) listen(l net.Listener) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closing.Load() {
		return false
	}
	s.listeners[l] = struct{}{}
	s.running.Add(1)
	return true
}

// accept starts serving a connection. If a limit is exceeded, it closes a connection before any byte is read.
func (s *Server) accept(nc net.Conn) {
	c := &Conn{server: s, net: nc, parkDeadline: time.Now().Add(s.config.HeadTimeout)}
	s.mu.Lock()
	if s.aborted {
		s.mu.Unlock()
		nc.Close()
		return
	}
	c.prev, c.next = s.connList.prev, &s.connList
	c.prev.next, s.connList.prev = c, c
	s.running.Add(1)
	s.mu.Unlock()
	if evicted := s.config.Enter(nc); evicted != nil {
		evicted.Close()
	}
	if s.closing.Load() || !s.watcher.watch(c) { // park at once: thousands may connect at the same time and send later
		go c.resume(nil)
	}
}

// removeConn removes a closed connection from the ring.
func (s *Server) removeConn(c *Conn) {
	s.mu.Lock()
	c.prev.next, c.next.prev = c.next, c.prev
	s.mu.Unlock()
	s.running.Done()
}

// Wake makes all connections check whether their calls still wait.
func (s *Server) Wake() { s.sweep(true) }

// stop begins the shutdown and interrupts the accept loops.
func (s *Server) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closing.Load() {
		return
	}
	s.stopped = time.Now()
	s.shutdownDeadline = s.stopped.Add(s.config.ShutdownTimeout)
	s.closing.Store(true)
	close(s.closed)
	for l := range s.listeners {
		if waits, ok := l.(deadliner); !ok || waits.SetDeadline(past) != nil { // see acceptBacklog
			l.Close()
		}
	}
	for c := s.connList.next; c != &s.connList; c = c.next { // do not wait long for clients that do not read
		c.net.SetWriteDeadline(s.shutdownDeadline)
	}
}

// finalAcceptWait is the timeout of each Accept in acceptBacklog.
const finalAcceptWait = 2 * time.Millisecond

const (
	// finalAcceptTimeouts is the number of consecutive timeouts after which the backlog counts as empty. An Accept whose deadline
	// has passed does not ask the kernel, so one timeout may only mean that this goroutine had to wait for a processor.
	finalAcceptTimeouts = 3
	// minFinalAccepts is the number of waiting connections that are accepted even after shutdownGrace has passed.
	minFinalAccepts = 32
)

// acceptBacklog accepts the connections that are already established when the server stops. The kernel would otherwise reset them,
// and a client that has sent a request would not know whether it was executed.
func (s *Server) acceptBacklog(l net.Listener) {
	freezeBacklog(l)
	waits, ok := l.(deadliner)
	for accepted, empty := 0, 0; ok && empty < finalAcceptTimeouts && (accepted < minFinalAccepts || time.Since(s.stopped) < shutdownGrace); {
		waits.SetDeadline(time.Now().Add(finalAcceptWait))
		conn, err := l.Accept()
		if err != nil {
			empty++
			continue
		}
		accepted, empty = accepted+1, 0
		s.accept(conn)
	}
}

type deadliner interface{ SetDeadline(time.Time) error }

// shutdownGrace is how long an active connection may send one more request after the shutdown has begun. The response then has
// "Connection: close". Closing a connection while a request is in transit would leave the client unsure whether the request was
// executed.
const shutdownGrace = 150 * time.Millisecond

// recentlyUsed reports whether a connection whose last response was at the given Unix millisecond counts as active, and
// shutdownGrace has not passed yet.
func (s *Server) recentlyUsed(answered int64) bool {
	return answered > s.stopped.Add(-shutdownGrace).UnixMilli() && time.Since(s.stopped) < shutdownGrace
}

// Shutdown stops accepting connections and closes the idle ones. It returns when all other connections have been answered, or when
// ctx ends.
func (s *Server) Shutdown(ctx context.Context) error {
	s.stop()
	s.Wake()
	ended := make(chan struct{})
	go func() {
		s.running.Wait()
		close(ended)
	}()
	select {
	case <-ended:
		s.watcher.close()
		return s.fallback.Shutdown(ctx)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Close closes all connections.
func (s *Server) Close() error {
	s.stop()
	s.mu.Lock()
	s.aborted = true
	for l := range s.listeners {
		l.Close()
	}
	for c := s.connList.next; c != &s.connList; c = c.next {
		c.net.Close()
		c.Wake()
	}
	s.mu.Unlock()
	s.watcher.close()
	return s.fallback.Close()
}

// recoverPanic keeps a bug from ending the process. It closes the connection instead.
func (c *Conn) recoverPanic() {
	if panicValue := recover(); panicValue != nil {
		c.server.config.Logger.Error("BUG: a connection made the server panic", "panic", panicValue, "stack", string(debug.Stack()))
		c.connState = new(connState) // other goroutines may still refer to the old state, so it must not be pooled
		c.close()
	}
}

// cachedDate is the Date header for one second.
type cachedDate struct {
	unix int64
	text string
}

func (s *Server) date(now time.Time) string {
	unix := now.Unix()
	if d := s.dateCache.Load(); d != nil && d.unix == unix {
		return d.text
	}
	d := &cachedDate{unix, now.UTC().Format(http.TimeFormat)}
	s.dateCache.Store(d)
	return d.text
}
