package failover

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/site/witness"
)

// Fence decides for which placement units a node must not serve requests, because the peer may have promoted them. The engine
// consults it when a request arrives, when it adds a waiting receive to an entry, and before a reply leaves.
//
// The zero value is the fence of a node that has just started: it blocks all units. A Fence is an immutable value once published, so
// a node changes a copy and publishes the copy. Times come from a monotonic clock that keeps counting while the machine is
// suspended.
//
// A node passes every new site record to Observe. Several times per LeaseDuration it also does the following:
//
//   - While NeedsStartupCheck is true, it reads the current record for ObserveCurrent and asks the other nodes of its site for their
//     StartupState.
//   - It sends an empty PeerRequest to the peer, and calls ApplyPeerLease or MarkPeerUnreachable.
//   - It sends WitnessRequest to the witness, and passes the response to CheckWitnessHistory and then to ApplyWitnessLease.
//   - It stores UnrecordedFailover with RecordPeerFailover.
//
// Invariant: leaseEnd is extended only together with peerFailover, from the same response (extendLease). So a node that holds a
// lease knows every failover that the grantor knew when it granted the lease.
type Fence struct {
	// sites is the site record with the highest revision that the node has seen.
	sites api.Sites
	// synced is true when sites is at least as new as the start of the node.
	synced bool
	// startupChecked is true when the node has learned, since it started, whether the peer has failed over.
	startupChecked bool
	// peerUnreachable is true when an attempt to reach the peer has failed since synced became true.
	peerUnreachable bool
	// syncStateKnown is the value of PeerResponse.SyncStateKnown in the last lease. It is deliberately lost at a restart: the peer
	// may have degraded while this site was stopped.
	syncStateKnown bool
	// peerFailover is the newest failover of the peer that the node has learned of, from any source. Its ID never decreases while
	// the link lasts.
	peerFailover *api.Switch
	// leaseEnd is when the lease expires. It matters only if the site has a witness.
	leaseEnd time.Duration
}

// FenceReason says why a node is fenced. The text is shown to operators.
type FenceReason string

// The fence reasons.
const (
	NotFenced      FenceReason = ""
	Starting       FenceReason = "the node has not read the cluster's metadata since it started"
	WentBack       FenceReason = "this site was restored, recovered or started from an older copy of its data"
	AwaitingPeer   FenceReason = "the node has not heard from the other site since it started"
	NoLease        FenceReason = "neither the other site nor the witness has renewed the node's lease (its permission to serve)"
	PeerFailedOver FenceReason = "the other site has forced a switch (failover), and this site has not become the standby yet"
)

// Fenced reports whether the node must not serve a mirrored placement unit. It reads the clock only if there is a witness.
//
// A unit is fenced if a reason applies to the whole site, or if an unacknowledged failover of the peer covers it. If both sites have
// failed over, the higher switch ID wins: a unit that this site has promoted under the higher ID is not fenced.
func (f *Fence) Fenced(unit api.ShardID, now func() time.Duration) bool {
	id := unit.Queue()
	switch f.siteWideReason(now) {
	case NotFenced:
	case AwaitingPeer:
		// A site that has failed over must keep serving the promoted units across a restart, although the peer is still gone.
		if !localFailoverUnacked(&f.sites) || !f.coveredByEndedFailover(id) {
			return true
		}
	default:
		return true
	}
	// Step A3: a valid lease does not permit serving a unit that the peer's failover covers.
	return f.fencedByPeerFailover(id)
}

// fencedByPeerFailover reports whether an unacknowledged failover of the peer covers a queue or topic, and no later failover of this
// site does.
func (f *Fence) fencedByPeerFailover(id api.QueueID) bool {
	return f.hasUnackedFailover() && f.peerFailover.Covers(id) && (f.sites.Failover.ID() < f.peerFailover.SwitchID || !f.coveredByEndedFailover(id))
}

// Reason returns why some or all units are fenced, or NotFenced.
func (f *Fence) Reason(now func() time.Duration) FenceReason {
	why := f.siteWideReason(now)
	if why == NotFenced && f.hasUnackedFailover() {
		return PeerFailedOver
	}
	return why
}

// siteWideReason returns the reason that fences the node regardless of which queues a failover covers.
func (f *Fence) siteWideReason(now func() time.Duration) FenceReason {
	switch {
	case !f.synced:
		// An old record may lack the link, the witness or a failover, so none of the following cases can be trusted yet.
		return Starting
	case !f.sites.Linked():
		return NotFenced
	case f.sites.WentBack():
		return WentBack
	case f.sites.Witness != "" && now() >= f.leaseEnd:
		// Step A2. This applies in every stage of the witness, so all nodes need leases before a failover may rely on them.
		return NoLease
	case !f.startupChecked:
		// Without a witness this is the only thing that stops a site that restarts after the peer has failed over.
		return AwaitingPeer
	}
	return NotFenced
}

// hasUnackedFailover reports whether the peer has begun a failover that this site has not acknowledged. Until it has, a set here may
// still consider a promoted unit active.
func (f *Fence) hasUnackedFailover() bool { return f.peerFailover.ID() > f.sites.FailoverAcked }

// coveredByEndedFailover reports whether this site's newest failover covers the queue or topic, was committed, and has ended.
func (f *Fence) coveredByEndedFailover(id api.QueueID) bool {
	s := f.sites.Failover
	return s != nil && s.Committed && s.Ended != 0 && s.Covers(id)
}

// LeaseRemaining returns how long the lease still lasts.
func (f *Fence) LeaseRemaining(now time.Duration) time.Duration { return max(0, f.leaseEnd-now) }

// Sites returns the newest site record that the fence has observed.
func (f *Fence) Sites() *api.Sites { return &f.sites }

