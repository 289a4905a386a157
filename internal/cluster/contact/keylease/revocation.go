package keylease

import (
	"maps"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// driftMargin covers monotonic clocks whose rates differ by 1 %.
const driftMargin = Duration / 100

// Ack is a node's answer to the announcement of a revocation.
type Ack struct {
	Version uint64        // the node enforces this metadata version, and has it on disk
	Uptime  time.Duration // the node does not know which grants it gave before that
	Holders []Holder      // of its grants that have not expired
}

// Holder is a peer that got a grant some time ago.
type Holder struct {
	Node api.NodeID
	Age  time.Duration
}

// Acknowledge answers the announcement of a revocation. durable is the version that the node enforces and has on disk.
func (l *Lease) Acknowledge(revocation, durable uint64, now time.Duration) Ack {
	l.Announce(revocation)
	a := Ack{Version: durable, Uptime: now - l.startedAt}
	for _, id := range slices.Sorted(maps.Keys(l.grantedAt)) {
		if age := now - l.grantedAt[id]; age < Duration+driftMargin {
			a.Holders = append(a.Holders, Holder{id, age})
		}
	}
	return a
}

// Revocation collects the acknowledgements of one metadata version. It is not safe for concurrent use.
type Revocation struct {
	version uint64
	nodes   []api.NodeID
	acked   map[api.NodeID]bool
	expiry  map[api.NodeID]time.Duration // by holder: when its last grant from before the revocation expires
}

// NewRevocation starts a revocation in a cluster of the given nodes.
func NewRevocation(version uint64, nodes []api.NodeID) *Revocation {
	return &Revocation{version, nodes, map[api.NodeID]bool{}, map[api.NodeID]time.Duration{}}
}

// Receive records an answer. Only a node's first acknowledgement counts, because its later grants require the version.
func (r *Revocation) Receive(from api.NodeID, a Ack, now time.Duration) {
	if a.Version < r.version || r.acked[from] {
		return
	}
	r.acked[from] = true
	granted := func(to api.NodeID, ago time.Duration) { r.expiry[to] = max(r.expiry[to], now-ago+Duration+driftMargin) }
	for _, id := range r.nodes {
		granted(id, a.Uptime)
	}
	for _, h := range a.Holders {
		granted(h.Node, h.Age)
	}
}

// Missing lists the nodes that have not acknowledged the revocation.
func (r *Revocation) Missing() []api.NodeID { return r.missingOf(r.nodes) }

func (r *Revocation) missingOf(nodes []api.NodeID) []api.NodeID {
	return slices.DeleteFunc(slices.Clone(nodes), func(id api.NodeID) bool { return r.acked[id] })
}

// Unreached lists the sets in which the missing nodes are a majority, now or after a pending change of membership.
// Those nodes can renew each other's leases.
func (r *Revocation) Unreached(sets []*api.Set) (ids []api.SetID) {
	canRenew := func(voters []api.NodeID) bool { return 2*len(r.missingOf(voters)) > len(voters) }
	for _, s := range sets {
		if canRenew(s.Replicas) || canRenew(s.Wanted) {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// Complete reports whether every node either enforces the revocation, or has no lease and cannot get one without it.
func (r *Revocation) Complete(sets []*api.Set, now time.Duration) bool {
	for id, expiry := range r.expiry {
		if !r.acked[id] && now < expiry {
			return false
		}
	}
	return len(r.Unreached(sets)) == 0
}
