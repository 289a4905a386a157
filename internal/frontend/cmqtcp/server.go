package cmqtcp

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/iam/auth"
	"github.com/opencmq/cmq/internal/iam/quota"
)

// Config configures a Server. Backend, Keys and Producers are required. The comments on the other fields give their defaults.
type Config struct {
	Backend *frontend.Backend
	Keys    auth.Keys
	AnyKey  string // see auth.Config.AnyKey
	// KeysStale reports whether Keys may be outdated. Logins are then sent to another node. It may be nil.
	KeysStale func() bool
	// Producers sends queries about prepared messages to the connections.
	Producers *frontend.Producers

	Limits api.Limits      // default: api.DefaultLimits
	Clock  clock.Clock     // for quotas and the expiry of access keys; default: the real clock
	Logger *slog.Logger    // default: slog.Default
	Polls  *frontend.Polls // shared with other front ends; default: 100,000 open polls
	Quotas *quota.Limiter  // shared with other front ends; default: no quotas

	Memory *frontend.Memory // shared with other front ends; default: its own, for NodeMemory

	CallTimeout        time.Duration // for Backend calls other than polls; default: 8 s
	AuthTimeout        time.Duration // time to log in; default: 10 s
	IdleTimeout        time.Duration // time that a client may be silent, or take to send one frame; default: 60 s
	MaxConns           int           // open connections; default: 20,000
	MaxConnsPerIP      int           // default: MaxConns
	MaxUnauthenticated int           // connections that have not logged in; default: 1,000
	NodeMemory         int64         // see frontend.ReplyLimits
	MaxJoined          int           // messages of a joined call or wide request; default and maximum: 256

	Audit    *frontend.AuditBuffer   // nil disables auditing
	Requests *frontend.RequestCounts // may be nil
}

// Server is the TCP front end. It is safe for concurrent use.
type Server struct {
	config   Config
	verifier *auth.Verifier
	maxFrame int
	chunks   chunks
	batches  sync.Pool // *batch

	tracker *connTracker
	replies *frontend.ReplyMemory
	running sync.WaitGroup // connections

	limitLog    frontend.ConnLimitLog
	badFrames   atomic.Uint64
	refused     atomic.Uint64
	lastFailure atomic.Int64 // Unix seconds of the last logged failure, see logFailure
}

// New creates a Server.
func New(config Config) *Server {
	if config.Limits == (api.Limits{}) {
		config.Limits = api.DefaultLimits()
	}
	if config.Logger == nil {
		config.Logger = slog.Default()
	}
	config.Clock = clock.OrReal(config.Clock)
	if config.Quotas == nil {
		config.Quotas = quota.NewLimiter(config.Clock)
	}
	if config.Polls == nil {
		config.Polls = frontend.NewPolls(100_000)
	}
	config.CallTimeout = cmp.Or(config.CallTimeout, 8*time.Second)
	config.AuthTimeout = cmp.Or(config.AuthTimeout, 10*time.Second)
	config.IdleTimeout = cmp.Or(config.IdleTimeout, 60*time.Second)
	config.MaxConns = cmp.Or(config.MaxConns, frontend.DefaultMaxConns)
	config.MaxConnsPerIP = cmp.Or(config.MaxConnsPerIP, config.MaxConns)
	config.MaxUnauthenticated = cmp.Or(config.MaxUnauthenticated, 1000)
	if config.Memory == nil {
		config.Memory = frontend.NewMemory(config.NodeMemory)
	}
	replies := frontend.ReplyLimits{NodeMemory: config.NodeMemory, MaxMessage: config.Limits.MaxMsgSize.Max}
	config.MaxJoined = cmp.Or(config.MaxJoined, maxJoined)
	return &Server{
		config: config, verifier: auth.NewVerifier(auth.Config{Keys: config.Keys, NodeClock: config.Clock, AnyKey: config.AnyKey}), tracker: newConnTracker(),
		maxFrame: 16*int(config.Limits.MaxMsgSize.Max) + 64<<10,
		replies:  frontend.NewReplyMemory(replies, config.Clock),
	}
}

