//go:build integration && linux

package proxy

import (
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/iam/auth"
	"github.com/opencmq/cmq/test/support/cluster"
	"github.com/opencmq/cmq/test/support/proxies"
)

func TestRecipesForClients(t *testing.T) {
	const proxyProtocol = trustProxy + "proxy.protocol: [http, tcp]\n"
	const passThrough = "HAProxy for TLS and the TCP protocol"
	for _, row := range []struct {
		name, page, heading string
		start               func(*testing.T, *server, string) frontend
		config              string
		requireTLS          bool
	}{
		{"HAProxy in mode http", "operate/cluster.md", "A balancer", startHAProxy, trustProxy, false},
		{"HAProxy in mode http with TLS", "operate/cluster.md", "A balancer", startHAProxy, trustProxy, true},
		{"HAProxy in mode tcp", "operate/proxy.md", passThrough, startHAProxy, proxyProtocol, false},
		{"HAProxy with tls.required", "operate/proxy.md", passThrough, startHAProxy, proxyProtocol, true},
		{"nginx", "operate/proxy.md", "nginx", startNginx, trustProxy, false},
		{"nginx with tls.required", "operate/proxy.md", "nginx with TLS", startNginx, trustProxy, true},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			s := startServer(t, row.config, row.requireTLS)
			front := row.start(t, s, proxies.Recipe(t, row.page, row.heading))
			separator := "://"
			if row.requireTLS {
				separator = "s://"
			}
			web := "http" + separator + front["7670"]
			endpoints := map[string]string{"http": web}
			if addr := front["7671"]; addr != "" {
				endpoints["tcp"] = "tcp" + separator + addr
			}
			manager := s.sdk(t, new(host), web)
			for protocol, endpoint := range endpoints {
				_, err := manager.CreateQueue(t.Context(), protocol, client.Settings{})
				require.NoError(t, err)
				t.Run("poll of a stopped consumer over "+protocol, func(t *testing.T) { checkStoppedConsumer(t, s, endpoint, protocol) })
				t.Run("client address over "+protocol, func(t *testing.T) { checkClientAddress(t, s, manager, endpoint, protocol) })
			}
			t.Run("TLS requirement", func(t *testing.T) { checkTLSRequirement(t, s, web, row.requireTLS) })
			t.Run("plain POST", func(t *testing.T) { checkPlainPost(t, s, web, row.requireTLS) })
			t.Run("large batch", func(t *testing.T) { checkLargeBatch(t, manager) })
			t.Run("console", func(t *testing.T) { checkConsole(t, s, web, "/console/") })
		})
	}
}

// The recipes raise nginx's limit on bodies. The SDK's defaults must not need that.
func TestWideRequestsPassNginxWithItsDefaults(t *testing.T) {
	t.Parallel()
	const messages = 3000
	s := startServer(t, trustProxy, false)
	front := startNginx(t, s, "server { listen 7670; location / { proxy_pass http://10.0.0.1:7670; "+
		"proxy_set_header Host $http_host; } }")
	c := s.sdk(t, new(host), "http://"+front["7670"])
	_, err := c.CreateQueue(t.Context(), "q", client.Settings{})
	require.NoError(t, err)
	q := c.Queue("q")
	body := strings.Repeat("%", 4<<10)
	_, err = q.BatchSend(t.Context(), slices.Repeat([]string{body}, client.MaxWide), 0)
	require.ErrorContains(t, err, "HTTP status 413")
	require.Equal(t, client.NotStored, client.OutcomeOf(err))

	for _, o := range []client.ProducerOptions{{}, {Batch: client.MaxWide, BatchBytes: 1 << 20}} {
		p := q.NewProducer(o)
		for range messages {
			_, err := p.SendAsync(t.Context(), body)
			require.NoError(t, err)
		}
		require.NoError(t, p.Close(t.Context()))
	}
	received, err := q.BatchReceive(t.Context(), client.MaxWide, 0)
	require.NoError(t, err)
	require.Len(t, received, client.MaxWide)
	a, err := q.Attributes(t.Context())
	require.NoError(t, err)
	require.EqualValues(t, 2*messages, a.ActiveMsgNum+a.InactiveMsgNum)
}

