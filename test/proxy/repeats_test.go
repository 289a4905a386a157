//go:build integration && linux

package proxy

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/support/cluster"
	"github.com/opencmq/cmq/test/support/proxies"
)

// fakeNodes are three servers that pass every health check, and treat each other request as the test says.
type fakeNodes struct {
	servers []*httptest.Server

	mu       sync.Mutex
	statuses []int    // of the first node that gets the request, of the second, and so on
	nodes    []int    // that got the request, each once
	requests []string // of all attempts: method, URL, key and body
	effects  int      // attempts that did not get status 503
}

// hangUp is the status for closing the connection without a response.
const hangUp = 0

// withoutNode returns a server for a recipe that already has the addresses of fakeNodes.
func withoutNode() *server { return &server{Node: &cluster.Node{HTTP: "unused:1"}} }

func startFakeNodes(t *testing.T, s *server) *fakeNodes {
	f := new(fakeNodes)
	for id := range 3 {
		node := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/readyz" {
				f.serve(id, w, r)
			}
		}))
		t.Cleanup(node.Close)
		f.servers = append(f.servers, node)
		if s.clientTLS == nil {
			node.Start()
			continue
		}
		pair, err := tls.LoadX509KeyPair(filepath.Join(s.certificates, "server.pem"), filepath.Join(s.certificates, "server-key.pem"))
		require.NoError(t, err)
		node.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
		node.StartTLS()
	}
	return f
}

func (f *fakeNodes) serve(id int, w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // the test compares it
	f.mu.Lock()
	defer f.mu.Unlock()
	if !slices.Contains(f.nodes, id) {
		f.nodes = append(f.nodes, id)
	}
	status := f.statuses[min(slices.Index(f.nodes, id), len(f.statuses)-1)]
	if status != http.StatusServiceUnavailable {
		f.effects++
	}
	f.requests = append(f.requests, strings.Join([]string{r.Method, r.RequestURI, r.Header.Get("Authorization"), string(body)}, " "))
	if status == hangUp {
		panic(http.ErrAbortHandler)
	}
	w.WriteHeader(status)
	fmt.Fprint(w, "from a node")
}

// expect sets the statuses for the next request. The last status also applies to all further nodes.
func (f *fakeNodes) expect(statuses ...int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.statuses = statuses
	f.nodes = nil
	f.requests = nil
	f.effects = 0
}

func (f *fakeNodes) attempts() (requests []string, effects int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.requests, f.effects
}

// insertInto replaces the nodes' addresses in a recipe.
func (f *fakeNodes) insertInto(recipe string) string {
	for i, node := range f.servers {
		recipe = strings.ReplaceAll(recipe, fmt.Sprintf("10.0.0.%d:7670", i+1), node.Listener.Addr().String())
	}
	return recipe
}

// repeatCases has the statuses of the nodes, and the status that the client must get.
var repeatCases = []struct {
	statuses []int
	want     int
}{
	{[]int{500}, 500},
	{[]int{hangUp}, 502},
	{[]int{503, 200}, 200},
	{[]int{503, 500}, 500},
	{[]int{503, hangUp}, 502},
	{[]int{503}, 503},
}

func TestRecipesRepeatOnlyRequestsWithoutEffect(t *testing.T) {
	for _, row := range []struct {
		page, heading string
		start         func(*testing.T, *server, string) frontend
		useTLS        bool
	}{
		{"operate/cluster.md", "A balancer", startHAProxy, false},
		{"operate/proxy.md", "nginx", startNginx, false},
		{"operate/proxy.md", "nginx with TLS", startNginx, true},
	} {
		t.Run(row.heading, func(t *testing.T) {
			t.Parallel()
			s := withoutNode()
			scheme := "http://"
			if row.useTLS {
				s.createCertificates(t)
				scheme = "https://"
			}
			nodes := startFakeNodes(t, s)
			config := nodes.insertInto(proxies.Recipe(t, row.page, row.heading))
			// With a kept connection, the client itself would repeat a GET.
			sender := &http.Client{Transport: &http.Transport{TLSClientConfig: s.clientTLS, DisableKeepAlives: true}}
			var web string
			for _, c := range repeatCases {
				web = scheme + row.start(t, s, config)["7670"] // a new proxy avoids no node
				nodes.check(t, sender, web, c.want, c.statuses...)
			}
			// The last case has made nginx avoid all nodes, as a full disk does, or three restarts in a row.
			for _, c := range repeatCases {
				nodes.check(t, sender, web, c.want, c.statuses...)
			}
			nodes.servers[0].Close()
			nodes.check(t, sender, web, 200, 200)
		})
	}
}

// check sends each kind of request. It checks the final status, and that at most one attempt could have had an effect.
func (f *fakeNodes) check(t *testing.T, sender *http.Client, web string, want int, statuses ...int) {
	t.Helper()
	for _, r := range []struct{ method, path, body string }{
		{http.MethodGet, "/a%2Fb?Action=SendMessage&msgBody=%20", ""},
		{http.MethodPost, "/", "Action=SendMessage"},
		{http.MethodPost, "/queues/q/messages?delay=1", strings.Repeat("x", 12_000)},
	} {
		f.expect(statuses...)
		status, text := send(t, sender, r.method, web+r.path, r.body, "Authorization", "key")
		requests, effects := f.attempts()
		require.Equal(t, want, status, "%s %s after %v", r.method, r.path, statuses)
		require.LessOrEqual(t, effects, 1, "%s %s after %v", r.method, r.path, statuses)
		require.LessOrEqual(t, len(requests), len(f.servers)+1)
		unchanged := strings.Join([]string{r.method, r.path, "key", r.body}, " ")
		require.Equal(t, []string{unchanged}, slices.Compact(requests))
		if want != http.StatusBadGateway {
			require.Equal(t, "from a node", text)
		}
	}
}

func TestSenderWithoutAKeyReachesAnotherNode(t *testing.T) {
	t.Parallel()
	s := withoutNode()
	s.createCertificates(t)
	nodes := startFakeNodes(t, s)
	location := proxies.Recipe(t, "guides/webhooks.md", "A sender without a key")
	config := strings.Replace(proxies.Recipe(t, "operate/proxy.md", "nginx with TLS"), "location /", location+"location /", 1)
	web := "https://" + startNginx(t, s, nodes.insertInto(config))["7670"]
	nodes.servers[0].Close()
	for range nodes.servers {
		nodes.expect(200)
		status, _ := send(t, s.httpClient(t, new(host)), http.MethodPost, web+"/hooks/wechat", "paid")
		require.Equal(t, http.StatusOK, status)
		requests, _ := nodes.attempts()
		for _, request := range requests {
			require.Regexp(t, `^POST /queues/incoming/messages\?keep=\S+ Bearer SECRET_ID:SECRET_KEY paid$`, request)
		}
	}
}
