package random

import (
	"fmt"
	"slices"

	"github.com/opencmq/cmq/test/nodetest"
)

// fullDiskEvery is the distance between the seeds that run fullDiskBesideEmptyOnes.
const fullDiskEvery = 16

// awaitLeave waits until a queue stores its new messages only on other nodes.
func (r *run) awaitLeave(a arguments) error {
	m := r.machine(a[1])
	return within(nodetest.StepTimeout, func() error {
		table := m.site.table()
		if table == nil || table.Queue(nodetest.Account, listedName(a[0])) == nil {
			return fmt.Errorf("no running node knows queue %s", a[0])
		}
		for _, shard := range table.Queue(nodetest.Account, listedName(a[0])).ActiveShards() {
			if slices.Contains(table.Set(shard.Set).Replicas, m.Addr.ID) {
				return fmt.Errorf("set %d, which is on %v, still gets new messages", shard.Set, m)
			}
		}
		return nil
	})
}

// fullDiskBesideEmptyOnes keeps a disk full until its standard queues leave, often with another fault at that moment.
func (g *generator) fullDiskBesideEmptyOnes() {
	g.traffic()
	g.maybe(30, "relocate q0 a split")
	g.add("focus q0")
	victim := g.pick("a1 a2")
	g.add("fill-disk", victim)
	g.traffic()
	g.add("await-leave q0", victim)
	if g.chance(50) {
		g.fault("a")
	}
	g.traffic()
	g.add("check-available q0")
	g.add("heal")
}
