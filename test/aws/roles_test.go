//go:build integration

package aws

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	awsconfig "github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/support/cluster"
)

const ordersRole = "arn:aws:iam::000000000001:role/orders"

// startWithRole starts a cluster with one issuer, named test, whose subjects that match the pattern may assume ordersRole.
func startWithRole(t *testing.T, binary string, nodes int, issuer, subjects string, settings ...string) *cluster.Cluster {
	settings = append(settings, "auth.issuers: [{name: test, "+issuer+"}]")
	c := cluster.Start(t, cluster.Options{Binary: binary, Nodes: nodes, Config: strings.Join(settings, "\n")})
	require.NoError(t, cluster.AwaitNewestLevel("http://"+c.Nodes[0].Admin, waitTimeout))
	c.Run("user", "create", "orders")
	c.Run("user", "grant", "orders", "manager", "--queue", "*")
	c.Run("trust", "add", "orders", "--issuer", "test", "--audience", "cmq", "--claim", "sub="+subjects)
	return c
}

// balancer sends requests to the last node that accepts connections, and records the exchanges of tokens.
//
// Default credential chains cannot ask for a duration, and would renew after almost an hour. So the balancer asks for the minimum of
// 15 minutes. If lifetime is shorter still, it also tells the clients that their credentials expire earlier than they do.
type balancer struct {
	lifetime time.Duration

	mu        sync.Mutex
	exchanged map[string]bool // tokens for which a node has issued credentials
}

var expiration = regexp.MustCompile(`<Expiration>[^<]*`)

func (b *balancer) start(t *testing.T, c *cluster.Cluster) (endpoint string) {
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(context.Context, string, string) (conn net.Conn, err error) {
		for i := len(c.Nodes) - 1; i >= 0 && conn == nil; i-- {
			conn, err = net.Dial("tcp", c.Nodes[i].HTTP)
		}
		return conn, err
	}}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // the node refuses a truncated request
		form, _ := url.ParseQuery(string(body))
		proxy := &httputil.ReverseProxy{Transport: transport, Rewrite: func(p *httputil.ProxyRequest) { p.Out.URL.Scheme, p.Out.URL.Host = "http", r.Host }}
		if token := form.Get("WebIdentityToken"); token != "" {
			body = append(body, "&DurationSeconds=900"...)
			proxy.ModifyResponse = func(response *http.Response) error { return b.record(token, response) }
		}
		r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func (b *balancer) record(token string, response *http.Response) error {
	body, err := io.ReadAll(response.Body)
	if b.lifetime < 15*time.Minute { // the text keeps its length
		body = expiration.ReplaceAll(body, []byte("<Expiration>"+time.Now().Add(b.lifetime).UTC().Format(time.RFC3339)))
	}
	response.Body = io.NopCloser(bytes.NewReader(body))
	b.mu.Lock()
	defer b.mu.Unlock()
	b.exchanged[token] = b.exchanged[token] || response.StatusCode == http.StatusOK
	return err
}

func (b *balancer) hasExchanged(token string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.exchanged[token]
}

