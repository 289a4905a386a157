//go:build linux && faults

package faults

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/support/cluster"
	"github.com/opencmq/cmq/test/support/goal"
)

// linkScene is a cluster whose links nftables can break. It has one queue for each data set.
type linkScene struct {
	*cluster.Cluster
	t       *testing.T
	net     *Network
	ledgers []*cluster.Ledger // by queue
	sent    atomic.Int64
}

func newLinkScene(t *testing.T, nodes int) *linkScene {
	s := &linkScene{t: t, net: NewNetwork(t, nodes)}
	s.Cluster = cluster.Start(t, cluster.Options{Binary: cmq, Nodes: nodes, Home: s.net.Home})
	for q := range nodes {
		s.CreateQueue(t.Context(), fmt.Sprint("q", q))
		s.ledgers = append(s.ledgers, cluster.NewLedger())
	}
	return s
}

// drop replaces all rules. On each link for which broken is true, in either direction, it drops the packets that match.
func (s *linkScene) drop(match string, broken func(a, b int) bool) {
	for _, n := range s.Nodes {
		script := "add table ip links\ndelete table ip links\ntable ip links { chain in { type filter hook input priority 0;\n"
		for _, from := range s.Nodes {
			if from != n && (broken(from.ID, n.ID) || broken(n.ID, from.ID)) {
				script += fmt.Sprintf("ip saddr %s %s drop\n", address(from.ID), match)
			}
		}
		runNFT(s.t, s.net.homes[n.ID], script+"}\n}")
	}
}

// heal removes all rules, and waits until every node is ready and leads its own set again.
func (s *linkScene) heal() {
	s.drop("", func(_, _ int) bool { return false })
	for _, n := range s.Nodes {
		s.WaitReady(n)
		require.NoError(s.t, cluster.Eventually(time.Minute, func() error {
			if leader := s.Leader(uint64(n.ID)); leader != n {
				return fmt.Errorf("node %d leads the set of node %d", leader.ID, n.ID)
			}
			return nil
		}))
	}
}

// measure runs a fault while one client for each healthy node and each queue sends messages of 3,000 bytes, without retries or failover.
// It prints the longest time for which any of these clients had no acknowledged send. Every client must be served again
// before the caller heals the fault. No healthy node may ever fail /readyz.
func (s *linkScene) measure(name string, faulty int, fault func()) {
	ctx, stop := context.WithCancel(s.t.Context())
	defer stop()
	var clients sync.WaitGroup
	var all []*gaps
	var checks, unready atomic.Int64
	for i, n := range s.Nodes {
		if n.ID == faulty {
			continue
		}
		for q, l := range s.ledgers {
			g, queue := &gaps{last: time.Now()}, s.Client(i, false).Queue(fmt.Sprint("q", q))
			all = append(all, g)
			clients.Go(func() {
				for ; ctx.Err() == nil; cluster.Elapse(100 * time.Millisecond) {
					if l.Send(s.t.Context(), queue, []string{fmt.Sprint("m-", s.sent.Add(1))}, 3000) == nil {
						g.confirmed()
					}
				}
			})
		}
		clients.Go(func() {
			for ; ctx.Err() == nil; cluster.Elapse(100 * time.Millisecond) {
				checks.Add(1)
				if _, err := cluster.Get("http://" + n.Admin + "/readyz"); err != nil && unready.Add(1) == 1 {
					s.t.Errorf("%s: %v", name, err)
				}
			}
		})
	}
	cluster.Elapse(time.Second)
	fault()
	var longest time.Duration
	for _, g := range all {
		assert.NoError(s.t, g.awaitSend(), name)
		longest = max(longest, g.take())
	}
	stop()
	clients.Wait()
	s.t.Logf("%s: longest gap in sends %v; %d of %d readiness checks of healthy nodes failed", name, longest.Round(10*time.Millisecond), unready.Load(), checks.Load())
	goal.AtMost(s.t, "longest gap in sends", longest, 5*time.Second)
}

// lasts lets a fault last. The default includes an attempt to restore the preferred leaders.
func (s *linkScene) lasts() {
	cluster.Elapse(time.Duration(cluster.Size(s.t, "CMQ_LINK_SECONDS", 12)) * time.Second)
}

// requireStatus checks what cmq cluster status says at each node.
func (s *linkScene) requireStatus(want string) {
	for _, n := range s.Nodes {
		cmd := exec.Command(cmq, "cluster", "status", "--admin", n.Admin, "--secret-file", n.SecretFile())
		output, _ := cmd.CombinedOutput() // it exits with 1 if it finds a problem
		status := string(output)
		assert.Contains(s.t, status, want, "at node %d", n.ID)
		assert.NotContains(s.t, status, "cmq recover", "at node %d", n.ID)
		if n.ID == 2 {
			s.t.Logf("cmq cluster status at node 2:\n%s", status)
		}
	}
}

func (s *linkScene) requireNothingLost() {
	for q, l := range s.ledgers {
		require.NoError(s.t, s.Drain(s.t.Context(), fmt.Sprint("q", q), l, 2*time.Minute))
		require.Empty(s.t, l.Wrong())
	}
	noPanics(s.t, s.Cluster)
}