func TestRecipeForTheConsole(t *testing.T) {
	t.Parallel()
	const block = "server {\nlisten 443 ssl;\nssl_certificate /etc/cmq/server.pem;\n" +
		"ssl_certificate_key /etc/cmq/server-key.pem;\n"
	s := startServer(t, trustProxy, true)
	front := startNginx(t, s, block+proxies.Recipe(t, "guides/console.md", "Settings")+"}")
	checkConsole(t, s, "https://"+front["443"], "/queues/console/")
}

// checkStoppedConsumer checks that a message does not go to the long poll of a consumer that has disconnected.
func checkStoppedConsumer(t *testing.T, s *server, endpoint, queue string) {
	const wait = 30 * time.Second
	waitForPolls := func(want float64, limit time.Duration) {
		require.NoError(t, cluster.Eventually(limit, func() error {
			metrics, err := s.Metrics()
			if err == nil && metrics["cmq_polls"] != want {
				err = fmt.Errorf("the node has %v open polls, not %v", metrics["cmq_polls"], want)
			}
			return err
		}))
	}
	consumer := new(host)
	polling := s.sdk(t, consumer, endpoint).Queue(queue)
	go polling.Receive(t.Context(), wait)
	waitForPolls(1, waitTimeout)
	consumer.stop()
	waitForPolls(0, wait*2/3) // before the poll ends by itself

	q := s.sdk(t, new(host), endpoint).Queue(queue)
	_, err := q.Send(t.Context(), "for the running consumer")
	require.NoError(t, err)
	m, err := q.Receive(t.Context(), wait)
	require.NoError(t, err)
	require.EqualValues(t, 1, m.DequeueCount)
}

func checkClientAddress(t *testing.T, s *server, manager *client.Client, endpoint, queue string) {
	id, err := s.sdk(t, new(host), endpoint).Queue(queue).Send(t.Context(), "traced")
	require.NoError(t, err)
	trace, err := manager.Trace(t.Context(), id)
	require.NoError(t, err)
	require.NotEmpty(t, trace.Events)
	require.Equal(t, clientIP, trace.Events[0].By.Address)
}

// checkTLSRequirement checks that only a client with TLS satisfies the Policy of a queue, although every client claims to use TLS.
func checkTLSRequirement(t *testing.T, s *server, endpoint string, usesTLS bool) {
	const policy = `{"Statement":{"Effect":"Deny","Principal":"*","Action":"sqs:*","Condition":{"Bool":{"aws:SecureTransport":"false"}}}}`
	call := func(action, body string) int {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, endpoint+"/", strings.NewReader(body))
		require.NoError(t, err)
		r.Header.Set("X-Amz-Target", "AmazonSQS."+action)
		r.Header.Set("Content-Type", "application/x-amz-json-1.0")
		auth.SignSigV4(r, []byte(body), cluster.SecretID, cluster.SecretKey, auth.Scope{Region: "us-east-1", Service: "sqs"}, time.Now())
		r.Header.Set("X-Forwarded-Proto", "https")
		response, err := s.httpClient(t, new(host)).Do(r)
		require.NoError(t, err)
		response.Body.Close()
		return response.StatusCode
	}
	require.Equal(t, http.StatusOK, call("CreateQueue", fmt.Sprintf(`{"QueueName":"secure","Attributes":{"Policy":%q}}`, policy)))
	want := map[bool]int{true: http.StatusOK, false: http.StatusForbidden}[usesTLS]
	require.Equal(t, want, call("SendMessage", `{"QueueUrl":"secure","MessageBody":"a"}`))
}

// checkPlainPost checks that only a client with TLS can send, although the proxy connects from a loopback address, and
// every client claims to use TLS.
func checkPlainPost(t *testing.T, s *server, endpoint string, usesTLS bool) {
	runCommand(t, "user", "create", "hook", "--admin", s.Admin)
	runCommand(t, "user", "grant", "hook", "sender", "--admin", s.Admin)
	key := strings.Fields(runCommand(t, "key", "create", "hook", "--admin", s.Admin)) // secret id ID secret key KEY
	url := endpoint + "/queues/http/messages?delay=600"                               // no other check gets the message
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader("a"))
	require.NoError(t, err)
	r.SetBasicAuth(key[2], key[5])
	r.Header.Set("X-Forwarded-Proto", "https")
	response, err := s.httpClient(t, new(host)).Do(r)
	require.NoError(t, err)
	response.Body.Close()
	require.Equal(t, map[bool]int{true: http.StatusOK, false: http.StatusForbidden}[usesTLS], response.StatusCode)
}

