package transport

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/expiry"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/raft/transport/peerauth"
)

// Handler processes incoming messages, calls and peer events. All methods are called concurrently.
type Handler interface {
	// Receive gets a message for this node's replica of set, and owns the message afterwards. It should return quickly, because it
	// blocks reading from that connection.
	Receive(from api.NodeID, set api.SetID, m set.Message)
	// Call starts answering a peer's call and must return quickly. reply must be called once, from any goroutine. It does not block,
	// and returns false if the caller no longer waits. The returned Pending is cancelled when the caller gives up, its connection is
	// lost, or the Transport closes. The handler owns payload, and the Transport owns the reply's bytes. expires is the
	// caller's expiry time on this node's clock, or zero; the handler must enforce it. A queued reply may still be dropped; see
	// flow.DropObserver.
	Call(from api.NodeID, payload []byte, expires time.Time, reply func([]byte, error) bool) api.Pending
	// PeerUp reports that the peer is reachable. PeerDown reports that its process is gone: a connection was lost and redialling is
	// refused. A network partition does not cause PeerDown. The two calls alternate, starting with PeerUp, as long as the peer's
	// address stays the same. Both must return quickly.
	PeerUp(id api.NodeID)
	PeerDown(id api.NodeID)
}

// Config configures a Transport. Node, Listener and Handler are required.
type Config struct {
	Node         api.NodeID
	Cluster      uint64 // the stamp in the cluster's file headers; 0 if the node has no cluster yet, see JoinCluster
	Self         NodeInfo
	Former       []uint64         // see JoinCluster
	ClusterLevel api.ClusterLevel // the cluster's feature level, as far as known; see RequireLevel
	Listener     net.Listener
	// TooOld is called whenever a peer refuses this node because it does not support the cluster's feature level. It may be nil.
	TooOld func(error)
	// IsRemoved reports whether a node was removed from the cluster. Removed is called whenever a peer reports that this node was
	// removed. Both may be nil.
	IsRemoved func(api.NodeID) bool
	Removed   func()
	// LeftBehind is called whenever a peer reports that the cluster was recovered without this node. It may be nil.
	LeftBehind func()
	// OtherCluster is called whenever a member of another cluster tries to connect to this node as its peer. It gets that member's
	// id and address, and the stamp of its cluster. It must return quickly, and may be nil.
	OtherCluster func(from api.NodeID, addr string, stamp uint64)
	// OnDiscovery answers the question of a node that belongs to no cluster yet; see Ask. If it is nil, such questions are refused.
	OnDiscovery func(question []byte) []byte
	Peers       map[api.NodeID][]string // possible addresses of each peer, as "host:port"; an entry for Node is ignored
	Handler     Handler

	// Auth authenticates both ends of a connection as members of the cluster. It must not be nil.
	Auth *peerauth.Authenticator

	Logger *slog.Logger // slog.Default if nil
	// Clock is the node's clock. Pings are sent when the node wakes up anyway, but always in real time; see clock.RealOf. It may be nil.
	Clock clock.Clock

	// Dial replaces net.Dialer.DialContext, for tests.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// IdleTimeout is how long a peer may be silent before its connection is closed: 8 s if zero. Pings are sent four times per
	// timeout.
	IdleTimeout time.Duration
	// PingInterval is the ping interval of control connections: 200 ms if zero. See Transport.SilentFor.
	PingInterval time.Duration
	// HandshakeTimeout limits dialling and the handshake, on each side separately: 3 s if zero.
	HandshakeTimeout time.Duration
	// MaxCalls is how many calls of one peer may run at once: 100,000 if zero, because each may be a
	// parked long poll. More are refused with api.ErrBusy.
	MaxCalls int
}

func (c Config) withDefaults() Config {
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	c.Clock = clock.RealOf(c.Clock)
	if c.Dial == nil {
		c.Dial = new(net.Dialer).DialContext
	}
	c.IdleTimeout = cmp.Or(c.IdleTimeout, 8*time.Second)
	c.PingInterval = cmp.Or(c.PingInterval, 200*time.Millisecond)
	c.HandshakeTimeout = cmp.Or(c.HandshakeTimeout, 3*time.Second)
	c.MaxCalls = cmp.Or(c.MaxCalls, 100_000)
	return c
}

