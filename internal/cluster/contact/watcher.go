// Package contact connects a node with package liveness, and decides whether the node may serve clients.
//
// A Watcher collects observations and the peers' reports (reports.go), sends probes, and publishes the view (view.go).
// It cancels the calls to silent peers, and tells the local replicas when their leader is silent or their quorum is
// lost. If the node is isolated, or may have missed a revocation (lease.go), the front ends send their clients to other
// nodes. Package node runs one Watcher.
package contact

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/contact/keylease"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/cluster/hosting"
	"github.com/opencmq/cmq/internal/cluster/peers"
	"github.com/opencmq/cmq/internal/core/liveness"
	"github.com/opencmq/cmq/internal/raft/set"
)

// checkInterval is how often a node checks its peers while one of them is overdue. Otherwise it checks every clock.WakeInterval.
const checkInterval = liveness.Ping / 2

// Router is the part of route.Router that a Watcher uses.
type Router interface {
	DoHere(ctx context.Context, set api.SetID, req api.Request) (*api.Reply, error)
	LastLeader(api.SetID) api.NodeID
}

// Config is what a Watcher needs.
type Config struct {
	Self     api.NodeID
	Network  *peers.Network
	Replicas *hosting.Registry
	Meta     *controller.Meta
	Copy     *DiskCopy // already loaded
	Router   Router
	Clock    clock.Clock // the node's clock; the Watcher runs in real time, see clock.RealOf
	Logger   *slog.Logger
	// SecondCluster reports whether the node must reject clients because it has created a second cluster by accident.
	SecondCluster func() bool
}

// Watcher decides whether a node can serve clients. It is safe for concurrent use.
type Watcher struct {
	cfg            Config
	realTime       clock.Clock
	view           atomic.Pointer[liveness.View] // written under mu
	rejectsClients atomic.Bool
	stale          atomic.Bool
	wasCurrent     atomic.Bool                   // noteCurrent has been called
	changed        atomic.Pointer[chan struct{}] // closed and replaced by notify
	enforced       atomic.Uint64                 // see Enforced
	leaseExpiry    atomic.Int64                  // a time.Duration; written under mu
	behind         chan struct{}                 // capacity 1; wakes FollowPeers

	askedAt  time.Duration  // when askPeers last sent requests; belongs to Run
	requests sync.WaitGroup // the running probes

	mu            sync.Mutex
	lease         *keylease.Lease
	catchingUp    catchUp               // zero unless the node has a lease and is stale
	leasedVersion uint64                // the enforced version when the lease was last seen to be valid
	graceUntil    time.Duration         // until then, a starting node without a lease keeps its clients
	currentAt     time.Duration         // see noteCurrent
	reports       map[api.NodeID]report // the latest of each peer
	detector      *liveness.Detector
	observed      liveness.Input // of the latest view
}

// New returns a Watcher. A node that was a second cluster before its restart rejects clients from the start.
func New(cfg Config) *Watcher {
	w := &Watcher{cfg: cfg, realTime: clock.RealOf(cfg.Clock), reports: map[api.NodeID]report{}}
	now := w.realTime.Mono()
	w.lease, w.behind = keylease.New(cfg.Self, cfg.Meta.Table().Version(), now), make(chan struct{}, 1)
	w.currentAt, w.detector = now-keylease.Duration, liveness.New(cfg.Self, now)
	w.view.Store(&liveness.View{At: now})
	w.stale.Store(true)
	w.rejectsClients.Store(cfg.SecondCluster())
	w.changed.Store(new(make(chan struct{})))
	return w
}

// RejectsClients reports whether this node currently cannot serve clients.
func (w *Watcher) RejectsClients() bool { return w.rejectsClients.Load() }

// MetadataStale reports whether the node accepts no key, because it has no lease, or is still catching up.
func (w *Watcher) MetadataStale() bool { return w.stale.Load() }

// Changed returns a channel that is closed when RejectsClients, MetadataStale or the verdict on a set changes.
func (w *Watcher) Changed() <-chan struct{} { return *w.changed.Load() }

func (w *Watcher) notify() { close(*w.changed.Swap(new(make(chan struct{})))) }

// Run checks the peers until ctx ends. It calls setUnavailable when the node begins or ceases to reject clients.
func (w *Watcher) Run(ctx context.Context, setUnavailable func(bool)) {
	defer w.requests.Wait()
	if w.rejectsClients.Load() { // set by New
		setUnavailable(true)
	}
	w.mu.Lock()
	w.graceUntil = w.realTime.Mono() + keylease.Duration
	w.mu.Unlock()
	for clock.Sleep(ctx, w.realTime, w.untilNextCheck(w.realTime)) == nil {
		v := w.sendProbes(ctx)
		w.endWaits(v)
		expired := w.checkLease(v)
		if expired && !v.Isolated && !w.RejectsClients() {
			w.cfg.Logger.Warn("this node rejects clients, because no majority of any replica set confirms its keys and permissions")
		}
		rejects := v.Isolated || expired || w.cfg.SecondCluster()
		if rejects != w.rejectsClients.Load() {
			w.rejectsClients.Store(rejects)
			setUnavailable(rejects)
			w.notify()
		}
	}
}

// untilNextCheck returns the time until the next check. The timeouts for silence are multiples of checkInterval, so an overdue peer is
// checked at the moment when its silence reaches each multiple. A peer that is not overdue cannot time out before the next
// regular check.
func (w *Watcher) untilNextCheck(realTime clock.Clock) time.Duration {
	wait := clock.Align(realTime, clock.WakeInterval)
	for _, id := range w.cfg.Network.Peers() {
		if p := w.Peer(id); p.Overdue() {
			wait = min(wait, checkInterval-p.Silence%checkInterval)
		}
	}
	return wait
}

// endWaits cancels the calls to silent peers, and tells each local replica if its quorum is lost, its disk hangs or
// its leader is silent. A follower that knows no leader is told about every silent peer.
func (w *Watcher) endWaits(v *liveness.View) {
	for id, p := range v.Peers {
		if p.Silence >= liveness.UnreachableAfter {
			w.cfg.Network.Transport().AbortCalls(id)
		}
	}
	for _, h := range w.cfg.Replicas.All() {
		if v.Sets[h.ID].NoQuorum {
			h.Host.Exec(func(set.Now) { h.Raft.QuorumLost() })
			continue
		}
		if v.Peers[w.cfg.Self].Hung {
			h.Host.Exec(h.Raft.DiskHangs)
		}
		for id, p := range v.Peers {
			if leader := h.Host.Leader(); (leader == 0 || leader == id) && p.Silence >= liveness.DeposeAfter {
				h.Host.Exec(func(now set.Now) { h.Raft.PeerSilent(now, id) })
			}
		}
	}
}
