package transport

import (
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
	"github.com/opencmq/cmq/internal/base/wake"
)

// link maintains one outgoing connection to a peer. It dials, redials after a loss, and writes the queued frames. One goroutine
// (run) owns the link, and a second one reads while it is connected.
//
//	     ┌──────────── failed: queue is shut, wait 10 ms … 1 s ◄────┐
//	     ▼                                                          │
//	connecting ── welcome ──► connected ── lost ──► connecting at once
//
// During the first attempt, and during the first attempt after a loss, frames wait in the queue. After a failed attempt, all frames
// are dropped until a connection succeeds. That is acceptable because Raft resends its messages and package route can ask other
// replicas.
type link struct {
	t     *Transport
	to    api.NodeID
	addrs *atomic.Pointer[[]string] // the peer's possible addresses
	addr  string                    // the address that was tried last
	kind  kind
	queue *queue
	calls calls

	tryNextAddr bool // the latest attempt failed
	refusals    int  // consecutive attempts that were refused

	up        bool         // control link only: PeerUp was called more recently than PeerDown
	lastReply atomic.Int64 // time of the peer's latest answer, in nanoseconds since Transport.started
	suspect   atomic.Bool  // AbortCalls was called, and the peer has not answered on this link since; see reconnect.go
	roundTrip atomic.Int64 // of the latest hello, in nanoseconds
	pings     atomic.Int64 // control link only: the unanswered pings of the latest connection
	activity  activity

	lateAnswer atomic.Bool // control link only: the latest pong came after the next ping was sent

	saturation saturation                 // bulk link only
	window     atomic.Pointer[bulkWindow] // of the current connection, if it has one

	refused atomic.Bool               // nothing listens at the peer's last address, or at any of its addresses
	authErr atomic.Pointer[AuthError] // set if the latest attempt failed authentication

	mu            sync.Mutex
	conn          net.Conn           // the connection, while there is one
	at            string             // its address
	cancelAttempt context.CancelFunc // ends the current dial attempt or the backoff after it
}

// The bounds of the backoff between attempts. A connection that ends within minConnLifetime counts as a failed attempt.
const (
	backoffMin      = 10 * time.Millisecond
	backoffMax      = time.Second
	minConnLifetime = 100 * time.Millisecond
)

func newLink(t *Transport, to api.NodeID, addrs *atomic.Pointer[[]string], k kind) *link {
	l := &link{t: t, to: to, addrs: addrs, kind: k}
	switch k {
	case control:
		l.queue = newQueue(4096, 8<<20)
	case bulk:
		l.queue = newQueue(1<<14, maxBulkBytes)
	case call, controlCall:
		l.queue = newQueue(1<<16, 64<<20)
	}
	l.calls.pending = make(map[uint64]*pendingCall)
	l.markAlive() // SilentFor counts from now
	return l
}

// run keeps the connection until ctx ends.
func (l *link) run(ctx context.Context) {
	defer l.shut()
	defer l.failSent()
	failures := 0
	for ctx.Err() == nil {
		attempt := l.beginAttempt(ctx)
		w, err := l.connect(ctx, l.t.dialerUntil(attempt))
		if err == nil {
			began := time.Now()
			err = l.connected(ctx, w)
			if ctx.Err() != nil {
				return
			}
			l.lost(err)
			if time.Since(began) >= minConnLifetime {
				failures = 0
				continue
			}
		}
		l.shut()
		failures++
		l.failed(err, failures)
		pause(attempt, retryPause(failures))
	}
}

// retryPause is the pause after consecutive failures to connect or accept.
func retryPause(failures int) time.Duration {
	return backoff.Jitter(backoff.After(failures, backoffMin, backoffMax))
}

func pause(ctx context.Context, d time.Duration) { clock.Wait(ctx, clock.Real(), d, nil) }

