package transport

import (
	"context"
	"net"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// After a network partition heals, each connection to a peer recovers on its own schedule. TCP retransmissions and redialling both
// back off exponentially, up to about the duration of the partition. So the first sign of life on one connection makes the other
// connections probe and redial at once. Otherwise the peer would appear reachable while calls to it hang for seconds.
//
// A handshake is never cancelled. Its hello is a sign of life for the peer, so on a slow link the two nodes would keep
// cancelling each other's handshakes.

// probeTimeout is how long a connection or dial attempt has to prove that it works, in addition to the link's round trip,
// once another connection to the peer does. It is then closed, and replies in flight on it are lost.
const probeTimeout = 200 * time.Millisecond

// markAlive records that the peer has answered on this link.
func (l *link) markAlive() {
	l.lastReply.Store(int64(time.Since(l.t.started)))
	if l.suspect.Load() && l.suspect.Swap(false) {
		l.t.peerRecovered(l.to)
	}
}

// peerRecovered probes the suspect links to a peer, and redials those that do not answer.
func (t *Transport) peerRecovered(id api.NodeID) {
	if p := (*t.links.Load())[id]; p != nil {
		for _, l := range p.link {
			l.probe()
		}
	}
}

// probe makes a suspect link dial again unless the peer answers in time. It ends only the connection, dial or backoff
// that exists now, because a later one began after the network had healed.
func (l *link) probe() {
	if !l.suspect.Load() {
		return
	}
	l.mu.Lock()
	conn, cancelAttempt := l.conn, l.cancelAttempt
	l.mu.Unlock()
	began := int64(time.Since(l.t.started))
	l.queue.pushAlways(item{typ: typePing}) // dropped while the queue is shut
	time.AfterFunc(probeTimeout+time.Duration(l.roundTrip.Load()), func() {
		switch {
		case !l.suspect.Load() || l.lastReply.Load() >= began:
		case conn != nil:
			conn.Close()
		case cancelAttempt != nil:
			cancelAttempt()
		}
	})
}

// dialer opens a socket, like Config.Dial.
type dialer func(ctx context.Context, network, addr string) (net.Conn, error)

// dialerUntil returns a dialer that also gives up when attempt ends.
func (t *Transport) dialerUntil(attempt context.Context) dialer {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(attempt, cancel)()
		return t.cfg.Dial(ctx, network, addr)
	}
}

// beginAttempt returns the context for one dial attempt and the backoff after it.
func (l *link) beginAttempt(ctx context.Context) context.Context {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cancelAttempt != nil {
		l.cancelAttempt()
	}
	ctx, l.cancelAttempt = context.WithCancel(ctx)
	return ctx
}
