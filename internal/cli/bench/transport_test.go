package bench

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestInlineTransportReusesAConnectionUntilItEnds(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch body, _ := io.ReadAll(r.Body); string(body) {
		case "close":
			w.Header().Set("Connection", "close")
		case "hang":
			cancel()
			<-r.Context().Done()
		}
		io.WriteString(w, strings.Repeat(" ", 100_000)+r.RemoteAddr) // long enough to be chunked
	}))
	defer server.Close()
	c := &http.Client{Transport: newInlineTransport()}
	defer c.CloseIdleConnections()
	connectionOf := func(body string) string {
		response, err := c.Post(server.URL, "", strings.NewReader(body))
		require.NoError(t, err)
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		require.NoError(t, err)
		return strings.TrimSpace(string(text))
	}
	first := connectionOf("x")
	require.Equal(t, first, connectionOf("close"))
	second := connectionOf("x")
	require.NotEqual(t, first, second)

	request, err := http.NewRequestWithContext(ctx, http.MethodPost, server.URL, strings.NewReader("hang"))
	require.NoError(t, err)
	_, err = c.Do(request)
	require.ErrorIs(t, err, context.Canceled)
	require.NotEqual(t, second, connectionOf("x"))
}