// Observe applies a site record, which may be out of date. A record with an older revision is ignored.
func (f *Fence) Observe(s *api.Sites) {
	if s.Revision > f.sites.Revision {
		if s.Other.Number != f.sites.Other.Number || s.Other.Cluster != f.sites.Other.Cluster {
			// Leases and failovers of a former link do not apply to a new one.
			f.peerFailover, f.leaseEnd, f.syncStateKnown = nil, 0, false
		}
		f.syncStateKnown = f.syncStateKnown && s.Witness == f.sites.Witness // with a witness, the peer may become standalone while this site runs
		f.sites, f.peerFailover = *s, laterSwitch(f.peerFailover, s.PeerFailover)
	}
	// A standalone site may start without the peer. That requires a current record, because in an old record Standalone may have
	// ended long ago.
	f.startupChecked = f.startupChecked || f.synced && (f.sites.Standalone && f.peerUnreachable || !f.sites.Linked())
}

// MarkPeerUnreachable records that an attempt to reach the peer has failed. Only the peer knows exactly whether this site went back
// in time. So a node that has just started relies on the witness, or on Sites.Standalone, only after this call.
func (f *Fence) MarkPeerUnreachable() {
	f.peerUnreachable = f.peerUnreachable || f.synced
	f.Observe(&f.sites)
}

// ObserveCurrent applies a site record that was read from set 0 after the node started.
func (f *Fence) ObserveCurrent(s *api.Sites) {
	f.synced = true
	f.Observe(s)
}

// NeedsStartupCheck reports whether the node has yet to learn what happened before it started.
func (f *Fence) NeedsStartupCheck() bool { return !f.synced || !f.startupChecked }

// SyncStateKnown reports whether the peer has stated, since this site started, that every mirror here knows whether its active unit
// is degraded. A failover with neither a witness nor the operator's confirmation requires this.
func (f *Fence) SyncStateKnown() bool { return f.syncStateKnown }

// StartupState is what a running node passes to a node of the same site that has just started, so that a single restart does not
// need the peer. It is not a lease: with a witness, the new node still has to obtain its own.
type StartupState struct {
	Sites          api.Sites   `json:"sites"`
	PeerFailover   *api.Switch `json:"against,omitempty"`
	SyncStateKnown bool        `json:"told,omitempty"`
}

// StartupState returns this node's state. The second result is false if the node has not completed its own startup check.
func (f *Fence) StartupState() (StartupState, bool) {
	return StartupState{f.sites, f.peerFailover, f.syncStateKnown}, !f.NeedsStartupCheck()
}

// ApplyStartupState completes the startup check with the state of another node of this site.
func (f *Fence) ApplyStartupState(v StartupState) {
	f.ObserveCurrent(&v.Sites)
	if v.Sites.Other.Cluster == f.sites.Other.Cluster {
		f.startupChecked, f.peerFailover = true, laterSwitch(f.peerFailover, v.PeerFailover)
		f.syncStateKnown = f.syncStateKnown || v.SyncStateKnown && v.Sites.Witness == f.sites.Witness
	}
}

// ObservePeerFailover records a failover of the peer without extending the lease. It ignores nil.
func (f *Fence) ObservePeerFailover(forced *api.Switch) {
	if f.belongsToLink(forced) {
		f.peerFailover = laterSwitch(f.peerFailover, forced)
	}
}

// ApplyPeerLease applies a response of the peer. until must be one LeaseDuration after a time before the request was sent.
func (f *Fence) ApplyPeerLease(a PeerResponse, until time.Duration) {
	f.syncStateKnown = a.SyncStateKnown && f.sites.Linked()
	f.extendLease(a.Failover, until)
}

// WitnessRequest returns the lease request for the witness. The second result is false unless a witness is active. The caller passes
// the response to ApplyWitnessLease, with the ID that the witness has now.
func (f *Fence) WitnessRequest(site api.SiteID) (witness.Request, bool) {
	return witnessRequest(site, &f.sites), f.sites.HasActiveWitness()
}

// ApplyWitnessLease applies a response of the witness with the given ID. until is as for ApplyPeerLease. The response grants no
// lease if it is a refusal, if that witness is no longer the active one, if the node has not yet tried to reach the peer, or if the
// witness has seen a newer state of this site.
func (f *Fence) ApplyWitnessLease(id uint64, a witness.Response, until time.Duration) {
	if a.Refusal == "" && f.sites.HasActiveWitness() && f.sites.WitnessState.ID == id && (f.startupChecked || f.peerUnreachable) && !behindWitness(&f.sites, a) {
		f.extendLease(a.PeerFailover, until)
	}
}

// extendLease extends the lease and records the failover that came with it, in one step. Responses may be applied out of order,
// so it keeps the later end and the later failover. An older response can therefore never hide a failover that a newer one carried.
func (f *Fence) extendLease(forced *api.Switch, until time.Duration) {
	if f.belongsToLink(forced) {
		f.startupChecked, f.peerFailover, f.leaseEnd = true, laterSwitch(f.peerFailover, forced), max(f.leaseEnd, until)
	}
}

// belongsToLink reports whether the site is linked, and the failover in a response, if it has one, is not that of a former peer.
func (f *Fence) belongsToLink(forced *api.Switch) bool {
	return f.sites.Linked() && (forced == nil || forced.To == f.sites.Other.Number)
}

// UnrecordedFailover returns a failover of the peer that the node knows only in memory, and would forget at a restart. It returns
// nil if there is none.
func (f *Fence) UnrecordedFailover() *api.Switch {
	if f.hasUnackedFailover() && f.peerFailover.SwitchID > f.sites.PeerFailover.ID() {
		return f.peerFailover
	}
	return nil
}
