//go:build integration

package console_test

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/node"
)

func TestSignIn(t *testing.T) {
	s := open(t)
	status, page := s.get("queues?search=a")
	require.Equal(t, 401, status)
	require.Contains(t, page, `name="next" value="queues?search=a"`)
	for name, wrong := range map[string]api.AccessKey{
		"secret": {ID: key.ID, Secret: "another"}, "id": {ID: "nobody", Secret: key.Secret}, "nothing": {}, "markup": {ID: `"><script>alert(1)</script>`},
	} {
		status, page := s.post("sign-in", "id", wrong.ID, "secret", wrong.Secret)
		require.Equal(t, 403, status, name)
		require.Contains(t, page, "The secret ID or the secret key is incorrect.", name)
		require.NotContains(t, page, "<script>alert", name)
	}
	status, page = s.post("sign-in", "id", key.ID, "secret", key.Secret, "next", "queues?search=a")
	require.Equal(t, 200, status)
	require.Contains(t, page, "No queue has “a” in its name.")
	require.Contains(t, s.page(""), "Your first message")
	_, page = s.post("sign-out")
	require.Contains(t, page, `name="secret"`)
	status, _ = s.get("")
	require.Equal(t, 401, status)
}

// TestSignInNeverRedirectsOutsideTheConsole checks that the redirect after a sign-in always leads to a page of the console.
func TestSignInNeverRedirectsOutsideTheConsole(t *testing.T) {
	s := open(t)
	s.browser.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	for _, next := range []string{"https://evil.example/", "//evil.example", `/\evil.example`, "javascript:alert(1)", "../../v2", "a/../../..", "/x"} {
		r, err := http.NewRequest("POST", s.address+"/console/sign-in", strings.NewReader(url.Values{"id": {key.ID}, "secret": {key.Secret}, "next": {next}}.Encode()))
		require.NoError(t, err)
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		answer, err := s.browser.Do(r)
		require.NoError(t, err)
		answer.Body.Close()
		require.Equal(t, 303, answer.StatusCode)
		require.Equal(t, "./", answer.Header.Get("Location"), next)
	}
}

// TestSessionEndsWithItsKey checks that a session is rejected once its access key is disabled, even with a valid cookie.
func TestSessionEndsWithItsKey(t *testing.T) {
	s := open(t)
	k := s.newKey("")
	s.signIn(k)
	s.page("queues")
	s.asOperator(adminapi.ChangeKey.Path, `{"do":"disable","id":"`+k.ID+`"}`)
	status, _ := s.get("queues")
	require.Equal(t, 401, status)
	status, page := s.post("sign-in", "id", k.ID, "secret", k.Secret)
	require.Equal(t, 403, status)
	require.Contains(t, page, "This key is disabled.")
}

// TestSessionIsValidOnEveryNode checks that nodes with the same cluster secret accept each other's sessions, and that other nodes do
// not. Browsers send a cookie to all ports of a host.
func TestSessionIsValidOnEveryNode(t *testing.T) {
	ring := func(text string) func(*node.Options) {
		path := filepath.Join(t.TempDir(), "secret")
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		r, err := secret.Read(path)
		require.NoError(t, err)
		return func(o *node.Options) { o.Secret = r }
	}
	text := secret.New()
	first, second, other := open(t, ring(text)), open(t, ring(text)), open(t, ring(secret.New()))
	first.signIn(key)
	second.browser, other.browser = first.browser, first.browser
	second.page("queues")
	status, _ := other.get("queues")
	require.Equal(t, 401, status)
}

// TestForgedRequest checks that a form from another origin is rejected, also when the user is signed in.
func TestForgedRequest(t *testing.T) {
	s := open(t)
	s.signIn(key)
	for name, value := range map[string]string{"Origin": "https://evil.example", "Sec-Fetch-Site": "cross-site"} {
		r, err := http.NewRequest("POST", s.address+"/console/sign-out", nil)
		require.NoError(t, err)
		r.Header.Set(name, value)
		status, page := s.do(r)
		require.Equal(t, 403, status)
		require.Contains(t, page, "it came from another website")
	}
	s.page("queues")
}

// TestEveryResponseHasSecurityHeaders includes paths at which there is no page.
func TestEveryResponseHasSecurityHeaders(t *testing.T) {
	s := open(t)
	for _, path := range []string{"", "nothing", "a//b", "static/old/console.css"} {
		answer, err := s.browser.Get(s.address + "/console/" + path)
		require.NoError(t, err)
		answer.Body.Close()
		require.Contains(t, answer.Header.Get("Content-Security-Policy"), "default-src 'none'; script-src 'self'", path)
		require.Equal(t, "nosniff", answer.Header.Get("X-Content-Type-Options"), path)
		require.Equal(t, "no-store", answer.Header.Get("Cache-Control"), path)
	}
	page := s.pageWithStatus(401, "")
	for _, name := range []string{"console.css", "console.js", "icon.svg"} {
		_, rest, found := strings.Cut(page, `"./static/`)
		require.True(t, found)
		edition, _, _ := strings.Cut(rest, "/")
		answer, err := s.browser.Get(s.address + "/console/static/" + edition + "/" + name)
		require.NoError(t, err)
		answer.Body.Close()
		require.Equal(t, 200, answer.StatusCode)
		require.Contains(t, answer.Header.Get("Cache-Control"), "immutable")
	}
}

