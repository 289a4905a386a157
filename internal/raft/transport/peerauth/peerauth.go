// Package peerauth mutually authenticates two nodes as members of one cluster, and encrypts their connection. Package transport
// calls Authenticator.Dial and Authenticator.Accept. This package knows nothing about frames or the list of members.
//
// The connection uses TLS 1.3 with placeholder certificates, which are generated at process start and prove nothing. Each side then
// sends an HMAC, keyed by the cluster's secret, over keying material that is unique to the connection:
//
//	dialler                                     dialled
//	   ├──────────── TLS 1.3 handshake ────────────┤
//	   │◄──── HMAC(key, "dialled"  ‖ material) ────┤
//	   ├───── HMAC(key, "dialling" ‖ material) ───►│
//	   ├──────────── hello and so on ─────────────►│
//
// A man in the middle has different keying material on each side, so it cannot relay an HMAC. Nothing expires, and clocks do not
// matter. Without the secret, a client gets only the TLS handshake and the acceptor's HMAC.
//
// A node may have a certificate from its operator's authority instead of the secret, or in addition to it (certificate.go). The two
// sides negotiate the method by ALPN, and use certificates if both have a valid one. Each certificate then names its node, and the
// dialled side sends one byte to confirm that it accepts the dialler's certificate.
package peerauth

import (
	"context"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"os"
	"slices"
	"syscall"
	"time"
)

// KeyRing provides the keys derived from the cluster's secret. Key is used to create proofs, and a proof made with any of Keys is
// accepted.
type KeyRing interface {
	Key(use string) []byte
	Keys(use string) [][]byte
}

// These strings are part of the protocol. use is the label for deriving the key.
const (
	use       = "peer proof"
	material  = "EXPORTER-cmq-peer-proof"
	dialled   = "dialled"
	dialling  = "dialling"
	codeBytes = sha256.Size

	// The ALPN names of the authentication methods.
	bySecret      = "secret/1"
	byCertificate = "certificate/1"
)

// Authenticator authenticates one node to its peers, and the peers to that node.
type Authenticator struct {
	ring        KeyRing      // or nil
	cert        *Certificate // or nil
	placeholder tls.Certificate
}

// New returns an Authenticator for a node with a secret, a certificate or both. Pass nil for the one that the node does not have.
func New(ring KeyRing, cert *Certificate) *Authenticator {
	return &Authenticator{ring, cert, placeholderCert()}
}

// methods returns this node's authentication methods in order of preference. An expired certificate is not offered if there is a
// secret.
func (p *Authenticator) methods() (methods []string) {
	if p.cert != nil && (p.ring == nil || !p.cert.expired()) {
		methods = append(methods, byCertificate)
	}
	if p.ring != nil {
		methods = append(methods, bySecret)
	}
	return methods
}

func (p *Authenticator) config(methods ...string) *tls.Config {
	cfg := &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: methods, Certificates: []tls.Certificate{p.placeholder},
		InsecureSkipVerify:     true, // this package verifies the peer itself, and not by host name
		SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true,
	}
	if slices.Contains(methods, byCertificate) {
		cfg.Certificates = []tls.Certificate{p.cert.pair.Load().cert}
	}
	return cfg
}

// serverConfig returns the dialled side's configuration for the best method that the dialler also offers.
func (p *Authenticator) serverConfig(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	for _, method := range p.methods() {
		if slices.Contains(hello.SupportedProtos, method) {
			cfg := p.config(method)
			if method == byCertificate {
				cfg.ClientAuth = tls.RequireAnyClientCert
			}
			return cfg, nil
		}
	}
	return nil, fmt.Errorf("the peer supports the authentication methods %q, but this node supports %q", hello.SupportedProtos, p.methods())
}

// placeholderCert generates an anonymous self-signed certificate.
func placeholderCert() tls.Certificate {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC)}
	var der []byte
	if err == nil {
		der, err = x509.CreateCertificate(rand.Reader, template, template, public, private)
	}
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}
}

// ErrSilent means that the dialled side closed the connection without sending a byte, as a node without credentials or TLS support
// does.
var ErrSilent = errors.New("closed the connection without an answer")

// ErrInterrupted means that the handshake timed out, was cancelled or lost its connection. That says nothing about the peer's
// credentials.
var ErrInterrupted = errors.New("did not complete the TLS handshake: it hangs or has stopped, or the network loses packets")

// explainInterruption replaces the error of a handshake that ended for a reason other than the peer's answer.
func explainInterruption(ctx context.Context, err error) error {
	if err == nil {
		return err
	}
	var errno syscall.Errno
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("%w (%w)", ErrInterrupted, ctx.Err())
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, net.ErrClosed):
		return ErrInterrupted
	case errors.As(err, &errno) && !Closed(err):
		return fmt.Errorf("%w (%w)", ErrInterrupted, errno)
	}
	return err
}

