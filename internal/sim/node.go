package sim

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/engine"
	"github.com/opencmq/cmq/internal/raft/disk"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/site/reconcile"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/datadir"
	"github.com/opencmq/cmq/internal/store/segment"
)

// epoch is the wall clock at true time 0, in Unix milliseconds.
const epoch = int64(1_800_000_000_000)

// node is one server with its disk and its clocks. The disk outlives the process. All other state of the process ends when
// incarnation changes.
type node struct {
	w    *world
	site *site
	id   api.NodeID
	disk *vfs.Disk
	fs   vfs.FS           // the process's mount of the disk
	dir  *datadir.Claimed // its data directory
	rng  stream           // draws the latencies of the disk

	up          bool
	incarnation int // incremented when the process starts and when it ends
	booted      time.Duration
	diskLoad    *disk.Load
	ticks       int64 // the number of the latest Raft tick
	replicas    []*replica
	attempts    []*attempt // client requests that may still be open at this node

	paused   bool
	deferred []func() // events for a paused process, which run when it resumes

	ppm     int64         // drift of the monotonic clock, in parts per million
	nextPPM int64         // the drift from the next start on
	offset  time.Duration // of the wall clock

	slowFactor     int // multiplies the latency of the disk
	diskFull       bool
	diskSize       int64  // -1 means unlimited
	room           uint64 // above the soft watermark, as watchSpace has last seen it
	syncFailing    bool   // a sync error is or was injected
	crashCountdown int    // crash at this many disk operations from now; 0 means no crash is armed
	crashMode      vfs.CrashMode
	crashOnSync    bool // only syncs count for crashCountdown
	crashed        bool // the armed crash has happened

	recoveryCrash int  // the next start crashes at this disk operation; 0 means it does not
	abandoned     bool // it stays down for ever

	zone               string        // nodes of one zone fail together
	lastControllerPoll time.Duration // by the monotonic clock

	table             *meta.Table // the newest table that it knows; nil in runs without relocations and sites
	refreshPending    bool        // a refreshTable is scheduled
	relocationRunners []*relocationRunner
	coroutines        []*coroutine

	remotePeer *node   // the node of the other site that it calls; nil if none is chosen
	client     *client // see router
	fenceState

	damage                   *nodeDamage                     // nil if the node is intact
	losingWrites             bool                            // the disk acknowledges writes that it does not perform
	keptDown                 bool                            // a fault keeps it from starting
	removedDisk              *vfs.SavedCopy                  // its old disk, which will be put back; nil if there is none
	member                   bool                            // it has joined the cluster at some time, whatever its disk says now
	participated             bool                            // it has sent a Raft message since its disk was last emptied
	joinCount                int                             // how often participated has become true
	raftStates               map[api.SetID]raftState         // of its replicas, when the process last ended
	removedVotes             map[api.SetID]segment.HardState // the votes of removed replicas, until they are created again
	resourceFaults           int                             // number of active faults that deny the process a resource
	resourceFaultIncarnation int                             // the last incarnation that was exposed to such a fault

	fencedSets []api.SetID // the sets whose state the disk marks as wrong; kept while the node is down
}

func newNode(s *site, id api.NodeID) *node {
	w := s.w
	n := &node{w: w, site: s, id: id, rng: newStream(w.cfg.Seed, fmt.Sprint("disk ", id)), slowFactor: 1, diskSize: -1, raftStates: map[api.SetID]raftState{}}
	n.disk = vfs.NewDisk(newStream(w.cfg.Seed, fmt.Sprint("crash ", id)).Rand)
	return n
}

// logger returns the world's logger, with the node's id.
func (n *node) logger() *slog.Logger { return n.w.logger.With("node", n.id) }

// now reads the node's clocks.
func (n *node) now() set.Now {
	return set.Now{Mono: n.monoAt(n.w.now), Wall: epoch + (n.w.now + n.w.offTime + n.offset).Milliseconds()}
}

// monoAt returns what the node's monotonic clock shows at a true time.
func (n *node) monoAt(at time.Duration) time.Duration {
	up := at - n.booted
	return time.Hour + up + up/1_000_000*time.Duration(n.ppm)
}

// exec runs f in the node's process: at once, or when a paused process resumes. It drops f if the process is down.
func (n *node) exec(f func()) {
	switch {
	case !n.up:
	case n.paused:
		n.deferred = append(n.deferred, f)
	default:
		f()
	}
}

// after schedules f in the node's process. f is dropped if the process ends first.
func (n *node) after(d time.Duration, f func()) {
	inc := n.incarnation
	n.w.eventQueue.push(n.w.now+d, func() {
		if n.incarnation == inc {
			n.exec(f)
		}
	})
}

func (n *node) pause() { n.paused = true }

// quorumLost tells the node's replicas that no majority answers the node.
func (n *node) quorumLost() { n.forEachReplica((*set.Replica).QuorumLost) }

// peerSilent tells the node's replicas that another node does not answer.
func (n *node) peerSilent(id api.NodeID) {
	n.forEachReplica(func(r *set.Replica) { r.PeerSilent(n.now(), id) })
}

