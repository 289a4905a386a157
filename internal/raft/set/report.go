package set

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3/tracker"

	"github.com/opencmq/cmq/internal/api"
)

// Report holds details about a replica for operators. It is more expensive to compute than Status.
type Report struct {
	Voters []api.NodeID
	Peers  []PeerReport // the other replicas, ascending

	Sync    time.Duration // median of the latest synced writes; 0 if there are too few
	Writing time.Duration // duration so far of the write in progress; 0 if there is none

	ClockOffset int64 // cluster time as shown to users, minus the wall clock, in milliseconds
	Warm        bool  // the replica has an estimate of cluster time

	// The following fields describe the loss during a repair.
	VoteUnknown, TailUnknown, SnapshotLost bool
	WrongState                             bool   // nothing is lost, but the state differs from the majority's
	Lost                                   uint64 // number of lost entries
}

// PeerReport is this replica's view of another replica.
type PeerReport struct {
	Node         api.NodeID
	Known        bool // a message has arrived from the peer; otherwise the next four fields are unset
	SinceContact time.Duration
	ClockOffset  int64 // the peer's wall clock minus the local one, in milliseconds
	Sync         time.Duration
	Space        Space
	// The following fields are set only on the leader.
	Active bool
	Match  uint64
	State  string // empty if this replica does not lead
}

// Report describes the replica at this moment; call it on the loop.
func (r *Replica) Report(now Now) Report {
	out := Report{Sync: r.disks.latency.median, Writing: r.writeDuration(now)}
	if at := r.clock.at(now); at != 0 {
		out.Warm, out.ClockOffset = true, at+r.ahead()-now.Wall
	}
	for _, v := range r.conf.GetVoters() {
		out.Voters = append(out.Voters, api.NodeID(v))
	}
	slices.Sort(out.Voters)
	out.Peers = r.peerReports(now)
	if p := r.repair; p != nil {
		out.VoteUnknown, out.TailUnknown, out.SnapshotLost, out.WrongState = p.VoteUnknown, p.TailUnknown, p.NeedSnapshot != 0 && !p.Diverged, p.Diverged
		out.Lost = p.Lost(r.storage.log())
	}
	return out
}

func (r *Replica) peerReports(now Now) []PeerReport {
	progress := map[api.NodeID]tracker.Progress{}
	if r.rn != nil && r.leading {
		for id, p := range r.rn.Status().Progress {
			progress[api.NodeID(id)] = p
		}
	}
	var list []PeerReport
	for _, id := range r.others() {
		p := PeerReport{Node: id}
		if c, ok := r.clock.peers[id]; ok {
			p.Known, p.SinceContact = true, now.Mono-c.mono
			p.ClockOffset = c.wall + p.SinceContact.Milliseconds() - now.Wall
		}
		if d, ok := r.disks.peers[id]; ok {
			p.Sync, p.Space = d.sync, d.space
		}
		if at, ok := progress[id]; ok {
			p.Active, p.Match, p.State = r.isActive(now, id), at.Match, stateNames[at.State]
		}
		list = append(list, p)
	}
	return list
}

var stateNames = map[tracker.StateType]string{
	tracker.StateProbe: "probe", tracker.StateReplicate: "replicate", tracker.StateSnapshot: "snapshot",
}

// Holders returns a function that lists the nodes whose log has a given committed entry, as far as the leader knows now. Any
// goroutine may call that function.
func (r *Replica) Holders() func(index uint64) []api.NodeID {
	progress := r.rn.Status().Progress
	for id := range r.seeding {
		delete(progress, id)
	}
	return func(index uint64) (nodes []api.NodeID) {
		for id, p := range progress {
			if p.Match >= index {
				nodes = append(nodes, api.NodeID(id))
			}
		}
		slices.Sort(nodes)
		return nodes
	}
}
