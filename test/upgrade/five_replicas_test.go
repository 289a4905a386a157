//go:build soak

package upgrade

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/support/cluster"
)

// TestFiveReplicasAfterUpgrade takes a cluster of the last release to five replicas, destroys two disks at once, and goes back to
// three replicas. Clients work all the time.
func TestFiveReplicasAfterUpgrade(t *testing.T) {
	released, this := binaries(t)
	c := cluster.Start(t, cluster.Options{Binary: released, Nodes: 5})
	ledgers := map[string]*cluster.Ledger{}
	var loads []*cluster.Load
	for i, name := range []string{"a", "b", "c", "d", "e"} { // a queue without a consumer keeps all its messages
		c.CreateQueue(t.Context(), name)
		ledgers[name] = cluster.NewLedger()
		options := cluster.LoadOptions{Senders: 1, Receivers: i % 2, Every: 100 * time.Millisecond}
		loads = append(loads, c.Load(t.Context(), name, ledgers[name], options))
	}
	for _, n := range c.Nodes {
		c.Kill(n)
		n.Binary = this
		restartAll(c, n)
	}
	runPatiently(t, c, "node", "status", "--replicas", "3")
	runPatiently(t, c, "cluster", "version", "--finalize")

	changeReplicasWithMishaps(t, c, "5")
	for _, pair := range [][]*cluster.Node{c.Nodes[:2], c.Nodes[2:4]} {
		for _, n := range pair {
			c.Doom(n)
		}
		for _, n := range pair {
			c.Kill(n)
			require.NoError(t, os.RemoveAll(n.Dir))
		}
		for _, l := range ledgers {
			require.NoError(t, cluster.Reach(l.Totals().Confirmed+20, func() int { return l.Totals().Confirmed }))
		}
		restartAll(c, pair...)
		runPatiently(t, c, "node", "status", "--replicas", "5")
	}
	changeReplicasWithMishaps(t, c, "3")

	for _, load := range loads {
		load.Stop()
	}
	acknowledged := 0
	for name, l := range ledgers {
		require.NoError(t, c.Drain(t.Context(), name, l, 2*time.Minute))
		require.Empty(t, l.Wrong())
		acknowledged += l.Totals().Confirmed
	}
	t.Logf("%d messages acknowledged, none lost", acknowledged)
}

// changeReplicasWithMishaps interrupts cmq cluster replicas, kills nodes while the sets change, and then runs the
// command twice at once.
func changeReplicasWithMishaps(t *testing.T, c *cluster.Cluster, number string) {
	first := c.Hold(c.Nodes[0], "cluster", "replicas", number)
	require.Equal(t, 200, first.AwaitAnswer())
	code, out := first.Interrupt()
	require.NotZero(t, code, out)
	for _, n := range c.Nodes[:3] {
		cluster.Elapse(300 * time.Millisecond)
		c.Kill(n)
		restartAll(c, n)
	}
	second := c.Hold(c.Nodes[4], "cluster", "replicas", number)
	second.Deliver()
	require.JSONEq(t, `{"replicas":`+number+`,"metadataReplicas":5,"pending":[]}`, runPatiently(t, c, "cluster", "replicas", number))
	code, out = second.Wait()
	require.Zero(t, code, out)
	t.Log(out)
}

func restartAll(c *cluster.Cluster, nodes ...*cluster.Node) {
	for _, n := range nodes {
		c.Start(n)
	}
	for _, n := range nodes {
		c.WaitReady(n)
	}
}

// runPatiently repeats a command that an election has interrupted, and returns its output.
func runPatiently(t *testing.T, c *cluster.Cluster, args ...string) string {
	var out []byte
	require.NoError(t, cluster.Eventually(time.Minute, func() (err error) {
		out, err = c.Try(t.Context(), args...)
		return err
	}))
	return string(out)
}
