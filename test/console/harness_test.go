//go:build integration

package console_test

import (
	"cmp"
	"encoding/json"
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/test/support/nodetest"
)

var (
	key         = nodetest.Key()
	waitTimeout = time.Minute
)

// testConsole is a node with an in-memory disk, and a browser for its console.
type testConsole struct {
	t       testing.TB
	cluster *nodetest.Cluster
	address string // http://host:port
	client  *client.Client
	admin   string // the admin address, in the same form
	browser *http.Client
}

func open(t testing.TB, change ...func(*node.Options)) *testConsole {
	return openCluster(t, 1, change...)
}

// openCluster starts a cluster, and opens the console of its first node.
func openCluster(t testing.TB, size int, change ...func(*node.Options)) *testConsole {
	withConsole := func(o *node.Options) {
		o.Console, o.Version, o.KeepAudit, o.KeepUsage = "/console/", "test", 24*time.Hour, 24*time.Hour
	}
	c := nodetest.Start(t, size, append([]nodetest.Option{nodetest.OnSockets(t), withConsole}, change...)...)
	first := c.Node(1).Options
	s := &testConsole{
		t: t, cluster: c, address: "http://" + first.HTTP.Addr().String(), admin: "http://" + first.Admin.Addr().String(),
	}
	var err error
	s.client, err = client.New(s.address, key.ID, key.Secret)
	require.NoError(t, err)
	t.Cleanup(func() { s.client.Close() })
	s.browser = s.newBrowser()
	require.Eventually(t, func() bool { // until then some actions are unavailable
		var levels adminapi.Levels
		answer, err := http.Get(s.admin + adminapi.GetLevels.Path)
		require.NoError(t, err)
		defer answer.Body.Close()
		require.NoError(t, json.NewDecoder(answer.Body).Decode(&levels))
		return levels.Level == cmp.Or(first.TestServer.InitialLevel, api.NewestLevel) && len(levels.Behind) == 0
	}, waitTimeout, time.Millisecond)
	return s
}

// newBrowser returns a browser without a session.
func (s *testConsole) newBrowser() *http.Client {
	jar, err := cookiejar.New(nil)
	require.NoError(s.t, err)
	return &http.Client{Jar: jar, Timeout: waitTimeout}
}

func (s *testConsole) do(r *http.Request) (status int, page string) {
	s.t.Helper()
	answer, err := s.browser.Do(r)
	require.NoError(s.t, err)
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	require.NoError(s.t, err)
	if strings.HasPrefix(answer.Header.Get("Content-Type"), "text/html") {
		wellFormed(s.t, r.URL.String(), string(body))
	}
	return answer.StatusCode, string(body)
}

// get fetches a path relative to the console's root.
func (s *testConsole) get(path string) (status int, page string) {
	s.t.Helper()
	r, err := http.NewRequest(http.MethodGet, s.address+"/console/"+path, nil)
	require.NoError(s.t, err)
	return s.do(r)
}

// page fetches a page that must exist.
func (s *testConsole) page(path string) string {
	s.t.Helper()
	status, page := s.get(path)
	require.Equal(s.t, 200, status, "%s: %s", path, page)
	return page
}

// post submits a form, given as pairs of names and values, as a page of the same origin does.
func (s *testConsole) post(path string, fields ...string) (status int, page string) {
	s.t.Helper()
	form := url.Values{}
	for i := 0; i < len(fields); i += 2 {
		form.Add(fields[i], fields[i+1])
	}
	r, err := http.NewRequest(http.MethodPost, s.address+"/console/"+path, strings.NewReader(form.Encode()))
	require.NoError(s.t, err)
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("Origin", "http://"+r.Host)
	return s.do(r)
}

var inputs = regexp.MustCompile(`<input (?:type="hidden" )?name="([^"]+)"(?: value="([^"]*)")?`)

// submit posts the text fields and hidden fields of a page to path. fields overrides some of the values.
func (s *testConsole) submit(page, path string, fields ...string) (status int, answer string) {
	s.t.Helper()
	_, content, _ := strings.Cut(page, "<main")
	for _, m := range inputs.FindAllStringSubmatch(content, -1) {
		fields = append(fields, m[1], html.UnescapeString(m[2])) // the first value of a name wins
	}
	return s.post(path, fields...)
}

// postAccepted submits a form that must be accepted.
func (s *testConsole) postAccepted(path string, fields ...string) string {
	s.t.Helper()
	status, page := s.post(path, fields...)
	require.Equal(s.t, 200, status, "%s %q: %s", path, fields, errorMessagePattern.FindString(page))
	return page
}

var errorMessagePattern = regexp.MustCompile(`<p class="(bad|said)".*`)

// postRefused submits a form that must be rejected, and returns the reason.
func (s *testConsole) postRefused(path string, fields ...string) string {
	s.t.Helper()
	status, page := s.post(path, fields...)
	require.Equal(s.t, 409, status, "%s %.99q", path, fields)
	return errorMessagePattern.FindString(page)
}

// confirm submits a form, expects a confirmation page, and confirms by typing a text, which may be empty.
func (s *testConsole) confirm(typed, path string, fields ...string) string {
	s.t.Helper()
	question := s.postAccepted(path, fields...)
	require.Contains(s.t, question, `name="confirm"`)
	status, page := s.submit(question, path, "confirm", typed)
	require.Equal(s.t, 200, status, "%s %q: %s", path, fields, errorMessagePattern.FindString(page))
	return page
}

// awaitText waits until a page contains a text.
func (s *testConsole) awaitText(path, text string) string {
	s.t.Helper()
	again, over := time.Tick(50*time.Millisecond), time.After(waitTimeout)
	for {
		_, page := s.get(path)
		if strings.Contains(page, text) {
			return page
		}
		select {
		case <-again:
		case <-over:
			s.t.Fatalf("%s never has %q: %s", path, text, page)
		}
	}
}

// signInWithBothKeys signs in with an account's key and with an operator's key.
func (s *testConsole) signInWithBothKeys() *testConsole {
	s.signIn(key)
	s.signIn(s.newKey(`,"operator":true`))
	return s
}

func (s *testConsole) signIn(k api.AccessKey) {
	s.t.Helper()
	status, page := s.post("sign-in", "id", k.ID, "secret", k.Secret)
	require.Equal(s.t, 200, status, page)
}

// asOperator sends a request to the admin handler as a local process on the node's machine.
func (s *testConsole) asOperator(path, body string) string {
	s.t.Helper()
	answer, err := http.Post(s.admin+path, "application/json", strings.NewReader(body))
	require.NoError(s.t, err)
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	require.NoError(s.t, err)
	require.Equal(s.t, 200, answer.StatusCode, "%s", text)
	return string(text)
}

// newKey creates an access key. who is the fragment of the request that names its owner.
func (s *testConsole) newKey(who string) api.AccessKey {
	var made adminapi.Key
	require.NoError(s.t, json.Unmarshal([]byte(s.asOperator(adminapi.ChangeKey.Path, `{"do":"create"`+who+`}`)), &made))
	return api.AccessKey{ID: made.ID, Secret: made.Secret}
}

func (s *testConsole) pageWithStatus(want int, path string) string {
	s.t.Helper()
	status, page := s.get(path)
	require.Equal(s.t, want, status, "%s: %s", path, page)
	return page
}
