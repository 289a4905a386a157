package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
)

// incomingKey identifies an accepted connection. A peer has one connection of each kind. A new connection replaces the old one,
// which may be half-open.
type incomingKey struct {
	from api.NodeID
	kind kind
}

// incoming is an accepted connection that has completed the handshake.
type incoming struct {
	conn *deadlineConn
	self NodeInfo
}

// alive reports whether data arrived within half the idle timeout. A running peer pings four times per idle timeout.
func (c *incoming) alive(now time.Time) bool {
	return now.Sub(time.Unix(0, c.conn.lastRead.Load())) < c.conn.idleTimeout/2
}

// maxHandshakes limits the connections that have not completed the handshake.
const maxHandshakes = 128

// errForged means that a Raft message's sender or receiver differs from that of its connection.
var errForged = errors.New("the sender or receiver named in a Raft message does not match the nodes of the connection on which it arrived")

// accept runs until the listener is closed.
func (t *Transport) accept() {
	slots := make(chan struct{}, maxHandshakes)
	failures := 0
	for {
		conn, err := t.cfg.Listener.Accept()
		if errors.Is(err, net.ErrClosed) || err != nil && t.ctx.Err() != nil {
			return
		}
		if err != nil { // out of file descriptors, most likely
			failures++
			t.refuse(t.cfg.Listener.Addr(), fmt.Errorf("accept: %w", err))
			pause(t.ctx, retryPause(failures))
			continue
		}
		failures = 0
		select {
		case slots <- struct{}{}:
			t.wg.Go(func() { t.handleConn(conn, func() { <-slots }) })
		default:
			t.refuse(conn.RemoteAddr(), errors.New("too many connections to the peer port have not completed the handshake"))
			conn.Close()
		}
	}
}

// handleConn serves one accepted connection until it ends. handshakeDone is called when the handshake has succeeded or failed.
func (t *Transport) handleConn(conn net.Conn, handshakeDone func()) {
	defer conn.Close()
	defer context.AfterFunc(t.ctx, func() { conn.Close() })()
	w, h, err := t.handshake(conn)
	handshakeDone()
	if w == nil {
		if t.ctx.Err() == nil {
			t.refuse(conn.RemoteAddr(), err)
		}
		return
	}
	if err == nil && h.kind == discovery {
		err = t.answerDiscovery(w)
		if err != nil {
			t.refuse(conn.RemoteAddr(), err)
		}
		return
	}
	defer t.unregister(incomingKey{h.from, h.kind}, w)
	if err != nil {
		if own := t.own.Load(); t.cfg.OtherCluster != nil && h.to == t.cfg.Node && h.self.Addr != "" && (own == nil || h.cluster != own.stamp) {
			t.cfg.OtherCluster(h.from, h.self.Addr, h.cluster)
		}
		if t.ctx.Err() == nil {
			t.refuse(conn.RemoteAddr(), err)
		}
		return
	}
	err = t.serve(w, h)
	if isProtocolError(err) {
		t.counters.Damaged.Add(1)
		t.refusals.log(t.log, conn.RemoteAddr(), "peer connection closed because it sent invalid data", err)
	} else if !isNormalClose(err) {
		t.log.Info("peer connection ended", "peer", uint64(h.from), "kind", h.kind.String(), "err", err)
	}
}

// handshake identifies the dialling peer and registers conn as that peer's connection of its kind. The returned wire is nil if the
// connection failed before the hello. The other side has then learned nothing about this node.
func (t *Transport) handshake(conn net.Conn) (*wire, hello, error) {
	timer := time.AfterFunc(t.cfg.HandshakeTimeout, func() { conn.Close() })
	defer timer.Stop()
	w, err := t.acceptWire(conn)
	if err != nil {
		return nil, hello{}, err
	}
	w.reading = t.stamps.reading(call)
	h, err := w.acceptHello(t.cfg.Node, t.own.Load(), t.admits, func(h hello) error {
		conn := w.conn.(*deadlineConn)
		if err := checkCertificate(conn.Conn, h.from); err != nil {
			return fmt.Errorf("node %d %w", h.from, err)
		}
		return t.register(h, conn)
	})
	return w, h, err
}