// TestPages checks that every page exists in every language, is well-formed, and states its purpose.
func TestPages(t *testing.T) {
	s := open(t)
	ctx := t.Context()
	for _, name := range []string{"orders-dead", "orders", "empty"} {
		settings := client.Settings{}
		if name == "orders" {
			settings = client.Settings{DeadLetter: &client.DeadLetterPolicy{Queue: "orders-dead", MaxReceiveCount: 3}, Rewind: new(time.Hour), Transactional: new(true)}
		}
		_, err := s.client.CreateQueue(ctx, name, settings)
		require.NoError(t, err)
	}
	_, err := s.client.Queue("orders").Send(ctx, "one")
	require.NoError(t, err)
	s.signIn(key)
	for _, lang := range []string{"en", "zh"} {
		s.post("look", "lang", lang)
		for path, want := range map[string][]string{
			"":                           {"orders", "cmq top"},
			"queues":                     {`<a href="./queue/orders">orders</a>`, "cmq queue list --sort name"},
			"queues?search=dead&sort=in": {"orders-dead", "cmq queue list --sort in --search dead"},
			"queues?page=7&sort=nothing": {"cmq queue list --sort name"},
			"queue/orders":               {"orders-dead", "cmq queue show orders"},
			"queue/orders-dead":          {`href="./../queue/orders"`},
			"queue/ORDERS":               {"<h1>orders</h1>"},
			"queue/orders/use":           {`get_queue("orders")`},
			"find?q=orders":              {"<h1>orders</h1>"},
			"find?q=dead":                {"--search dead"},
			"find?q=17":                  {"cmq trace 17"},
			"sign-in":                    {`type="password"`},
			"new-queue":                  {`name="visibilityTimeout" value="30` + map[string]string{"en": "s", "zh": " 秒"}[lang] + `"`, "cmq queue create NAME"},
			"queue/orders/messages":      {"<code>one</code>", "cmq queue peek orders"},
			"queue/orders/messages?search=ON&since=1h&tail=1": {"<code>one</code>", "--search ON --since 1h --unwrap --tail"},
			"queue/orders/messages?json=a..b":                 {`class="bad"`},
			"queue/orders/messages?id=x&position=9":           {`class="bad"`},
			"queue/orders/send":                               {"cmq send orders"},
			"queue/orders/jobs":                               {"cmq queue move-messages orders TARGET"},
			"queue/orders/settings":                           {`name="deadLetter" value="orders-dead"`, `name="receives" value="3"`},
			"queue/orders/delete":                             {"cmq queue delete orders", `name="confirm" required`},
			"queue/orders/clear":                              {"cmq queue clear orders"},
		} {
			page := s.page(path)
			for _, text := range want {
				require.Contains(t, page, text, path)
			}
			require.Contains(t, page, `<html lang="`+lang+`"`)
		}
		for path, status := range map[string]int{"queue/gone": 404, "queue/" + strings.Repeat("x", 999): 404, "queue/%3Cscript%3E": 404, "nothing": 404, "queue/gone/messages": 404, "queue/orders/message/1": 404} {
			s.pageWithStatus(status, path)
		}
	}
}

// TestManyQueues checks that a page lists fifty queues, and that the search covers all queues.
func TestManyQueues(t *testing.T) {
	s := open(t)
	for i := range 120 {
		_, err := s.client.CreateQueue(t.Context(), fmt.Sprintf("queue-%03d", i), client.Settings{})
		require.NoError(t, err)
	}
	s.signIn(key)
	page := s.page("queues?page=3")
	require.Equal(t, 20, strings.Count(page, `href="./queue/queue-1`))
	require.Contains(t, page, "101 to 120 of 120")
	require.NotContains(t, page, `rel="next"`)
	require.Contains(t, s.page("queues?search=queue-11"), "1 to 10 of 10")
	require.Contains(t, s.page("queues?search=queue-0&sort=in"), `href="./queues?page=2&amp;search=queue-0&amp;sort=in"`)
	s.postAccepted("queue/queue-119/send", "body", "x")
	require.Contains(t, s.page("queues?busy=1"), "1 to 1 of 1")

	s.confirm("", "queue/queue-000/settings", "deadLetter", "queue-001", "receives", "1")
	require.Contains(t, s.postRefused("queues", "queue", "queue-001", "queue", "queue-002", "confirm", "delete 2"), "Deleted 1 of 2 queues. These could not be deleted: queue-001")
	s.pageWithStatus(404, "queue/queue-002")
}
