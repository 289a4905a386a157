package set

import (
	"math"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/opencmq/cmq/internal/api"
)

// HasPendingProposal reports whether this replica leads and has proposed an entry that is not applied yet.
func (r *Replica) HasPendingProposal() bool { return r.leading && r.pendingProposals > 0 }

// wakeThreshold returns how many requests for the next entry may arrive before the loop must be woken.
func (r *Replica) wakeThreshold() int {
	if r.HasPendingProposal() {
		return math.MaxInt32
	}
	return max(r.linger.awaited(r.submitted())-1, 0)
}

// writeDuration returns how long the disk write in progress has taken so far, or 0 if there is none.
func (r *Replica) writeDuration(now Now) time.Duration {
	if r.disk == nil {
		return 0
	}
	return now.Mono - r.diskSince
}

// watchDisk transfers leadership when one disk write has lasted for DiskStall. It tries again after each further DiskStall.
func (r *Replica) watchDisk(now Now) {
	lasts := r.writeDuration(now)
	if lasts < r.stalled+r.cfg.DiskStall || r.cfg.ClockJumps {
		return
	}
	r.stalled = lasts
	r.log.Warn("a disk write is stalled", "since", lasts, "handing_over", r.Transfer(now))
}

// Transfer asks the most suitable follower to take over, if this replica leads. It reports whether there is such a follower.
func (r *Replica) Transfer(now Now) bool { return r.handOver(now, anyFollower) }

func anyFollower(uint64) bool { return true }

// transferring calls Transfer unless a transfer is in progress, and reports whether one is in progress afterwards. Raft abandons a
// transfer after one election timeout.
func (r *Replica) transferring(now Now) bool {
	return r.canTransfer() && (r.rn.BasicStatus().LeadTransferee != raft.None || r.Transfer(now))
}

// canTransfer reports whether this replica leads and the set has other voters.
func (r *Replica) canTransfer() bool { return r.leader == r.id && len(r.conf.GetVoters()) > 1 }

// leaderless reports whether a set with several voters has no known leader, as during an election.
func (r *Replica) leaderless() bool { return r.leader == 0 && len(r.conf.GetVoters()) > 1 }

// handOver is like Transfer, but considers only the followers that may accepts.
func (r *Replica) handOver(now Now, may func(id uint64) bool) bool {
	if r.leader != r.id {
		return false
	}
	best := r.successor(now, may)
	if best != nil {
		r.rn.TransferLeader(best.id)
	}
	return best != nil
}

// successor returns the most suitable follower that may accepts, or nil. This replica must lead.
func (r *Replica) successor(now Now, may func(id uint64) bool) *transferCandidate {
	var best *transferCandidate
	for id, p := range r.rn.Status().Progress {
		node := api.NodeID(id)
		if node == r.id || !may(id) || !r.isActive(now, node) || p.IsLearner || !r.disks.fastEnough(r, now, node) {
			continue
		}
		peer := r.disks.peers[node]
		if peer.stopping {
			continue
		}
		h := &transferCandidate{id, p.Match, r.caughtUp(p.Match), peer.space, peer.activeUntil}
		if best == nil || h.before(best) {
			best = h
		}
	}
	return best
}

// isActive reports whether a follower has answered a heartbeat or an append request within the election timeout, and
// since the latest PeerDown. Raft's RecentActive is false for all followers from each quorum check to their next answer.
func (r *Replica) isActive(now Now, node api.NodeID) bool {
	return now.Mono < r.disks.peers[node].activeUntil
}

// setActiveUntil sets the time at which isActive becomes false for a known peer.
func (d *disks) setActiveUntil(node api.NodeID, until time.Duration) {
	if p, ok := d.peers[node]; ok {
		p.activeUntil = until
		d.peers[node] = p
	}
}

// transferCandidate is a follower that could become the next leader.
type transferCandidate struct {
	id, match   uint64
	caughtUp    bool
	space       Space
	activeUntil time.Duration
}

// before reports whether h is a better candidate than o. Among caught-up followers, the one with more disk space wins, because it
// will not have to transfer leadership again.
func (h *transferCandidate) before(o *transferCandidate) bool {
	switch {
	case h.caughtUp != o.caughtUp:
		return h.caughtUp
	case h.caughtUp && h.space != o.space:
		return h.space < o.space
	case h.match != o.match:
		return h.match > o.match
	case h.activeUntil != o.activeUntil:
		return h.activeUntil > o.activeUntil
	}
	return h.id < o.id
}

// caughtUp reports whether a follower with this match index is missing at most the newest few entries. The lag must be small,
// because Raft accepts no proposals while the target of a transfer catches up.
func (r *Replica) caughtUp(match uint64) bool { return match+4+r.thrifty.lag() >= r.last }

// PeerDown reports that another node's process is known to have died. If that node was the leader, the remaining replicas campaign
// at once, one after another, without waiting for the election timeout.
func (r *Replica) PeerDown(now Now, id api.NodeID) {
	if r.rn == nil {
		return
	}
	r.rn.ReportUnreachable(uint64(id))
	r.disks.setActiveUntil(id, 0)
	if r.leader != id || id == 0 {
		return
	}
	if err := r.rn.ForgetLeader(); err != nil {
		return
	}
	r.scheduleCampaign(now, id)
}