func TestHalfBrokenLinkToTheMetadata(t *testing.T) {
	if !InNetwork(t, cmq) {
		return
	}
	s := newLinkScene(t, 3)
	leader := s.Leader(0)
	behind := s.Nodes[2-leader.ID/3] // not the first node, at which the commands run
	key := cluster.Ask[struct{ SecretID, SecretKey string }](s.Cluster, "key", "create")[0]
	cl, err := client.New("http://"+behind.HTTP, key.SecretID, key.SecretKey, client.WithRetries(0))
	require.NoError(t, err)
	defer cl.Close()
	use := func() error {
		_, err := cl.ListQueues(t.Context(), client.ListOptions{})
		return err
	}
	require.NoError(t, cluster.Eventually(time.Minute, use))
	s.measure("one link to the leader of set 0 is cut", 0, func() {
		s.drop("", func(a, b int) bool { return a == leader.ID && b == behind.ID })
		s.Run("key", "delete", key.SecretID, "--yes")
		deleted := time.Now()
		require.NoError(t, cluster.Eventually(time.Minute, func() error {
			if err := use(); err == nil || !strings.Contains(err.Error(), "secret id is not existed") {
				return fmt.Errorf("the deleted key is not refused: %v", err)
			}
			return nil
		}))
		goal.AtMost(t, "time until the node behind the cut link refuses the deleted key", time.Since(deleted), time.Second)
		s.lasts()
	})
	s.requireStatus(fmt.Sprintf("the link between nodes %d and %d is broken", min(leader.ID, behind.ID), max(leader.ID, behind.ID)))
	s.heal()
	s.requireNothingLost()
}

// Virtual time cannot pause a process, so only this test lets a lease expire between two checks of its node.
func TestHalfBrokenNodeResumesAfterItsLease(t *testing.T) {
	c := cluster.Start(t, cluster.Options{Binary: cmq, Nodes: 3})
	c.CreateQueue(t.Context(), "q")
	key, paused := cluster.Ask[struct{ SecretID, SecretKey string }](c, "key", "create")[0], c.Nodes[2]
	cl, err := client.New("http://"+paused.HTTP, key.SecretID, key.SecretKey, client.WithRetries(0))
	require.NoError(t, err)
	defer cl.Close()
	send := func() error {
		_, err := cl.Queue("q").Send(t.Context(), "x")
		return err
	}
	sendAndResume := func(nodes ...*cluster.Node) error {
		sent := make(chan error)
		go func() { sent <- send() }()
		cluster.Elapse(300 * time.Millisecond) // the request waits in the socket
		for _, n := range nodes {
			c.Signal(n, syscall.SIGCONT)
		}
		return <-sent
	}
	require.NoError(t, cluster.Eventually(time.Minute, send))

	for _, n := range c.Nodes {
		c.Freeze(n)
	}
	cluster.Elapse(4 * time.Second)
	require.NoError(t, sendAndResume(c.Nodes...), "nothing was revoked")

	c.Freeze(paused)
	c.Run("key", "disable", key.SecretID)
	require.Error(t, sendAndResume(paused))
}

func TestHalfBrokenLinksLoseLargePackets(t *testing.T) {
	if !InNetwork(t, cmq) {
		return
	}
	s := newLinkScene(t, 3)
	const large = "meta length > 1400"
	s.measure("node 1 loses large packets", 1, func() {
		s.drop(large, func(a, _ int) bool { return a == 1 })
		s.lasts()
	})
	assert.NotEqual(t, 1, s.Leader(1).ID)
	_, err := cluster.Get("http://" + s.Nodes[0].Admin + "/readyz")
	assert.Error(t, err, "the faulty node is ready")
	s.requireStatus("the likely cause is a wrong MTU")
	s.heal()
	s.measure("the link between nodes 1 and 2 loses large packets", 0, func() {
		s.drop(large, func(a, b int) bool { return a == 1 && b == 2 })
		s.lasts()
	})
	s.heal()
	s.requireNothingLost()
}

func TestHalfBrokenClusterKeepsHealthyNodesReady(t *testing.T) {
	if !InNetwork(t, cmq) {
		return
	}
	s := newLinkScene(t, 3)
	s.measure("node 1 is cut off", 1, func() {
		s.drop("", func(a, _ int) bool { return a == 1 })
		s.lasts()
	})
	s.heal()
	s.measure("node 2 is frozen", 2, func() {
		s.Signal(s.Nodes[1], syscall.SIGSTOP)
		s.lasts()
		s.Signal(s.Nodes[1], syscall.SIGCONT)
		s.heal()
	})
	s.requireNothingLost()
}

func TestHalfBrokenRingAndBridge(t *testing.T) {
	if !InNetwork(t, cmq) {
		return
	}
	s := newLinkScene(t, 5)
	for _, shape := range []struct {
		name  string
		links []int // the working links, as pairs of digits
	}{
		{"ring 1-2-3-4-5", []int{12, 23, 34, 45, 15}},
		{"ring 1-3-5-2-4", []int{13, 35, 25, 24, 14}},
		{"node 3 bridges nodes 1, 2 and nodes 4, 5", []int{12, 13, 23, 34, 35, 45}},
	} {
		s.measure(shape.name, 0, func() {
			s.drop("", func(a, b int) bool { return !slices.Contains(shape.links, 10*min(a, b)+max(a, b)) })
			s.lasts()
		})
		s.heal()
	}
	s.requireNothingLost()
}