// register makes conn the peer's connection of its kind. If two running processes claim the same node id, the first keeps its
// connection. The second has a copy of the first one's directory, or the same id by mistake.
func (t *Transport) register(h hello, conn *deadlineConn) error {
	if h.kind == discovery {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.peers[h.from] == nil && !h.kind.carriesCalls() { // the peers may have changed since the hello was checked
		return errRemoved
	}
	key := incomingKey{h.from, h.kind}
	if old := t.accepted[key]; old != nil {
		if old.self.Incarnation != h.self.Incarnation && old.alive(time.Now()) {
			return fmt.Errorf("node %d is already running at %s; give each node its own node id and data directory", h.from, old.conn.RemoteAddr())
		}
		old.conn.Close()
	}
	t.accepted[key] = &incoming{conn, h.self}
	t.peerInfo[h.from] = h.self
	t.peerRecovered(h.from)
	return nil
}

func (t *Transport) unregister(key incomingKey, w *wire) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if c := t.accepted[key]; c != nil && c.conn == w.conn {
		delete(t.accepted, key)
	}
}

// serve reads from the connection until it ends, and writes pongs and replies.
func (t *Transport) serve(w *wire, h hello) error {
	q := newQueue(1<<16, 64<<20)
	s := &server{t: t, from: h.from, queue: q, running: make(map[uint64]api.Pending), unsent: map[uint64]*unsentReply{}}
	if h.kind.carriesCalls() {
		defer t.addServer(s)()
	}
	if h.kind != control {
		w.conn.(*deadlineConn).onRead = progressReporter(q, clock.WakeInterval)
	}
	stop := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		w.write(q, nil, stop) // closing the connection makes the reader see the failure too
		w.conn.Close()
		q.close()
	})
	err := t.readFrom(w, h, s)
	close(stop)
	w.conn.Close()
	q.close()
	s.stop()
	wg.Wait()
	return err
}

func (t *Transport) readFrom(w *wire, hello hello, s *server) error {
	read := w.read
	if p := (*t.links.Load())[hello.from]; p != nil && hello.kind == bulk {
		read = func() (header, []byte, error) { return w.readTimed(p) }
	}
	for {
		h, payload, err := read()
		switch {
		case err != nil:
			return err
		case h.typ == typePing:
			// The pong is dropped if the queue is full because the peer does not read.
			s.queue.push(item{typ: typePong, payload: t.stamps.reading(hello.kind)}, 0)
		case h.typ == typeMessage && !hello.kind.carriesCalls():
			err = t.received(hello.from, h.set, payload)
		case h.typ == typeRequest && hello.kind.carriesCalls():
			err = s.request(h.flags, payload)
		case h.typ == typeEcho && hello.kind != control:
			s.echo(payload)
		case h.typ == typeCancel && hello.kind.carriesCalls():
			err = s.cancel(payload)
		default:
			err = errFrameType
		}
		if err != nil {
			return err
		}
	}
}

func (t *Transport) received(from api.NodeID, set api.SetID, payload []byte) error {
	m, err := decodeMessage(payload)
	if err != nil {
		return fmt.Errorf("set %d: %w", set, err)
	}
	if r := m.Raft; r != nil && (r.GetFrom() != uint64(from) || r.GetTo() != uint64(t.cfg.Node)) {
		return fmt.Errorf("set %d: %w", set, errForged)
	}
	t.cfg.Handler.Receive(from, set, m)
	return nil
}

// refuse counts and logs a refused incoming connection.
func (t *Transport) refuse(addr net.Addr, err error) {
	t.counters.Refused.Add(1)
	t.refusals.log(t.log, addr, "peer connection refused", err)
}
