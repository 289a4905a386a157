//go:build integration

package console_test

import (
	"html"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/node"
)

// hostile would be a formula in a spreadsheet, and markup in any part of a page, if it were not escaped.
const hostile = `=1"'></pre></textarea><img src=x>`

// fillWithHostileText stores hostile in every place that accepts text from users.
func (s *testConsole) fillWithHostileText() {
	t := s.t
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, hostile, http.StatusTeapot) }))
	t.Cleanup(endpoint.Close)
	s.postAccepted("new-queue", "name", "dead")
	s.postAccepted("new-queue", "name", "q", "deadLetter", "dead", "receives", "9", "transaction", "true", "visibilityTimeout", "1h")
	s.postAccepted("queue/q/send", "body", hostile+"\u202e\x1b", "header", "note="+hostile, "copies", "2")
	q := s.client.Queue("q")
	held, err := q.BatchReceive(t.Context(), 2, time.Second)
	require.NoError(t, err)
	require.NoError(t, q.DeadLetter(t.Context(), held[0].Handle, hostile+"\u202e"))
	s.postAccepted("topics", "name", "t")
	s.postAccepted("topic/t/subscribe", "subscription", "s", "protocol", "http", "endpoint", endpoint.URL, "tags", "<img src=x>", "headers", "note="+hostile, "pushSecret", "a-signing-secret-of-some-length")
	require.NotContains(t, s.postAccepted("topic/t", "do", "test", "subscription", "s"), "<img")
	s.postAccepted("access", "do", "colleague", "user", "=1+1", "policy", "producer")
	s.postAccepted("alarms/rule", "name", "any", "threshold", "0", "for", "0", "advice", hostile)
	s.submit(s.awaitText("alarms", "<b>any</b>"), "alarms", "comment", hostile)
	s.postAccepted("alarms/silences", "for", "1h", "comment", hostile)
	s.postAccepted("alarms/channels", "name", "c", "kind", "webhook", "address", endpoint.URL)
	require.NotContains(t, s.postRefused("alarms/channels", "do", "test", "channel", "c"), "<img")
}

var addresses = regexp.MustCompile(` (href|src|action|formaction)="([^"#]+)"`)

// TestEveryLink follows all links behind a proxy with a base path, in a cluster full of hostile text. Every page must exist in both
// languages, link only below that path, show its CLI command, and escape all text, including URL parameters that error messages
// repeat.
func TestEveryLink(t *testing.T) {
	t.Parallel()
	s := open(t, enableMonitoring, func(o *node.Options) { o.Version = hostile })
	to, err := url.Parse(s.address)
	require.NoError(t, err)
	forward := http.StripPrefix("/tools", httputil.NewSingleHostReverseProxy(to))
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// Otherwise a quick response closes the request's body while the proxy still reads it, which aborts the response.
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(strings.NewReader(string(body)))
		forward.ServeHTTP(w, r)
	}))
	defer proxy.Close()
	s.address = proxy.URL + "/tools"
	s.signInWithBothKeys().fillWithHostileText()
	harmless := func(path, page string) {
		for _, bad := range []string{"<img", "\u202e", "\x1b", "a-signing-secret"} {
			require.False(t, strings.Contains(page, bad), "%s has %q", path, bad)
		}
	}

	root, paths, known := s.address+"/console/", []string{""}, map[string]bool{}
	for i := 0; i < len(paths); i++ {
		page := s.page(paths[i])
		if !strings.HasPrefix(page, "<!doctype") {
			require.NotRegexp(t, `(^|,)"?=1`, page, paths[i])
			continue
		}
		harmless(paths[i], page)
		require.True(t, strings.Contains(page, `class="copy">cmq `) || strings.HasSuffix(paths[i], "/use"), "%s names no command", paths[i])
		here, err := url.Parse(root + paths[i])
		require.NoError(t, err)
		for _, m := range consoleAddresses(page) {
			there, err := here.Parse(html.UnescapeString(m[2]))
			require.NoError(t, err)
			path, inside := strings.CutPrefix(there.String(), root)
			require.True(t, inside, "%s leads to %s", here, there)
			if kind := there.Path + " " + there.Query().Get("as"); m[1] == "href" && !known[kind] {
				known[kind], paths = true, append(paths, path)
			}
		}
	}
	require.Subset(t, paths, []string{"queue/q/consumers", "topic/t/subscription/s", "cluster/node/1", "alarms/channels", "audit?as=csv"})

	s.postAccepted("look", "lang", "zh")
	var fields []string
	query := url.Values{}
	for name := range strings.FieldsSeq("search name id json header since range view user action resource peer node match comment tags key body do done target") {
		query.Set(name, hostile)
		fields = append(fields, name, hostile)
	}
	query.Del("body") // this parameter downloads a message as a file
	for _, path := range paths {
		if strings.Contains(path, "as=") || strings.HasPrefix(path, "static/") || strings.HasPrefix(path, "queue/dead") {
			continue
		}
		require.True(t, strings.Contains(s.page(path), `<html lang="zh"`), path)
		path, _, _ = strings.Cut(path, "?")
		got, page := s.get(path + "?" + query.Encode())
		posted, answer := s.post(path, fields...)
		require.Less(t, max(got, posted), 500, path)
		harmless(path, page+answer)
	}
}
