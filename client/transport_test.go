package client

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/support/memnet"
)

// A load balancer with HTTP/2 loses a connection without closing it, and accepts new ones.
func TestDeadHTTP2ConnectionIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := &memnet.Network{Buffer: 64 << 10}
		listener, err := network.NewHost().Listen("127.0.0.1:0")
		require.NoError(t, err)
		server := &httptest.Server{Listener: listener, EnableHTTP2: true, Config: &http.Server{
			Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { w.Write([]byte(r.Proto)) }),
		}}
		server.StartTLS()
		defer server.Close()
		c := new(Client)
		c.settings.tls = &tls.Config{RootCAs: server.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs}
		transport := c.newHTTPTransport()
		defer transport.c.CloseIdleConnections()
		first := network.NewHost()
		from := first
		transport.c.Transport.(*http.Transport).DialContext = func(ctx context.Context, _, a string) (net.Conn, error) {
			return from.Dial(ctx, "tcp", a)
		}
		call := func() (string, error) {
			ctx, cancel := context.WithTimeout(t.Context(), DefaultTimeout)
			defer cancel()
			answer, err := transport.roundTrip(ctx, httpAddress{URL: server.URL, TLS: true}, nil, nil)
			return string(answer), err
		}
		protocol, err := call()
		require.NoError(t, err)
		require.Equal(t, "HTTP/2.0", protocol)

		defer first.Silence()()
		from = network.NewHost()
		began := time.Now()
		for _, err = call(); err != nil; _, err = call() {
			require.LessOrEqual(t, time.Since(began), 3*DefaultTimeout, "%v", err)
		}
	})
}

// A stopping node writes a 408 before it closes an idle connection. That of a gateway proves nothing.
func TestOnlyANodesStatus408MeansNotExecuted(t *testing.T) {
	notice := []byte(`{"code":4420,"message":"(10250)this server is stopping"}`)
	require.False(t, wasSent(statusError(http.StatusRequestTimeout, notice)))
	require.True(t, wasSent(statusError(http.StatusRequestTimeout, []byte("<html>Request Timeout</html>"))))
}

func TestRequestIsNotSentIfItsConnectionClosesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		transport := new(Client).newHTTPTransport()
		dial := func(context.Context, string, string) (net.Conn, error) { return ours, nil }
		transport.c.Transport.(*http.Transport).DialContext = dial
		ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) {
			theirs.Close()
			synctest.Wait() // until net/http has noticed it
		}})
		_, err := transport.roundTrip(ctx, httpAddress{URL: "http://127.0.0.1:1"}, []byte("a=b"), nil)
		require.Error(t, err)
		require.False(t, wasSent(err), "%v", err)
	})
}