// scheduleCampaign makes the replica campaign soon, in order of rank. The first replica waits until the others have also noticed
// that the leader is gone. Each further replica waits long enough for the previous one to have failed.
func (r *Replica) scheduleCampaign(now Now, leader api.NodeID) {
	r.campaignAt = now.Mono + 10*time.Millisecond + time.Duration(r.rank(leader))*40*time.Millisecond
}

// ignoredFor is how long Raft messages from a node are ignored after PeerSilent.
const ignoredFor = 300 * time.Millisecond

// PeerSilent reports that another node has not answered for a long time. Call it repeatedly while that lasts. If that node is the
// leader, it is replaced even if its messages still arrive, because a leader that receives nothing cannot commit.
func (r *Replica) PeerSilent(now Now, id api.NodeID) {
	if r.rn == nil || r.leader != id && (r.leader != 0 || r.silentLeader != id) {
		return
	}
	r.silentLeader, r.ignoredUntil = id, now.Mono+ignoredFor
	if err := r.rn.ForgetLeader(); err == nil && r.campaignAt == 0 && r.rn.BasicStatus().RaftState != raft.StateCandidate {
		r.scheduleCampaign(now, id)
	}
}

// tickRaft advances Raft's clock. A vote counts only once it is on disk. If that write takes longer than the election timeout, each
// candidate is displaced by the next, forever. So the clock's speed is halved after each election without a winner, down to one
// sixteenth.
func (r *Replica) tickRaft(now Now) {
	switch {
	case r.leader != 0:
		r.elections = 0
	case r.electionTerm != r.term:
		r.elections++
	}
	r.electionTerm = r.term
	r.ticks++
	switch {
	case r.thrifty.skipsHeartbeats(r.tickNumber, now):
		r.rn.TickQuiesced()
	case r.ticks%(1<<min(max(r.elections-1, 0), 4)) == 0:
		r.rn.Tick()
	}
}

// campaignIfLeaderSilent starts a campaign when the leader has been silent for an election timeout. Raft would add a random delay of
// up to another timeout to avoid split votes. Here the replicas take turns by rank instead.
func (r *Replica) campaignIfLeaderSilent() {
	if r.leader == 0 || r.leader == r.id {
		r.silentTicks = 0
		return
	}
	// Wait one more tick, because the other replicas must also have timed out.
	r.silentTicks++
	if r.silentTicks == r.cfg.ElectionTicks+1+2*r.rank(r.leader) {
		_ = r.rn.Campaign()
	}
}

// rank returns how many voters, other than the leader, campaign before this replica.
func (r *Replica) rank(leader api.NodeID) (n int) {
	for _, v := range r.conf.GetVoters() {
		if v < uint64(r.id) && v != uint64(leader) {
			n++
		}
	}
	return n
}

// QuorumLost reports that too few replicas of the set answer this one. Call it repeatedly while that lasts. A leader steps down. Its
// pending proposals may still be committed, so their callers are told that the outcome is unknown and stop waiting.
func (r *Replica) QuorumLost() {
	if !r.leading {
		r.machine.Abandon()
		return
	}
	for range 2 { // the first check still counts peers that were active since the previous check
		r.stepLocal(&raftpb.Message{Type: raftpb.MsgCheckQuorum.Enum(), From: proto.Uint64(raft.LocalAppendThread)})
	}
}

// Campaign starts an election at once. It is used by single-node sets at startup and by tests.
func (r *Replica) Campaign() {
	if r.rn != nil {
		_ = r.rn.Campaign()
	}
}

func (r *Replica) stopLeading() {
	r.leading, r.pendingProposals, r.refused, r.members = false, 0, nil, membership{}
	r.linger = linger{answered: r.linger.answered}
	r.thrifty = thrifty{}
	r.planned = plannedTransfer{}
	r.machine.Follow()
	r.reads.fail(&api.NotLeaderError{Set: r.set, Leader: r.leader})
}

// maybeLead opens the machine for requests once raft leads, the entries of earlier terms are applied and
// cluster time is known. It reports whether the machine is open.
func (r *Replica) maybeLead(now Now) bool {
	if r.leading || r.leader != r.id || r.appTerm != r.term {
		return r.leading
	}
	if !r.startClock(now) {
		return false
	}
	r.leading = true
	r.log.Info("leading", "term", r.term, "applied", r.applied)
	r.machine.Lead(r.term)
	r.correctLateStart(now)
	return true
}

// startClock sets the cluster time of a new leader. It returns false if the time is not known yet.
func (r *Replica) startClock(now Now) bool {
	r.clock.ahead = r.ahead()
	r.clock.wallOffset = r.clock.ahead
	if m, ok := r.machine.(WallOffsetKeeper); ok {
		r.clock.wallOffset = m.WallOffset()
	}
	if !r.clock.warm {
		for id, p := range r.rn.Status().Progress {
			r.clock.markCaughtUp(api.NodeID(id), p.Match >= r.applied)
		}
	}
	return r.clock.start(now, r.term, r.id, r.conf.GetVoters(), r.machine.Time())
}

