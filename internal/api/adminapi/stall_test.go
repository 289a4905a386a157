package adminapi

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/httpclient"
	"github.com/opencmq/cmq/test/support/stall"
)

// A node that stalls must not be taken for another kind of service, whichever limit ends first.
func TestStalledNodeEndsCallsAndStreams(t *testing.T) {
	for _, timeout := range []time.Duration{DefaultTimeout, time.Hour} {
		stall.Each(t, 2*timeout+httpclient.DefaultSetupTimeout, func(t *testing.T, s *stall.Server) {
			transport := httpclient.Transport(httpclient.Options{TLS: s.Client, Dial: s.Dial})
			c := &Client{URL: s.URL, Timeout: timeout, Transport: transport}
			_, err := GetState.Call(t.Context(), c, nil)
			require.True(t, httpclient.IsTimeout(err), "%v", err)
			require.ErrorAs(t, err, new(*UnreachableError))
			err = GetAuditLog.Stream(t.Context(), c, nil, io.Discard)
			require.Error(t, err)
			require.NotErrorAs(t, err, new(*NotAdminError))
		})
	}
}

func TestStreamMayTakeLongWhileItMakesProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		go func() {
			_, _ = http.ReadRequest(bufio.NewReader(far))
			_, _ = io.WriteString(far, "HTTP/1.1 200 OK\r\n"+NodeHeader+": 1\r\nContent-Length: 5\r\n\r\n")
			for range 5 {
				<-time.After(DefaultTimeout / 2)
				_, _ = io.WriteString(far, "x")
			}
		}()
		c, err := NewClient("127.0.0.1:1")
		require.NoError(t, err)
		dial := func(context.Context, string, string) (net.Conn, error) { return near, nil }
		c.Transport = httpclient.Transport(httpclient.Options{Dial: dial})
		var got strings.Builder
		require.NoError(t, GetAuditLog.Stream(t.Context(), c, nil, &got))
		require.Equal(t, "xxxxx", got.String())
	})
}
