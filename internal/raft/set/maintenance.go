package set

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/disk"
	"github.com/opencmq/cmq/internal/raft/maintain"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// FetchMessages calls maintain.Maintainer.FetchMessages.
func (r *Replica) FetchMessages(refs []store.Ref, done func(found []store.Message, err error)) {
	r.files.FetchMessages(refs, done)
}

// FetchRefs calls maintain.Maintainer.FetchRefs.
func (r *Replica) FetchRefs(key msgindex.Key, lo, hi uint64, done func(error)) {
	r.files.FetchRefs(key, lo, hi, done)
}

// PurgeLog calls maintain.Maintainer.PurgeLog.
func (r *Replica) PurgeLog() { r.files.PurgeLog() }

// maintenanceLoop implements maintain.Loop, which has the comments of its methods. It is all that the maintenance of
// the files sees of the replica.
type maintenanceLoop struct{ r *Replica }

func (l maintenanceLoop) State() maintain.State {
	r := l.r
	return maintain.State{
		Applied: r.applied, Last: r.last,
		SnapshotIndex: r.storage.snapshot.Index, SnapshotTime: r.storage.snapshot.Time,
		Leader: r.leader, Leading: r.leading, CaughtUp: r.catchUp.done,
		InRaft: r.rn != nil, RepairPending: r.pendingRepair != nil, Failed: r.failed != nil,
		Downloading: r.download != nil, Replacing: r.repair != nil || (r.download != nil && r.download.Done),
		Space: r.disks.local, LogFull: r.full != nil,
	}
}

func (l maintenanceLoop) Conditions(now Now) maintain.Conditions {
	r := l.r
	c := maintain.Conditions{
		ClusterTime: r.Time(now), CurrentAt: r.currentAt(now), Lagging: r.lagging(now), Writing: r.writeDuration(now),
	}
	if user, ok := r.machine.(MemoryUser); ok {
		pressure, _ := user.ReportedPressure()
		c.MemoryFull = pressure.Has(MemoryFull)
	}
	return c
}

func (l maintenanceLoop) DurableCommit() uint64 { return l.r.durableCommit() }
func (l maintenanceLoop) HasPeers() bool        { return len(l.r.others()) > 0 }
func (l maintenanceLoop) Start(j *disk.Job)     { l.r.jobs = append(l.r.jobs, j) }
func (l maintenanceLoop) Fail(err error)        { l.r.fail(err) }

func (l maintenanceLoop) SilentPeer(now Now, before time.Duration) api.NodeID {
	r := l.r
	if !r.leading || now.Mono-r.disks.leaderSince <= peerTimeout {
		return 0
	}
	for _, id := range r.others() {
		if p := r.disks.peers[id]; !p.present(now) && (p.raftSeenAt == 0 || p.raftSeenAt < before) {
			return id
		}
	}
	return 0
}

// A lagging follower can also be seeded, so a disk that is low on space retains nothing for it.
func (l maintenanceLoop) KeepFrom() uint64 {
	r := l.r
	low := r.pins.LowestIndex()
	if r.rn == nil || r.leader != r.id || r.disks.local != SpaceOK {
		return low
	}
	for _, p := range r.rn.Status().Progress {
		if next := p.Match + 1; next < low && r.storage.bytesFrom(next) <= r.cfg.KeepLag {
			low = next
		}
	}
	return low
}

func (l maintenanceLoop) DescribeSnapshot() store.Snapshot {
	r := l.r
	return store.Snapshot{Index: r.applied, Term: r.appTerm, Time: r.machine.Time(), ConfState: mustMarshal(r.conf)}
}

func (l maintenanceLoop) SnapshotSaved(snapshot store.Snapshot) {
	s := l.r.storage
	if snapshot.Index < s.snapshot.Index {
		return
	}
	conf := new(raftpb.ConfState)
	if err := proto.Unmarshal(snapshot.ConfState, conf); err != nil {
		panic("BUG: the membership in a new snapshot cannot be read: " + err.Error())
	}
	s.snapshot = snapshot
	s.conf = conf
}

func (l maintenanceLoop) RepairLog(now Now, segments []uint64, why error) {
	l.r.pendingRepair = &pendingRepair{since: now.Mono, segments: segments, why: why}
	l.r.Transfer(now)
	l.r.startPendingRepair(now)
}
