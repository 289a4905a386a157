// Package stall tests that a client gives up, and closes its connections, when an HTTPS server stops at any phase of
// a connection.
package stall

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/support/memnet"
)

// Phase is the point of a connection at which a Server stops.
type Phase string

// The phases, in their order.
const (
	Connect   Phase = "connect"   // the connection is never established
	Handshake Phase = "handshake" // the TLS handshake gets no answer
	Request   Phase = "request"   // the request is not read, and gets no response
	Header    Phase = "header"    // the response stops in its header
	Body      Phase = "body"      // a response with status 200 stops in its body
)

var phases = []Phase{Connect, Handshake, Request, Header, Body}

var responses = map[Phase]string{
	Header: "HTTP/1.1 200 OK\r\nContent-Le",
	Body:   "HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\n{",
}

// Server stalls every connection at one phase.
type Server struct {
	Phase     Phase
	Addr, URL string
	CA        []byte      // the server's certificate, as PEM
	Client    *tls.Config // trusts CA
	TLS       *tls.Config // of the server; a test may replace it before it connects

	Dial func(ctx context.Context, network, addr string) (net.Conn, error) // reaches the server
}

// Each calls request for each phase, in virtual time and with a network in memory. The test fails unless request has
// returned, and the client has closed all connections, within limit.
func Each(t *testing.T, limit time.Duration, request func(*testing.T, *Server)) {
	for _, phase := range phases {
		t.Run(string(phase), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network := &memnet.Network{Buffer: 64 << 10}
				l, err := network.Listen("127.0.0.1:0")
				require.NoError(t, err)
				run(t, l, &Server{Phase: phase, Dial: network.Dial}, limit+time.Millisecond, request)
			})
		})
	}
}

// loopbackLimit allows for a busy machine. It is shorter than the default limit for setting up a connection.
const loopbackLimit = 20 * time.Second

// EachOnLoopback is Each with real sockets and real time, for a client whose timeout is short.
func EachOnLoopback(t *testing.T, request func(*testing.T, *Server)) {
	for _, phase := range phases {
		t.Run(string(phase), func(t *testing.T) {
			t.Parallel()
			l, err := net.Listen("tcp", "127.0.0.1:0")
			require.NoError(t, err)
			if phase == Connect {
				fillBacklog(t, l.(*net.TCPListener))
			}
			run(t, l, &Server{Phase: phase, Dial: new(net.Dialer).DialContext}, loopbackLimit, request)
		})
	}
}

func run(t *testing.T, l net.Listener, s *Server, limit time.Duration, request func(*testing.T, *Server)) {
	s.Addr = l.Addr().String()
	s.URL = "https://" + s.Addr
	s.createCertificate(t)
	deadline := time.Now().Add(limit)
	returned := make(chan struct{})
	var running sync.WaitGroup
	defer running.Wait()
	defer l.Close()
	defer close(returned)
	running.Go(func() {
		for s.Phase != Connect {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			running.Go(func() {
				defer conn.Close()
				_ = conn.SetDeadline(deadline)
				s.serve(conn)
				<-returned
				_, _ = io.Copy(io.Discard, conn)
				assert.True(t, time.Now().Before(deadline), "a connection was still open after %v", limit)
			})
		}
	})
	request(t, s)
	assert.True(t, time.Now().Before(deadline), "the request took more than %v", limit)
}

// serve does everything before the phase. It ignores errors, because the client may have given up already.
func (s *Server) serve(conn net.Conn) {
	if s.Phase == Handshake {
		return
	}
	secure := tls.Server(conn, s.TLS)
	_ = secure.Handshake()
	if s.Phase == Request {
		return
	}
	_, _ = secure.Read(make([]byte, 1))
	_, _ = io.WriteString(secure, responses[s.Phase])
}

func (s *Server) createCertificate(t *testing.T) {
	public, private, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	template := &x509.Certificate{
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, NotAfter: time.Now().Add(24 * time.Hour),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	require.NoError(t, err)
	s.CA = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	s.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}}
	s.Client = &tls.Config{RootCAs: x509.NewCertPool()}
	s.Client.RootCAs.AppendCertsFromPEM(s.CA)
}
