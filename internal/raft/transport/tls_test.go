package transport_test

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"math/big"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/transport"
	"github.com/opencmq/cmq/internal/raft/transport/peerauth"
)

// ring holds one or more cluster secrets.
type ring []string

func (r ring) Key(use string) []byte { return []byte(r[0] + use) }

func (r ring) Keys(use string) (keys [][]byte) {
	for _, s := range r {
		keys = append(keys, []byte(s+use))
	}
	return keys
}

// testAuth has the secret of the nodes that are given no other.
func testAuth() *peerauth.Authenticator { return peerauth.New(ring{"secret"}, nil) }

// dialAsMember opens a connection and authenticates it. The test continues with the hello.
func dialAsMember(t *testing.T, tr *transport.Transport) net.Conn {
	conn, err := net.Dial("tcp", tr.Addr().String())
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	proven, err := testAuth().Dial(t.Context(), conn)
	require.NoError(t, err)
	return proven
}

// withSecret gives a node the secret.
func withSecret(secret ...string) func(*transport.Config) {
	return func(c *transport.Config) { c.Auth = peerauth.New(ring(secret), nil) }
}

func TestTLSConnections(t *testing.T) {
	a, b, _, hb := pair(t, withSecret("secret"))
	for size := 1; size < 1<<20; size = 3*size + 1 {
		data := bytes.Repeat([]byte("d"), size)
		a.Send(2, 3, raftMessage(raftpb.MsgApp, 1, data, data[:size/2], data))
		var got []*raftpb.Entry
		for len(got) < 3 { // a slow link divides an append
			got = append(got, next(t, hb).m.Raft.Entries...)
		}
		require.True(t, bytes.Equal(data, got[0].Data) && bytes.Equal(data, got[2].Data) && len(got[1].Data) == size/2)
		reply, err := ask(t.Context(), b, 1, data)
		require.NoError(t, err)
		require.True(t, bytes.Equal(data, reply))
	}
}

// The test follows each step of the manual's secret rotation, on one node before the other.
func TestSecretIsReplaced(t *testing.T) {
	for _, step := range [][2]ring{{{"old", "new"}, {"old"}}, {{"new", "old"}, {"old", "new"}}, {{"new"}, {"new", "old"}}} {
		pair(t, func(c *transport.Config) { withSecret(step[c.Node-1]...)(c) })
	}
}

// proofOf computes one side's HMAC as package peerauth documents it, independently of that package's code.
func proofOf(t *testing.T, conn *tls.Conn, secret, role string) []byte {
	state := conn.ConnectionState()
	material, err := state.ExportKeyingMaterial("EXPORTER-cmq-peer-proof", nil, 32)
	require.NoError(t, err)
	h := hmac.New(sha256.New, []byte(secret+"peer proof"))
	h.Write([]byte(role))
	h.Write(material)
	return h.Sum(nil)
}

func TestUnauthenticatedClientLearnsNothing(t *testing.T) {
	tr, h, l := singleNode(t, withSecret("secret"))
	greeted := func(protocols ...string) (*tls.Conn, error) {
		conn, err := tls.Dial("tcp", tr.Addr().String(), &tls.Config{InsecureSkipVerify: true, NextProtos: protocols})
		if err == nil {
			t.Cleanup(func() { conn.Close() })
			require.NoError(t, conn.SetDeadline(time.Now().Add(testTimeout)))
		}
		return conn, err
	}
	hello := rawHello(1, 2, cluster, 2, 1)
	for cut := range len(hello) + 1 {
		conn, err := net.Dial("tcp", tr.Addr().String())
		require.NoError(t, err)
		_, err = conn.Write(hello[:cut])
		require.NoError(t, err)
		conn.(*net.TCPConn).CloseWrite() // unless the other side has closed it
		got, _ := io.ReadAll(conn)       // or it was reset
		require.Empty(t, got, "plainly, cut off after %d bytes", cut)
		conn.Close()
	}
	_, err := greeted("http/1.1")
	require.Error(t, err)
	for name, say := range map[string]func(*tls.Conn) []byte{
		"no proof":                   func(*tls.Conn) []byte { return hello },
		"another secret":             func(c *tls.Conn) []byte { return append(proofOf(t, c, "guess", "dialling"), hello...) },
		"the proof that it was told": func(c *tls.Conn) []byte { return append(proofOf(t, c, "secret", "dialled"), hello...) },
	} {
		conn, err := greeted("secret/1")
		require.NoError(t, err)
		_, err = conn.Write(say(conn))
		require.NoError(t, err)
		got, _ := io.ReadAll(conn)
		require.Len(t, got, 32, "%s: only a code", name)
	}
	for cut := range 32 {
		conn, err := greeted("secret/1")
		require.NoError(t, err)
		_, err = conn.Write(proofOf(t, conn, "secret", "dialling")[:cut])
		require.NoError(t, err)
		conn.CloseWrite()
		got, _ := io.ReadAll(conn)
		require.Len(t, got, 32, "cut off after %d bytes of the proof", cut)
	}
	require.Equal(t, 1, l.count("peer connection refused"), "one line a minute for one source")
	require.Equal(t, 1, l.count("peer protocol")+l.count("does not use TLS"))
	require.Empty(t, h.arrivals)

	conn, err := greeted("secret/1") // with the secret, the same steps succeed
	require.NoError(t, err)
	_, err = conn.Write(append(proofOf(t, conn, "secret", "dialling"), hello...))
	require.NoError(t, err)
	var got [33 + 12]byte
	_, err = io.ReadFull(conn, got[:32+12])
	require.NoError(t, err)
	require.Equal(t, proofOf(t, conn, "secret", "dialled"), got[:32])
	require.Equal(t, byte(typeWelcome), got[32+4])
}