// connect dials and performs the handshake. It uses the address that worked last, or the next address after a failure.
func (l *link) connect(ctx context.Context, open dialer) (w *wire, err error) {
	list := *l.addrs.Load()
	if len(list) == 0 {
		return nil, errors.New("the peer's address is not known")
	}
	if i := slices.Index(list, l.addr); i < 0 || l.tryNextAddr {
		l.addr = list[(i+1)%len(list)]
	}
	defer func() {
		var no *AuthError
		errors.As(err, &no)
		l.authErr.Store(no)
		l.tryNextAddr = err != nil
		l.refusals++
		if !errors.Is(err, syscall.ECONNREFUSED) {
			l.refusals = 0
		}
		l.refused.Store(l.refusals > 0 && l.addr == l.at || l.refusals >= len(list))
	}()
	err = l.t.dial(ctx, open, l.to, l.addr, func(conn *wire) error {
		w = conn
		return l.handshake(conn)
	})
	return w, err
}

// handleRefusal calls the Config callback for refusals that the node can act on.
func (t *Transport) handleRefusal(no *RefusedError) {
	switch {
	case t.cfg.TooOld != nil && no.Reason() == refusedTooOld:
		t.cfg.TooOld(no)
	case t.cfg.Removed != nil && no.Reason() == refusedRemoved:
		t.cfg.Removed()
	case t.cfg.LeftBehind != nil && no.Reason() == refusedLeftBehind:
		t.cfg.LeftBehind()
	}
}

func (l *link) handshake(w *wire) error {
	if l.kind == bulk {
		// A pong may wait behind megabytes of data, so this link gets a longer timeout. The control link detects a silent peer
		// sooner and closes this connection too.
		w.conn.(*deadlineConn).readTimeout = 4 * l.t.cfg.IdleTimeout
	}
	own := l.t.own.Load()
	if own == nil {
		return errors.New("this node has not joined a cluster yet")
	}
	sent := time.Now()
	self, err := w.sendHello(hello{helloVersion, l.kind, own.stamp, l.t.cfg.Node, l.to, own.self})
	if no, ok := errors.AsType[*RefusedError](err); ok {
		l.t.handleRefusal(no)
	}
	if err != nil {
		return err
	}
	l.roundTrip.Store(int64(time.Since(sent)))
	if l.kind.carriesCalls() {
		l.prepareForCalls(w)
	}
	l.t.setPeerInfo(l.to, self)
	return own.checkLevel(l.t.cfg.Node, l.to, &self)
}

// connected serves the connection until it fails or ctx ends.
func (l *link) connected(ctx context.Context, w *wire) error {
	l.markAlive()
	l.queue.open() // first, because StartControl uses a link as soon as it has a connection
	l.setConn(w.conn)
	defer l.setConn(nil)
	defer l.setDraining(false)
	l.t.counters.Connects.Add(1)
	l.t.log.Log(ctx, l.level(slog.LevelInfo), "peer connected", "peer", uint64(l.to), "kind", l.kind.String(), "addr", l.addr)
	if l.kind == control && !l.up {
		l.up = true
		l.t.cfg.Handler.PeerUp(l.to)
	}
	stop := make(chan struct{})
	var once sync.Once
	var first error
	end := func(err error) {
		once.Do(func() { first = err; close(stop); w.conn.Close() })
	}
	defer context.AfterFunc(ctx, func() { end(net.ErrClosed) })()
	var wg sync.WaitGroup
	w.sent, w.terms = &l.activity.sent, &l.t.terms
	w.conn.(*deadlineConn).onRead = func(time.Time) { l.activity.received.Store(true) }
	l.activity.received.Store(true) // the handshake
	if l.kind == bulk {
		w.bulk = &bulkOrder{window: bulkWindow{size: initialWindow}, terms: w.terms, turns: map[bulkFlow]int64{}}
		l.window.Store(&w.bulk.window)
		defer l.window.Store(nil)
		wake.Signal(l.queue.wake) // for the items that the previous connection's window has held back
	}
	if l.kind == control {
		l.pings.Store(0)
		l.lateAnswer.Store(false)
		w.pings = &l.pings
	}
	wg.Go(func() { end(l.read(w)) })
	if l.kind != control {
		if err := w.send(typeEcho, padding[:]); err != nil { // the probe that stall.Detector requires
			end(err)
		}
		// The peer reports its progress, so the read deadline detects its silence. A write deadline would also end a
		// slow connection in the middle of every large frame.
		if err := w.conn.(*deadlineConn).disableWriteDeadline(); err != nil {
			end(err)
		}
	}
	ping := l.t.cfg.IdleTimeout / 4
	if l.kind == control {
		ping = min(ping, l.t.cfg.PingInterval)
	}
	pings := clock.NewAlignedTicker(l.t.cfg.Clock, ping)
	defer pings.Stop()
	end(w.write(l.queue, pings.C, stop))
	wg.Wait()
	return first
}

