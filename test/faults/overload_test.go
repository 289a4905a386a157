//go:build linux && faults

package faults

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/cluster"
)

// TestOverloadOfNarrowLinks repeats one row of test/scenarios/overload with real processes and TCP. The leader
// replicates over 2 Mbit/s.
func TestOverloadOfNarrowLinks(t *testing.T) {
	if !InNetwork(t, cmq) {
		return
	}
	const queue, size, rate = "orders", 12_500, 250_000
	net := NewNetwork(t, 3)
	c := cluster.Start(t, cluster.Options{Binary: cmq, Home: net.Home, Secret: true})
	c.CreateQueue(t.Context(), queue)
	id, err := c.SDK(false).Queue(queue).Send(t.Context(), "first")
	require.NoError(t, err)
	cluster.Elapse(11 * time.Second) // the leaders settle
	leader := c.Leader(cluster.SetOf(t, id))
	net.LimitSending(leader.ID, "2mbit")

	const capacity = rate / (2 * size) // messages per second, to two followers
	orders, body := c.Client(leader.ID-1, false).Queue(queue), strings.Repeat("x", size)
	var sends sync.WaitGroup
	var acknowledged atomic.Int64
	// offer returns the acknowledgements per second. slow counts its sends that fail or take over a second.
	offer := func(perSecond, seconds int) (throughput float64, slow *atomic.Int64) {
		before, slow := acknowledged.Load(), new(atomic.Int64)
		ticks := time.NewTicker(time.Second / time.Duration(perSecond))
		defer ticks.Stop()
		start := time.Now()
		for range perSecond * seconds {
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
	peak, _ := offer(capacity, 10)
	overloaded, _ := offer(3*capacity, 20)
	offer(capacity/2, 5)
	_, slow := offer(capacity/2, 5)
	sends.Wait()

	t.Logf("the link has room for %d messages/s: peak %.1f, overloaded %.1f; %d slow sends from 5 s after the overload",
		capacity, peak, overloaded, slow.Load())
	assert.Greater(t, overloaded, 0.8*peak)
	assert.Zero(t, slow.Load())
	noPanics(t, c)
}
