//go:build linux && faults

package faults

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/support/cluster"
)

const (
	faultDuration = 30 * time.Second
	sendInterval  = 100 * time.Millisecond
	sendsPerFault = int(faultDuration / sendInterval)
	// senderTimeout is how long the Go SDK waits for a response, and GitHub for that to a webhook.
	senderTimeout = 10 * time.Second
	// lateFailures is how many sends may fail after a balancer has noticed the fault. nginx learns whether a node has
	// returned only from a client's request.
	lateFailures = 4
)

// nodeFaults has the columns of the table in docs/operate/proxy.md.
var nodeFaults = map[string]func(*cluster.Cluster, *Network, *cluster.Node){
	"killed":      func(c *cluster.Cluster, _ *Network, n *cluster.Node) { c.Kill(n) },
	"frozen":      func(c *cluster.Cluster, _ *Network, n *cluster.Node) { c.Signal(n, syscall.SIGSTOP) },
	"unreachable": func(_ *cluster.Cluster, net *Network, n *cluster.Node) { separate(net, n.ID, 1, 2, 3, Outside) },
	"cut-off":     func(_ *cluster.Cluster, net *Network, n *cluster.Node) { separate(net, n.ID, 1, 2, 3) },
}

// separate drops all packets between a node and the other hosts.
func separate(net *Network, node int, hosts ...int) {
	for _, host := range hosts {
		if host != node {
			net.Lose(node, host)
			net.Lose(host, node)
		}
	}
}

// The leader of a queue fails behind all of the manual's balancers at once. The test prints the failed sends of each.
func TestBalancersWithOneBadNode(t *testing.T) {
	for name, inject := range nodeFaults {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if !InNetwork(t, cmq) {
				return
			}
			s := newBalancerScene(t)
			for _, b := range balancers(t) {
				s.addClients(b)
			}
			s.send("before", 30)
			leader := s.Leader(s.set)
			inject(s.Cluster, s.net, leader)
			failures := s.send("during", sendsPerFault)
			for _, sender := range s.senders {
				failed := failures[sender]
				slices.SortFunc(failed, func(a, b failedSend) int { return cmp.Compare(a.began, b.began) })
				t.Logf("%s | %s | %d of %d failed: %v", name, sender.name, len(failed), sendsPerFault, failed)
				sender.check(t, name, failed)
			}
			s.requireStoredOnce(s.Client(leader.ID%len(s.Nodes), false, client.WithRetries(3)).Queue("events"))
		})
	}
}

// balancerScene is three nodes with the queue "events", and the senders that reach them through balancers.
type balancerScene struct {
	*cluster.Cluster
	t            *testing.T
	net          *Network
	certificates string // the directory that replaces /etc/cmq
	tls          *tls.Config
	set          uint64 // of the queue
	bearer       string // the Authorization header of plain POSTs
	senders      []*balancedSender

	mu           sync.Mutex
	acknowledged []string // bodies
}

// balancedSender is one client of one balancer.
type balancedSender struct {
	name     string
	balancer balancer
	plain    bool // it sends plain POSTs, and never repeats one
	send     func(body string) error
}

// failedSend is a send that began so long after the fault.
type failedSend struct {
	began time.Duration
	err   error
}

func (f failedSend) String() string {
	text := f.err.Error()
	return fmt.Sprintf("%v (%s)", f.began, text[max(0, len(text)-30):])
}

func newBalancerScene(t *testing.T) *balancerScene {
	s := &balancerScene{t: t, net: NewNetwork(t, 3), certificates: t.TempDir()}
	require.NoError(t, run(cmq, "cert", "ca", "--dir", s.certificates))
	require.NoError(t, run(cmq, "cert", "server", address(Outside), "127.0.0.1", "cmq.example.com",
		"--dir", s.certificates))
	require.NoError(t, run("sh", "-c", `cd "$0" && cat server.pem server-key.pem > haproxy.pem`, s.certificates))
	authority, err := os.ReadFile(filepath.Join(s.certificates, "ca.pem"))
	require.NoError(t, err)
	s.tls = &tls.Config{RootCAs: x509.NewCertPool()}
	require.True(t, s.tls.RootCAs.AppendCertsFromPEM(authority))

	config := fmt.Sprintf("tls: {cert_file: %[1]s/server.pem, key_file: %[1]s/server-key.pem, required: false}\n"+
		"proxy: {trusted: [%[2]s], protocol: [http, tcp]}\n", s.certificates, address(Outside))
	s.Cluster = cluster.Start(t, cluster.Options{Binary: cmq, Home: s.net.Home, Config: config})
	s.CreateQueue(t.Context(), "events")
	s.CreateQueue(t.Context(), "idle")
	id, err := s.Client(0, true).Queue("events").Send(t.Context(), "first")
	require.NoError(t, err)
	s.set = cluster.SetOf(t, id)

	s.Run("user", "create", "hook")
	s.Run("user", "grant", "hook", "sender")
	key := cluster.Ask[struct{ SecretID, SecretKey string }](s.Cluster, "key", "create", "hook")[0]
	s.bearer = "Bearer " + key.SecretID + ":" + key.SecretKey
	return s
}

