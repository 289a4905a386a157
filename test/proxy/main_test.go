//go:build integration && linux

package proxy

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/support/cluster"
	"github.com/opencmq/cmq/test/support/loopback"
)

// binary is where TestMain has built cmq.
var binary string

func TestMain(m *testing.M) {
	os.Exit(buildAndRun(m))
}

func buildAndRun(m *testing.M) int {
	dir, err := os.MkdirTemp("", "cmq-proxy")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	binary, err = cluster.Build(dir)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.Run()
}

const (
	// clientIP is the source address of the tests' clients. The proxies connect from 127.0.0.1.
	clientIP = "127.0.0.77"
	// forgedIP is in a header X-Forwarded-For that every HTTP client of the tests sends.
	forgedIP = "203.0.113.66"

	trustProxy = "proxy.trusted: [127.0.0.1]\n"
)

// server is a cluster of one node.
type server struct {
	*cluster.Node
	cluster      *cluster.Cluster
	certificates string      // the directory that replaces /etc/cmq
	clientTLS    *tls.Config // trusts the node's certificate; nil if the node has none
}

func startServer(t *testing.T, config string, requireTLS bool) *server {
	s := new(server)
	if requireTLS {
		s.createCertificates(t)
		config += fmt.Sprintf("tls: {cert_file: %[1]s/server.pem, key_file: %[1]s/server-key.pem}\n", s.certificates)
	}
	s.cluster = cluster.Start(t, cluster.Options{Binary: binary, Nodes: 1, Config: config + "storage: {segment_bytes: 1MiB}"})
	s.Node = s.cluster.Nodes[0]
	return s
}

func (s *server) createCertificates(t *testing.T) {
	s.certificates = t.TempDir()
	runCommand(t, "cert", "ca", "--dir", s.certificates)
	runCommand(t, "cert", "server", loopback.Host(), "cmq.example.com", "--dir", s.certificates)
	combine := exec.CommandContext(t.Context(), "sh", "-c", "umask 077; cat server.pem server-key.pem > haproxy.pem")
	combine.Dir = s.certificates
	require.NoError(t, combine.Run())
	authority, err := os.ReadFile(filepath.Join(s.certificates, "ca.pem"))
	require.NoError(t, err)
	s.clientTLS = &tls.Config{RootCAs: x509.NewCertPool()}
	require.True(t, s.clientTLS.RootCAs.AppendCertsFromPEM(authority))
}

func runCommand(t *testing.T, args ...string) string {
	out, err := exec.CommandContext(t.Context(), binary, args...).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return string(out)
}

// host is the machine of a client. Its connections come from clientIP.
type host struct {
	mu      sync.Mutex
	conns   []net.Conn
	stopped bool
}

func (h *host) dial(ctx context.Context, addr string) (net.Conn, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.stopped {
		return nil, net.ErrClosed
	}
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(clientIP)}}
	conn, err := dialer.DialContext(ctx, "tcp", addr)
	if err == nil {
		h.conns = append(h.conns, conn)
	}
	return conn, err
}

// stop closes all connections, as the kernel does when a process ends.
func (h *host) stop() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.stopped = true
	for _, conn := range h.conns {
		conn.Close()
	}
}

// forging adds a header X-Forwarded-For, which the node must not trust.
type forging struct{ next http.RoundTripper }

func (f forging) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("X-Forwarded-For", forgedIP)
	return f.next.RoundTrip(r)
}

func (s *server) httpClient(t *testing.T, h *host) *http.Client {
	t.Cleanup(h.stop)
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return h.dial(ctx, addr) }
	return &http.Client{Transport: forging{&http.Transport{DialContext: dial, TLSClientConfig: s.clientTLS}}}
}

func (s *server) sdk(t *testing.T, h *host, endpoint string) *client.Client {
	options := []client.Option{client.WithHTTPClient(s.httpClient(t, h)), client.WithDialer(h.dial), client.WithTimeout(waitTimeout), client.WithRetries(0)}
	if s.clientTLS != nil {
		options = append(options, client.WithTLS(s.clientTLS))
	}
	c, err := client.New(endpoint, cluster.SecretID, cluster.SecretKey, options...)
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

// send makes a request. headers are names and values in turn.
func send(t *testing.T, c *http.Client, method, url, body string, headers ...string) (status int, response string) {
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	require.NoError(t, err)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	resp, err := c.Do(r)
	require.NoError(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return resp.StatusCode, string(text)
}
