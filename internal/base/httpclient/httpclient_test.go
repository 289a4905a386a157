package httpclient

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/support/stall"
)

func post(c *http.Client, address string, size int) error {
	response, err := c.Post(address, "", bytes.NewReader(make([]byte, size)))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	_, err = io.ReadAll(response.Body)
	return err
}

// The next test shows that a request that times out closes its connection. That holds only for HTTP/1.1.
func TestTransportDeclinesHTTP2(t *testing.T) {
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.EnableHTTP2 = true
	server.TLS = &tls.Config{NextProtos: []string{"h2", "http/1.1"}}
	server.StartTLS()
	defer server.Close()
	trusting := &tls.Config{RootCAs: server.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs}
	response, err := New(Transport(Options{TLS: trusting, IdleConnections: 1}), time.Minute).Get(server.URL)
	require.NoError(t, err)
	defer response.Body.Close()
	require.Equal(t, "HTTP/1.1", response.Proto)
}

func TestStalledRequestEndsAndClosesItsConnection(t *testing.T) {
	const limit = 200 * time.Millisecond
	stall.EachOnLoopback(t, func(t *testing.T, s *stall.Server) {
		err := post(New(Transport(Options{TLS: s.Client, SetupTimeout: limit}), limit), s.URL, 0)
		require.True(t, IsTimeout(err), "%v", err)
	})
}

// The request is too large for the connection's buffers, so it also stalls while it is written.
func TestTransportLimitsTheSetupAndTheCallerTheRest(t *testing.T) {
	stall.Each(t, time.Hour+tlsCloseTime, func(t *testing.T, s *stall.Server) {
		began := time.Now()
		err := post(New(Transport(Options{TLS: s.Client, Dial: s.Dial}), time.Hour), s.URL, 1<<20)
		require.True(t, IsTimeout(err), "%v", err)
		if s.Phase == stall.Connect || s.Phase == stall.Handshake {
			require.Equal(t, DefaultSetupTimeout, time.Since(began))
		} else {
			require.GreaterOrEqual(t, time.Since(began), time.Hour)
		}
	})
}

// tlsCloseTime is how long package tls tries to send its last record.
const tlsCloseTime = 5 * time.Second

// serving returns a transport whose connections serve handles, in memory.
func serving(t *testing.T, o Options, serve func(net.Conn)) *http.Transport {
	o.Dial = func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		t.Cleanup(func() { far.Close() })
		go serve(far)
		return near, nil
	}
	return Transport(o)
}

// converse answers each write of the client with the next reply, and then only reads.
func converse(conn net.Conn, replies ...string) {
	for _, reply := range replies {
		_, _ = conn.Read(make([]byte, 4096))
		_, _ = io.WriteString(conn, reply)
	}
	_, _ = io.Copy(io.Discard, conn)
}

const (
	socksNeedsPassword = "\x05\x02"
	socksLoggedIn      = "\x01\x00"
	socksConnected     = "\x05\x00\x00\x01\x7f\x00\x00\x01\x00\x01"
)

func TestConnectionToAStalledProxyIsClosed(t *testing.T) {
	negotiated := []string{socksNeedsPassword, socksLoggedIn, socksConnected}
	for name, row := range map[string]struct {
		scheme  string
		replies []string
		limit   time.Duration
	}{
		"CONNECT":            {"http", nil, time.Minute},
		"TLS with the proxy": {"https", nil, DefaultSetupTimeout},
		"TLS in the tunnel":  {"http", []string{"HTTP/1.1 200 OK\r\n\r\n"}, DefaultSetupTimeout},
		"SOCKS greeting":     {"socks5", nil, DefaultSetupTimeout},
		"SOCKS password":     {"socks5", []string{socksNeedsPassword}, DefaultSetupTimeout},
		"SOCKS connect":      {"socks5", []string{socksNeedsPassword, socksLoggedIn}, DefaultSetupTimeout},
		"TLS after SOCKS":    {"socks5", negotiated, DefaultSetupTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				closed := make(chan struct{})
				transport := serving(t, Options{Proxy: true}, func(conn net.Conn) {
					converse(conn, row.replies...)
					close(closed)
				})
				transport.Proxy = http.ProxyURL(&url.URL{Scheme: row.scheme, Host: "127.0.0.1:1", User: url.User("u")})
				began := time.Now()
				require.True(t, IsTimeout(post(New(transport, time.Second), "https://127.0.0.1:2", 0)))
				<-closed
				require.Equal(t, row.limit, time.Since(began))
			})
		})
	}
}

func TestResponseThroughSOCKSMayTakeLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		transport := serving(t, Options{Proxy: true}, func(conn net.Conn) {
			time.AfterFunc(time.Hour, func() { _, _ = io.WriteString(conn, "HTTP/1.1 204 No Content\r\n\r\n") })
			converse(conn, socksNeedsPassword, socksLoggedIn, socksConnected)
		})
		transport.Proxy = http.ProxyURL(&url.URL{Scheme: "socks5", Host: "127.0.0.1:1", User: url.User("u")})
		require.NoError(t, post(New(transport, 2*time.Hour), "http://127.0.0.1:2", 10))
	})
}

func TestIdleTransportEndsAStalledTransfer(t *testing.T) {
	stall.Each(t, time.Minute+tlsCloseTime, func(t *testing.T, s *stall.Server) {
		next := Transport(Options{TLS: s.Client, Dial: s.Dial})
		require.Error(t, post(New(IdleTransport{next, time.Minute}, 0), s.URL, 1<<20))
	})
}

func TestIdleTransportWaitsForASlowCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 4 * maxWatchedRead
		next := serving(t, Options{}, func(conn net.Conn) {
			_, _ = http.ReadRequest(bufio.NewReader(conn))
			_, _ = io.WriteString(conn, "HTTP/1.0 200 OK\r\n\r\n"+strings.Repeat("x", size))
		})
		response, err := New(IdleTransport{next, time.Second}, 0).Get("http://127.0.0.1:1")
		require.NoError(t, err)
		defer response.Body.Close()
		for range 4 {
			<-time.After(time.Hour)
			_, err = io.CopyN(io.Discard, response.Body, size/4)
			require.NoError(t, err)
		}
		_, err = response.Body.Read(make([]byte, 1))
		require.ErrorContains(t, err, "no data was sent or received for 1s")
	})
}
