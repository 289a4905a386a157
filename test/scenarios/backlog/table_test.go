//go:build integration

package backlog

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// circumstance is what else happens to a cluster while a route fills its disks. Every step is optional.
type circumstance struct {
	name string
	// start replaces startFullCluster.
	start func(t *testing.T, size int, margin int64) *fullCluster
	// whileFilling runs when the route has created its queues. It may use the route's producer, which comes first, and
	// those of the other queues.
	whileFilling func(c *fullCluster, producers []producer)
	// whileFull runs when the disks refuse all producers, before the route's operator and consumers act.
	whileFull func(c *fullCluster)
	// atEnd runs when all messages have arrived and sends have resumed.
	atEnd func(c *fullCluster)
}

var clusterSizes = []int{3, 5}

func TestConsumersEmptyAFullCluster(t *testing.T) {
	for name, route := range routesToFullDisks {
		for _, size := range clusterSizes {
			runCell(t, name, route, circumstance{name: "equal disks"}, size)
		}
	}
	crossWithRoutes(t, circumstances...)
}

// crossWithRoutes runs every route in every circumstance, on each size of cluster. Unless CMQ_EXHAUSTIVE is set, it
// runs each route once, and the circumstances and sizes take turns.
func crossWithRoutes(t *testing.T, list ...circumstance) {
	exhaustive, _ := strconv.ParseBool(os.Getenv("CMQ_EXHAUSTIVE"))
	for r, name := range slices.Sorted(maps.Keys(routesToFullDisks)) {
		for i, when := range list {
			for k, size := range clusterSizes {
				sampled := i == r%len(list) && k == r/len(list)%len(clusterSizes)
				if sampled || exhaustive {
					runCell(t, name, routesToFullDisks[name], when, size)
				}
			}
		}
	}
}

// marginOf returns by how much a route needs the thresholds to be higher. Dead letters and redrives are admitted down
// to the hard threshold, so that must exceed what is then in flight: two entries of 1 MiB for each of a node's three
// sets. The other routes keep the low threshold, which makes their logs run out of space.
func marginOf(route string) int64 {
	if route == "redrive" || strings.HasPrefix(route, "dead letters") {
		return 6 << 20
	}
	return 0
}

// runCell fills the disks by a route, and lets consumers empty them. Every acknowledged message must arrive, sends must
// resume, and all nodes must become ready without a restart.
func runCell(t *testing.T, name string, route route, when circumstance, size int) {
	if when.start == nil {
		when.start = startFullCluster
	}
	t.Run(fmt.Sprintf("%s/%s/%d nodes", name, when.name, size), func(t *testing.T) {
		nodetest.Run(t, func(t *testing.T) {
			c := when.start(t, size, marginOf(name))
			// Among five nodes, these sends go on beside a full set, and push its nodes past the hard threshold.
			others := []string{"other-1", "other-2", "other-3"}
			var producers []producer
			queues := route(c, func(main producer) {
				producers = append(producers, main)
				for _, name := range others {
					send := c.queue(name, client.Settings{FIFO: new(true)}, client.SendOptions{}, name)
					producers = append(producers, send)
				}
				if when.whileFilling != nil {
					when.whileFilling(c, producers)
				}
				c.fill(main)
				c.fill(producers...)
				if when.whileFull != nil {
					when.whileFull(c)
				}
			})
			full, began := c.missing(), time.Now()
			c.drain(producers, append(others, queues...)...)
			t.Logf("%d messages waited; all had arrived and sends had resumed after %v", full, time.Since(began))
			if when.atEnd != nil {
				when.atEnd(c)
			}
			c.awaitAllReady()
		})
	})
}

// awaitAllReady waits until the readiness checks of all nodes pass.
func (c *fullCluster) awaitAllReady() {
	c.T.Helper()
	for _, n := range c.Nodes() {
		c.await(fmt.Sprintf("node %d is ready", n.ID), func() error {
			if reason := n.Waits(); reason != "" {
				return errors.New(reason)
			}
			return nil
		})
	}
}