// setConn stores the current connection, so that other goroutines can close it.
func (l *link) setConn(conn net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conn, l.at = conn, l.addr
}

func (l *link) connectedNow() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.conn != nil
}

// dropUnlessAt closes the connection if its address is not in addrs.
func (l *link) dropUnlessAt(addrs []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn != nil && !slices.Contains(addrs, l.at) {
		l.conn.Close()
	}
}

// drop closes the current connection, if any.
func (l *link) drop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn != nil {
		l.conn.Close()
	}
}

func (l *link) read(w *wire) error {
	for {
		h, payload, err := w.read()
		switch {
		case err != nil:
			return err
		case h.typ == typePong:
			if l.kind == control {
				l.lateAnswer.Store(l.pings.Add(-1) > 0)
			}
			l.markAlive()
			l.t.stamps.observe(&w.peerClock, payload)
		case h.typ == typeEcho && w.bulk != nil && len(payload) == markSize:
			l.markAlive()
			if l.t.pingsOverlap(l.to) {
				w.bulk.window.forgetProbes()
			}
			w.bulk.window.markReturned(&l.saturation)
			wake.Signal(l.queue.wake)
		case h.typ == typeEcho:
			l.markAlive()
			l.activity.echoed.Store(true)
		case h.typ == typeReply && l.kind.carriesCalls():
			l.markAlive()
			err = l.handleReply(h, payload)
		default:
			err = errFrameType
		}
		if err != nil {
			return err
		}
	}
}

// lost deals with the end of an established connection.
func (l *link) lost(err error) {
	l.t.counters.Lost.Add(1)
	if isProtocolError(err) {
		l.t.counters.Damaged.Add(1)
	}
	l.t.log.Log(context.Background(), l.level(slog.LevelWarn), "peer connection lost", "peer", uint64(l.to), "kind", l.kind.String(), "err", err)
	l.failSent()
	if l.kind == control && errors.Is(err, os.ErrDeadlineExceeded) {
		l.t.dropOtherLinks(l.to)
	}
}

// logAfterAttempts is the number of the failed attempt that is logged, about 300 ms after the first. Nodes that start together
// connect before that.
const logAfterAttempts = 6

// level returns the log level for a message about this link. The links to a peer usually change together, so only the control
// link logs above debug level.
func (l *link) level(normal slog.Level) slog.Level {
	if l.kind == control {
		return normal
	}
	return slog.LevelDebug
}

// failed handles the nth consecutive failed attempt.
func (l *link) failed(err error, n int) {
	if l.up && errors.Is(err, syscall.ECONNREFUSED) {
		l.up = false
		l.t.log.Warn("peer process is gone", "peer", uint64(l.to), "addr", l.addr)
		l.t.cfg.Handler.PeerDown(l.to)
	}
	if n == logAfterAttempts {
		logLevel := slog.LevelWarn
		if no := new(RefusedError); errors.As(err, &no) && no.Reason() == refusedNoCluster {
			logLevel = slog.LevelInfo // the peer will join in a moment
		}
		l.t.log.Log(context.Background(), l.level(logLevel), "cannot connect to peer; retrying", "peer", uint64(l.to), "kind", l.kind.String(), "addr", l.addr, "err", err)
	}
}

// isProtocolError reports whether invalid data arrived, as opposed to the connection failing.
func isProtocolError(err error) bool {
	for _, e := range []error{errFrameSize, errFrameSum, errFrameType, errMessage, errDuplicate, errForged} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// isNormalClose reports whether the error is the usual result of the peer stopping or closing the connection.
func isNormalClose(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) || errors.Is(err, syscall.ECONNRESET)
}
