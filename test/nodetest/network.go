package nodetest

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/memnet"
)

// network replaces the loopback interface. Like that interface, it is shared by all tests, and each test uses its own
// ports. Faults belong to machines, so they do not affect other tests.
var network = &memnet.Network{Buffer: 256 << 10}

const anyPort = "127.0.0.1:0"

// Dial connects to an address of the network in memory, from outside all machines.
func Dial(ctx context.Context, protocol, addr string) (net.Conn, error) {
	return network.Dial(ctx, protocol, addr)
}

// HTTPClient returns a client for the network in memory. It keeps no connection open, so nothing outlives the test.
func HTTPClient() *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: Dial, DisableKeepAlives: true}}
}

// NewHTTPServer is httptest.NewServer on the network in memory. It is closed at the end of the test.
func NewHTTPServer(t *testing.T, handler http.Handler) *httptest.Server {
	l, err := network.Listen(anyPort)
	require.NoError(t, err)
	s := &httptest.Server{Listener: l, Config: &http.Server{Handler: handler}}
	s.Start()
	t.Cleanup(s.Close)
	return s
}