// addClients starts a balancer, its senders, and two consumers whose long polls make the healthy nodes look busy.
func (s *balancerScene) addClients(b balancer) {
	b.start(s.t, s.certificates)
	web := &http.Client{Timeout: senderTimeout, Transport: &http.Transport{TLSClientConfig: s.tls, DisableKeepAlives: true}}
	require.NoError(s.t, cluster.Eventually(time.Minute, func() error { return s.post(web, b.url(), "") }))
	post := func(body string) error { return s.post(web, b.url(), body) }
	s.senders = append(s.senders, &balancedSender{b.name + " | plain POST", b, true, post})
	s.addSDK(b, b.url())
	if b.tcpURL() != "" {
		s.addSDK(b, b.tcpURL())
	}

	ctx, stop := context.WithCancel(s.t.Context())
	var consumers sync.WaitGroup
	idle := s.sdk(b.url()).Queue("idle")
	for range 2 {
		consumers.Go(func() {
			for ; ctx.Err() == nil; cluster.Pause(ctx) {
				idle.Receive(ctx, 20*time.Second) // the queue is empty
			}
		})
	}
	s.t.Cleanup(func() {
		stop()
		consumers.Wait()
	})
}

func (s *balancerScene) addSDK(b balancer, url string) {
	queue := s.sdk(url).Queue("events")
	send := func(body string) error {
		_, err := queue.Send(s.t.Context(), body)
		return err
	}
	scheme, _, _ := strings.Cut(url, ":")
	if url == b.tcpURL() { // all sends share one connection, which only the client's timeout ends
		b.notices += senderTimeout
	}
	s.senders = append(s.senders, &balancedSender{b.name + " | Go SDK, " + scheme, b, false, send})
}

// sdk returns a client with the default retries and timeouts.
func (s *balancerScene) sdk(url string) *client.Client {
	var options []client.Option
	if strings.Contains(url, "s://") {
		options = append(options, client.WithTLS(s.tls))
	}
	c, err := client.New(url, cluster.SecretID, cluster.SecretKey, options...)
	require.NoError(s.t, err)
	s.t.Cleanup(func() { c.Close() })
	return c
}

// post sends a plain POST. With an empty body, it only checks that a node accepts the key.
func (s *balancerScene) post(web *http.Client, url, body string) error {
	r, err := http.NewRequest(http.MethodPost, url+"/queues/events/messages", strings.NewReader(body))
	if err != nil {
		return err
	}
	r.Header.Set("Authorization", s.bearer)
	response, err := web.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	want := http.StatusOK
	if body == "" {
		want = http.StatusBadRequest
	}
	if response.StatusCode != want {
		return statusError(response.StatusCode)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}

type statusError int

func (e statusError) Error() string { return fmt.Sprint("status ", int(e)) }

// send lets every sender begin n sends at a fixed rate, and waits for their results.
func (s *balancerScene) send(phase string, n int) map[*balancedSender][]failedSend {
	return s.sendWhile(phase, func(begun int) bool { return begun < n })
}

// sendWhile is like send, and asks more whether each sender should begin another send.
func (s *balancerScene) sendWhile(phase string, more func(begun int) bool) map[*balancedSender][]failedSend {
	failures := map[*balancedSender][]failedSend{}
	var sends sync.WaitGroup
	ticker := time.NewTicker(sendInterval)
	defer ticker.Stop()
	for i := 0; more(i); i++ {
		for _, sender := range s.senders {
			sends.Go(func() {
				body := fmt.Sprint(sender.name, " ", phase, " ", i)
				err := sender.send(body)
				s.mu.Lock()
				defer s.mu.Unlock()
				if err != nil {
					failures[sender] = append(failures[sender], failedSend{time.Duration(i) * sendInterval, err})
				} else {
					s.acknowledged = append(s.acknowledged, body)
				}
			})
		}
		<-ticker.C
	}
	sends.Wait()
	return failures
}

// check fails the test if the balancer has not noticed the fault in time, or has passed on a refusal.
func (b *balancedSender) check(t *testing.T, fault string, failed []failedSend) {
	late := 0
	for _, f := range failed {
		if f.began > b.balancer.notices {
			late++
		}
		if b.plain && b.balancer.repeats {
			assert.NotEqual(t, statusError(http.StatusServiceUnavailable), f.err, "%s, %s", fault, b.name)
		}
	}
	assert.LessOrEqual(t, late, lateFailures, "%s, %s: failures after %v", fault, b.name, b.balancer.notices)
}

// requireStoredOnce empties the queue. It must have every acknowledged message, and no message twice.
func (s *balancerScene) requireStoredOnce(queue *client.Queue) {
	ids := map[string]string{} // by body
	for {
		messages, err := queue.BatchReceive(s.t.Context(), 16, time.Second)
		if len(messages) == 0 {
			require.True(s.t, err == nil || errors.Is(err, client.ErrNoMessage), "%v", err)
			break
		}
		var handles []string
		for _, m := range messages {
			assert.Contains(s.t, []string{"", m.ID}, ids[m.Body], "%q was stored twice", m.Body)
			ids[m.Body] = m.ID
			handles = append(handles, m.Handle)
		}
		require.NoError(s.t, queue.BatchDelete(s.t.Context(), handles))
	}
	for _, body := range s.acknowledged {
		require.NotEmpty(s.t, ids[body], "%q was lost", body)
	}
}
