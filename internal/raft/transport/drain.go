package transport

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// Closing a connection gives its calls an unknown outcome, also those that are still on their way. So the two ends of
// a call connection first agree that it has no more calls:
//
//	acceptor ── reply with drainID ──► dialler     starts no more calls; they fail as if the node were unreachable
//	acceptor ── the open replies ────► dialler
//	acceptor ◄─ cancel with drainID ── dialler     all its calls have ended
//
// A dialler of release 0.9.0 ignores the first frame, like any reply to an unknown call.

// drainID is an id that no call has.
const drainID = 0

const (
	// drainPatience is how long Drain waits for a peer, counted from the peer's last answer before Drain began. A link
	// with a longer round trip counts as broken.
	drainPatience = 1500 * time.Millisecond
	// drainInterval is how often Drain checks the connections.
	drainInterval = 5 * time.Millisecond
)

// Drain prepares Close. It makes the peers stop calling this node, and waits until all calls in both directions have
// ended, or until ctx ends. After drainPatience, it waits only for the calls that the Handler has not answered.
func (t *Transport) Drain(ctx context.Context) {
	began := time.Now()
	silent := map[api.NodeID]time.Duration{}
	for _, id := range t.Peers() {
		silent[id] = t.SilentFor(id)
	}
	awaited := func(id api.NodeID) bool { return silent[id]+time.Since(began) < drainPatience }
	for ctx.Err() == nil {
		served, made := t.drainServers(awaited), t.hasCalls(awaited)
		if !served && !made {
			return
		}
		pause(ctx, drainInterval)
	}
}

// drainServers asks all diallers to stop calling, and reports whether Drain must still wait for one.
func (t *Transport) drainServers(awaited func(api.NodeID) bool) (busy bool) {
	t.mu.Lock()
	servers := slices.Collect(maps.Keys(t.servers))
	t.mu.Unlock()
	for _, s := range servers {
		if s.drain(awaited(s.from)) {
			busy = true
		}
	}
	return busy
}

// hasCalls reports whether this node has an open call to an awaited peer. A cancelled call counts, because its late
// reply may have messages that must be released.
func (t *Transport) hasCalls(awaited func(api.NodeID) bool) bool {
	for id, p := range *t.links.Load() {
		if awaited(id) && (p.link[call].calls.any() || p.link[controlCall].calls.any()) {
			return true
		}
	}
	return false
}

// addServer makes Drain wait for the calls of a connection, until remove is called.
func (t *Transport) addServer(s *server) (remove func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.servers[s] = struct{}{}
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.servers, s)
	}
}

// drain asks the dialler, once, to stop calling. It reports whether the connection is still needed.
func (s *server) drain(awaited bool) (busy bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.draining {
		s.draining = true
		s.queue.pushAlways(item{typ: typeReply, flags: replyFailed, id: drainID})
	}
	return !s.drained && (awaited || len(s.running) > 0)
}

// confirmDrained handles the dialler's confirmation. One that was queued for an earlier connection means nothing.
func (s *server) confirmDrained() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.drained = s.draining
}

func (c *calls) any() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.pending) > 0
}

// setDraining sets whether the peer has asked for no more calls on the current connection.
func (l *link) setDraining(draining bool) {
	l.calls.mu.Lock()
	defer l.calls.mu.Unlock()
	l.calls.draining = draining
	l.maybeConfirmDrainedLocked()
}

// maybeConfirmDrainedLocked tells a draining peer when the last call has ended.
func (l *link) maybeConfirmDrainedLocked() {
	if l.calls.draining && len(l.calls.pending) == 0 {
		l.queue.pushAlways(item{typ: typeCancel, id: drainID})
	}
}
