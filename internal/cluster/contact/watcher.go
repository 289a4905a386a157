// Package contact notices when a node has lost contact with its peers, and decides whether it can still serve clients.
//
// A Watcher cancels the node's calls to a silent peer, so that the waiting requests can be retried elsewhere. It tells the local
// replicas when their leader is silent or their quorum is lost. While a peer is silent, it asks the other peers which nodes they reach
// (reports.go), so that requests and metadata can go through them. It finds out which leaders still answer (leaders.go), which decides
// readiness. If too few peers respond for the node to serve anything, or it may have missed a revocation (lease.go), the front ends send
// their clients to other nodes. Package node runs one Watcher.
package contact

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/contact/keylease"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/cluster/hosting"
	"github.com/opencmq/cmq/internal/cluster/peers"
	"github.com/opencmq/cmq/internal/raft/set"
)

// checkInterval is how often a node checks its peers while one of them is overdue. Otherwise it checks every clock.WakeInterval.
const checkInterval = 100 * time.Millisecond

// overdueAfter is the silence from which a peer is overdue. A healthy peer answers a ping every 200 ms.
const overdueAfter = 250 * time.Millisecond

// pausedAfter is how late a check must be for this process to count as having been paused.
const pausedAfter = 200 * time.Millisecond

// silentLeaderTimeout is how long a leader may fail to answer this node before a new election starts, even if the leader's own
// messages still arrive. It is slightly longer than Raft's election timeout, which covers a leader whose messages do not arrive.
const silentLeaderTimeout = 14 * set.TickInterval

// Router is the part of route.Router that a Watcher uses.
type Router interface {
	DoHere(ctx context.Context, set api.SetID, req api.Request) (*api.Reply, error)
	LastLeader(api.SetID) api.NodeID
	Reaches(api.SetID) bool
	ReachesDirectly(api.SetID) bool
}

// Config is what a Watcher needs.
type Config struct {
	Self     api.NodeID
	Network  *peers.Network
	Replicas *hosting.Registry
	Meta     *controller.Meta
	Metadata *controller.MetadataCache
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
	rejectsClients atomic.Bool
	stale          atomic.Bool
	wasCurrent     atomic.Bool                   // noteCurrent has been called
	changed        atomic.Pointer[chan struct{}] // closed and replaced by notify
	enforced       atomic.Uint64                 // see Enforced
	leaseExpiry    atomic.Int64                  // a time.Duration; written under mu
	behind         chan struct{}                 // capacity 1; wakes FollowPeers

	askedAt  time.Duration  // when askPeers last sent requests; belongs to Run
	requests sync.WaitGroup // the running searches

	mu            sync.Mutex
	lease         *keylease.Lease
	catchingUp    catchUp               // zero unless the node has a lease and is stale
	leasedVersion uint64                // the enforced version when the lease was last seen to be valid
	graceUntil    time.Duration         // until then, a starting or resumed node without a lease keeps its clients
	checkedAt     time.Duration         // when Run last checked the lease
	currentAt     time.Duration         // see noteCurrent
	runningSince  time.Duration         // when this process started, or resumed after a long pause
	reports       map[api.NodeID]report // the latest of each peer
	searches      map[api.SetID]*leaderSearch
}

// New returns a Watcher. A node that was a second cluster before its restart rejects clients from the start.
func New(cfg Config) *Watcher {
	w := &Watcher{cfg: cfg, realTime: clock.RealOf(cfg.Clock), reports: map[api.NodeID]report{}, searches: map[api.SetID]*leaderSearch{}}
	now := w.realTime.Mono()
	w.lease, w.behind = keylease.New(cfg.Self, cfg.Metadata.Table().Version(), now), make(chan struct{}, 1)
	w.currentAt, w.runningSince = now-keylease.Duration, now
	w.stale.Store(true)
	w.rejectsClients.Store(cfg.SecondCluster())
	w.changed.Store(new(make(chan struct{})))
	return w
}

