//go:build linux && faults

package faults

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/support/cluster"
	"github.com/opencmq/cmq/test/support/goal"
)

// startOnEqualDisks starts three nodes with their data in memory. On a shared disk, a few slow writes would make the
// leader hand over to a node whose link is not limited.
func startOnEqualDisks(t *testing.T) (*Network, *cluster.Cluster) {
	root, err := os.MkdirTemp(diskDir(), "nodes-")
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, os.RemoveAll(root)) })
	dir := func(id int) string { return filepath.Join(root, fmt.Sprint(id)) }
	net := NewNetwork(t, 3)
	return net, cluster.Start(t, cluster.Options{Binary: cmq, Home: net.Home, Dir: dir})
}

// TestOverloadOfNarrowLinks repeats one row of test/scenarios/overload with real processes and TCP. The leader
// replicates over 2 Mbit/s.
func TestOverloadOfNarrowLinks(t *testing.T) {
	if !InNetwork(t, cmq) {
		return
	}
	const queue, size, rate = "orders", 12_500, 250_000
	net, c := startOnEqualDisks(t)
	c.CreateQueue(t.Context(), queue)
	id, err := c.SDK(false).Queue(queue).Send(t.Context(), "first")
	require.NoError(t, err)
	cluster.Elapse(11 * time.Second) // the leaders settle
	leader := c.Leader(cluster.SetOf(t, id))
	net.ConnectDirectly(leader.ID)
	net.LimitSending(leader.ID, "2mbit")

	const capacity = rate / (2 * size) // messages per second, to two followers
	orders, body := c.Client(leader.ID-1, false).Queue(queue), strings.Repeat("x", size)
	var sends sync.WaitGroup
	var acknowledged atomic.Int64
	// offer returns the acknowledgements per second. slow counts its sends that fail or take over a second.
	offer := func(perSecond, seconds float64) (throughput float64, slow *atomic.Int64) {
		before, slow := acknowledged.Load(), new(atomic.Int64)
		ticks := time.NewTicker(time.Duration(float64(time.Second) / perSecond))
		defer ticks.Stop()
		start := time.Now()
		for range int(perSecond * seconds) {
			began := <-ticks.C
			sends.Go(func() {
				_, err := orders.Send(t.Context(), body)
				if err == nil {
					acknowledged.Add(1)
				}
				if err != nil || time.Since(began) > time.Second {
					slow.Add(1)
				}
			})
		}
		return float64(acknowledged.Load()-before) / time.Since(start).Seconds(), slow
	}
	sentBefore := sentBytes(t, leader)
	peak, _ := offer(capacity, 10)
	overloaded, _ := offer(3*capacity, 20)
	offer(capacity/2, 10)
	_, slow := offer(capacity/2, 5)
	sends.Wait()
	ended := time.Now()
	for _, n := range c.Nodes { // an acknowledged message may not have reached the slower follower yet
		catchesUp(t, c, cluster.SetOf(t, id), n)
	}
	lag := time.Since(ended)
	bytes := (sentBytes(t, leader) - sentBefore) / float64(2*size*acknowledged.Load())

	algorithm, err := os.ReadFile("/proc/sys/net/ipv4/tcp_congestion_control")
	require.NoError(t, err)
	t.Logf("TCP uses %s", strings.TrimSpace(string(algorithm)))
	t.Logf("the link has room for %d messages/s: peak %.1f, overloaded %.1f", capacity, peak, overloaded)
	goal.AtMost(t, "time until both followers had all messages", lag, 10*time.Second) // over 20 s if one got nothing
	goal.AtMost(t, "bytes sent, relative to the acknowledged messages", bytes, 1.2)
	goal.AtLeast(t, "throughput under overload, relative to the peak", overloaded/peak, 0.8)
	goal.AtMost(t, "slow sends from 10 s after the overload", slow.Load(), 0)

	// The cluster must recover, however long the machine makes that take.
	require.NoError(t, cluster.Eventually(2*time.Minute, func() error {
		before := acknowledged.Load()
		offer(capacity/2, 2)
		sends.Wait()
		if failed := capacity - (acknowledged.Load() - before); failed > 0 {
			return fmt.Errorf("%d of %d sends at half the link's capacity still fail", failed, capacity)
		}
		return nil
	}))
	noPanics(t, c)
}

// TestFailoverOverNarrowLinks is the failover of that row. The new leader must send a follower the messages that it lacks.
func TestFailoverOverNarrowLinks(t *testing.T) {
	if !InNetwork(t, cmq) {
		return
	}
	const queue, missing, rate = "orders", 900_000, 250_000
	net, c := startOnEqualDisks(t)
	c.CreateQueue(t.Context(), queue)
	id, err := c.SDK(false).Queue(queue).Send(t.Context(), "first")
	require.NoError(t, err)
	cluster.Elapse(11 * time.Second) // the leaders settle
	leader := c.Leader(cluster.SetOf(t, id))
	near, far := c.Nodes[leader.ID%3], c.Nodes[(leader.ID+1)%3]
	net.LimitSending(near.ID, "2mbit")
	net.Lose(leader.ID, far.ID)
	orders := c.Client(leader.ID-1, false).Queue(queue)
	for range 15 {
		_, err = orders.Send(t.Context(), strings.Repeat("x", missing/15))
		require.NoError(t, err)
	}

	sentBefore, began := sentBytes(t, near), time.Now()
	net.Lose(leader.ID, near.ID) // as in a power failure, the peers see no closed connections
	c.Kill(leader)
	orders = c.Client(near.ID-1, false).Queue(queue)
	require.NoError(t, cluster.Eventually(time.Minute, func() error {
		_, err := orders.Send(t.Context(), "next")
		return err
	}))
	took := time.Since(began)
	cluster.Elapse(3 * time.Second) // further copies would cross now
	bytes := (sentBytes(t, near) - sentBefore) / missing
	goal.AtMost(t, "time until sends resume", took, 3*time.Second+missing*time.Second/rate)
	goal.AtMost(t, "bytes sent, relative to the missing messages", bytes, 1.2)
	assert.GreaterOrEqual(t, bytes, 1.0, "the missing messages have crossed the narrow link")
	noPanics(t, c)
}

// sentBytes returns the kernel's count for the node's network interface, with TLS and retransmissions. Like the table,
// it leaves out the headers of packets.
func sentBytes(t *testing.T, n *cluster.Node) float64 {
	const sentColumn, headerBytes = 8, 66 // Ethernet, IP and TCP with timestamps
	table, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/dev", n.Pid()))
	require.NoError(t, err)
	_, row, found := strings.Cut(string(table), "cmq:")
	require.True(t, found)
	var bytes, packets float64
	_, err = fmt.Sscan(strings.Join(strings.Fields(row)[sentColumn:], " "), &bytes, &packets)
	require.NoError(t, err)
	return bytes - packets*headerBytes
}
