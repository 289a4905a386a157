package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/transport/peerauth"
)

// A cluster without a secret uses plaintext on its peer ports. It migrates to TLS node by node. The
// acceptor distinguishes the two by the first bytes, which are either a frame's length or a TLS record header. The dialler tries TLS
// first.

// Mode determines when a node that has credentials uses TLS.
type Mode int32

const (
	// Auto uses TLS with every peer that supports it. It falls back to plaintext only if the peer has never used TLS and closes the
	// connection without answering the TLS handshake, as a node without credentials does.
	Auto Mode = iota
	// Require uses only TLS, for both outgoing and incoming connections.
	Require
	// Off dials in plaintext but still accepts TLS. It is for a rollback, and forgets which peers have used TLS.
	Off
)

// sniffBytes is the number of bytes read to distinguish TLS from a hello. No hello is long enough for its length to look like a TLS
// header.
const sniffBytes = 3

func isTLS(first []byte) bool { return first[0] == 0x16 && first[1] == 3 }

var (
	errPlain = errors.New("does not use TLS, which this node requires (peer.tls)")
	// errCanTLS ends a plaintext connection to a peer that supports TLS. The peer was starting or stopping during the TLS attempt.
	errCanTLS = errors.New("supports TLS, so the unencrypted connection is closed")
)

// AuthError means that a peer could not be authenticated as a member of the cluster.
type AuthError struct {
	Node api.NodeID
	Addr string
	Err  error
}

func (e *AuthError) Error() string {
	return fmt.Sprintf("%s, at %s, %v", peerID(e.Node), e.Addr, e.Err)
}
func (e *AuthError) Unwrap() error { return e.Err }

// SetTLSMode changes the mode for new connections. Existing connections stay, except that Require closes the plaintext ones.
func (t *Transport) SetTLSMode(m Mode) {
	t.mode.Store(int32(m))
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.cfg.Auth == nil || m == Off:
		clear(t.usedTLS)
	case m == Require:
		for _, c := range t.accepted {
			if !c.conn.encrypted() {
				c.conn.Close()
			}
		}
		for _, p := range t.peers {
			for _, l := range p.link {
				l.dropPlain()
			}
		}
	}
}

// refusesPlain reports whether plaintext connections are forbidden.
func (t *Transport) refusesPlain() bool { return t.cfg.Auth != nil && Mode(t.mode.Load()) == Require }

// PlainLinks counts the unencrypted connections with each node, in both directions. Nodes without any are omitted.
func (t *Transport) PlainLinks() map[api.NodeID]int {
	plain := make(map[api.NodeID]int)
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, c := range t.accepted {
		if !c.conn.encrypted() {
			plain[key.from]++
		}
	}
	for id, p := range t.peers {
		for _, l := range p.link {
			if l.plainNow() {
				plain[id]++
			}
		}
	}
	return plain
}

// acceptWire detects whether an incoming connection uses TLS, and if so authenticates the peer.
func (t *Transport) acceptWire(conn net.Conn) (*wire, error) {
	first := make([]byte, sniffBytes)
	if _, err := io.ReadFull(conn, first); err != nil {
		return nil, fmt.Errorf("%w: %w", errNotHello, err)
	}
	if !isTLS(first) {
		if t.refusesPlain() {
			return nil, errPlain
		}
		w := newWire(conn, t.cfg.IdleTimeout, &t.counters)
		w.conn.(*deadlineConn).first = first
		return w, nil
	}
	if t.cfg.Auth == nil {
		t.tlsAttemptAt.Store(int64(time.Since(t.started)))
		return nil, errors.New("uses TLS, but this node does not have the cluster's secret (cluster.secret_file)")
	}
	proven, err := t.cfg.Auth.Accept(t.ctx, &prefixedConn{conn, first})
	if err != nil {
		return nil, err
	}
	return newWire(proven, t.cfg.IdleTimeout, &t.counters), nil
}

// prefixedConn is a connection whose first bytes have been read already. Read returns them again.
type prefixedConn struct {
	net.Conn
	first []byte
}

func (b *prefixedConn) Read(p []byte) (int, error) {
	if len(b.first) == 0 {
		return b.Conn.Read(p)
	}
	n := copy(p, b.first)
	b.first = b.first[n:]
	return n, nil
}