// RejectsClients reports whether this node currently cannot serve clients.
func (w *Watcher) RejectsClients() bool { return w.rejectsClients.Load() }

// MetadataStale reports whether the node accepts no key, because it has no lease, or is still catching up.
func (w *Watcher) MetadataStale() bool { return w.stale.Load() }

// Changed returns a channel that is closed when RejectsClients, MetadataStale or a RemoteLeader changes.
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
	for {
		began, wait := w.realTime.Mono(), w.untilNextCheck(w.realTime)
		if clock.Sleep(ctx, w.realTime, wait) != nil {
			return
		}
		now, pause := w.realTime.Mono(), time.Duration(0)
		if now-began > wait+pausedAfter {
			pause = now - began - wait
			w.cfg.Network.NoteResumed(pause)
		}
		if pause >= resumeGrace {
			w.mu.Lock()
			w.runningSince = now
			w.mu.Unlock()
		}
		w.cfg.Network.CancelCallsToSilentPeers()
		w.askPeers(now)
		w.searchLeaders(ctx, now)
		isolated := w.reportLostQuorum()
		expired := w.checkLease(now, pause > 0)
		if expired && !isolated && !w.RejectsClients() {
			w.cfg.Logger.Warn("this node rejects clients, because no majority of any replica set confirms its keys and permissions")
		}
		rejects := isolated || expired || w.cfg.SecondCluster()
		if rejects != w.rejectsClients.Load() {
			w.rejectsClients.Store(rejects)
			setUnavailable(rejects)
			w.notify()
		}
	}
}

// ReachesAnySet reports whether the node has contact with a majority of some set.
func (w *Watcher) ReachesAnySet() bool {
	return slices.ContainsFunc(w.cfg.Meta.Table().Sets(), func(s *api.Set) bool { return w.cfg.Router.Reaches(s.ID) })
}

// untilNextCheck returns the time until the next check. The timeouts for silence are multiples of checkInterval, so an overdue peer is
// checked at the moment when its silence reaches each multiple. A peer that is not overdue cannot time out before the next
// regular check.
func (w *Watcher) untilNextCheck(realTime clock.Clock) time.Duration {
	wait := clock.Align(realTime, clock.WakeInterval)
	for _, id := range w.cfg.Network.Peers() {
		if silence := w.cfg.Network.Silence(id); silence >= overdueAfter {
			wait = min(wait, checkInterval-silence%checkInterval)
		}
	}
	return wait
}

// reportLostQuorum tells each local replica if its leader is silent, or if too few of its peers respond to form a quorum. It reports
// whether all sets are out of reach even through other nodes, so that this node can serve nothing.
func (w *Watcher) reportLostQuorum() (all bool) {
	all = !w.cfg.Router.Reaches(api.ControllerSet) && !w.ReachesAnySet()
	for _, h := range w.cfg.Replicas.All() {
		if t := w.cfg.Meta.Table(); t.Version() > 0 && t.Set(h.ID) == nil { // the set is still being created
			continue
		}
		all = all && !w.cfg.Router.Reaches(h.ID)
		if w.cfg.Router.ReachesDirectly(h.ID) {
			w.reportSilentPeers(h)
			continue
		}
		h.Host.Exec(func(set.Now) { h.Raft.QuorumLost() })
	}
	return all
}

// reportSilentPeers tells a follower that its leader has been silent for silentLeaderTimeout. If the follower knows no leader, it is
// told about every silent peer.
func (w *Watcher) reportSilentPeers(h *hosting.Replica) {
	t, leader := w.cfg.Network.Transport(), h.Host.Leader()
	if t == nil || leader == w.cfg.Self {
		return
	}
	for _, id := range t.Peers() {
		if (leader == 0 || leader == id) && w.cfg.Network.Silence(id) >= silentLeaderTimeout {
			h.Host.Exec(func(now set.Now) { h.Raft.PeerSilent(now, id) })
		}
	}
}
