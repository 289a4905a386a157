package sim

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/set"
)

// These faults test the replicas on links that are partly broken. Simulated nodes do not detect stalled connections
// and do not relay requests. The tests of real nodes cover both.

// oneLink cuts the link between a set's leader and one other node, or all links of that node, for several election
// timeouts.
func (f *fault) oneLink() {
	id, nodes := f.set(), f.site.nodes
	offset, isolate, d := f.rng.IntN(100), f.rng.chance(40), f.rng.between(5*time.Second, 8*time.Second)
	leader := slices.IndexFunc(nodes, func(n *node) bool {
		return n.running() && n.replica(id) != nil && n.replica(id).r.Leading()
	})
	if leader < 0 || len(nodes) == 1 {
		return
	}
	others := slices.Delete(slices.Clone(nodes), leader, leader+1)
	behind := others[offset%len(others)]
	var pairs []nodePair
	for i, n := range nodes {
		if i == leader || (isolate && n != behind) {
			pairs = append(pairs, nodePair{n.id, behind.id}, nodePair{behind.id, n.id})
		}
	}
	f.cutLinks(pairs, d)
}

// healRelayedLinks stands in for relaying. It heals the links between nodes that are both connected to a majority, and
// so to a common third node. A leader behind such a link keeps its role, and would never get the other node's requests.
func (w *world) healRelayedLinks() {
	for _, s := range w.sites {
		connected := slices.DeleteFunc(slices.Clone(s.nodes), func(n *node) bool { return !s.metadata.reachableFrom(n) })
		for _, from := range connected {
			for _, to := range connected {
				w.net.link(from.id, to.id).cuts = 0
			}
		}
	}
}

// sizeLimit is the state of the fault "mtu". The zero value affects no link.
type sizeLimit struct {
	node  api.NodeID
	peer  api.NodeID // 0 for all links of the node
	bytes int
}

// wrongMTU makes the links of one node lose large messages of replicas, while heartbeats and votes arrive.
func (f *fault) wrongMTU() {
	limit := sizeLimit{node: f.leader().id, peer: f.node().id}
	if f.rng.chance(70) {
		limit.peer = 0
	}
	limit.bytes = pick(f.rng, []int{100, 400, 1400})
	d := f.rng.between(time.Second, 4*time.Second)
	f.logf("%+v for %v", limit, d)
	f.w.net.sizeLimit = limit
	f.later(d, func() { f.w.net.sizeLimit = sizeLimit{} })
}

// loses reports whether a message between two nodes is too large for their link.
func (l sizeLimit) loses(a, b api.NodeID, m *set.Message) bool {
	if b == l.node {
		a, b = b, a
	}
	if a != l.node || (l.peer != 0 && b != l.peer) {
		return false
	}
	bytes := 0
	if m.Raft.GetType() == raftpb.MsgApp {
		for _, e := range m.Raft.GetEntries() {
			bytes += len(e.GetData())
		}
	}
	if m.Response != nil {
		bytes += len(m.Response.Data) + 100*(len(m.Response.Entries)+len(m.Response.Messages))
	}
	return bytes > l.bytes
}
