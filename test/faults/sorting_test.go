//go:build linux && faults

package faults

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/support/cluster"
)

// awaitSorting waits until a node has sorted some segments since its start, and has more to sort. It returns the bytes
// that are sorted. A node begins after its next snapshot, or after two if the segments are still in its log.
func awaitSorting(t *testing.T, n *cluster.Node) (sorted float64) {
	t.Helper()
	require.NoError(t, cluster.Eventually(3*time.Minute, func() error {
		m, err := n.Metrics()
		if err != nil {
			return err
		}
		sorted = m.Sum("cmq_set_sorted_bytes_total")
		if unsorted := m.Sum("cmq_set_unsorted_bytes"); sorted == 0 || unsorted == 0 {
			return fmt.Errorf("node %d has sorted %.0f bytes, and has %.0f to sort", n.ID, sorted, unsorted)
		}
		return nil
	}))
	return sorted
}

// All nodes lose their power, and any subset of their unflushed sectors, while they sort the backlogs of several
// queues.
func TestSortingSurvivesPowerFailures(t *testing.T) {
	const (
		queues = 8
		size   = 8 << 10
		// bytesPerCut is about three jobs of 16 segments, because a node reports its progress after each job.
		bytesPerCut = 48 << 20
	)
	cuts := cluster.Size(t, "CMQ_POWERCUTS_SORTING", 2)
	c, disks := onDisks(t, DiskOptions{Device: true, Size: int64(cuts+4) * 2 * bytesPerCut}, smallFiles)
	var ledgers []*cluster.Ledger
	var loads []*cluster.Load
	for i := range queues {
		c.CreateQueue(t.Context(), fmt.Sprint("backlog-", i))
		ledgers = append(ledgers, cluster.NewLedger())
	}
	for i, l := range ledgers {
		o := cluster.LoadOptions{Senders: 1, Batch: 1, Size: size}
		loads = append(loads, c.Load(t.Context(), fmt.Sprint("backlog-", i), l, o))
	}
	for range cuts {
		moreConfirms(t, ledgers[0], bytesPerCut/queues/size)
	}
	for _, load := range loads {
		load.Stop()
	}

	sorted := 0.0
	for range cuts {
		sorted += awaitSorting(t, c.Nodes[0])
		cluster.Elapse(rand.N(400 * time.Millisecond)) // the cut comes at a random moment of the next job
		cutPower(t, c, disks, allNodes())
		for i, n := range c.Nodes {
			c.Kill(n)
			disks[i].Restore()
		}
		for _, n := range c.Nodes {
			c.Start(n)
		}
		for _, n := range c.Nodes {
			awaitHealthy(t, c, n)
		}
	}

	confirmed := 0
	for i, l := range ledgers {
		require.NoError(t, c.Drain(t.Context(), fmt.Sprint("backlog-", i), l, 2*time.Minute))
		require.Empty(t, l.Wrong())
		confirmed += l.Totals().Confirmed
	}
	for _, n := range c.Nodes { // a repair from the other replicas would hide a loss
		m, err := n.Metrics()
		require.NoError(t, err)
		require.Zero(t, m.Sum("cmq_damage_found_total"), "node %d", n.ID)
		require.NotContains(t, n.Log(), "this replica lacks messages")
	}
	t.Logf("%d power cuts while sorting: %d messages confirmed, 0 lost; node 1 had sorted %.0f bytes before the cuts",
		cuts, confirmed, sorted)
	noPanics(t, c)
}
