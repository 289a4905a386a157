package contact

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/liveness"
)

// catchUp is the state of a node that has obtained a lease, and accepts no key yet. A lease proves only that the node
// has every revocation. It may still lack the keys and permissions that were added during its absence, and their
// clients would give up if it refused them.
type catchUp struct {
	// target is the metadata version that the node must enforce. Once it is final, it no longer rises, so that frequent
	// changes cannot keep the node from serving.
	target uint64
	final  bool

	enforced   uint64 // the node's version since progressAt
	progressAt time.Duration
}

// awaitsSetZero reports whether set 0 may soon commit or replay entries that no node has in its table yet, as after a
// restart of all nodes. The caller must not hold w.mu.
func (w *Watcher) awaitsSetZero() bool {
	return !w.wasCurrent.Load() && !w.cfg.Meta.Leading() && !w.Observe().Sets[api.ControllerSet].OutOfReach
}

// hasCaughtUpLocked reports whether a node with a new lease may accept keys. If its metadata makes no progress for
// liveness.AwayAfter, it serves with the keys that it has.
func (w *Watcher) hasCaughtUpLocked(enforced uint64, awaitsSetZero bool, now time.Duration) bool {
	c := &w.catchingUp
	if !c.final {
		c.target, c.final = w.cfg.Meta.Table().Version(), !awaitsSetZero
		for _, r := range w.reports {
			c.target, c.final = max(c.target, r.version), c.final || r.Serves
		}
	}
	if enforced != c.enforced {
		c.enforced, c.progressAt = enforced, now
	}
	return (c.final && enforced >= c.target) || now-c.progressAt >= liveness.AwayAfter
}
