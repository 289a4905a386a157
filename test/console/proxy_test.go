//go:build integration

package console_test

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/node"
)

// TestBehindAProxy checks that a proxy that strips a path prefix needs no setting, and that a proxy that keeps the prefix needs
// console.path. In both cases all links stay under the proxy's path.
func TestBehindAProxy(t *testing.T) {
	for name, row := range map[string]struct {
		path  string // console.path
		strip bool
	}{"takes away": {"/console/", true}, "leaves as it is": {"/tools/console/", false}} {
		t.Run(name, func(t *testing.T) {
			s := open(t, func(o *node.Options) { o.Console = row.path })
			_, err := s.client.CreateQueue(t.Context(), "orders", client.Settings{})
			require.NoError(t, err)
			to, err := url.Parse(s.address)
			require.NoError(t, err)
			var handler http.Handler = httputil.NewSingleHostReverseProxy(to)
			if row.strip {
				handler = http.StripPrefix("/tools", handler)
			}
			proxy := httptest.NewServer(handler)
			defer proxy.Close()
			s.address = proxy.URL + "/tools" // the helpers append /console/
			r, err := http.NewRequest("POST", s.address+"/console/sign-in", strings.NewReader(url.Values{"id": {key.ID}, "secret": {key.Secret}, "next": {"queue/orders/send"}}.Encode()))
			require.NoError(t, err)
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			r.Header.Set("Origin", proxy.URL)
			answer, err := s.browser.Do(r)
			require.NoError(t, err)
			answer.Body.Close()
			require.Equal(t, 200, answer.StatusCode)
			require.Equal(t, "/tools/console/queue/orders/send", answer.Request.URL.Path)
			page := s.page("queue/orders/send")
			for _, attribute := range []string{` href="`, ` action="`, ` src="`} {
				for _, rest := range strings.Split(page, attribute)[1:] {
					link, _, _ := strings.Cut(rest, `"`)
					leads, err := answer.Request.URL.Parse(link)
					require.NoError(t, err)
					require.True(t, strings.HasPrefix(leads.Path, "/tools/console/"), link)
				}
			}
		})
	}
}

// TestCookiesAreSecureOverTLS checks that cookies set over TLS are never sent over a plain connection.
func TestCookiesAreSecureOverTLS(t *testing.T) {
	s := open(t)
	s.browser.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	for proto, want := range map[string]bool{"https": true, "http": false} {
		r, err := http.NewRequest("POST", s.address+"/console/sign-in", strings.NewReader(url.Values{"id": {key.ID}, "secret": {key.Secret}}.Encode()))
		require.NoError(t, err)
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Header.Set("X-Forwarded-Proto", proto)
		answer, err := s.browser.Do(r)
		require.NoError(t, err)
		answer.Body.Close()
		require.Len(t, answer.Cookies(), 1)
		cookie := answer.Cookies()[0]
		require.Equal(t, want, cookie.Secure)
		require.Equal(t, want, strings.HasPrefix(cookie.Name, "__Host-"))
		require.True(t, cookie.HttpOnly)
		require.Equal(t, http.SameSiteLaxMode, cookie.SameSite)
	}
}
