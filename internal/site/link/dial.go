package link

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/expiry"
)

const (
	// dialTimeout limits the setup of a connection. It is long enough for TCP to retransmit a lost first packet.
	dialTimeout = 2500 * time.Millisecond
	// stagger is how long a search waits for one node before it also tries the next.
	stagger = 150 * time.Millisecond
	// The backoff between two searches for a node grows from minBackoff to maxBackoff.
	minBackoff = 20 * time.Millisecond
	maxBackoff = 400 * time.Millisecond
	// linger is how long a retired session may still deliver responses to its pending calls.
	linger = 500 * time.Millisecond
)

// maintainSession keeps a session open with a responsive and healthy node of the other site, as long as there is such a node.
func (l *Link) maintainSession(p *pairing) {
	var s *session
	var logged string
	for retry := minBackoff; p.ctx.Err() == nil; {
		if s != nil && s.responsive() && !s.unhealthy.Load() {
			retry = minBackoff
			p.unhealthy.Store(false)
			sleep(s.ctx, heartbeatInterval/4)
			continue
		}
		found, err := l.search(p)
		p.unhealthy.Store(err == nil && !found.healthy)
		switch {
		case err != nil:
		case s == nil || !s.responsive() || s.unhealthy.Load() && found.healthy:
			var next *session
			if next, err = l.open(p, found); err == nil {
				l.activate(p, next, s)
				s, logged = next, ""
			}
		default:
			found.conn.NetConn().Close()
		}
		l.recordSearchResult(p, err)
		if err != nil && logged == "" && p.ctx.Err() == nil && l.Down() > downAfter { // not at once: the other site may have yet to learn of the pair
			logged = err.Error()
			l.cfg.Logger.Warn("the other site cannot be reached", "error", err)
		}
		sleep(p.ctx, retry)
		retry = backoff.Next(retry, minBackoff, maxBackoff)
	}
}

func (l *Link) recordSearchResult(p *pairing, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pairing == p {
		l.failure = err
	}
}

func (s *session) responsive() bool {
	return s.ctx.Err() == nil && s.l.since(&s.lastHeartbeat) < suspectAfter
}

func sleep(ctx context.Context, d time.Duration) { clock.Wait(ctx, clock.Real(), d, nil) }

// candidate is the first connection of a new session, or the error that prevented it.
type candidate struct {
	conn    *tls.Conn
	addr    string
	number  uint64
	healthy bool
	err     error
}

// search probes the nodes of the other site in random order. It returns the first healthy node, or an unhealthy one if there is no
// other.
func (l *Link) search(p *pairing) (best *candidate, err error) {
	l.mu.Lock()
	addrs := p.Addrs
	l.mu.Unlock()
	ctx, cancel := context.WithCancel(p.ctx)
	defer cancel()
	candidates := make(chan *candidate)
	var wg sync.WaitGroup
	for turn, i := range rand.Perm(len(addrs)) {
		wg.Go(func() {
			sleep(ctx, time.Duration(turn)*stagger)
			candidates <- l.probe(ctx, p, addrs[i])
		})
	}
	defer wg.Wait()
	err = errors.New("no node of the other site has site.addr configured")
	for range addrs {
		g := <-candidates
		if g.err != nil {
			err = fmt.Errorf("%s: %w", g.addr, g.err)
			continue
		}
		if best == nil || g.healthy && !best.healthy {
			best, g = g, best
		}
		if g != nil {
			g.conn.NetConn().Close()
		}
		if best.healthy {
			cancel()
		}
	}
	if best == nil {
		return nil, err
	}
	return best, nil
}

// probe opens the first connection of a new session, and reads whether the node is healthy.
func (l *Link) probe(ctx context.Context, p *pairing, addr string) *candidate {
	g := &candidate{addr: addr, number: rand.Uint64()}
	g.conn, g.err = l.connect(ctx, p.keys, addr, dialTimeout, func(conn *tls.Conn) error {
		if _, err := conn.Write(hello{session: g.number}.encode()); err != nil {
			return err
		}
		var answer [1]byte
		_, err := io.ReadFull(conn, answer[:])
		g.healthy = kind(answer[0]) == kindHealthy
		return err
	})
	return g
}

