package web

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/push"
	"github.com/opencmq/cmq/internal/delivery/push/guard"
)

// disguised is a loopback connection that claims to lead to another address.
type disguised struct {
	net.Conn
	remote netip.AddrPort
}

func (c disguised) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

// failWith delivers to a local server that answers 500 with the result of respond, whatever the URL's address is.
func failWith(t *testing.T, cfg guard.Config, d *push.Delivery, respond func(*http.Request) string) *push.Failure {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusInternalServerError)
		io.WriteString(w, respond(r))
	}))
	defer server.Close()
	cfg.Allow = guard.Allowed{netip.MustParsePrefix("0.0.0.0/0")}
	cfg.Dial = func(_ context.Context, network, addr string) (net.Conn, error) {
		conn, err := net.Dial(network, server.Listener.Addr().String())
		return disguised{conn, netip.MustParseAddrPort(addr)}, err
	}
	c := NewClient(guard.New(cfg), 0)
	defer c.Close()
	var f *push.Failure
	require.ErrorAs(t, NewEndpoints(c).Deliver(t.Context(), d), &f)
	return f
}

func TestResponseIsKeptOnlyFromPublicAddressesAndByAgents(t *testing.T) {
	node := guard.Config{NodeHosts: func() []string { return []string{"8.8.4.4"} }}
	for name, test := range map[string]struct {
		cfg  guard.Config
		host string
		kept bool
	}{
		"public":  {node, "8.8.8.8", true},
		"private": {node, "10.1.2.3", false},
		"a node":  {node, "8.8.4.4", false},
		"agent":   {guard.Config{Only: true}, "10.1.2.3", true},
	} {
		d := delivery("http://"+test.host+"/", api.FormatJSON)
		f := failWith(t, test.cfg, d, func(*http.Request) string { return "no\r\n\x1b[2Jdatabase\xff" })
		require.Equal(t, map[bool]string{true: "no [2Jdatabase"}[test.kept], f.Response, name)
		require.Equal(t, !test.kept, f.ResponseWithheld, name)
		require.NotContains(t, f.Error(), "database", "the error is logged")
	}
}

func TestResponseHasNoCredentials(t *testing.T) {
	long := "long-" + strings.Repeat("k", 3000)
	for name, test := range map[string]struct {
		respond func(*http.Request) string
		want    string
	}{
		"URL":       {func(r *http.Request) string { return r.RequestURI }, "/in?order=17&token=***"},
		"parameter": {func(r *http.Request) string { return r.FormValue("token") }, "***"},
		"basic":     {func(r *http.Request) string { return r.Header.Get("Authorization") }, "Basic ***"},
		"password":  {func(r *http.Request) string { _, p, _ := r.BasicAuth(); return "bad " + p }, "bad ***"},
		"token":     {func(r *http.Request) string { return r.Header.Get("X-Auth")[7:] + " expired" }, "*** expired"},
		"JSON":      {func(*http.Request) string { return `{"got":"a\/b\"cdef"}` }, `{"got":"***"}`},
		"signature": {func(r *http.Request) string { return r.Header.Get(headerSignature) }, "***"},
		"secret":    {func(*http.Request) string { return "expected the push secret" }, "expected ***"},
		"cut by cmq": {
			func(*http.Request) string { return strings.Repeat(".", 253) + long }, strings.Repeat(".", 253) + "***",
		},
		"cut by the endpoint": {func(*http.Request) string { return long[:20] + "..." }, "***..."},
		"long": {
			func(*http.Request) string { return strings.Repeat("x", 3000) }, strings.Repeat("x", api.MaxFailure),
		},
	} {
		d := delivery("http://shop:pass%40word1@8.8.8.8/in?order=17&token=t%2Bken", api.FormatJSON)
		d.Subscription.Push.Secret = "the push secret"
		d.Subscription.Push.Headers = api.NewTextMap(map[string]string{"X-Auth": `Bearer a/b"cdef`, "X-Key": long})
		require.Equal(t, test.want, failWith(t, guard.Config{}, d, test.respond).Response, name)
	}
}

func TestResponseHasNoPartOfAHiddenHeader(t *testing.T) {
	for header, part := range map[string]string{
		`Token token="TOKENSECRET22"`:      "TOKENSECRET22",
		`Token token="s3-c4", nonce="abc"`: "s3-c4",
		`shop:pw123`:                       "pw123",
		`{"key":"pw123"}`:                  "pw123",
		`pw123; version=2`:                 "pw123",
		`sk_live_pw123`:                    "pw123",
		`session=a%2Fb%2Fc`:                "a/b/c",
		`0123456789abcdefghij`:             "6789abcdef",
	} {
		subscription := delivery("http://shop.test/", api.FormatJSON).Subscription
		subscription.Push.Headers = api.NewTextMap(map[string]string{"Authorization": header})
		require.Equal(t, "bad token ***.", excerpt("bad token "+part+".", secretsOf(subscription, nil)), header)
	}
}