func (n *node) forEachReplica(f func(*set.Replica)) {
	n.exec(func() {
		for _, p := range n.replicas {
			f(p.r)
			if !p.drive() {
				return
			}
		}
	})
}

// resume continues a paused process, and runs its deferred events in one burst.
func (n *node) resume() {
	if !n.paused {
		return
	}
	n.paused = false
	held := n.deferred
	n.deferred = nil
	inc := n.incarnation
	for _, f := range held {
		if n.incarnation != inc {
			return
		}
		n.exec(f)
	}
}

// start starts the process with the current contents of the disk.
func (n *node) start() {
	if n.up || n.abandoned || n.keptDown || n.site.powerFaults > 0 {
		return
	}
	n.up, n.crashed, n.paused, n.deferred = true, false, false, nil
	n.incarnation++
	if n.resourceFaults > 0 {
		n.resourceFaultIncarnation = n.incarnation
	}
	n.booted, n.ppm = n.w.now, n.nextPPM
	n.diskLoad = new(disk.Load)
	n.w.trace.logf(n.w.now, "node %d starts", n.id)
	n.w.trace.mix(1, uint64(n.id))
	if n.recoveryCrash > 0 {
		n.armCrash(n.recoveryCrash, false, n.crashMode)
		n.recoveryCrash = 0
	}
	n.revertTable()
	if n.w.pair != nil {
		n.fenceState = fenceState{connections: map[*node]*connection{}, waitlist: new(reconcile.Waitlist)}
		n.after(0, n.maintainFence)
		n.markChanged()
	}
	n.boot()
}

// boot claims the data directory. It opens the replicas if the directory belongs to a cluster, and otherwise looks for a cluster.
func (n *node) boot() {
	n.fs = n.mount()
	var err error
	n.dir, err = datadir.Claim(n.fs, dataDir, datadir.Identity{Cluster: clusterName, Node: n.id})
	if err != nil {
		n.startFailed(0, err)
		return
	}
	if id := n.dir.Identity(); id.Member() {
		n.openSets()
	} else {
		n.discoverCluster(minAskBackoff)
	}
	if n.up {
		n.tick()
	}
}

// openSets opens the replicas in the data directory, and creates those that the node should have.
func (n *node) openSets() {
	for _, id := range n.localSets() {
		if err := n.open(id); errors.Is(err, store.ErrNotExist) && n.w.placement != nil { // the process ended while it created the replica
			n.w.stats.hit("replicas made halfway")
		} else if err != nil {
			n.startFailed(id, err)
			return
		}
	}
	if id := n.dir.Identity(); id.Promised != 0 || len(id.Sets) == 0 {
		id.Promised, id.Sets = 0, n.site.sets()
		if err := n.writeIdentity(id); err != nil {
			n.startFailed(0, err)
			return
		}
	}
	n.member = true
	n.watchSpace()
}

// spaceInterval is the interval at which a node checks its free disk space. It is short, because the simulated disks are small.
const spaceInterval = 100 * time.Millisecond

// watchSpace periodically tells the replicas how full the disk is.
func (n *node) watchSpace() {
	level, free := n.checkSpace()
	n.room = free - min(free, softFree)
	for _, p := range n.replicas {
		p.r.SetSpace(level)
		p.r.SetFreeBytes(free)
	}
	n.after(spaceInterval, n.watchSpace)
}

// softFree is the soft watermark of a simulated disk.
const softFree = 128 << 10

// checkSpace returns how full the disk is. The watermarks are scaled down like the simulated disks.
func (n *node) checkSpace() (level set.Space, free uint64) {
	space, err := n.fs.Space("/")
	switch {
	case err != nil:
	case space.Free < 48<<10:
		level = set.SpaceHard
	case space.Free < softFree:
		level = set.SpaceSoft
	}
	return level, space.Free
}

func (n *node) open(id api.SetID) error {
	st, err := n.openStore(id)
	if err != nil {
		return err
	}
	return n.host(id, st, n.id == n.w.knobs.lateNode && !n.w.memberships[id].lateNodeRemoved)
}

// host starts a replica on an open store.
func (n *node) host(id api.SetID, st *store.Store, newcomer bool) (err error) {
	p := &replica{node: n, set: id, fs: n.fs, st: st}
	p.traces = p.openTraces()
	p.m = &machine{p: p, Machine: engine.New(n.w.engineConfig(p)), newest: map[api.ShardID]newestChanges{}}
	p.r, err = set.NewReplica(set.Config{
		Set: id, Node: n.id, Incarnation: uint32(n.incarnation), Machine: p.m, Store: st, Logger: n.logger(),
		Replicas: n.w.holders(id), Newcomer: newcomer, SavedVote: n.removedVotes[id], CheckSpace: n.checkSpace,
		Maintenance: n.maintenanceSettings(),
	})
	if err != nil {
		return err
	}
	delete(n.removedVotes, id)
	n.replicas = append(n.replicas, p)
	n.w.oracle.checkOpened(p)
	return nil
}