// ErrClosed is returned by Serve when its listener has been closed.
var ErrClosed = errors.New("the listener for TCP clients is closed")

// Serve accepts connections until the listener is closed, and retries after other errors. Shutdown does not close the listener.
func (s *Server) Serve(l net.Listener) error {
	for pause := time.Duration(0); ; {
		nc, err := l.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return ErrClosed
		case err != nil: // out of file descriptors, most likely
			pause = backoff.Next(pause, 5*time.Millisecond, time.Second)
			s.config.Logger.Warn("a TCP client's connection cannot be accepted; trying again", "addr", l.Addr(), "error", err)
			time.Sleep(pause)
			continue
		}
		pause = 0
		s.accept(nc)
	}
}

// accept starts serving a connection, or closes it if the server refuses new connections.
func (s *Server) accept(nc net.Conn) {
	c, evicted := s.tracker.enter(s, nc)
	if evicted != nil {
		s.refused.Add(1)
		evicted.net.Close()
	}
	if c == nil {
		s.refused.Add(1)
		nc.Close()
		return
	}
	nc.SetReadDeadline(time.Now().Add(s.config.AuthTimeout))
	s.running.Go(c.serve)
}

// connClosed cleans up after a connection that ended with err.
func (s *Server) connClosed(c *conn, err error) {
	c.forgetProducer()
	s.tracker.leave(c)
	if isBadFrame(err) {
		s.badFrames.Add(1)
	}
	if !isNormalClose(err) {
		s.config.Logger.Debug("the connection of a TCP client was closed because of an error", "remote", c.net.RemoteAddr(), "error", err)
	}
}

// isBadFrame reports whether a malformed frame ended the connection.
func isBadFrame(err error) bool {
	switch err {
	case errMarker, errShort, errLong, errWire, errGroup:
		return true
	}
	return false
}

// isNormalClose reports whether err is a normal end of a connection, which is not logged.
func isNormalClose(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) || errors.Is(err, syscall.ECONNRESET) ||
		errors.Is(err, os.ErrDeadlineExceeded) || err == errDrained
}

// SetUnavailable sets whether this node is unable to serve clients while other nodes can. While it is unavailable, open connections
// drain as in Shutdown, and new connections are closed, so that clients try their next address.
func (s *Server) SetUnavailable(unavailable bool) {
	for _, c := range s.tracker.setUnavailable(unavailable) {
		c.drain()
	}
}

// Recheck ends the polls whose access keys or permissions are no longer valid. The node calls it when keys may have changed.
func (s *Server) Recheck() {
	if !s.verifier.Recheck() {
		return
	}
	for _, c := range s.tracker.all() {
		c.endRevokedPolls()
	}
}

// Used lists the access keys that were used since the last call.
func (s *Server) Used() []string { return s.verifier.Used() }

// Shutdown refuses new requests, ends the long polls, answers the requests in progress, and closes all connections.
// When ctx ends, it aborts the remaining ones. The caller must close the listeners first.
func (s *Server) Shutdown(ctx context.Context) error {
	conns := s.tracker.close()
	refuseUntilQuiet(ctx, slices.Clone(conns))
	done := make(chan struct{})
	go func() {
		s.running.Wait()
		close(done)
	}()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
	}
	for _, c := range conns {
		c.abort()
	}
	<-done
	return ctx.Err()
}

// Stats holds the connection counters of a Server.
type Stats struct {
	Conns           int    // open connections
	Unauthenticated int    // open connections that have not logged in
	Refused         uint64 // connections closed because there were too many
	BadFrames       uint64 // connections closed because of a malformed frame
}

// Stats returns the current counters.
func (s *Server) Stats() Stats {
	conns, unauthenticated := s.tracker.count()
	return Stats{conns, unauthenticated, s.refused.Load(), s.badFrames.Load()}
}

// logFailure writes at most one line a second: when the server is in trouble, every request may fail.
func (s *Server) logFailure(action frontend.Action, err error) {
	now := time.Now().Unix()
	if last := s.lastFailure.Load(); last != now && s.lastFailure.CompareAndSwap(last, now) {
		s.config.Logger.Warn("a request failed", "action", action.String(), "error", err)
	}
}
