package set

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/raft/repair"
)

// A set whose majority has disk space continues without a replica whose disk is full. That replica stops appending entries, and
// saves its remaining space for two purposes: to log deletes if another replica fails, and for its own recovery.
//
// It cannot recover by replaying the log, because it has no space for the messages sent meanwhile. It recovers from a snapshot,
// which omits the messages deleted meanwhile. Installing the snapshot also frees the local copies of those messages.

const (
	// spaceHintTTL is how long the leader's space hint is valid. Heartbeats arrive every 50 ms while a replica is low on space, and
	// the hint must expire before an election needs this replica.
	spaceHintTTL = 300 * time.Millisecond
	// fullRetryInterval is the wait before retrying entries that did not fit, if the set does not need this replica. It gives the
	// node time to check its free space.
	fullRetryInterval = 2 * time.Second
	// stuckTimeout is how long entries wait for a full disk before the replica requests a snapshot.
	stuckTimeout = 10 * time.Second
)

// quorumSpace tracks, on the leader, whether the set can commit without its full replicas: a majority must have space and keep up. A
// replica that lags or whose disk hangs acknowledges no new entries, however much space it has.
type quorumSpace struct {
	ok        bool
	sampledAt time.Duration
	newest    uint64 // last log index at sampledAt
	required  uint64 // the previous sample, at least peerTimeout old; a replica without this entry is not keeping up

	behind []api.NodeID // the other replicas that were not keeping up at the latest tick
}

func (s *quorumSpace) tick(r *Replica, now Now) {
	if s.sampledAt == 0 || now.Mono-s.sampledAt >= peerTimeout {
		s.sampledAt, s.newest, s.required = now.Mono, r.last, s.newest
	}
	able := make([]uint64, 0, 8)
	s.behind = s.behind[:0]
	r.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		p := r.disks.peers[api.NodeID(id)]
		if id == uint64(r.id) {
			p = peerDisk{raftSeenAt: now.Mono, space: r.space()}
		} else if pr.Match < s.required {
			s.behind = append(s.behind, api.NodeID(id))
		}
		if p.space == SpaceOK && p.present(now) && pr.Match >= s.required {
			able = append(able, id)
		}
	})
	outgoing := r.conf.GetVotersOutgoing()
	s.ok = hasMajority(able, r.conf.GetVoters()) && (len(outgoing) == 0 || hasMajority(able, outgoing))
}

// hasMajority reports whether nodes includes most of the voters.
func hasMajority(nodes, voters []uint64) bool {
	n := 0
	for _, id := range voters {
		if slices.Contains(nodes, id) {
			n++
		}
	}
	return n > len(voters)/2
}

// spaceHint is the set's disk-space level as the leader sends it in heartbeats, encoded as level+1. The value 0 means no hint: the
// set needs every replica, or the leader's release does not send hints.
type spaceHint struct {
	from  api.NodeID
	at    time.Duration
	level uint64
}

// addSpaceHint puts the space hint into a heartbeat's RejectHint field, which Raft does not use in heartbeats. A set without
// messages, such as the controller's, sends no hint. It is small and essential, so every replica must append all its entries even on
// a full disk.
func (r *Replica) addSpaceHint(m *raftpb.Message) {
	if r.leading && (r.disks.reported != SpaceOK || r.disks.quorum.ok) && r.storage.store.HoldsMessages() {
		level := uint64(r.disks.reported) + 1
		m.RejectHint = &level
	}
}

// receiveSpaceHint records the space hint in a heartbeat.
func (r *Replica) receiveSpaceHint(now Now, from api.NodeID, m *raftpb.Message) {
	if m.GetType() == raftpb.MsgHeartbeat && m.GetTerm() >= r.term {
		r.disks.hint = spaceHint{from, now.Mono, m.GetRejectHint()}
	}
}

// dispensable reports whether the leader has recently reported that the set has enough space without this replica.
func (r *Replica) dispensable(now Now) bool {
	w := r.disks.hint
	return r.rn != nil && r.leader != r.id && r.leader != 0 && r.leader == w.from && w.level == uint64(SpaceOK)+1 && now.Mono-w.at <= spaceHintTTL
}

// defersAppends reports whether the replica holds entries back although some might fit. Once entries are waiting, SpaceSoft is not
// enough to resume, because the free space may be ballast that was released for a snapshot.
func (r *Replica) defersAppends(now Now) bool {
	full := r.disks.local == SpaceHard || r.disks.local == SpaceSoft && r.stuckSince != 0
	return full && r.dispensable(now)
}

// appendDeferred reports whether the next queued write consists of entries that are held back. Other writes need no space, and
// installing a snapshot frees some.
func (r *Replica) appendDeferred(now Now) bool {
	i := slices.IndexFunc(r.appendQueue, func(m *raftpb.Message) bool { return len(m.GetEntries()) > 0 || m.GetSnapshot() != nil })
	return i >= 0 && r.appendQueue[i].GetSnapshot() == nil && r.defersAppends(now)
}

// checkStuckAppends downloads the leader's snapshot if entries have waited for disk space for stuckTimeout.
func (r *Replica) checkStuckAppends(now Now) {
	// A leader that still accepts messages has peers with space that can take over. If it has none, it learns that at the next tick.
	r.storage.store.SetRedundant(r.dispensable(now) || r.leading && r.disks.reported == SpaceOK)
	waits := r.full != nil || r.appendDeferred(now)
	switch {
	case !waits || r.leader == 0 || r.leader == r.id:
		r.stuckSince = 0
	case r.stuckSince == 0:
		r.stuckSince = now.Mono
	case now.Mono-r.stuckSince < stuckTimeout || r.inDownloadBackoff(now):
	case r.download == nil:
		r.download = r.newDownload(now, r.leader, nil, r.storage.log().LastIndex()+1)
		r.stuckSince = now.Mono - stuckTimeout + fetch.RetryDelay // retry soon: the leader may have to take a snapshot first
	case r.download.Done && !r.download.installing: // Raft accepted the snapshot, but its installation is queued behind entries
		r.installOutsideRaft()
	}
}

// installOutsideRaft installs the downloaded snapshot when Raft did not ask for it, or cannot process it because earlier entries are
// waiting for the disk. The replica leaves Raft for the installation, as in a repair. Its unwritten entries are dropped, which is
// safe because they were never acknowledged.
func (r *Replica) installOutsideRaft() {
	p := r.download
	r.log.Info("the disk has no space for the missing log entries; catching up from a snapshot of another replica instead", "from", p.From, "index", p.Index, "log_ends", r.storage.log().LastIndex())
	r.download = nil
	r.leaveRaft(&repair.Repair{NeedSnapshot: p.Index})
	r.download = p
	r.storage.store.SetRedundant(false)
}