// connect dials a node and runs begin on the new connection, all within the time limit.
func (l *Link) connect(ctx context.Context, keys *tls.Config, addr string, limit time.Duration, begin func(*tls.Conn) error) (*tls.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	raw, err := l.cfg.Dial(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	if tcp, ok := raw.(*net.TCPConn); ok {
		// Closing then drops the unsent calls.
		_ = tcp.SetLinger(0)
	}
	stop := context.AfterFunc(ctx, func() { raw.Close() })
	conn := tls.Client(countingConn{raw, l}, keys)
	if err = begin(conn); !stop() {
		err = ctx.Err()
	}
	if err != nil {
		raw.Close()
		return nil, err
	}
	return conn, nil
}

// open starts a session on its first connection, and runs Config.Open.
func (l *Link) open(p *pairing, g *candidate) (*session, error) {
	var s *session
	s = l.newSession(p, g.number, g.addr, func(w channelID, m message) { s.receive(w, m) })
	s.channels[channelAsync].limiter = l.limiter
	s.unhealthy.Store(!g.healthy)
	l.wg.Go(func() { s.run(g.conn, hello{}) })
	if l.cfg.Open == nil {
		return s, nil
	}
	ctx, cancel := context.WithTimeout(s.ctx, dialTimeout)
	defer cancel()
	if err := l.cfg.Open(ctx, func(payload []byte) ([]byte, error) { return l.callFirst(ctx, s, payload) }); err != nil {
		s.end(err)
		if !g.healthy {
			return nil, fmt.Errorf("%s answers but has no leader: %w", g.addr, err)
		}
		return nil, fmt.Errorf("%s: %w", g.addr, err)
	}
	return s, nil
}

// activate opens the remaining connections of a session, and makes it replace the old session for new calls.
func (l *Link) activate(p *pairing, s, old *session) {
	s.opened.Store(true)
	s.lastHeartbeat.Store(l.now())
	if old != nil {
		l.retire(old)
	}
	for w := range numChannels {
		for i := range channelConfigs[w].queues {
			if h := (hello{s.number, w, uint8(i)}); !h.first() {
				l.wg.Go(func() { s.addConn(p, h) })
			}
		}
	}
	l.makeCurrent(p, s)
	l.wg.Go(func() {
		<-s.ctx.Done()
		l.failSent(func(c *call) bool { return c.session == s })
		l.cfg.Logger.Debug("this node's connections to a node of the other site were closed", "addr", s.addr, "error", context.Cause(s.ctx))
	})
}

// makeCurrent sends the waiting calls through the session, and makes it the session for all further calls.
func (l *Link) makeCurrent(p *pairing, s *session) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pairing != p {
		return
	}
	if !l.Up() {
		l.cfg.Logger.Info("connected to the other site", "addr", s.addr)
	}
	l.lastHeartbeat.Store(l.now())
	l.lastReceived.Store(l.now())
	waiting := l.waiting
	l.current, l.waiting = s, nil
	for _, c := range waiting {
		l.sendLocked(c)
	}
	s.channels[channelControl].send(message{kind: kindHeartbeat, id: uint64(l.now())})
}

// retire ends a session after its node has had time to respond. Its replication requests fail at once, because later requests on the
// new session may overtake them. The node may still receive the session's other calls; their expiry times keep it from
// executing them after their callers have given up.
func (l *Link) retire(s *session) {
	l.mu.Lock()
	if l.current == s {
		l.current = nil
	}
	l.mu.Unlock()
	l.failSent(func(c *call) bool { return c.session == s && c.service == Replication })
	wait := linger
	if s.responsive() { // its node is stopping, and a reply may wait for a mirror at this site
		wait += l.roundTrips(2)
	}
	l.wg.Go(func() {
		sleep(s.ctx, wait)
		s.end(errRetired)
	})
}

// roundTrips returns the time for n round trips. A longer round trip than linger is that of a full link, and counts as
// linger.
func (l *Link) roundTrips(n time.Duration) time.Duration {
	return n * min(time.Duration(l.roundTrip.Load()), linger)
}

// addConn adds a connection to the session.
func (s *session) addConn(p *pairing, h hello) {
	conn, err := s.l.connect(s.ctx, p.keys, s.addr, readTimeout, func(conn *tls.Conn) error {
		_, err := conn.Write(h.encode())
		return err
	})
	if err != nil {
		s.end(err)
		return
	}
	s.run(conn, h)
}

// receive handles a message from the called node.
func (s *session) receive(w channelID, m message) {
	if m.kind != kindHealthy && m.kind != kindUnhealthy && m.kind != kindClock {
		s.l.complete(m)
		return
	}
	if w != channelControl {
		s.markAnswered(w)
		return
	}
	if stamp, ok := expiry.ParseStamp(m.body); ok {
		s.peerClock.Observe(stamp, s.l.instant())
	}
	if m.kind == kindClock {
		return
	}
	now := s.l.now()
	s.unhealthy.Store(m.kind == kindUnhealthy)
	s.lastHeartbeat.Store(now)
	s.l.mu.Lock()
	defer s.l.mu.Unlock()
	if s.l.current == s {
		s.l.lastHeartbeat.Store(now)
		s.l.recordRoundTrip(now - int64(m.id))
		s.findBacklogsLocked(int64(m.id))
	}
}

// recordRoundTrip updates the moving average of the round-trip time.
func (l *Link) recordRoundTrip(took int64) {
	l.queueing.observe(took, l.now())
	if before := l.roundTrip.Load(); before != 0 {
		took = before + (took-before)/4
	}
	l.roundTrip.Store(took)
}

// sendHeartbeats runs as long as the pairing lasts.
func (l *Link) sendHeartbeats(p *pairing) {
	for ; p.ctx.Err() == nil; sleep(p.ctx, heartbeatInterval) {
		l.mu.Lock()
		if l.current != nil {
			l.current.sendMarksLocked()
			l.current.channels[channelControl].send(message{kind: kindHeartbeat, id: uint64(l.now())})
		}
		l.mu.Unlock()
		l.failWaiting()
	}
}
