//go:build integration

package upgrade

import (
	"context"
	"fmt"
	"net"
	"os"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/support/cluster"
	"github.com/opencmq/cmq/test/support/linuxpackage"
)

// checkConfig runs a program's --check-config with the configuration of a node.
func checkConfig(binary string, n *cluster.Node) error {
	_, err := command(binary, "server", "--config", n.Config(), "--check-config")
	return err
}

// introduceSecret takes the changelog's steps on three nodes of the release that have no secret. Programs that use the
// SDK must see no error.
func introduceSecret(t *testing.T) {
	released, this := binaries(t)
	c := cluster.Start(t, cluster.Options{Binary: released, NoSecret: true, Config: settings})
	l, s := startLoad(t, c), startSteady(t, c)
	restart := func(n *cluster.Node, binary string) {
		stop(t, c, n)
		start(c, n, binary)
		l.requireSameStates()
	}
	one := c.Nodes[0]
	require.ErrorContains(t, checkConfig(this, one), "Do that with release 0.9.0")
	stop(t, c, one)
	require.False(t, requireExit(t, c, one, this, "cluster.secret_file is not set"), "a refused start changes no file")
	start(c, one, released)

	secret := newSecret(t, released)
	for _, n := range c.Nodes {
		c.Edit(n, func(yaml string) string { return yaml + "cluster.secret_file: " + secret + "\n" })
	}
	require.ErrorContains(t, checkConfig(this, one), "has never used it with nodes 2, 3")

	// An operator who upgrades too early can go back.
	stop(t, c, one)
	one.Binary = this
	c.Start(one)
	awaitInLog(t, one, "runs an older release without the cluster's secret")
	restart(one, released)

	for _, n := range c.Nodes[1:] {
		restart(n, released)
	}
	for _, n := range c.Nodes {
		eventually(t, func() error { return checkConfig(this, n) })
	}
	for _, n := range c.Nodes { // the nodes of the release are still in the mode auto
		restart(n, this)
	}
	restart(one, released)
	restart(one, this)
	finalize(t, c)
	l.stopSenders()
	s.nothingFailed()
	l.nothingIsLost()
	key, err := os.ReadFile(secret)
	require.NoError(t, err)
	for _, n := range c.Nodes {
		require.NotContains(t, n.Log(), strings.TrimSpace(string(key)))
	}
}

// upgradePackagedNode upgrades a node that has the package's configuration of the release, and so no secret. It then
// adds a secret. A node of the release without credentials can join neither before nor after that.
func upgradePackagedNode(t *testing.T) {
	released, this := binaries(t)
	c := cluster.Start(t, cluster.Options{Binary: released, Nodes: 1, NoSecret: true, Config: settings})
	n := c.Nodes[0]
	peer := regexp.MustCompile(`(?m)^  nodes:\n.*peer: "(.*)"}\n`)
	var peerAddr string
	c.Edit(n, func(yaml string) string { // the package lists no nodes
		peerAddr = peer.FindStringSubmatch(yaml)[1]
		return peer.ReplaceAllString(yaml, "")
	})
	stop(t, c, n)
	start(c, n, released)
	traffic := startTraffic(t, c, "traffic")

	machine := linuxpackage.Unpack(t, this)
	machine.Link("/etc/cmq/cmq.yaml", n.Config())
	machine.Link("/var/lib/cmq", n.Dir)
	require.Contains(t, machine.PostInstall("configure", "0.9.0"), "configuration is valid")
	require.NoFileExists(t, machine.Path("/etc/cmq/cluster.secret"))
	stop(t, c, n)
	start(c, n, this)
	traffic.requireProgress()
	_, err := net.Dial("tcp", peerAddr)
	require.ErrorIs(t, err, syscall.ECONNREFUSED)
	_, err = command(this, "node", "add", "127.0.0.1:1", "--admin", n.Admin)
	require.ErrorContains(t, err, "this node has no cluster secret, so it accepts no other node")

	secret := newSecret(t, this)
	c.Edit(n, func(yaml string) string { return yaml + "cluster.secret_file: " + secret + "\n" })
	require.NoError(t, checkConfig(this, n))
	stop(t, c, n)
	start(c, n, this)
	traffic.requireProgress()

	second := c.Prepare()
	c.Start(second)
	awaitInLog(t, n, "does not use TLS")
	require.NotContains(t, second.Log(), "this node belongs to a cluster now")
	c.Kill(second)
	c.Edit(second, func(yaml string) string { return yaml + "cluster.secret_file: " + secret + "\n" })
	start(c, second, this)
	traffic.requireProgress()
	traffic.nothingIsLost()
}

// steady runs producers and consumers as the SDK's manual describes them. The SDK retries the requests that a stopping node did not
// complete.
type steady struct {
	t              *testing.T
	stop, stopSend context.CancelFunc
	senders, all   sync.WaitGroup

	mu     sync.Mutex
	sent   int
	open   map[string]bool // sent, and not handled yet
	failed []string
}

func startSteady(t *testing.T, c *cluster.Cluster) *steady {
	createQueue(t, c.SDK(false), "steady", client.Settings{})
	s := &steady{t: t, open: map[string]bool{}}
	ctx, stop := context.WithCancel(t.Context())
	sending, stopSend := context.WithCancel(ctx)
	s.stop, s.stopSend = stop, stopSend
	for i := range c.Nodes {
		for _, scheme := range []string{"http", "tcp"} {
			q := c.SDKFrom(scheme, i).Queue("steady")
			p := q.NewProducer(client.ProducerOptions{RepeatUnknown: true})
			s.senders.Go(func() { s.send(sending, fmt.Sprintf("%s, node %d", scheme, i+1), p) })
			s.all.Go(func() {
				if err := q.Consume(ctx, s.handle, client.ConsumerOptions{}); ctx.Err() == nil {
					s.fail(scheme+", consumer", err)
				}
			})
		}
	}
	return s
}

func (s *steady) send(ctx context.Context, who string, p *client.Producer) {
	pace := newPace(s.t)
	for n := 0; pace.wait(ctx); n++ {
		body := fmt.Sprintf("%s, %d", who, n)
		s.mu.Lock()
		s.open[body] = true
		s.sent++
		s.mu.Unlock()
		if _, err := p.Send(s.t.Context(), body); err != nil {
			s.fail(body, err)
		}
		cluster.Pause(ctx)
	}
}

func (s *steady) handle(_ context.Context, m *client.Message) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, m.Body)
	return nil
}

func (s *steady) fail(what string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failed = append(s.failed, fmt.Sprintf("%s %s: %v", time.Now().UTC().Format(time.TimeOnly), what, err))
}

// nothingFailed waits until all messages are handled, stops the clients, and checks that none got an error.
func (s *steady) nothingFailed() {
	s.stopSend()
	s.senders.Wait()
	err := cluster.Eventually(time.Minute, func() error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if len(s.open) > 0 {
			return fmt.Errorf("%d messages have not come", len(s.open))
		}
		return nil
	})
	s.stop()
	s.all.Wait()
	require.Empty(s.t, s.failed)
	require.NoError(s.t, err)
	s.t.Logf("%d messages sent and handled by programs of the SDK, no request failed", s.sent)
}