// checkLargeBatch sends a request of more than 1 MiB, the default limit of nginx. Each % takes three bytes in the request.
func checkLargeBatch(t *testing.T, manager *client.Client) {
	bodies := make([]string, 8)
	for i := range bodies {
		bodies[i] = strings.Repeat("%", 60_000)
	}
	_, err := manager.Queue("http").BatchSend(t.Context(), bodies, 0)
	require.NoError(t, err)
}

// checkConsole signs in as a browser does without TLS: with the header Origin, but without Sec-Fetch-Site.
func checkConsole(t *testing.T, s *server, origin, path string) {
	browser := s.httpClient(t, new(host))
	jar, err := cookiejar.New(nil)
	require.NoError(t, err)
	browser.Jar = jar
	signIn := func(from string) (int, string) {
		form := url.Values{"id": {cluster.SecretID}, "secret": {cluster.SecretKey}}
		return send(t, browser, http.MethodPost, origin+path+"sign-in", form.Encode(), "Origin", from, "Content-Type", "application/x-www-form-urlencoded")
	}
	status, _ := signIn("http://other.example.com")
	require.Equal(t, http.StatusForbidden, status, "a form of another site")
	status, page := signIn(origin)
	require.Equal(t, http.StatusOK, status, "the page after signing in")
	require.Contains(t, page, "sign-out")
}

const createOperatorKey = `{"do":"create","operator":true}`

func TestRecipeForTheAdminAddress(t *testing.T) {
	t.Parallel()
	s := startServer(t, trustProxy, false)
	proxied := "http://" + startNginx(t, s, proxies.Recipe(t, "operate/proxy.md", "The admin address"))["8673"]
	remote := s.httpClient(t, new(host))

	status, text := send(t, remote, http.MethodPost, proxied+"/cluster/keys", createOperatorKey)
	require.Equal(t, http.StatusForbidden, status, text)
	status, _ = send(t, remote, http.MethodGet, proxied+"/metrics", "")
	require.Equal(t, http.StatusUnauthorized, status)

	key := strings.Fields(runCommand(t, "key", "create", "--operator", "--admin", s.Admin)) // secret id ID secret key KEY
	require.Len(t, key, 6)
	require.Contains(t, runCommand(t, "key", "list", "--admin", proxied, "--operator-id", key[2], "--operator-key", key[5]), key[2])
}

// A bare proxy_pass adds no header, and sends a loopback address as Host. Only the user of the workers tells it from a local operator.
func TestBareNginxBeforeTheAdminAddress(t *testing.T) {
	byOwner := http.StatusForbidden
	if os.Geteuid() != 0 {
		byOwner = http.StatusOK // without root, the workers run as the node's user
	}
	for name, row := range map[string]struct {
		config         string
		proxied, local int
	}{
		"default":  {"", byOwner, http.StatusOK},
		"loopback": {"auth.unsigned_admin: loopback\n", http.StatusOK, http.StatusOK},
		"off":      {"auth.unsigned_admin: off\n", http.StatusForbidden, http.StatusForbidden},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startServer(t, row.config, false)
			proxied := "http://" + startNginx(t, s, "server { listen 80; location / { proxy_pass http://127.0.0.1:7673; } }")["80"]
			status, text := send(t, http.DefaultClient, http.MethodPost, proxied+"/cluster/keys", createOperatorKey)
			require.Equal(t, row.proxied, status, "through the proxy")
			if status == http.StatusForbidden {
				require.Contains(t, text, "--operator-id")
			}
			status, text = send(t, http.DefaultClient, http.MethodPost, "http://"+s.Admin+"/cluster/keys", createOperatorKey)
			require.Equal(t, row.local, status, text)
			read := http.StatusOK
			if row.proxied == http.StatusForbidden {
				read = http.StatusUnauthorized
			}
			for path, want := range map[string]int{"/metrics": read, "/readyz": http.StatusOK, "/debug/state": read} {
				status, text = send(t, http.DefaultClient, http.MethodGet, proxied+path, "")
				require.Equal(t, want, status, text)
			}
		})
	}
}
