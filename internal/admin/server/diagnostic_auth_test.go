package server

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/clock"
)

// caller describes a request to the admin address. Its zero value is an unsigned request from another machine.
type caller struct {
	here, remote, host string
	header, value      string
	signedWith         string // a key that counts as derived from the cluster secret
	untrusted          bool   // the local user that owns the socket
}

// pipeConn is a connection that has only its remote address.
type pipeConn struct {
	net.Conn
	remote address
}

func (c pipeConn) RemoteAddr() net.Addr { return c.remote }

func (c caller) get(s *Server, path string) *httptest.ResponseRecorder {
	here := cmp.Or(c.here, "10.0.0.1:7673")
	r := httptest.NewRequest(http.MethodGet, "http://"+cmp.Or(c.host, here)+path, nil)
	r.RemoteAddr = cmp.Or(c.remote, "10.0.0.9:5")
	if c.header != "" {
		r.Header.Set(c.header, c.value)
	}
	if c.signedWith != "" {
		adminapi.Sign(r, nil, adminapi.SecretID, []byte(c.signedWith), time.Now())
	}
	conn := &adminConn{pipeConn{remote: address(r.RemoteAddr)}, func() error {
		if c.untrusted {
			return errNotLocal
		}
		return nil
	}}
	ctx := context.WithValue(r.Context(), http.LocalAddrContextKey, address(here))
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r.WithContext(context.WithValue(ctx, adminConnKey{}, conn)))
	return w
}

// diagnosticServer has a cluster secret of two lines, and responds with status 200 to the requests of the tests.
func diagnosticServer(auth Auth) *Server {
	ok := func(http.ResponseWriter, *http.Request) {}
	auth.SecretKeys = func(use string) [][]byte { return [][]byte{[]byte("first " + use), []byte("second " + use)} }
	auth.Key = func(string) (*api.AccessKey, bool) { return nil, false }
	return New(Config{
		Node: Node{Clock: clock.Real()}, Auth: auth,
		Diagnostics: Diagnostics{Readiness: ok, Metrics: ok, QueueMetrics: ok, Profiles: Profiles{Index: ok}},
	})
}

func withToken(key string) caller {
	return caller{header: "Authorization", value: "Bearer " + adminapi.MetricsToken([]byte(key))}
}

// Most handlers of this server would panic, so the test also shows that none of them runs.
func TestOnlyHealthNeedsNoCredential(t *testing.T) {
	s := diagnosticServer(Auth{})
	var public []string
	for _, route := range adminapi.Routes() {
		if route.Access == adminapi.Public {
			public = append(public, route.Path)
		}
		if !route.Access.IsDiagnostic() {
			continue
		}
		for _, path := range []string{route.Path, "/cluster/node/2" + route.Path} {
			w := caller{}.get(s, path)
			require.Equal(t, http.StatusUnauthorized, w.Code, path)
			require.Contains(t, w.Header().Get("WWW-Authenticate"), "Bearer", path)
			if route.Access != adminapi.Monitoring {
				w = withToken("first "+adminapi.MetricsTokenUse).get(s, path)
				require.Equal(t, http.StatusUnauthorized, w.Code, "%s with the token", path)
			}
		}
	}
	require.Equal(t, []string{"/livez", "/readyz"}, public)
	require.Equal(t, http.StatusOK, caller{}.get(s, "/readyz").Code)
}

func TestCredentialsForDiagnostics(t *testing.T) {
	const loopback, local, own = "127.0.0.1:7673", "127.0.0.1:5", "10.0.0.1:5"
	const nothing, metrics, all = 0, 2, 3 // how many of the paths the caller may read
	paths := []string{"/metrics", "/metrics/queues", "/debug/pprof/heap"}
	off := Auth{Unsigned: UnsignedOff}
	for name, row := range map[string]struct {
		auth Auth
		by   caller
		want int
	}{
		"the token":                    {off, withToken("first " + adminapi.MetricsTokenUse), metrics},
		"the token of the second line": {off, withToken("second " + adminapi.MetricsTokenUse), metrics},
		"a wrong token":                {Auth{}, withToken("first " + adminapi.SecretUse), nothing},
		"an empty token":               {Auth{}, withToken(""), nothing},
		"a signature":                  {off, caller{signedWith: "first " + adminapi.SecretUse}, all},
		"a signature with the token":   {Auth{}, caller{signedWith: "first " + adminapi.MetricsTokenUse}, nothing},
		"a local operator":             {Auth{}, caller{here: loopback, remote: local}, all},
		"with a wrong signature":       {Auth{}, caller{here: loopback, remote: local, signedWith: "wrong"}, all},
		"at the machine's address":     {Auth{}, caller{remote: own}, all},
		"another local user":           {Auth{}, caller{here: loopback, remote: local, untrusted: true}, nothing},
		"that user, at the address":    {Auth{}, caller{remote: own, untrusted: true}, nothing},
		"a local proxy":                {Auth{}, caller{remote: own, header: "Via", value: "proxy"}, nothing},
		"a page with a rebound name":   {Auth{}, caller{remote: own, host: "evil.example:7673"}, nothing},
		"unsigned requests are off":    {off, caller{here: loopback, remote: local}, nothing},
		"a server that needs no key":   {Auth{AnyKey: "any"}, caller{}, all},
	} {
		s := diagnosticServer(row.auth)
		for i, path := range paths {
			want := http.StatusUnauthorized
			if i < row.want {
				want = http.StatusOK
			}
			require.Equal(t, want, row.by.get(s, path).Code, "%s: %s", name, path)
		}
	}
}
