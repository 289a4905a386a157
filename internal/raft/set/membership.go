package set

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/repair"
)

// The membership changes step by step. The leader compares the current members with the target members and takes the next step. No
// progress is stored, so a new leader simply continues, and a change is cancelled by setting the old members as the target. New
// members first catch up as learners. One joint change then promotes all of them and turns the leaving voters into learners.

const (
	// stepInterval is the time between attempts. Steps must be retried, because Raft silently replaces a premature membership change
	// with an empty entry.
	stepInterval = 200 * time.Millisecond
	// minCaughtUpTime is how long the new members must have stayed caught up before they are promoted.
	minCaughtUpTime = 500 * time.Millisecond
)

// membership is the leader's state for a membership change.
type membership struct {
	wanted []api.NodeID  // target members; nil means no change
	tried  time.Duration // time of the latest step
	since  time.Duration // since when all new members have been caught up; 0 if they are not

	term       uint64        // the latest term in which this replica has led the change
	began      time.Duration // since when it has done so
	copies     map[api.NodeID]*peerCopy
	expendable []api.NodeID
}

// Members is the membership of a set as one replica has applied it.
type Members struct {
	Index    uint64       // the last applied index
	Voters   []api.NodeID // ascending
	Changing bool         // the set also has learners or outgoing voters
}

// SetTargetMembers sets the nodes that should hold the set's replicas. Only a leader acts on it.
func (r *Replica) SetTargetMembers(nodes []api.NodeID) {
	if !slices.Equal(nodes, r.members.wanted) {
		r.members = membership{wanted: slices.Clone(nodes), copies: map[api.NodeID]*peerCopy{}}
		r.inactiveTicks = 0
	}
}

// Members calls done with the current membership, read linearizably. For errors, see Read.
func (r *Replica) Members(done func(Members, error)) {
	r.Read(func(_ Now, err error) {
		if err != nil {
			done(Members{}, err)
			return
		}
		done(r.Status(Now{}).Members, nil)
	})
}

// membersNow returns the membership according to the local state.
func (r *Replica) membersNow() Members {
	m := Members{Index: r.applied, Changing: len(r.conf.GetVotersOutgoing())+len(r.conf.GetLearners())+len(r.conf.GetLearnersNext()) > 0}
	for _, v := range r.conf.GetVoters() {
		m.Voters = append(m.Voters, api.NodeID(v))
	}
	slices.Sort(m.Voters)
	return m
}

// reconfigure takes the next step of a membership change, if this replica leads and a step is due.
func (r *Replica) reconfigure(now Now) {
	m := &r.members
	changing := r.leading && m.wanted != nil
	if changing && !r.files.Busy() && len(without(allMembers(r.conf), allMembers(r.storage.conf))) > 0 {
		r.files.RequestSnapshots(1) // Raft accepts a snapshot only on nodes that its membership includes
	}
	if !r.leading || now.Mono-m.tried < stepInterval || r.rn.BasicStatus().LeadTransferee != raft.None {
		return
	}
	if m.term != r.term {
		m.term, m.began = r.term, now.Mono
	}
	step := m.next(r.conf, r.id, func(newcomers, leavers []uint64) bool {
		return r.newcomersCaughtUp(now, newcomers) && r.canSpare(now, leavers, newcomers)
	})
	maySucceed := func(id uint64) bool { return slices.Contains(step.successors, id) && !r.wouldReturnLeadership(id) }
	switch {
	case step == nil:
		return
	case len(step.successors) > 0 && r.handOver(now, maySucceed):
	default:
		r.log.Info("changing the members of the replica set: "+step.description, "voters", r.conf.GetVoters(), "wanted", m.wanted)
		_ = r.rn.ProposeConfChange(step.change) // a failed proposal is retried after stepInterval
	}
	m.tried = now.Mono
}

// wouldReturnLeadership reports whether replica id, as leader, might transfer leadership back because its disk is
// fuller. transferIfFull never chooses a voter that a joint configuration removes.
func (r *Replica) wouldReturnLeadership(id uint64) bool {
	return r.disks.peers[api.NodeID(id)].space > r.space() && slices.Contains(r.conf.GetVoters(), uint64(r.id))
}