// dial opens a connection, with TLS or plaintext according to the mode, and runs greet on it. Each attempt is limited by the
// handshake timeout.
func (t *Transport) dial(ctx context.Context, open dialer, to api.NodeID, addr string, greet func(*wire) error) error {
	mode := Mode(t.mode.Load())
	if t.cfg.Auth == nil || mode == Off {
		return t.dialOnce(ctx, open, addr, t.plainHandshake, greet)
	}
	withTLS := func(ctx context.Context, conn net.Conn) (net.Conn, error) { return t.tlsHandshake(ctx, conn, to) }
	err := t.dialOnce(ctx, open, addr, withTLS, greet)
	if errors.Is(err, peerauth.ErrSilent) && mode == Auto && !t.hasUsedTLS(to) {
		if err = t.dialOnce(ctx, open, addr, t.plainHandshake, greet); errors.Is(err, errCanTLS) {
			err = t.dialOnce(ctx, open, addr, withTLS, greet)
		}
	}
	if no, ok := errors.AsType[*authFailed](err); ok {
		return &AuthError{to, addr, t.explain(to, no.error)}
	}
	return err
}

// explain adds advice to the error for a peer that closes connections without answering.
func (t *Transport) explain(to api.NodeID, err error) error {
	switch {
	case !errors.Is(err, peerauth.ErrSilent):
		return err
	case t.hasUsedTLS(to):
		return fmt.Errorf("%w, although it used TLS before: it is stopping, or no longer has the cluster's secret (cluster.secret_file); if you turned off TLS on that node, first set peer.tls: off on this node", err)
	}
	return fmt.Errorf("%w: it is stopping, or does not have the cluster's secret (cluster.secret_file); "+
		"while a cluster switches to TLS, all nodes need peer.tls: auto", err)
}

// authFailed marks an error as an authentication error.
type authFailed struct{ error }

func (u *authFailed) Unwrap() error { return u.error }

func (t *Transport) plainHandshake(_ context.Context, conn net.Conn) (net.Conn, error) {
	return conn, nil
}

func (t *Transport) tlsHandshake(ctx context.Context, conn net.Conn, to api.NodeID) (net.Conn, error) {
	proven, err := t.cfg.Auth.Dial(ctx, conn)
	if err == nil {
		err = checkCertificate(proven, to)
	}
	switch {
	case errors.Is(err, peerauth.ErrInterrupted):
		return nil, fmt.Errorf("%s, at %s, %w", peerID(to), conn.RemoteAddr(), err)
	case err != nil:
		return nil, &authFailed{err}
	}
	return proven, nil
}

// checkCertificate verifies that the peer's certificate, if it presented one, names the expected node.
func checkCertificate(conn net.Conn, id api.NodeID) error {
	if c, is := conn.(*peerauth.Conn); is && c.Node != 0 && api.NodeID(c.Node) != id {
		return fmt.Errorf("has the certificate of node %d", c.Node)
	}
	return nil
}

func (t *Transport) dialOnce(
	ctx context.Context, open dialer, addr string,
	upgrade func(context.Context, net.Conn) (net.Conn, error), greet func(*wire) error,
) error {
	ctx, cancel := context.WithTimeout(ctx, t.cfg.HandshakeTimeout)
	defer cancel()
	conn, err := open(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { conn.Close() }) // interrupts the handshake at any stage
	upgraded, err := upgrade(ctx, conn)
	if err == nil {
		w := newWire(upgraded, t.cfg.IdleTimeout, &t.counters)
		w.socket = conn
		err = greet(w)
	}
	if !stop() && err == nil {
		err = ctx.Err()
	}
	if err != nil {
		conn.Close()
	}
	return err
}

func (t *Transport) hasUsedTLS(id api.NodeID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.usedTLS[id]
}

// TLSPeers returns the nodes that have used TLS, in ascending order.
func (t *Transport) TLSPeers() []api.NodeID {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Sorted(maps.Keys(t.usedTLS))
}

// ConnectedWithoutAuth reports whether this node has no credentials and a peer has accepted a connection from it. That never happens
// in a cluster that requires authentication.
func (t *Transport) ConnectedWithoutAuth() bool { return t.connectedWithoutAuth.Load() }

// noteTLS records that a node uses TLS. From then on, it is never dialled in plaintext.
func (t *Transport) noteTLS(id api.NodeID) {
	t.mu.Lock()
	news := Mode(t.mode.Load()) != Off && !t.usedTLS[id]
	if news {
		t.usedTLS[id] = true
	}
	t.mu.Unlock()
	if news && t.cfg.OnTLSChange != nil {
		t.cfg.OnTLSChange()
	}
}

// encrypted reports whether the connection uses TLS with an authenticated peer.
func (p *deadlineConn) encrypted() bool {
	_, is := p.Conn.(*peerauth.Conn)
	return is
}

func (l *link) plainNow() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.conn != nil && !l.conn.(*deadlineConn).encrypted()
}

func (l *link) dropPlain() {
	if l.plainNow() {
		l.drop()
	}
}
