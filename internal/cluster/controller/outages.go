package controller

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// OutageTracker tracks the nodes that do not respond. Nodes that fail together, such as the nodes of a zone, may return one after
// another. When the first of them returns, the waiting time of the others therefore restarts.
type OutageTracker struct {
	Window  time.Duration // nodes whose outages begin within this interval count as having failed together
	outages map[api.NodeID]Outage
}

// Outage is the period for which a node has been unreachable. Both times are readings of a monotonic clock.
type Outage struct {
	Since        time.Duration // when the node stopped responding
	WaitingSince time.Duration // start of the waiting time; later than Since if a node that failed together with it has returned
}

// Update records which nodes of the cluster respond now. It does not change earlier copies of the tracker.
func (a *OutageTracker) Update(now time.Duration, nodes []api.NodeID, answers func(api.NodeID) bool) {
	missing := make(map[api.NodeID]Outage)
	var back []time.Duration
	for _, id := range nodes {
		was, known := a.outages[id]
		switch {
		case !answers(id) && known:
			missing[id] = was
		case !answers(id):
			missing[id] = Outage{now, now}
		case known:
			back = append(back, was.Since)
		}
	}
	for _, since := range back {
		for id, m := range missing {
			if (m.Since - since).Abs() <= a.Window {
				missing[id] = Outage{m.Since, now}
			}
		}
	}
	a.outages = missing
}

// Of returns the outage of a node. missing is false if the node responds.
func (a *OutageTracker) Of(id api.NodeID) (outage Outage, missing bool) {
	outage, missing = a.outages[id]
	return outage, missing
}

// Any reports whether any node is unreachable.
func (a *OutageTracker) Any() bool { return len(a.outages) > 0 }
