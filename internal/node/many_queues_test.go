package node

import (
	"fmt"
	"math"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/tier"
)

// createMany creates queues with the numbers [lo, hi).
func (m *memCluster) createMany(n *Node, lo, hi int) {
	numbers := make(chan int)
	var group sync.WaitGroup
	for range 200 {
		group.Go(func() {
			for i := range numbers {
				if err := m.create(n, fmt.Sprint("q", i)); err != nil {
					m.t.Error(err)
				}
			}
		})
	}
	for i := lo; i < hi; i++ {
		numbers <- i
	}
	close(numbers)
	group.Wait()
}

// allocated returns the bytes that all nodes together allocate when n creates and deletes a queue. It takes the minimum over many
// rounds, which excludes background work such as writing snapshots.
func (m *memCluster) allocated(n *Node) float64 {
	const rounds, each = 20, 20
	least := math.MaxFloat64
	for range rounds {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range each {
			require.NoError(m.t, m.create(n, "one-more"))
			require.NoError(m.t, n.router.DeleteQueue(m.timeout(), "1", "one-more"))
		}
		runtime.ReadMemStats(&after)
		least = min(least, float64(after.TotalAlloc-before.TotalAlloc)/each)
	}
	return least
}

// TestMetadataChangeCostIsIndependentOfQueueCount checks that creating a queue makes no node iterate over all queues, including a
// node without a replica of the metadata. One iteration per change would allocate several times as much with five thousand queues.
func TestMetadataChangeCostIsIndependentOfQueueCount(t *testing.T) {
	queues := tier.Size(400, 2_000)
	synctest.Test(t, func(t *testing.T) { // not in parallel: it counts the allocations of the whole process
		m, three := newMemCluster(t), []api.NodeID{1, 2, 3}
		relaxed := func(o *Options) { o.Limits = api.RelaxedLimits() }
		for _, id := range three {
			m.start(id, three, relaxed)
		}
		m.ready()
		fourth := m.start(4, []api.NodeID{4, 2}, func(o *Options) {
			relaxed(o)
			o.Join, o.Key = true, api.AccessKey{}
		})
		m.ready()
		m.createMany(m.nodes[1], 0, 100)
		few := m.allocated(fourth)
		m.createMany(m.nodes[1], 100, queues)
		many := m.allocated(fourth)
		t.Logf("%.0f bytes with 100 queues, %.0f with %d", few, many, queues)
		require.Less(t, many, 1.5*few)
	})
}
