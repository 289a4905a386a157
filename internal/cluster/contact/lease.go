package contact

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/contact/keylease"
	"github.com/opencmq/cmq/internal/core/liveness"
)

// never is the expiry of a lease that needs no peer.
const never = math.MaxInt64

// Enforced records that the front ends have checked their connections and long polls against a metadata version.
func (w *Watcher) Enforced(version uint64) {
	if w.enforced.Swap(version) != version || w.stale.Load() {
		w.renewLease()
	}
}

// enforcedVersion returns the version of Enforced. Only a recovery of the cluster makes the table's version fall.
func (w *Watcher) enforcedVersion() uint64 {
	return min(w.enforced.Load(), w.cfg.Meta.Table().Version())
}

// HasLease reports whether the node can rule out, at this moment, that it has missed a completed revocation.
func (w *Watcher) HasLease() bool {
	expiry := w.leaseExpiry.Load()
	return expiry == never || int64(w.realTime.Mono()) < expiry
}

// Admits reports whether a request that has just been authorized may be executed. If the lease has expired because this
// process was paused, it waits briefly for the renewal, and admits the request if nothing was revoked meanwhile.
func (w *Watcher) Admits() bool {
	if w.HasLease() {
		return true
	}
	w.mu.Lock()
	authorizedBy := w.leasedVersion
	w.mu.Unlock()
	if !w.View().Resuming(w.realTime.Mono()) || w.stale.Load() {
		return false
	}
	ctx, cancel := clock.WithTimeout(context.Background(), w.realTime, liveness.FreshFor)
	defer cancel()
	for changed := w.Changed(); !w.HasLease(); changed = w.Changed() {
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.lease.Announced() <= authorizedBy
}

// memberships lists the sets in which this node votes. A replica in repair is left out, because its disk may have lost
// a revocation too. For the same reason, a node that has lost its copy of the metadata joins no majority.
func (w *Watcher) memberships() (sets []keylease.Membership) {
	table, forgot := w.cfg.Meta.Table(), w.cfg.Copy.Forgot()
	for _, h := range w.cfg.Replicas.All() {
		s, listed := h.Host.Status(), table.Set(h.ID)
		if listed == nil || s.Repairing || !slices.Contains(s.Members.Voters, w.cfg.Self) {
			continue
		}
		if len(s.Members.Voters) == 1 && len(listed.Replicas) > 1 && !s.Leading {
			continue // it is replaying its log from the time when the cluster had one node
		}
		if forgot && len(s.Members.Voters) > 1 {
			continue
		}
		sets = append(sets, keylease.Membership{Set: h.ID, Voters: s.Members.Voters})
	}
	return sets
}

// renewLease extends the lease as far as the reports allow, and publishes it.
func (w *Watcher) renewLease() {
	awaitsSetZero := w.stale.Load() && w.awaitsSetZero()
	w.mu.Lock()
	defer w.mu.Unlock()
	enforced, sets, now := w.enforcedVersion(), w.memberships(), w.realTime.Mono()
	if enforced == 0 || w.cfg.Copy.FromFormerCluster() {
		return
	}
	w.lease.Renew(enforced, sets, now)
	expiry := w.lease.Expiry()
	if slices.ContainsFunc(sets, func(m keylease.Membership) bool { return len(m.Voters) == 1 }) {
		expiry = never // no revocation completes without this node
	}
	before := time.Duration(w.leaseExpiry.Swap(int64(expiry)))
	if now >= expiry {
		w.catchingUp = catchUp{}
		return
	}
	w.leasedVersion = enforced
	caughtUp := w.stale.Load() && w.hasCaughtUpLocked(enforced, awaitsSetZero, now)
	if caughtUp {
		w.catchingUp = catchUp{}
		w.stale.Store(false)
	}
	if caughtUp || now >= before {
		w.notify()
	}
}

// checkLease reports whether the node must send its clients away for lack of a lease.
func (w *Watcher) checkLease(v *liveness.View) (expired bool) {
	w.renewLease()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.enforcedVersion() == 0 { // a node without metadata is still starting, and knows no key
		w.graceUntil = v.At + keylease.Duration
	}
	if w.HasLease() || v.At < w.graceUntil || (v.Resuming(v.At) && !w.stale.Load()) {
		return false
	}
	if !w.stale.Load() {
		w.stale.Store(true)
		w.notify()
	}
	return true
}
