package client_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
)

// hanging returns a server that accepts requests and answers none, like a frozen process.
func hanging(t *testing.T) *httptest.Server {
	release := make(chan struct{})
	srv := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		<-release
	}))
	t.Cleanup(srv.Close)
	t.Cleanup(func() { close(release) })
	return srv
}

func stored(url.Values) string { return `{"code":0,"message":"","requestId":"1","msgId":"5"}` }

// The client fails over from a hanging server to a server that answers. The hanging server may have executed its requests, so a send
// is not retried.
func TestHangingEndpointIsLeft(t *testing.T) {
	t.Parallel()
	c := newClient(t, hanging(t).URL, client.WithEndpoints(service(t, stored).URL), client.WithTimeout(time.Minute),
		client.WithoutSessions())
	_, err := c.Queue("q").Send(t.Context(), "x")
	var broken *client.TransportError
	require.ErrorAs(t, err, &broken)
	require.True(t, broken.Sent)
	require.ErrorContains(t, err, "does not respond, while other servers do")
	_, err = c.Queue("q").Send(t.Context(), "x")
	require.NoError(t, err)
}

// If no server answers, the client itself may be cut off from the network, so the request keeps waiting.
func TestEndpointIsKeptIfNoOtherAnswers(t *testing.T) {
	t.Parallel()
	c := newClient(t, hanging(t).URL, client.WithEndpoints(hanging(t).URL), client.WithTimeout(2*time.Second), client.WithRetries(0))
	began := time.Now()
	_, err := c.Queue("q").Send(t.Context(), "x")
	require.Error(t, err)
	require.GreaterOrEqual(t, time.Since(began), 2*time.Second)
}

// A slow response causes no failover, because the server still answers probes.
func TestSlowEndpointIsNotLeft(t *testing.T) {
	asked := make(chan struct{}, 10)
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); len(body) > 0 {
			<-asked
			<-asked
		} else {
			asked <- struct{}{}
		}
		io.WriteString(w, stored(nil))
	}))
	defer srv.Close()
	c := newClient(t, srv.URL, client.WithEndpoints(service(t, stored).URL))
	_, err := c.Queue("q").Send(t.Context(), "x")
	require.NoError(t, err)
}

// A server that reports that it is unavailable has executed nothing, so even a send is retried, at the next server.
func TestUnavailableEndpointIsLeft(t *testing.T) {
	var asked atomic.Int32
	away := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		asked.Add(1)
		w.WriteHeader(http.StatusServiceUnavailable)
		io.WriteString(w, `{"code":4420,"message":"(10250)this server has no contact with the others, please try another one","requestId":"1"}`)
	}))
	defer away.Close()
	c := newClient(t, away.URL, client.WithEndpoints(service(t, stored).URL))
	for range 3 {
		_, err := c.Queue("q").Send(t.Context(), "x")
		require.NoError(t, err)
	}
	require.EqualValues(t, 1, asked.Load())
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
		io.WriteString(w, "<html>no healthy upstream</html>")
	}))
	defer proxy.Close()
	_, err := newClient(t, proxy.URL, client.WithRetries(0)).Queue("q").Send(t.Context(), "x")
	var broken *client.TransportError
	require.ErrorAs(t, err, &broken)
	require.True(t, broken.Sent, "nobody knows what is behind a proxy")
}

// When all servers fail, the client returns the error of the server that gave a reason, and not that of a server that is down and
// was tried last.
func TestMostInformativeFailureIsReturned(t *testing.T) {
	t.Parallel()
	const off = "http://127.0.0.1:1"
	away := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
		io.WriteString(w, `{"code":4420,"message":"(10250)this server has no contact with the others, please try another one","requestId":"1"}`)
	}))
	defer away.Close()
	for _, all := range [][]string{{off, away.URL, off}, {away.URL, off, off}, {off, off, away.URL}} {
		_, err := newClient(t, all[0], client.WithEndpoints(all[1:]...)).Queue("q").Receive(t.Context(), 0)
		var broken *client.TransportError
		require.ErrorAs(t, err, &broken)
		require.False(t, broken.Sent)
		require.ErrorContains(t, err, "no contact with the others")
	}
}