// TestKubernetesTokensWithDefaultCredentialChains runs four clients that have only the variables of a pod. Each copies messages from one queue
// to another, and fails at the first error that its SDK does not retry.
func TestKubernetesTokensWithDefaultCredentialChains(t *testing.T) {
	cacheDir(t)
	binary, k := build(t), startAPIServer(t)
	ownToken, _ := k.writeToken("cmq", "")
	c := startWithRole(t, binary, 3, fmt.Sprintf("url: 'https://%s', ca_file: %q, token_file: %q", k.addr, k.caFile(), ownToken), "system:serviceaccount:default:*")
	front := &balancer{lifetime: time.Duration(cluster.Size(t, "CMQ_ROLES_LIFETIME_SECONDS", 900)) * time.Second, exchanged: map[string]bool{}}
	endpoint := front.start(t, c)
	clients := []struct {
		name, program string
		install       func(*testing.T) string
	}{
		{"boto3", "python3 echo.py", installPython}, {"cli", "bash echo.sh", installAWSCLI},
		{"javascript", "node echo.mjs", installNode}, {name: "go"},
	}
	var processes []*process
	for _, client := range clients {
		c.CreateQueue(t.Context(), client.name)
		c.CreateQueue(t.Context(), client.name+"-out")
		tokenFile, _ := k.writeToken(client.name, "cmq")
		variables := []string{
			"AWS_ROLE_ARN=" + ordersRole, "AWS_WEB_IDENTITY_TOKEN_FILE=" + tokenFile, "AWS_ENDPOINT_URL_STS=" + endpoint, "AWS_ENDPOINT_URL=" + endpoint,
			"AWS_REGION=us-east-1", "AWS_DEFAULT_REGION=us-east-1",
		}
		queue := endpoint + "/000000000001/" + client.name
		if client.program == "" {
			startGoEcho(t, variables, queue, queue+"-out")
			continue
		}
		prefix := client.install(t)
		s := newShellWithoutEndpoint(t, prefix)
		s.env = append(s.env, variables...)
		s.copy("roles")
		if client.name == "javascript" {
			require.NoError(t, os.Symlink(installNPM(t, prefix, "javascript"), filepath.Join(s.dir, "node_modules")))
		}
		processes = append(processes, s.start(client.program+" "+queue+" "+queue+"-out"))
	}
	echo := func(step string) {
		for _, client := range clients {
			require.NoError(t, cluster.Retry(func() error {
				_, err := c.Client(0, false).Queue(client.name).Send(t.Context(), step)
				return err
			}))
			out := c.Client(0, false).Queue(client.name + "-out")
			require.NoError(t, cluster.Eventually(waitTimeout, func() error {
				m, err := out.Receive(t.Context(), time.Second)
				if err == nil && (m == nil || m.Body != step) {
					err = fmt.Errorf("received %v", m)
				}
				return err
			}), "%s, step %s", client.name, step)
		}
		for _, p := range processes {
			require.NoError(t, p.failure())
		}
		t.Log(time.Now().Format(time.TimeOnly), "all clients have received and sent:", step)
	}

	echo("start")
	firstExpiry := time.Now().Add(front.lifetime)
	k.process.kill()
	echo("issuer-down")

	k.startWithNewKey()
	k.writeToken("cmq", "")
	cluster.Elapse(5 * time.Second) // a node fetches keys at most this often
	var rotated []string
	for _, client := range clients {
		_, token := k.writeToken(client.name, "cmq")
		rotated = append(rotated, token)
	}
	echo("key-rotated")

	c.Kill(c.Nodes[2])
	echo("node-lost")

	cluster.Elapse(max(time.Until(firstExpiry), min(front.lifetime, time.Minute)))
	echo("first-credentials-expired")
	audit := func() string { return string(c.Run("audit", "list", "--search", "AssumeRoleWithWebIdentity")) }
	for i, client := range clients {
		require.True(t, front.hasExchanged(rotated[i]), "%s has not renewed its credentials with a token of the new key", client.name)
		require.Eventually(t, func() bool { return strings.Contains(audit(), "system:serviceaccount:default:"+client.name) }, waitTimeout, time.Second)
	}
}

// startGoEcho is the program in testdata/roles for the SDK for Go.
func startGoEcho(t *testing.T, variables []string, source, target string) {
	none := filepath.Join(t.TempDir(), "none")
	for _, variable := range append(variables, "AWS_ACCESS_KEY_ID=", "AWS_PROFILE=", "AWS_CA_BUNDLE=",
		"AWS_CONFIG_FILE="+none, "AWS_SHARED_CREDENTIALS_FILE="+none, "AWS_EC2_METADATA_DISABLED=true") {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
	onlyLoopback := &http.Transport{DialContext: func(_ context.Context, network, addr string) (net.Conn, error) {
		if !strings.HasPrefix(addr, "127.") {
			return nil, fmt.Errorf("the SDK tried to connect to %s instead of cmq", addr)
		}
		return net.Dial(network, addr)
	}}
	ctx := t.Context()
	cfg, err := awsconfig.LoadDefaultConfig(ctx, awsconfig.WithHTTPClient(&http.Client{Transport: onlyLoopback}))
	require.NoError(t, err)
	queues := sqs.NewFromConfig(cfg)
	copyOne := func() error {
		got, err := queues.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{QueueUrl: &source, WaitTimeSeconds: 20})
		if err != nil || len(got.Messages) == 0 {
			return err
		}
		if _, err := queues.SendMessage(ctx, &sqs.SendMessageInput{QueueUrl: &target, MessageBody: got.Messages[0].Body}); err != nil {
			return err
		}
		_, err = queues.DeleteMessage(ctx, &sqs.DeleteMessageInput{QueueUrl: &source, ReceiptHandle: got.Messages[0].ReceiptHandle})
		return err
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		for {
			if err := copyOne(); ctx.Err() != nil || !assert.NoError(t, err) {
				return
			}
		}
	})
}
