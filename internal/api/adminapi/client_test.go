package adminapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestParseURL(t *testing.T) {
	for in, want := range map[string]string{
		"127.0.0.1:7673": "http://127.0.0.1:7673", "http://h:1": "http://h:1", "https://h:1/": "https://h:1",
		"": "", "http://": "", "ftp://h:1": "", "http://h:1/x": "",
	} {
		got, err := ParseURL(in)
		require.Equal(t, want, got)
		require.Equal(t, want == "", err != nil)
	}
}

// respond returns a client whose requests all get this response. header has pairs of names and values.
func respond(status int, body string, header ...string) *Client {
	return &Client{URL: "http://node", Transport: HandlerTransport(func(w http.ResponseWriter, _ *http.Request) {
		for pair := range slices.Chunk(header, 2) {
			w.Header().Add(pair[0], pair[1])
		}
		w.WriteHeader(status)
		fmt.Fprintln(w, body)
	})}
}

func TestCodeOfAnErrorResponse(t *testing.T) {
	for name, row := range map[string]struct {
		client *Client
		want   Code
	}{
		"the header decides":          {respond(404, "no key", CodeHeader, "unknown_key"), CodeUnknownKey},
		"a code of a later release":   {respond(409, "no", CodeHeader, "new_code"), "new_code"},
		"relayed: unknown account":    {respond(404, "there is no account x"), CodeNotFound},
		"relayed: unknown key":        {respond(404, "(10270)secret id is not existed"), CodeUnknownKey},
		"relayed: unknown path":       {respond(404, "404 page not found"), CodeUnknownEndpoint},
		"relayed: conflict":           {respond(409, "no"), CodeConflict},
		"relayed: needs force":        {respond(428, "the key was used"), CodeForceRequired},
		"a proxy without its backend": {respond(504, ""), CodeOther},
	} {
		_, err := ListKeys.Call(t.Context(), row.client, nil)
		assert.Equal(t, row.want, CodeOf(err), name)
		assert.NotEmpty(t, err.Error(), name)
	}
}

func TestNegativeResultReturnsResponseAndError(t *testing.T) {
	const body = `{"waits":["node 2"]}`
	for _, client := range []*Client{respond(409, body), respond(409, body, CodeHeader, "upgrade_blocked")} {
		levels, err := FinalizeUpgrade.Call(t.Context(), client, nil)
		require.Equal(t, CodeUpgradeBlocked, CodeOf(err))
		require.Equal(t, []string{"node 2"}, levels.Waits)
	}
	checks, err := GetReadiness.Call(t.Context(), respond(503, "[!] disk"), nil)
	require.Equal(t, CodeUnavailable, CodeOf(err))
	require.Equal(t, "[!] disk\n", string(checks))
}

func TestOtherServicesAreRecognized(t *testing.T) {
	for _, body := range []string{`{"code":4000,"requestId":"1"}`, "<html>"} {
		_, err := ListKeys.Call(t.Context(), respond(200, body), nil)
		require.ErrorAs(t, err, new(*NotAdminError), body)
	}
}

func TestConnectionErrors(t *testing.T) {
	plain := httptest.NewServer(http.NotFoundHandler())
	defer plain.Close()
	_, err := GetState.Call(t.Context(), &Client{URL: strings.Replace(plain.URL, "http:", "https:", 1)}, nil)
	require.ErrorContains(t, err, "begin it with http://")

	refuse := func(context.Context, string, string) (net.Conn, error) {
		return nil, &net.OpError{Op: "dial", Err: errors.New("refused")}
	}
	_, err = GetState.Call(t.Context(), &Client{URL: plain.URL, Transport: &http.Transport{DialContext: refuse}}, nil)
	require.ErrorAs(t, err, new(*UnreachableError))
}

func TestTimeout(t *testing.T) {
	silent := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	defer silent.Close()
	_, err := GetState.Call(t.Context(), &Client{URL: silent.URL, Timeout: time.Millisecond}, nil)
	require.ErrorIs(t, err, context.DeadlineExceeded)
	require.ErrorContains(t, err, "no response within 1ms;")
	_, err = FinalizeUpgrade.Call(t.Context(), &Client{URL: silent.URL, Timeout: time.Millisecond}, nil)
	require.ErrorContains(t, err, "no response within 1ms (the request may have been carried out)")
}

func TestEqualRequestsOverHTTPSGetValidAndDifferentSignatures(t *testing.T) {
	key := []byte("secret")
	node := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		s, signed := SignatureOf(r)
		assert.True(t, signed && s.SignedBy(r, body, key))
		assert.Equal(t, "1", r.URL.Query().Get("set"))
		assert.Equal(t, "\x00\xff", string(body))
		fmt.Fprint(w, s.Sum)
	}))
	defer node.Close()
	client, sums := &Client{URL: node.URL, Credentials: Credentials{"id", key}, Transport: node.Client().Transport}, map[string]bool{}
	for range 20 {
		sum, err := ReadReplica.CallWithQuery(t.Context(), client, url.Values{"set": {"1"}}, &[]byte{0, 255})
		require.NoError(t, err)
		sums[string(sum)] = true
	}
	require.Len(t, sums, 20)
}

func TestStreamCopiesTheBodyAndReportsWarnings(t *testing.T) {
	client := respond(200, "line", NodeHeader, "node 1", WarningHeader, "a", WarningHeader, "b")
	var reported []string
	client.OnResponse = func(node string, warnings []string) { reported = append(warnings, node) }
	var body strings.Builder
	require.NoError(t, GetAuditLog.Stream(t.Context(), client, nil, &body))
	require.Equal(t, "line\n", body.String())
	require.Equal(t, []string{"a", "b", "node 1"}, reported)

	require.EqualError(t, GetAuditLog.Stream(t.Context(), respond(403, "no", NodeHeader, "node 1"), nil, &body), "no")
	require.Equal(t, "line\n", body.String(), "the text of an error is not copied")
}

func TestVia(t *testing.T) {
	require.Equal(t, "http://node/cluster/node/2", respond(200, "").Via(2).URL)
}