// Transport is one node's end of all its connections with peers.
type Transport struct {
	cfg      Config
	log      *slog.Logger
	started  time.Time
	stamps   stampClock
	counters Counters
	refusals refusals
	terms    terms

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	wg     sync.WaitGroup // accept and incoming connections; peer.wg covers the links

	own   atomic.Pointer[membership]           // nil until the node joins a cluster
	links atomic.Pointer[map[api.NodeID]*peer] // what Send and Start read; a copy of peers

	mu       sync.Mutex
	closed   bool
	peers    map[api.NodeID]*peer
	accepted map[incomingKey]*incoming
	servers  map[*server]struct{}    // of the accepted call connections
	peerInfo map[api.NodeID]NodeInfo // from each peer's latest handshake
}

// peer is the links to one node.
type peer struct {
	addrs  atomic.Pointer[[]string] // the peer's possible addresses
	link   map[kind]*link           // never changes
	cancel context.CancelFunc
	wg     sync.WaitGroup

	wantControlCalls func() // see runOnDemand

	stalledSince atomic.Int64 // in nanoseconds since Transport.started; 0 if the peer is not stalled, see stalls.go
	receiving    stopwatch    // see ReceiveTime
	inbound      saturation   // of the bulk connection from the peer
}

// New starts to listen and to dial. The listener belongs to the Transport from now on.
func New(cfg Config) *Transport {
	stamps := newStampClock(cfg.Clock)
	cfg = cfg.withDefaults()
	t := &Transport{
		stamps:   stamps,
		cfg:      cfg,
		log:      cfg.Logger,
		started:  time.Now(),
		refusals: refusals{last: make(map[string]time.Time)},
		terms:    terms{bySet: make(map[api.SetID]uint64)},
		peers:    make(map[api.NodeID]*peer),
		accepted: make(map[incomingKey]*incoming),
		servers:  make(map[*server]struct{}),
		peerInfo: make(map[api.NodeID]NodeInfo),
	}
	if cfg.Cluster != 0 {
		t.JoinCluster(cfg.Cluster, cfg.Self, cfg.Former...)
	}
	t.links.Store(&map[api.NodeID]*peer{})
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.SetPeers(cfg.Peers)
	t.wg.Go(t.accept)
	return t
}

// Send queues a message for the replica of set on node to. It never blocks. The message is silently dropped, and counted in
// Counters, if the queue is full or the node is unreachable. The caller must not modify the message or its data afterwards.
func (t *Transport) Send(to api.NodeID, set api.SetID, m set.Message) {
	t.terms.observe(set, m.Raft)
	p := (*t.links.Load())[to]
	if p == nil || p.stalled() {
		t.counters.Dropped.Add(1)
		return
	}
	k, size := classify(&m)
	if p.link[k].queue.push(item{typ: typeMessage, set: set, msg: m}, size) != pushOK {
		t.counters.Dropped.Add(1)
	}
}

// classify chooses the connection and estimates the size of the message.
func classify(m *set.Message) (kind, int) {
	k, size := control, 0
	if r := m.Raft; r != nil {
		size += entriesSize(r.Entries) + len(r.Context) + len(r.GetSnapshot().GetData())
	}
	if m.Response != nil {
		size += responseSize(m.Response)
	}
	if m.IsBulk() {
		k = bulk
	}
	return k, size
}

func entriesSize(list []*raftpb.Entry) int {
	size := 0
	for _, e := range list {
		size += entryHead + len(e.Data)
	}
	return size
}