// startFailed handles a failed start. The failure is legitimate after a power failure during the start, after injected damage, or if
// the disk is full or faulty. Any other failure is a violation: a node must recover from every state that a crash can leave on a
// simulated disk.
func (n *node) startFailed(id api.SetID, err error) {
	switch {
	case !n.up: // the end of the process has been handled already
	case n.crashed:
		n.terminate("crashed while it recovered")
	case n.wipeIfStartRefused(id, err) || n.w.exempt(n.mayExit(), "a node did not start on a full or faulty disk"):
		n.kill(vfs.KillProcess, "cannot start: "+err.Error())
	default:
		n.w.violation("recovery", "node %d cannot open set %d: %v", n.id, id, err)
		n.kill(vfs.KillProcess, "cannot start: "+err.Error())
	}
}

func (n *node) tick() {
	now := n.now()
	n.ticks++
	n.pollController()
	for _, p := range n.replicas {
		p.syncMembership()
		p.r.TickTo(now, n.ticks)
		if !p.drive() {
			return
		}
	}
	n.after(set.TickInterval-set.TickInterval/1_000_000*time.Duration(n.ppm), n.tick)
}

// replica returns the node's replica of a set, or nil.
func (n *node) replica(id api.SetID) *replica {
	for _, p := range n.replicas {
		if p.set == id {
			return p
		}
	}
	return nil
}

// receive handles a message from another node.
func (n *node) receive(id api.SetID, from api.NodeID, m set.Message) {
	t := n.w.trace
	t.mix(2, uint64(n.w.now), uint64(from), uint64(n.id), uint64(id))
	mixMessage(t, &m)
	if t.on() && n.w.cfg.Verbose {
		t.logf(n.w.now, "node %d set %d ← %d: %s", n.id, id, from, describe(&m))
	}
	if p := n.replica(id); p != nil {
		p.r.Step(n.now(), from, m)
		p.drive()
	}
}

func (n *node) diskLatency(bytes int) time.Duration {
	d := n.w.knobs.diskLatency + n.rng.skewedLow(0, 4*n.w.knobs.diskLatency) + time.Duration(bytes)*2*time.Nanosecond
	return d * time.Duration(n.slowFactor)
}

// replicaFailed handles a replica that had to stop, which is a violation unless the disk is faulty. The process ends, and its
// supervisor restarts it.
func (n *node) replicaFailed(p *replica, err error) {
	if !n.w.exempt(n.diskFaulty(), "a replica stopped on a faulty disk") {
		n.w.violation("replica stopped", "node %d set %d: %v", n.id, p.set, err)
	}
	n.kill(vfs.KillProcess, "stops: "+err.Error())
}

// armCrash arranges a crash before the k-th modifying disk operation from now. If syncs is set, it crashes before the k-th sync
// instead, when there are unsynced writes that may be torn.
func (n *node) armCrash(k int, syncs bool, mode vfs.CrashMode) {
	n.crashCountdown, n.crashOnSync, n.crashMode = k, syncs, mode
	n.disk.OnOp(func(op vfs.Op) error {
		if n.crashCountdown == 0 || !op.Kind.Changes() || n.crashOnSync && op.Kind != vfs.OpSync {
			return nil
		}
		n.crashCountdown--
		if n.crashCountdown > 0 {
			return nil
		}
		n.disk.OnOp(nil)
		n.disk.Crash(n.crashMode)
		n.crashed = true
		return vfs.ErrCrashed
	})
}

// kill ends the process. The mode decides which unsynced data stays on the disk.
func (n *node) kill(mode vfs.CrashMode, why string) {
	if !n.up {
		return
	}
	n.disk.Crash(mode)
	n.terminate(fmt.Sprintf("%s (%v)", why, mode))
}

// terminate ends the process after its disk has crashed. The supervisor restarts it within a second.
func (n *node) terminate(why string) {
	n.w.trace.logf(n.w.now, "node %d falls: %s", n.id, why)
	n.w.trace.mix(4, uint64(n.w.now), uint64(n.id))
	n.saveRaftStates()
	n.up, n.paused, n.deferred, n.syncFailing = false, false, nil, false
	n.crashCountdown = 0
	n.disk.OnOp(nil)
	n.disk.FailSyncs(0)
	n.incarnation++
	n.replicas = nil
	n.endCoroutines()
	attempts := n.attempts
	n.attempts = nil
	for _, a := range attempts {
		a.reset()
	}
	n.w.after(n.rng.skewedLow(50*time.Millisecond, time.Second), n.start)
}

// notifyPeersOfExit tells the other nodes that this node's process has died, as they would learn from reset and refused connections.
func (n *node) notifyPeersOfExit() {
	for _, other := range n.site.nodes {
		if other == n || n.w.net.link(n.id, other.id).cuts > 0 || n.w.net.link(other.id, n.id).cuts > 0 {
			continue
		}
		n.w.eventQueue.push(n.w.now+n.rng.between(time.Millisecond, 20*time.Millisecond), func() {
			if n.up {
				return
			}
			other.exec(func() {
				for _, p := range other.replicas {
					p.r.PeerDown(other.now(), n.id)
					if !p.drive() {
						return
					}
				}
			})
		})
	}
}

var discardLogger = slog.New(slog.DiscardHandler)
