package sim

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cluster/contact/keylease"
)

// revocations runs package keylease on the nodes of the first site, under the run's crashes, pauses, clock drift and
// network faults. It checks that no node holds a lease while it lacks a completed revocation. A revocation is only a
// version here, and the sets keep their first members.
//
// It has its own events and random numbers, and only reads the rest of the world, so it does not change a seed's run.
type revocations struct {
	w      *world
	rng    stream
	events eventQueue
	now    time.Duration
	nodes  []*leaseNode
	ids    []api.NodeID
	sets   []*api.Set

	committed, completed uint64 // the versions of the newest revocations
}

// leaseNode is a node's part in revocations.
type leaseNode struct {
	*node
	process          int // the incarnation to which lease and revoking belong
	lease            *keylease.Lease
	sets             []keylease.Membership
	enforced, stored uint64
	revoking         *keylease.Revocation // nil unless the node executes a revocation
	revokes          uint64               // the version of revoking
}

const leaseTick = 200 * time.Millisecond

func newRevocations(w *world) *revocations {
	r := &revocations{w: w, rng: newStream(w.cfg.Seed, "revocations"), now: w.now, ids: w.home().nodeIDs()}
	r.sets = w.home().metadata.table().Sets()
	for _, n := range w.home().nodes {
		l := &leaseNode{node: n}
		for _, s := range r.sets {
			if slices.Contains(s.Replicas, n.id) {
				l.sets = append(l.sets, keylease.Membership{Set: s.ID, Voters: s.Replicas})
			}
		}
		r.nodes = append(r.nodes, l)
		r.events.push(r.now+r.rng.skewedLow(0, leaseTick), func() { r.tick(l) })
	}
	return r
}

// advanceRevocations runs the events before the given time, during which the rest of the world does not change.
func (w *world) advanceRevocations(to time.Duration) {
	if w.phase != loading {
		return
	}
	if w.revocations == nil {
		w.revocations = newRevocations(w)
	}
	for r := w.revocations; r.events.items[0].at < to; {
		e, _ := r.events.pop()
		r.now = e.at
		e.run()
	}
}

func (n *leaseNode) running() bool { return n.up && n.lease != nil && n.process == n.incarnation }

func (r *revocations) tick(n *leaseNode) {
	r.events.push(r.now+leaseTick, func() { r.tick(n) })
	if !n.up || n.paused {
		return
	}
	now := n.monoAt(r.now)
	if !n.running() {
		n.process, n.enforced, n.revoking = n.incarnation, n.stored, nil
		n.lease = keylease.New(n.id, n.stored, now)
	}
	n.stored = n.enforced
	n.lease.Renew(n.enforced, n.sets, now)
	if n.lease.NeedsGrants(now) {
		r.askForGrants(n, now)
	}
	if n.revoking == nil && r.rng.chance(10) {
		r.committed++
		n.enforced, n.revokes, n.revoking = r.committed, r.committed, keylease.NewRevocation(r.committed, r.ids)
	}
	if n.revoking != nil {
		r.revoke(n, now)
	}
	r.check()
}

func (r *revocations) askForGrants(n *leaseNode, askedAt time.Duration) {
	lease := n.lease
	for _, peer := range r.nodes {
		if peer == n {
			continue
		}
		r.send(n, peer, func() {
			grant := peer.lease.Grant(n.id, peer.enforced, peer.sets, peer.monoAt(r.now))
			r.send(peer, n, func() {
				lease.Receive(peer.id, grant, askedAt)
				r.maybeFetch(n, grant.Required)
			})
		})
	}
}

// maybeFetch gives a node a version of which it has heard, unless the transfer of the metadata fails.
func (r *revocations) maybeFetch(n *leaseNode, version uint64) {
	if r.rng.chance(50) {
		n.enforced = max(n.enforced, version)
	}
}

func (r *revocations) revoke(n *leaseNode, now time.Duration) {
	revocation, version := n.revoking, n.revokes
	if revocation.Complete(r.sets, now) {
		r.completed, n.revoking = max(r.completed, version), nil
		if len(revocation.Missing()) > 0 {
			r.w.stats.hit("revocations completed without some nodes")
		}
		return
	}
	for _, peer := range r.nodes {
		r.send(n, peer, func() {
			ack := peer.lease.Acknowledge(version, peer.stored, peer.monoAt(r.now))
			r.maybeFetch(peer, version)
			r.send(peer, n, func() { revocation.Receive(peer.id, ack, n.monoAt(r.now)) })
		})
	}
}

// send delivers a message unless the network's present faults lose it. A paused process gets it when it resumes.
func (r *revocations) send(from, to *leaseNode, deliver func()) {
	net := r.w.net
	if l := net.links[nodePair{from.id, to.id}]; (l != nil && l.cuts > 0) || r.rng.chance(net.loss) {
		return
	}
	at := r.now + r.rng.skewedLow(net.base, net.base+net.jitter+net.extra)
	if net.stall.affects(from.id, to.id, r.now) {
		at = max(at, net.stall.until)
	}
	var arrive func()
	arrive = func() {
		switch {
		case !to.running():
		case to.paused:
			r.events.push(r.now+leaseTick, arrive)
		default:
			deliver()
		}
	}
	r.events.push(at, arrive)
}

func (r *revocations) check() {
	for _, n := range r.nodes {
		if n.running() && n.enforced < r.completed && n.monoAt(r.now) < n.lease.Expiry() {
			r.w.violation("revoked key works", "node %d has a lease with version %d, after revocation %d", n.id, n.enforced, r.completed)
		}
	}
}