// Start sends a call to node to. done receives the reply and owns it. The caller must not modify payload afterwards. Cancelling a
// call also cancels it at the handler. If a reply was already in flight, it is passed to late, unless late is nil. The other errors
// are:
//
//   - api.ErrDropped (as *UnreachableError) and api.ErrBusy: the call was not executed;
//   - api.ErrUnknownOutcome: the connection was lost before the reply arrived;
//   - *HandlerError: the handler failed.
//
// done and late run on the connection's reader and block it until they return.
func (t *Transport) Start(to api.NodeID, payload []byte, done func([]byte, error), late func([]byte)) api.Pending {
	return t.StartExpiring(to, payload, time.Time{}, done, late)
}

// StartExpiring is Start for a call that has an expiry time, which is an instant of Config.Clock. Zero means none.
func (t *Transport) StartExpiring(to api.NodeID, payload []byte, expires time.Time, done func([]byte, error), late func([]byte)) api.Pending {
	return t.startOn(call, to, payload, expires, done, late)
}

func (t *Transport) startOn(
	k kind, to api.NodeID, payload []byte, expires time.Time, done func([]byte, error), late func([]byte),
) api.Pending {
	t.counters.Calls.Add(1)
	p := (*t.links.Load())[to]
	if p == nil {
		done(nil, &UnreachableError{to})
		return api.Answered{}
	}
	if len(payload) > maxFrame-8-expiry.StampSize {
		done(nil, fmt.Errorf("call of %s: %w", peerID(to), errFrameSize))
		return api.Answered{}
	}
	pending, err := p.link[k].start(payload, expires, done, late)
	if err != nil {
		done(nil, err)
		return api.Answered{}
	}
	return pending
}

// JoinCluster makes the node a member of a cluster, or updates the cluster's identity after a recovery. former lists the cluster's
// ids from before recoveries, because nodes that were given up as lost may return with their old disks. Until JoinCluster is called,
// only discovery works. Call SetPeers afterwards.
func (t *Transport) JoinCluster(cluster uint64, self NodeInfo, former ...uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	self.Level = cmp.Or(self.Level, api.NewestLevel)
	own := membership{stamp: cluster, self: self, former: former, clusterLevel: t.cfg.ClusterLevel, removed: t.cfg.IsRemoved}
	if old := t.own.Load(); old != nil {
		own.clusterLevel = old.clusterLevel
	}
	t.own.Store(&own)
}

// RequireLevel raises the cluster's feature level. Later handshakes refuse nodes that do not support it. The node must have joined a
// cluster.
func (t *Transport) RequireLevel(level api.ClusterLevel) {
	t.mu.Lock()
	defer t.mu.Unlock()
	own := *t.own.Load()
	own.clusterLevel = max(own.clusterLevel, level)
	t.own.Store(&own)
}

// PeerInfo returns the NodeInfo from the latest handshake with a node, or false if there was none.
func (t *Transport) PeerInfo(id api.NodeID) (NodeInfo, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s, ok := t.peerInfo[id]
	return s, ok
}

// Connected reports whether the node is connected now. If so, PeerInfo describes its running process.
func (t *Transport) Connected(id api.NodeID) bool {
	p := (*t.links.Load())[id]
	return p != nil && p.link[control].connectedNow()
}

func (t *Transport) setPeerInfo(id api.NodeID, self NodeInfo) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.peerInfo[id] = self
}

// SilentFor returns the time since the peer last answered a ping. For a healthy peer that is less than two ping intervals. It
// measures round trips, so a peer also counts as silent if it is frozen, or can send to this node but not receive from it. A
// stalled peer counts as silent since the stall began.
func (t *Transport) SilentFor(id api.NodeID) time.Duration {
	now := time.Since(t.started)
	p := (*t.links.Load())[id]
	if p == nil {
		return now
	}
	answered := p.link[control].lastReply.Load()
	if since := p.stalledSince.Load(); since != 0 {
		answered = min(answered, since)
	}
	return now - time.Duration(answered)
}

// Peers lists the configured peers.
func (t *Transport) Peers() []api.NodeID { return slices.Collect(maps.Keys(*t.links.Load())) }