// Both nodes log the cause, because the operator may read either log first.
func TestBothSidesLogSecretMismatch(t *testing.T) {
	tr, _, l := singleNode(t, withSecret("one"))
	theirs := &logs{}
	cfg := transport.Config{Node: 2, Cluster: cluster, Listener: listen(t, "127.0.0.1:0"), Handler: newRecorder(),
		Peers: map[api.NodeID][]string{1: {tr.Addr().String()}}, Logger: slog.New(slog.NewTextHandler(theirs, nil))}
	withSecret("another")(&cfg)
	other := transport.New(cfg)
	defer other.Close()
	require.Eventually(t, func() bool {
		return theirs.count("has a different secret than this node") == 1 && l.count("before proving that it has the cluster's secret") == 1
	}, testTimeout, time.Millisecond)
	_, err := other.Ask(t.Context(), 1, tr.Addr().String(), cluster, nil)
	var no *transport.AuthError
	require.ErrorAs(t, err, &no)
}

// A relay terminates TLS with both nodes and forwards the data between them.
func TestManInTheMiddleIsRejected(t *testing.T) {
	tr, h, _ := singleNode(t, withSecret("secret"))
	relay := listen(t, "127.0.0.1:0")
	defer relay.Close()
	heard := make(chan []byte, 1)
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		below, err := relay.Accept()
		if err != nil {
			return
		}
		defer below.Close()
		there, err := tls.Dial("tcp", tr.Addr().String(), &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"secret/1"}})
		if err != nil {
			return
		}
		defer there.Close()
		here := tls.Server(below, selfSigned(t))
		code := make([]byte, 32)
		if _, err := io.ReadFull(there, code); err == nil {
			here.Write(code)
		}
		got, _ := io.ReadAll(here)
		heard <- got
	})
	cfg := transport.Config{Node: 2, Logger: slog.New(slog.DiscardHandler)}
	withSecret("secret")(&cfg)
	_, err := transport.Ask(t.Context(), cfg, 1, relay.Addr().String(), cluster, []byte("who is there?"))
	require.ErrorContains(t, err, "intercepts the connection")
	require.Empty(t, <-heard)
	require.Empty(t, h.arrivals)
}

// selfSigned returns a configuration with an anonymous self-signed certificate.
func selfSigned(t *testing.T) *tls.Config {
	public, key, err := ed25519.GenerateKey(rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
	require.NoError(t, err)
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}, NextProtos: []string{"secret/1"}}
}

func TestInterruptedHandshakeIsNoAuthFailure(t *testing.T) {
	handshake := func(conn net.Conn) { _ = tls.Server(conn, selfSigned(t)).Handshake() }
	hang := func(conn net.Conn) { _, _ = io.Copy(io.Discard, conn) }
	for name, peer := range map[string]func(net.Conn){
		"hangs at once":             hang,
		"hangs before its proof":    func(conn net.Conn) { handshake(conn); hang(conn) },
		"stops before its proof":    handshake,
		"stops within a TLS record": func(conn net.Conn) { _, _ = conn.Read(make([]byte, 1<<16)); _, _ = conn.Write([]byte{0x16, 3}) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cfg := transport.Config{Node: 2, Logger: slog.New(slog.DiscardHandler), Dial: func(context.Context, string, string) (net.Conn, error) {
					here, there := net.Pipe()
					go func() {
						defer there.Close()
						peer(there)
					}()
					return here, nil
				}}
				withSecret("secret")(&cfg)
				_, err := transport.Ask(t.Context(), cfg, 1, "peer:1", cluster, nil)
				require.ErrorIs(t, err, peerauth.ErrInterrupted)
				require.NotErrorAs(t, err, new(*transport.AuthError))
				require.NotContains(t, err.Error(), "secret")
			})
		})
	}
}
