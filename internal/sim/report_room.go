package sim

import (
	"math"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/delivery/headroom"
)

// Every ledger asks the product's budget for room. With the knob reportLacksRoom, the disks of the new site are nearly
// full when the old site begins its report. The usual checks of reports then show that a wait loses no entry, and ends.

func reportLacksRoom(seed uint64) bool { return newStream(seed, "report room").chance(20) }

// nodeClock is the part of a node's clock that a budget uses.
type nodeClock struct {
	clock.Clock
	n *node
}

func (c nodeClock) Mono() time.Duration { return c.n.monoAt(c.n.w.now) }

// newReportBudget returns a budget that knows the present free space of the running nodes of the site.
func (n *node) newReportBudget() *headroom.Budget {
	return headroom.New(headroom.Config{
		Table: n.knownTable, Clock: nodeClock{n: n}, SoftThreshold: func() int64 { return softFree },
		Disk: func(id api.NodeID) (headroom.Measurement, bool) {
			i := slices.IndexFunc(n.site.nodes, func(other *node) bool { return other.id == id && other.up })
			if i < 0 {
				return headroom.Measurement{}, false
			}
			_, free := n.site.nodes[i].checkSpace()
			return headroom.Measurement{Value: int64(min(free, math.MaxInt64)) - softFree}, true
		},
	})
}

// fewReportEntries returns engine.Config.FewReportEntries. Few simulated reports reach the default.
func (k *knobs) fewReportEntries() int64 {
	if k.reportLacksRoom {
		return 1
	}
	return 0
}

// maybeNearlyFill may leave the disks of a site, which is about to get a report, just above their soft threshold.
func (s *site) maybeNearlyFill() {
	w := s.w
	allowed := w.cfg.Faults == nil || slices.Contains(w.cfg.Faults, "fulldisk")
	if !w.knobs.reportLacksRoom || !allowed || w.phase != loading || w.now < s.nextNearlyFull {
		return
	}
	room := softFree + w.pair.rng.Int64N(softFree/6)
	d := w.pair.rng.between(500*time.Millisecond, 3*time.Second)
	s.nextNearlyFull = w.now + 2*d
	w.trace.logf(w.now, "all nodes of site %d have %d bytes left for %v", s.id, room, d)
	for _, n := range s.nodes {
		n.fillDisk(room)
		w.after(d, n.freeDisk)
	}
}
