package peers

import (
	"context"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/core/liveness"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/raft/transport"
	"github.com/opencmq/cmq/internal/raft/transport/peerauth"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// Config is what a Network needs.
type Config struct {
	Self     api.NodeID
	Version  string       // of the program
	Seeds    []api.Node   // the configured nodes, including this node
	Listener net.Listener // nil for a single-node cluster, and always without Secret and Certificate
	// Dial connects to other nodes. If it is nil, the real network is used.
	Dial        func(ctx context.Context, network, addr string) (net.Conn, error)
	Secret      *secret.Ring          // the cluster secret; may be nil
	Certificate *peerauth.Certificate // presented to peers; may be nil
	Identity    *datadir.IdentityStore
	Metadata    *controller.MetadataCache
	Clock       clock.Clock
	Logger      *slog.Logger
	// Peer is contact.Watcher.Peer.
	Peer func(api.NodeID) liveness.Peer
}

// Network is a node's view of its peers. It is safe for concurrent use.
type Network struct {
	cfg         Config
	incarnation uint64 // random; distinguishes this process from earlier processes of the node
	transport   atomic.Pointer[transport.Transport]

	prover         *peerauth.Authenticator // nil if the node has neither a cluster secret nor a certificate
	listeningSince time.Duration           // by the monotonic clock; set by Listen, before it publishes the transport

	connecting sync.Mutex                   // held during Connect; guards beforeMove
	beforeMove map[api.NodeID]string        // Identity.BeforeMove, even if the disk is too full to store it
	withheld   atomic.Pointer[[]api.NodeID] // the nodes whose stored addresses are not used; never nil
}

// New returns a Network that has no transport yet.
func New(cfg Config) *Network {
	n := &Network{cfg: cfg, incarnation: rand.Uint64()}
	n.prover = newProver(cfg)
	n.withheld.Store(new([]api.NodeID))
	n.beforeMove = map[api.NodeID]string{}
	maps.Copy(n.beforeMove, cfg.Identity.Load().BeforeMove)
	return n
}

// Listen starts to accept connections from other nodes. The caller sets the handler and the event callbacks in cfg, and Listen sets
// the other fields. Config.Listener must not be nil. The node connects to its peers only after Connect.
func (n *Network) Listen(cfg transport.Config) {
	id := n.cfg.Identity.Load()
	cfg.Node, cfg.Listener, cfg.Dial, cfg.Clock, cfg.Logger = n.cfg.Self, n.cfg.Listener, n.cfg.Dial, n.cfg.Clock, n.cfg.Logger
	cfg.Auth = n.prover
	cfg.IsRemoved = func(peer api.NodeID) bool { return n.cfg.Metadata.Table().StateOf(peer).Removed }
	if id.Member() {
		cfg.Cluster, cfg.Self, cfg.Former = n.cfg.Identity.Stamp(), n.selfDescription(), n.formerClusterIDs()
	}
	if id.Level > api.FloorLevel { // the directory has the floor before the cluster has
		cfg.ClusterLevel = api.ClusterLevel(id.Level)
	}
	n.listeningSince = n.cfg.Clock.Mono()
	n.transport.Store(transport.New(cfg))
}

// Transport returns the transport, or nil if the node does not listen.
func (n *Network) Transport() *transport.Transport { return n.transport.Load() }

// Ask is transport.Transport.Ask. It works before Listen too.
func (n *Network) Ask(
	ctx context.Context, to api.NodeID, addr string, cluster uint64, question []byte,
) ([]byte, error) {
	if t := n.transport.Load(); t != nil {
		return t.Ask(ctx, to, addr, cluster, question)
	}
	cfg := transport.Config{Node: n.cfg.Self, Dial: n.cfg.Dial, Auth: n.prover}
	return transport.Ask(ctx, cfg, to, addr, cluster, question)
}

// ListeningFor returns the time since Listen.
func (n *Network) ListeningFor() time.Duration { return n.cfg.Clock.Mono() - n.listeningSince }

// Close closes all connections and the listener.
func (n *Network) Close() {
	if t := n.transport.Load(); t != nil {
		t.Close()
	}
}

// Drain ends the calls in both directions in an orderly way; see transport.Transport.Drain. It waits no longer than a
// caller waits for its answer.
func (n *Network) Drain(ctx context.Context) {
	ctx, cancel := clock.WithTimeout(ctx, n.cfg.Clock, liveness.RequestWait)
	defer cancel()
	if t := n.transport.Load(); t != nil {
		t.Drain(ctx)
	}
}

// AnnounceIdentity tells the transport to which cluster the node now belongs, according to the stored identity.
func (n *Network) AnnounceIdentity() {
	if t := n.transport.Load(); t != nil {
		t.JoinCluster(n.cfg.Identity.Stamp(), n.selfDescription(), n.formerClusterIDs()...)
	}
}

// Peers lists the nodes to which this node connects.
func (n *Network) Peers() []api.NodeID {
	if t := n.transport.Load(); t != nil {
		return t.Peers()
	}
	return nil
}

// Start starts a call to another node.
func (n *Network) Start(node api.NodeID, payload []byte, done func([]byte, error), late func([]byte)) api.Pending {
	return n.StartExpiring(node, payload, time.Time{}, done, late)
}

// Call calls another node, and waits for the response.
func (n *Network) Call(ctx context.Context, node api.NodeID, payload []byte) ([]byte, error) {
	return api.Await(ctx, func(done func([]byte, error)) api.Pending { return n.Start(node, payload, done, nil) })
}

// StartExpiring is Start for a call that has an expiry time. It implements route.Remote.
func (n *Network) StartExpiring(node api.NodeID, payload []byte, expires time.Time, done func([]byte, error), late func([]byte)) api.Pending {
	t := n.transport.Load()
	if t == nil {
		done(nil, api.ErrDropped)
		return api.Answered{}
	}
	return t.StartExpiring(node, payload, expires, done, late)
}

// StartControl is StartExpiring for a call that must not wait behind messages.
func (n *Network) StartControl(
	node api.NodeID, payload []byte, expires time.Time, done func([]byte, error), late func([]byte),
) api.Pending {
	t := n.transport.Load()
	if t == nil {
		done(nil, api.ErrDropped)
		return api.Answered{}
	}
	return t.StartControl(node, payload, expires, done, late)
}

// Exited reports whether the process of another node is known to have ended.
func (n *Network) Exited(id api.NodeID) bool {
	t := n.transport.Load()
	return t != nil && t.Exited(id)
}

// Peer returns the state of another node at this moment.
func (n *Network) Peer(id api.NodeID) liveness.Peer { return n.cfg.Peer(id) }

// MeasuredSilence returns how long another node has not responded.
//
// The result is 0 while the metadata does not list this node. Peers do not talk to such a node, and it can only get listed by
// continuing to call them.
func (n *Network) MeasuredSilence(id api.NodeID) time.Duration {
	t := n.transport.Load()
	if t == nil || n.cfg.Metadata.Table().Node(n.cfg.Self) == nil {
		return 0
	}
	return t.SilentFor(id)
}

// IsResponsive reports whether a node currently responds to this node.
func (n *Network) IsResponsive(id api.NodeID) bool {
	t := n.transport.Load()
	return id == n.cfg.Self || (t != nil && t.Connected(id) && !n.Peer(id).Down())
}

// NodeLevel returns the release and the feature level that a node reported when it last connected, and whether it is connected now.
func (n *Network) NodeLevel(id api.NodeID) adminapi.NodeLevel {
	k := adminapi.NodeLevel{Node: id}
	if id == n.cfg.Self {
		k.Reachable, k.Version, k.Level = true, n.cfg.Version, api.NewestLevel
		return k
	}
	t := n.transport.Load()
	if t == nil {
		return k
	}
	k.Reachable = t.Connected(id)
	if self, received := t.PeerInfo(id); received {
		k.Version, k.Level = self.Version, api.ProgramLevel(self.Level)
	}
	return k
}

// Sender returns the function with which the replica of a set sends its messages.
func (n *Network) Sender(id api.SetID) func(set.Envelope) {
	return func(e set.Envelope) {
		if t := n.transport.Load(); t != nil {
			t.Send(e.To, id, e.Message)
		}
	}
}

// ReceiveTime implements fetch.ReceiveTime.
func (n *Network) ReceiveTime(from api.NodeID) time.Duration {
	if t := n.transport.Load(); t != nil {
		return t.ReceiveTime(from)
	}
	return 0
}

// SendWindow is transport.Transport.SendWindow.
func (n *Network) SendWindow(to api.NodeID) int {
	if t := n.transport.Load(); t != nil {
		return t.SendWindow(to)
	}
	return 0
}

// LinkState is transport.Transport.LinkState.
func (n *Network) LinkState(to api.NodeID) (fast, full bool) {
	if t := n.transport.Load(); t != nil {
		return t.LinkState(to)
	}
	return false, false
}

// Advertised returns this node's entry in the seed list, with the addresses that it currently advertises.
func (n *Network) Advertised() api.Node {
	return n.cfg.Seeds[slices.IndexFunc(n.cfg.Seeds, func(o api.Node) bool { return o.ID == n.cfg.Self })]
}

// selfDescription returns the information that this node sends to its peers when it connects.
func (n *Network) selfDescription() transport.NodeInfo {
	id := n.cfg.Identity.Load()
	return transport.NodeInfo{
		Cluster: uint64(id.ID), Directory: uint64(id.Directory), Incarnation: n.incarnation, Addr: n.Advertised().Peer,
		Version: n.cfg.Version,
	}
}

// formerClusterIDs returns the IDs that the cluster had before its recoveries.
func (n *Network) formerClusterIDs() (ids []uint64) {
	for _, f := range n.cfg.Identity.Load().Former {
		ids = append(ids, uint64(f.ID))
	}
	return ids
}

// Connect gives the transport the candidate addresses of each peer: the address that the peer itself reported, and those in the
// metadata and the configuration. Any of them may be outdated, and the handshake shows which node answers. It leaves out
// the stored addresses that the configuration contradicts; see addresses.go.
//
// A removed node stays connected until it stops, because its clients may be waiting for responses. The result reports whether there
// is such a node.
func (n *Network) Connect() (removedStillUp bool) {
	t := n.transport.Load()
	if t == nil {
		return false
	}
	n.connecting.Lock()
	defer n.connecting.Unlock()
	peers := make(map[api.NodeID][]string)
	add := func(id api.NodeID, addr string) {
		if addr != "" && !slices.Contains(peers[id], addr) {
			peers[id] = append(peers[id], addr)
		}
	}
	nodes := n.cfg.Metadata.Table().Nodes()
	n.updateWithheld(nodes)
	for i, o := range nodes {
		if n.Withholds(o.ID) {
			nodes[i] = &api.Node{ID: o.ID}
			peers[o.ID] = nil // it may still connect to this node
		}
	}
	for i := range n.cfg.Seeds {
		nodes = append(nodes, &n.cfg.Seeds[i])
	}
	for _, o := range nodes {
		if self, ok := t.PeerInfo(o.ID); ok {
			add(o.ID, self.Addr)
		}
		add(o.ID, o.Peer)
	}
	for id := range peers {
		if n.cfg.Metadata.Table().StateOf(id).Removed && !t.Connected(id) {
			delete(peers, id)
		}
	}
	for _, id := range t.Peers() {
		if self, ok := t.PeerInfo(id); ok && n.cfg.Metadata.Table().StateOf(id).Removed && t.Connected(id) {
			add(id, self.Addr)
			removedStillUp = true
		}
	}
	t.SetPeers(peers)
	return removedStillUp
}
