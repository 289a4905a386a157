package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/transport/peerauth"
)

// Every connection between nodes uses TLS, and both ends prove that they belong to the cluster; see package peerauth.

// sniffBytes is the number of bytes read to tell TLS from the plaintext hello of a release before 0.10. No hello is
// long enough for its length to look like a TLS header.
const sniffBytes = 3

func isTLS(first []byte) bool { return first[0] == 0x16 && first[1] == 3 }

var errPlain = errors.New("does not use TLS, so it lacks the cluster's secret (cluster.secret_file)")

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

// acceptWire authenticates the peer of an incoming connection.
func (t *Transport) acceptWire(conn net.Conn) (*wire, error) {
	first := make([]byte, sniffBytes)
	if _, err := io.ReadFull(conn, first); err != nil {
		return nil, fmt.Errorf("%w: %w", errNotHello, err)
	}
	if !isTLS(first) {
		return nil, errPlain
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

// dial opens an authenticated connection, and runs greet on it. Both together are limited by the handshake timeout.
func (t *Transport) dial(ctx context.Context, open dialer, to api.NodeID, addr string, greet func(*wire) error) error {
	ctx, cancel := context.WithTimeout(ctx, t.cfg.HandshakeTimeout)
	defer cancel()
	conn, err := open(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { conn.Close() }) // interrupts the handshake at any stage
	proven, err := t.authenticate(ctx, conn, to, addr)
	if err == nil {
		w := newWire(proven, t.cfg.IdleTimeout, &t.counters)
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

// authenticate runs the dialler's side of the TLS handshake.
func (t *Transport) authenticate(ctx context.Context, conn net.Conn, to api.NodeID, addr string) (net.Conn, error) {
	proven, err := t.cfg.Auth.Dial(ctx, conn)
	if err == nil {
		err = checkCertificate(proven, to)
	}
	switch {
	case err == nil:
		return proven, nil
	case errors.Is(err, peerauth.ErrInterrupted):
		return nil, fmt.Errorf("%s, at %s, %w", peerID(to), conn.RemoteAddr(), err)
	case errors.Is(err, peerauth.ErrSilent):
		err = fmt.Errorf("%w: it is stopping, or runs an older release without the cluster's secret "+
			"(cluster.secret_file)", err)
	}
	return nil, &AuthError{to, addr, err}
}

// checkCertificate verifies that the peer's certificate, if it presented one, names the expected node.
func checkCertificate(conn net.Conn, id api.NodeID) error {
	if c, is := conn.(*peerauth.Conn); is && c.Node != 0 && api.NodeID(c.Node) != id {
		return fmt.Errorf("has the certificate of node %d", c.Node)
	}
	return nil
}
