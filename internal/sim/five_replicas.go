package sim

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/core/meta"
)

// allHaveFive reports whether every set has five replicas, and none is changing or being created.
func (c *placement) allHaveFive() bool {
	table := c.table()
	other := func(s *api.Set) bool { return len(s.Replicas) != api.MaxReplicas || s.Wanted != nil }
	return table.ReplicationFactor() == api.MaxReplicas && table.PendingSet().Set == 0 && !slices.ContainsFunc(table.Sets(), other)
}

// replicas changes the replication factor, even while the previous change is in progress. It does not in liveness
// mode, where the nodes that are lost at the end depend on the factor.
func (f *fault) replicas() {
	c := f.w.placement
	if f.w.cfg.Mode == Liveness || len(f.site.damagedNodes()) > 0 {
		return
	}
	factor := api.DefaultReplicas + api.MaxReplicas - c.table().ReplicationFactor()
	if c.do(&meta.SetReplicationFactor{Replicas: factor}).Err == nil { // refused before the upgrade is finalized
		f.logf("%d", factor)
		f.w.stats.hit("replication factors changed")
		c.fewestVoters = api.DefaultReplicas
	}
}

// two cuts the power of two nodes at once. If every node has one of five replicas, it may destroy their disks instead.
func (f *fault) two() {
	w, pair := f.w, f.rng.Perm(len(f.site.nodes))[:2]
	mode, lasts, destroy := pick(f.rng, vfs.CrashModes()), f.rng.between(time.Second, 6*time.Second), f.rng.chance(60)
	intact := f.site.bootstrapped() && len(f.site.damagedNodes()) == 0 && w.placement.allHaveFive()
	if destroy && intact && w.cfg.Mode == Safety && len(w.nodes) == api.MaxReplicas {
		w.stats.hit("pairs of disks destroyed")
		f.empty(pair, len(pair), mode, 0, false)
		return
	}
	for _, i := range pair {
		n := f.site.nodes[i]
		f.logf("node %d has no power for %v", n.id, lasts)
		n.keptDown = true
		n.kill(mode, "it fails together with another node")
		f.later(lasts, func() {
			n.keptDown = false
			n.start()
		})
	}
}