// Accept authenticates an incoming connection. The caller must close conn, even after an error.
func (p *Authenticator) Accept(ctx context.Context, conn net.Conn) (*Conn, error) {
	c, err := p.accept(ctx, conn)
	return c, explainInterruption(ctx, err)
}

func (p *Authenticator) accept(ctx context.Context, conn net.Conn) (*Conn, error) {
	c := wrap(conn, &tls.Config{GetConfigForClient: p.serverConfig}, tls.Server)
	if err := c.HandshakeContext(ctx); Closed(err) {
		return nil, errors.New("closed the connection during the TLS handshake: it was stopped, timed out, or expects another protocol at this address")
	} else if err != nil {
		return nil, fmt.Errorf("uses TLS, but failed the handshake for nodes of this cluster: %w", err)
	}
	if c.certified() {
		if err := p.identify(c); err != nil {
			return nil, err
		}
		_, err := c.Write([]byte{accepted})
		return c, err
	}
	if err := p.sendProof(c, dialled); err != nil {
		return nil, err
	}
	err := p.verifyProof(c, dialling)
	switch {
	case Closed(err):
		return nil, errors.New("closed the connection before proving that it has the cluster's secret: it was stopped, timed out, or has no secret or a different one (cluster.secret_file)")
	case err != nil:
		return nil, err
	}
	return c, nil
}

// Dial authenticates an outgoing connection. The caller must close conn, even after an error.
func (p *Authenticator) Dial(ctx context.Context, conn net.Conn) (*Conn, error) {
	c, err := p.dial(ctx, conn)
	return c, explainInterruption(ctx, err)
}

func (p *Authenticator) dial(ctx context.Context, conn net.Conn) (*Conn, error) {
	c := wrap(conn, p.config(p.methods()...), tls.Client)
	err := c.HandshakeContext(ctx)
	switch {
	case err != nil && !c.raw.received && ctx.Err() == nil && Closed(err):
		return nil, ErrSilent
	case broken(err):
		return nil, ErrInterrupted
	case err != nil:
		return nil, fmt.Errorf("failed the TLS handshake for nodes of this cluster: %w", err)
	case c.certified():
		return c, p.awaitAcceptance(c)
	case p.ring == nil:
		return nil, errors.New("authenticates with a cluster secret, but this node has only a certificate")
	}
	err = p.verifyProof(c, dialled)
	if err == nil {
		err = p.sendProof(c, dialling)
	}
	if broken(err) { // the dialled side proves itself first, so it has had no reason to reject this node
		return nil, ErrInterrupted
	}
	return c, err
}

// broken reports whether the connection ended, possibly in the middle of a record.
func broken(err error) bool { return Closed(err) || errors.Is(err, io.ErrUnexpectedEOF) }

// accepted is the byte with which the dialled side accepts the dialler's certificate.
const accepted = 1

// awaitAcceptance verifies the dialled side's certificate, and waits until that side has accepted this node's certificate.
func (p *Authenticator) awaitAcceptance(c *Conn) error {
	if err := p.identify(c); err != nil {
		return err
	}
	var answer [1]byte
	if _, err := io.ReadFull(c, answer[:]); err != nil {
		return fmt.Errorf("does not accept the certificate of this node; its log says why: %w", err)
	}
	return nil
}

// identify verifies the peer's certificate and sets c.Node.
func (p *Authenticator) identify(c *Conn) (err error) {
	c.Node, err = p.cert.pair.Load().verify(c.ConnectionState().PeerCertificates, p.cert.name.Cluster, time.Now())
	if err != nil {
		return fmt.Errorf("has no valid certificate: %w", err)
	}
	return nil
}

// Closed reports whether an error means that the peer closed the connection. A timeout never does. io.ErrClosedPipe is included for
// net.Pipe.
func Closed(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) || errors.Is(err, io.ErrClosedPipe)
}

func (p *Authenticator) sendProof(c *Conn, role string) error {
	exported, err := export(c)
	if err == nil {
		_, err = c.Write(code(p.ring.Key(use), role, exported))
	}
	return err
}

func (p *Authenticator) verifyProof(c *Conn, role string) error {
	exported, err := export(c)
	if err != nil {
		return err
	}
	var got [codeBytes]byte
	if _, err := io.ReadFull(c, got[:]); err != nil {
		return fmt.Errorf("did not prove that it has the cluster's secret: %w", err)
	}
	for _, key := range p.ring.Keys(use) {
		if hmac.Equal(got[:], code(key, role, exported)) {
			return nil
		}
	}
	return errors.New("has a different secret than this node (cluster.secret_file), or a proxy or an attacker intercepts the connection")
}

func export(c *Conn) ([]byte, error) {
	state := c.ConnectionState()
	return state.ExportKeyingMaterial(material, nil, codeBytes)
}

func code(key []byte, role string, exported []byte) []byte {
	h := hmac.New(sha256.New, key)
	io.WriteString(h, role)
	h.Write(exported)
	return h.Sum(nil)
}
