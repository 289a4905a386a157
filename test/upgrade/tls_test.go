//go:build integration

package upgrade

import (
	"context"
	"errors"
	"fmt"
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
)

// introduceSecret follows the manual to upgrade a cluster without a secret, to enable and then require TLS between its nodes,
// and to undo all of that. Programs that use the SDK must see no error.
func introduceSecret(t *testing.T) {
	released, this := binaries(t)
	secret := newSecret(t, this)

	c := cluster.Start(t, cluster.Options{Binary: released, NoSecret: true, Config: settings})
	l, s := startLoad(t, c), startSteady(t, c)
	restart := func(binary string, edit func(string) string) {
		for _, n := range c.Nodes {
			stop(t, c, n)
			c.Edit(n, edit)
			start(c, n, binary)
			l.requireSameStates()
		}
	}
	mode := func(now string) {
		requireNoDisruption(t, c, func() {
			for _, n := range c.Nodes {
				c.Edit(n, func(yaml string) string { return tlsKey.ReplaceAllString(yaml, "peer: {tls: "+now+", ") })
				read := strings.Count(n.Log(), reloaded)
				c.Signal(n, syscall.SIGHUP)
				require.NoError(t, cluster.Eventually(time.Minute, func() error {
					if strings.Count(n.Log(), reloaded) == read {
						return errors.New("the configuration was not read again")
					}
					return nil
				}))
			}
			l.requireSameStates()
		})
	}
	for range max(1, rounds(t)) {
		restart(this, func(yaml string) string {
			return strings.Replace(yaml, "cluster:\n", "cluster:\n  secret_file: "+secret+"\n", 1)
		})
		plainLinks(t, c, 0)
		mode("require")
		eventually(t, func() error {
			out, _ := command(this, "cluster", "status", "--admin", c.Nodes[1].Admin) // it exits with 1 while there are findings
			if len(requiresTLS.FindAllString(out, -1)) != len(c.Nodes) {
				return fmt.Errorf("not all nodes require TLS:\n%s", out)
			}
			return nil
		})
		mode("auto")
		mode("off")
		restart(released, func(yaml string) string {
			return tlsKey.ReplaceAllString(strings.Replace(yaml, "  secret_file: "+secret+"\n", "", 1), "peer: {")
		})
	}
	l.stopSenders()
	s.nothingFailed()
	l.nothingIsLost()
	for _, n := range c.Nodes {
		key, err := os.ReadFile(secret)
		require.NoError(t, err)
		require.NotContains(t, n.Log(), strings.TrimSpace(string(key)))
	}
}

const reloaded = "the configuration was reloaded"

var (
	tlsKey      = regexp.MustCompile(`peer: \{(tls: \w+, )?`)
	requiresTLS = regexp.MustCompile(`(?m) require +0$`)
)

// plainLinks waits until each node has the given number of unencrypted connections.
func plainLinks(t *testing.T, c *cluster.Cluster, want float64) {
	require.NoError(t, cluster.Eventually(time.Minute, func() error {
		for _, n := range c.Nodes {
			m, err := n.Metrics()
			if err != nil {
				return err
			}
			if got, reported := m["cmq_peer_plain_links"]; !reported || got != want {
				return fmt.Errorf("node %d has %v plain links", n.ID, got)
			}
		}
		return nil
	}))
}

// requireNoDisruption checks that do closes no connection between nodes. It only logs elections, because a busy machine causes some.
func requireNoDisruption(t *testing.T, c *cluster.Cluster, do func()) {
	figures := func() (lost, terms float64) {
		for _, n := range c.Nodes {
			m, err := n.Metrics()
			require.NoError(t, err)
			lost += m["cmq_peer_connections_lost_total"]
			terms += m.Sum("cmq_set_term")
		}
		return lost, terms
	}
	led := func() {
		require.NoError(t, cluster.Eventually(time.Minute, func() error { return checkLeadersBalanced(c) }))
	}
	led()
	lost, terms := figures()
	do()
	nowLost, nowTerms := figures()
	require.Equal(t, lost, nowLost, "connections between nodes were lost")
	t.Logf("%v elections", (nowTerms-terms)/float64(len(c.Nodes)))
}

// checkLeadersBalanced returns nil when leadership has settled after restarts: each node leads a data set.
func checkLeadersBalanced(c *cluster.Cluster) error {
	leads := map[int]bool{}
	for set := uint64(1); set <= uint64(len(c.Nodes)); set++ {
		m, err := c.Nodes[0].Metrics()
		if err != nil {
			return err
		}
		leads[int(m.Of("cmq_set_leader", set))] = true
	}
	if len(leads) < len(c.Nodes) || leads[0] {
		return fmt.Errorf("sets are led by %v", leads)
	}
	return nil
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