// step is the next membership change. successors is set if this replica is leaving. It then first tries to transfer leadership to
// one of them.
type step struct {
	description string
	change      *raftpb.ConfChangeV2
	successors  []uint64
}

// next returns the next step from the membership conf, or nil if no step is needed or possible yet. ready reports whether the new
// members can take the place of the leaving ones.
func (m *membership) next(conf *raftpb.ConfState, self api.NodeID, ready func(newcomers, leavers []uint64) bool) *step {
	var wanted []uint64
	for _, id := range m.wanted {
		wanted = append(wanted, uint64(id))
	}
	if len(conf.GetVotersOutgoing()) > 0 {
		return &step{"completing the change, so that only the new members vote", &raftpb.ConfChangeV2{}, successorsOf(self, conf.GetVoters(), conf.GetVoters())}
	}
	if len(wanted) == 0 {
		return nil
	}
	newcomers, leavers := without(wanted, conf.GetVoters()), without(conf.GetVoters(), wanted)
	if removed := without(conf.GetLearners(), wanted); len(removed) > 0 {
		return &step{"removing a non-voting replica", change(raftpb.ConfChangeTransitionAuto, raftpb.ConfChangeRemoveNode, removed[:1]), nil}
	}
	if unadded := without(newcomers, conf.GetLearners()); len(unadded) > 0 {
		return &step{"adding a non-voting replica, which copies the data", change(raftpb.ConfChangeTransitionAuto, raftpb.ConfChangeAddLearnerNode, unadded[:1]), nil}
	}
	if len(newcomers)+len(leavers) == 0 || !ready(newcomers, leavers) {
		return nil
	}
	joint := change(raftpb.ConfChangeTransitionJointExplicit, raftpb.ConfChangeAddNode, newcomers)
	joint.Changes = append(joint.Changes, change(raftpb.ConfChangeTransitionAuto, raftpb.ConfChangeAddLearnerNode, leavers).Changes...)
	return &step{"the new replicas become voters, and the replicas to be removed stop voting", joint, successorsOf(self, wanted, without(wanted, newcomers))}
}

// successorsOf returns able, the nodes that can take over leadership, or nil if this replica stays in the set.
func successorsOf(self api.NodeID, stay, able []uint64) []uint64 {
	if slices.Contains(stay, uint64(self)) {
		return nil
	}
	return able
}

// without returns the ids in a that are not in b.
func without(a, b []uint64) []uint64 {
	return slices.DeleteFunc(slices.Clone(a), func(id uint64) bool { return slices.Contains(b, id) })
}

func change(transition raftpb.ConfChangeTransition, kind raftpb.ConfChangeType, ids []uint64) *raftpb.ConfChangeV2 {
	cc := &raftpb.ConfChangeV2{Transition: transition.Enum()}
	for _, id := range ids {
		cc.Changes = append(cc.Changes, &raftpb.ConfChangeSingle{Type: kind.Enum(), NodeId: &id})
	}
	return cc
}

// newcomersCaughtUp reports whether all new members have been caught up for minCaughtUpTime.
func (r *Replica) newcomersCaughtUp(now Now, newcomers []uint64) bool {
	left := len(newcomers)
	r.rn.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		if slices.Contains(newcomers, id) && r.disks.peers[api.NodeID(id)].present(now) && p.State == tracker.StateReplicate && r.caughtUp(p.Match) {
			left--
		}
	})
	m := &r.members
	switch {
	case left > 0:
		m.since = 0
		return false
	case len(newcomers) > 0 && m.since == 0:
		m.since = now.Mono
	}
	return len(newcomers) == 0 || now.Mono-m.since >= minCaughtUpTime
}

// allMembers returns all voters and learners.
func allMembers(conf *raftpb.ConfState) []uint64 {
	return slices.Concat(repair.Voters(conf), conf.GetLearners(), conf.GetLearnersNext())
}

func isMember(conf *raftpb.ConfState, id api.NodeID) bool {
	return slices.Contains(allMembers(conf), uint64(id))
}