// correctLateStart corrects the times that users see, if the new leader continues from a heartbeat that was delayed.
// Cluster time itself stays late, so that no lock ends early.
func (r *Replica) correctLateStart(now Now) {
	m, ok := r.machine.(ClockOffsetKeeper)
	if !ok || r.cfg.ClockJumps {
		return
	}
	if late := r.clock.behindMajority(now, r.id, r.conf.GetVoters()); millis(late) >= jumpThreshold {
		m.SetAhead(r.clock.ahead + late)
	}
}

// nextEntry returns the machine's next entry, or nil.
func (r *Replica) nextEntry(now Now, limit int) []byte {
	at := r.clock.at(now)
	if m, ok := r.machine.(WallOffsetKeeper); ok && !r.cfg.ClockJumps {
		// The median is too low if the peers' messages were delayed, and the local clock if it is slow. Too high is safe.
		m.ObserveWallOffset(max(now.Wall, r.clock.medianWall(now)) - at)
	}
	return r.machine.NextEntry(at, limit)
}

// ahead returns how far the wall clocks are ahead of cluster time, according to the replicated state.
func (r *Replica) ahead() int64 {
	if m, ok := r.machine.(ClockOffsetKeeper); ok {
		return m.Ahead()
	}
	return 0
}

// steer slews cluster time towards the wall clocks, and tells the machine when they have jumped.
func (r *Replica) steer(now Now) {
	r.clock.ahead = r.ahead()
	if r.cfg.ClockJumps {
		return
	}
	if jumped := r.clock.steer(now); jumped != 0 {
		if m, ok := r.machine.(ClockOffsetKeeper); ok {
			m.SetAhead(r.clock.ahead + jumped)
		}
	}
}

// propose proposes the next entry when the previous one is applied and the disk is free, or when a full entry is waiting.
//
// It does not propose as soon as the local disk is free, while the previous entry is still being replicated. That halves the entry
// size and doubles the syncs, which costs more than it saves on a busy disk or processor.
func (r *Replica) propose(now Now) {
	lingers := r.linger.waiting(now.Mono, r.submitted())
	if !r.maybeLead(now) || r.rn.BasicStatus().LeadTransferee != raft.None {
		return
	}
	if r.stopping.closing || (r.stopping.begun && r.stepAside(now)) || r.stepPlannedTransfer(now) {
		return
	}
	for r.pendingProposals < maxPendingProposals {
		if r.refused == nil {
			waiting := r.machine.Waiting()
			busy := lingers || r.pendingProposals > 0 || r.disk != nil || r.full != nil || len(r.appendQueue) > 0
			limit := r.EntryLimit(waiting)
			if waiting == 0 || (busy && waiting < limit) {
				return
			}
			r.disks.report(r, now) // many entries can be written between two ticks
			r.refused = r.nextEntry(now, limit)
			if r.refused == nil {
				return
			}
		}
		if err := r.rn.Propose(r.refused); err != nil {
			return // proposed again after the next input
		}
		r.proposalSize, r.refused = len(r.refused), nil
		r.pendingProposals++
		r.linger.onProposed(now.Mono, r.submitted())
		r.thrifty.onProposed(now)
		for r.rn.HasReady() && r.failed == nil {
			r.handle(now, r.rn.Ready())
			if !r.leading {
				return
			}
		}
	}
}

// TransferTo transfers leadership to the given node if that node is active, has caught up, and has at least as much disk space as
// this one. It reports whether it started the transfer.
func (r *Replica) TransferTo(now Now, node api.NodeID) bool {
	if !r.mayTransferTo(now, node) {
		return false
	}
	r.rn.TransferLeader(uint64(node))
	return true
}

func (r *Replica) mayTransferTo(now Now, node api.NodeID) bool {
	if !r.leading || r.disks.peers[node].space > r.space() || r.disks.peers[node].stopping {
		return false
	}
	p, ok := r.rn.Status().Progress[uint64(node)]
	return ok && r.isActive(now, node) && !p.IsLearner && r.caughtUp(p.Match)
}

// plannedTransfer is a leadership transfer that waits for the replies to the proposed requests.
type plannedTransfer struct {
	to       api.NodeID // 0: none
	settleBy time.Duration
}

// PlanTransferTo is TransferTo for a transfer that is not urgent. The leader first stops proposing, and waits up to
// settleTimeout for the replies that it owes. A reply that waits for a mirror would otherwise fail.
func (r *Replica) PlanTransferTo(now Now, node api.NodeID) {
	if r.planned.to == 0 && r.mayTransferTo(now, node) {
		r.planned = plannedTransfer{to: node, settleBy: now.Mono + settleTimeout}
	}
}

// stepPlannedTransfer starts a planned transfer when it is due. It reports whether the replica must propose nothing.
func (r *Replica) stepPlannedTransfer(now Now) bool {
	to := r.planned.to
	if to == 0 {
		return false
	}
	if r.owesReplies() && now.Mono < r.planned.settleBy {
		return true
	}
	r.planned = plannedTransfer{}
	return r.TransferTo(now, to)
}
