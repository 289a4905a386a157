// Package contact notices when a node has lost contact with its peers.
//
// A Watcher cancels the node's calls to a silent peer, so that the waiting requests can be retried elsewhere. It tells the local
// replicas when their leader is silent or their quorum is lost. If too few peers respond for the node to serve anything, the front ends
// send their clients to other nodes. Package node runs one Watcher.
package contact

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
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

// Config is what a Watcher needs.
type Config struct {
	Self     api.NodeID
	Network  *peers.Network
	Replicas *hosting.Registry
	Metadata *controller.MetadataCache
	Clock    clock.Clock // the node's clock; the Watcher runs in real time, see clock.RealOf
	// Reaches reports whether enough replicas of a set respond to form a quorum.
	Reaches func(api.SetID) bool
	// SecondCluster reports whether the node must reject clients because it has created a second cluster by accident.
	SecondCluster func() bool
}

// Watcher decides whether a node can serve clients. It is safe for concurrent use.
type Watcher struct {
	cfg            Config
	rejectsClients atomic.Bool
	changed        atomic.Pointer[chan struct{}] // closed and replaced by Notify
}

// New returns a Watcher. A node that was a second cluster before its restart rejects clients from the start.
func New(cfg Config) *Watcher {
	w := &Watcher{cfg: cfg}
	w.rejectsClients.Store(cfg.SecondCluster())
	w.changed.Store(new(make(chan struct{})))
	return w
}

// RejectsClients reports whether this node currently cannot serve clients.
func (w *Watcher) RejectsClients() bool { return w.rejectsClients.Load() }

// Changed returns a channel that is closed when RejectsClients changes, or Notify is called.
func (w *Watcher) Changed() <-chan struct{} { return *w.changed.Load() }

// Notify wakes the goroutines that wait on Changed. The node also calls it when it learns of a new leader by polling.
func (w *Watcher) Notify() { close(*w.changed.Swap(new(make(chan struct{})))) }

// Run checks the peers until ctx ends. It calls setUnavailable when the node begins or ceases to reject clients.
func (w *Watcher) Run(ctx context.Context, setUnavailable func(bool)) {
	realTime := clock.RealOf(w.cfg.Clock)
	if w.rejectsClients.Load() { // set by New
		setUnavailable(true)
	}
	for {
		began, wait := realTime.Mono(), w.untilNextCheck(realTime)
		if clock.Sleep(ctx, realTime, wait) != nil {
			return
		}
		if realTime.Mono()-began > wait+pausedAfter {
			w.cfg.Network.NoteResumed()
		}
		w.cfg.Network.CancelCallsToSilentPeers()
		rejects := w.reportLostQuorum() || w.cfg.SecondCluster()
		if rejects != w.rejectsClients.Load() {
			w.rejectsClients.Store(rejects)
			setUnavailable(rejects)
			w.Notify()
		}
	}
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
// whether set 0 and all local sets have lost their quorum, so that this node can serve nothing.
func (w *Watcher) reportLostQuorum() (all bool) {
	all = !w.cfg.Reaches(api.ControllerSet)
	for _, h := range w.cfg.Replicas.All() {
		if t := w.cfg.Metadata.Table(); t.Version() > 0 && t.Set(h.ID) == nil { // the set is still being created
			continue
		}
		if w.cfg.Reaches(h.ID) {
			all = false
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