// AbortCalls fails all calls that wait for the peer with api.ErrUnknownOutcome. It also sends cancellations, in case the peer
// receives them. The peer may still get a call before its cancellation; only the call's expiry time keeps it from being executed.
func (t *Transport) AbortCalls(id api.NodeID) {
	if p := (*t.links.Load())[id]; p != nil {
		for _, l := range p.link {
			l.suspect.Store(!p.stalled()) // otherwise every pong of a stalled peer would end the attempts to reconnect
		}
		p.link[call].abortCalls()
		p.link[controlCall].abortCalls()
	}
}

// Counters may be read at any time.
func (t *Transport) Counters() *Counters { return &t.counters }

// Addr is where peers are accepted.
func (t *Transport) Addr() net.Addr { return t.cfg.Listener.Addr() }

// SetPeers replaces the set of peers. It dials new peers, and closes the connections to peers and addresses that are no longer
// listed. A peer's addresses are tried in turn. SetPeers does nothing after Close.
func (t *Transport) SetPeers(addrs map[api.NodeID][]string) {
	t.mu.Lock()
	if t.closed {
		t.mu.Unlock()
		return
	}
	stopped := t.removeLocked(addrs)
	for id, addr := range addrs {
		if id != t.cfg.Node && t.peers[id] == nil {
			t.peers[id] = t.newPeer(id, addr)
		}
	}
	t.publishLocked()
	t.mu.Unlock()
	for _, p := range stopped {
		p.wg.Wait()
	}
}

// removeLocked stops the peers that are not in addrs, and updates the addresses of the others. The caller must wait for the
// returned, stopped peers.
func (t *Transport) removeLocked(addrs map[api.NodeID][]string) []*peer {
	var stopped []*peer
	for id, p := range t.peers {
		if list, stays := addrs[id]; stays {
			p.setAddrs(list)
			continue
		}
		p.cancel()
		stopped = append(stopped, p)
		delete(t.peers, id)
		for k := range kinds {
			if c := t.accepted[incomingKey{id, k}]; c != nil {
				c.conn.Close()
			}
		}
	}
	return stopped
}

func (t *Transport) newPeer(id api.NodeID, addrs []string) *peer {
	p := &peer{link: map[kind]*link{}}
	p.addrs.Store(&addrs)
	ctx, cancel := context.WithCancel(t.ctx)
	p.cancel = cancel
	for _, k := range []kind{control, bulk, call} {
		l := newLink(t, id, &p.addrs, k)
		p.link[k] = l
		p.wg.Go(func() { l.run(ctx) })
	}
	p.link[controlCall] = newLink(t, id, &p.addrs, controlCall)
	p.runOnDemand(ctx, p.link[controlCall])
	p.wg.Go(func() { t.watchStalls(ctx, id, p) })
	return p
}

// setAddrs updates the peer's addresses and closes connections to other addresses.
func (p *peer) setAddrs(addrs []string) {
	p.addrs.Store(&addrs)
	for _, l := range p.link {
		l.dropUnlessAt(addrs)
	}
}

// publishLocked publishes a copy of peers for Send and Start.
func (t *Transport) publishLocked() {
	links := maps.Clone(t.peers)
	t.links.Store(&links)
}

// admits reports whether a node may connect. Peers may open any kind of connection. Any node of the cluster may open a call
// connection, because a joining node becomes a peer only after its first call.
func (t *Transport) admits(h hello) bool {
	return h.kind.carriesCalls() || (*t.links.Load())[h.from] != nil
}

// dropOtherLinks closes the other connections to a peer whose control connection has timed out.
func (t *Transport) dropOtherLinks(id api.NodeID) {
	p := (*t.links.Load())[id]
	if p == nil {
		return
	}
	p.link[bulk].drop()
	p.link[call].drop()
	p.link[controlCall].drop()
}

// Close ends all connections and calls, and returns when every goroutine of the Transport has ended.
func (t *Transport) Close() {
	t.mu.Lock()
	t.closed = true
	peers := t.peers
	t.peers = nil
	t.publishLocked()
	t.mu.Unlock()
	t.cfg.Listener.Close() // first, so that a peer that redials is refused and sends nothing
	t.cancel()
	for _, p := range peers {
		p.wg.Wait()
	}
	t.wg.Wait()
}
