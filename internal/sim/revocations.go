package sim

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/contact"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/sim/check"
)

// The fault "onelink" revokes keys while a node is cut off from the leader of the metadata. The simulated set 0 is not replicated, so a
// data set stands in for it. A metadata version is an index in that set's log, and a revocation is a version that the leader has
// acknowledged. Each node runs the real contact.Freshness on the status of its real replica, and polls with the real search for a leader.

const (
	// maxRevocationDelay is how long a node with a path to the leader may accept a revoked key. It is checked only in runs without other
	// faults.
	maxRevocationDelay = time.Second
	// maxStaleServing is how long any node may serve with a revoked key. The margin is for delayed heartbeats, and for a deposed leader
	// that has not stepped down yet.
	maxStaleServing = contact.StaleAfter + 2*electionTimeout
)

// revocationRun is one injection of the fault "onelink".
type revocationRun struct {
	w        *world
	set      api.SetID
	metadata *metadata // of the set's site; a restore or a rebuild replaces it, and with it the set's log
	end      time.Duration
	isolated *node // it has no path to the leader; nil if every node has one
	nodes    []*metadataFollower
	revoked  []revokedVersion
}

type revokedVersion struct {
	version uint64
	at      time.Duration // when it was acknowledged
	// spreadAt is when a majority of the replicas had applied it, or 0. If the leader fails before that, the revocation may have to wait
	// for the next leader.
	spreadAt time.Duration
}

// metadataFollower is what a node knows about the metadata. Its times are true time.
type metadataFollower struct {
	node         *node
	incarnation  int
	runningSince time.Duration
	freshness    contact.Freshness
	version      uint64
	nextPoll     time.Duration
	polling      bool
}

// oneLink cuts the link between a set's leader and one other node, or all links of that node, and revokes keys meanwhile.
func (f *fault) oneLink() {
	r := &revocationRun{w: f.w, set: f.set(), metadata: f.site.metadata}
	offset, isolate, d := f.rng.IntN(100), f.rng.chance(40), f.rng.between(maxStaleServing, 8*time.Second)
	leader := r.leader()
	if leader == nil || len(f.site.nodes) == 1 {
		return
	}
	others := slices.DeleteFunc(slices.Clone(f.site.nodes), func(n *node) bool { return n == leader.node })
	behind := others[offset%len(others)]
	var pairs []nodePair
	for _, n := range f.site.nodes {
		r.nodes = append(r.nodes, &metadataFollower{node: n})
		if n == leader.node || isolate && n != behind {
			pairs = append(pairs, nodePair{n.id, behind.id}, nodePair{behind.id, n.id})
		}
	}
	if isolate {
		r.isolated = behind
	}
	r.end = f.w.now + d
	f.cutLinks(pairs, d)
	r.step()
}

func (r *revocationRun) leader() *replica {
	for _, n := range r.w.siteOf(r.set).nodes {
		if p := n.replica(r.set); n.running() && p != nil && p.r.Leading() {
			return p
		}
	}
	return nil
}

// step revokes a key, lets each node do its periodic work, and checks the nodes.
func (r *revocationRun) step() {
	w := r.w
	if w.phase != loading || w.now >= r.end || w.siteOf(r.set).metadata != r.metadata {
		return
	}
	if p := r.leader(); p != nil {
		p.r.Read(func(now set.Now, err error) {
			if err == nil {
				w.stats.hit("keys revoked behind a cut link")
				r.revoked = append(r.revoked, revokedVersion{version: p.r.Status(now).Applied, at: w.now})
			}
		})
		p.drive()
	}
	for _, m := range r.nodes {
		r.follow(m)
	}
	r.noteSpread()
	for _, m := range r.nodes {
		r.check(m)
	}
	w.after(clock.WakeInterval, r.step)
}

// follow does what contact.Watcher does.
func (r *revocationRun) follow(m *metadataFollower) {
	n, now := m.node, r.w.now
	if !n.running() || m.incarnation != n.incarnation { // a node that starts or resumes has time to make contact
		m.incarnation, m.runningSince, m.polling = n.incarnation, now, false
		m.freshness.Confirm(now)
		return
	}
	mustPoll := true
	if p := n.replica(r.set); p != nil {
		s := p.r.Status(n.now())
		m.version = max(m.version, s.Applied)
		if s.CurrentAt != 0 {
			mustPoll = m.freshness.ObserveReplica(now, now-(n.now().Mono-s.CurrentAt))
		}
	}
	if mustPoll && !m.polling && now >= m.nextPoll {
		r.poll(m)
	}
	m.freshness.ObserveVersions(m.version, r.w.holders(r.set), func(id api.NodeID) (contact.Version, bool) {
		for _, other := range r.nodes {
			if other.node.id == id {
				return contact.Version{Number: other.version, At: now}, other.node.running() && r.w.net.silence(n.id, id) == 0
			}
		}
		return contact.Version{}, false
	})
}

// poll sends a request that only the leader answers. The answer has all revocations from before the request.
func (r *revocationRun) poll(m *metadataFollower) {
	began, known := r.w.now, r.revoked
	m.polling, m.nextPoll = true, began+controller.PollInterval-clock.WakeInterval/2
	m.node.newClient(sprint("poll ", m.node.id, " at ", began)).callLocal(r.set, api.Request{Call: &api.DeadList{}}, controller.PollInterval/2, func(a answer) {
		m.polling = false
		if a.reply == nil || a.outcome == check.Info {
			m.nextPoll = 0
			return
		}
		r.w.stats.hit("metadata polls")
		for _, k := range known {
			m.version = max(m.version, k.version)
		}
		m.freshness.Confirm(began)
	})
}

func (r *revocationRun) noteSpread() {
	holders := r.w.holders(r.set)
	for i := range r.revoked {
		k, have := &r.revoked[i], 0
		for _, m := range r.nodes {
			if m.version >= k.version && slices.Contains(holders, m.node.id) {
				have++
			}
		}
		if k.spreadAt == 0 && 2*have > len(holders) {
			k.spreadAt = r.w.now
		}
	}
}

// check verifies that a node refuses the revoked keys, or serves no clients.
func (r *revocationRun) check(m *metadataFollower) {
	w := r.w
	mustFollow := len(w.faults) == 1 && w.placement == nil && m.node != r.isolated
	serves := !m.freshness.Stale(w.now)
	if !serves {
		w.stats.hit("checks at nodes with stale metadata")
	}
	for _, k := range r.revoked {
		switch {
		case m.version >= k.version:
		case mustFollow && w.now-k.at > maxRevocationDelay:
			w.violation("revoked key works", "node %d has a path to the leader, but lacks a revocation after %v", m.node.id, w.now-k.at)
		case serves && k.spreadAt != 0 && w.now-max(k.spreadAt, m.runningSince) > maxStaleServing:
			w.violation("revoked key works", "node %d serves clients, but lacks a revocation after %v", m.node.id, w.now-k.at)
		}
	}
}
