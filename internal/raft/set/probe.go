package set

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// maxProbeBytes is how much entry data a probe may carry. A new leader's first entry fits, which saves a round trip.
const maxProbeBytes = 1 << 10

// trimProbe removes large entries from an append request to a follower whose log end the leader does not know yet.
//
// Raft repeats such a probe after every heartbeat response, and heartbeats overtake the probe. On a slow link, dozens
// of copies of the entries would be queued before the first has arrived. The follower accepts or rejects an empty probe
// just the same, and Raft then sends the entries once.
func (r *Replica) trimProbe(m *raftpb.Message) {
	if dataSize(m) <= maxProbeBytes {
		return
	}
	r.rn.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		if id == m.GetTo() && p.State == tracker.StateProbe {
			m.Entries = nil
		}
	})
}

// rejectsAcknowledged reports whether a follower rejects an append at an index that it has acknowledged to this leader.
// Either the rejection is outdated, or the follower has lost entries and starts a repair when a heartbeat shows the loss.
// Raft never probes below Match, so it would only repeat the same probe at once. The leader therefore drops the
// rejection; the next heartbeat response resumes probing and marks the follower as active.
func (r *Replica) rejectsAcknowledged(m *raftpb.Message) bool {
	if m.GetType() != raftpb.MsgAppResp || !m.GetReject() {
		return false
	}
	status := r.rn.Status()
	p, tracked := status.Progress[m.GetFrom()]
	return tracked && m.GetTerm() == status.GetTerm() && m.GetIndex() <= p.Match
}

// dataSize returns the size of the entries' data.
func dataSize(m *raftpb.Message) (size int) {
	for _, e := range m.GetEntries() {
		size += len(e.GetData())
	}
	return size
}
