package set

import (
	"context"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
)

// A replica whose node is stopping goes on as a follower, and leads only while no other replica can. Before it gives up
// its leadership or closes, it proposes nothing until its proposed requests are answered. The requests that wait
// meanwhile are refused without effect, so no caller gets an unknown outcome.

// settleTimeout limits the wait for the replies to proposed requests. It allows for a commit at each of two sites, and
// a round trip between them.
const settleTimeout = 2 * time.Second

// stoppingHint is the RejectHint of a stopping follower's acknowledgements. Raft does not use that field in them.
const stoppingHint = 1

// stopping is the progress of a replica's orderly stop.
type stopping struct {
	begun    bool
	closing  bool          // nothing more is proposed
	settleBy time.Duration // the end of the wait for replies before a transfer; 0 if there is no such wait
}

// isAcknowledgement reports whether a follower has accepted a heartbeat or entries. Every transfer needs the latter
// from its target, so stopping replicas learn of each other, and cannot pass the leadership around without end.
func isAcknowledgement(m *raftpb.Message) bool {
	return m.GetType() == raftpb.MsgHeartbeatResp || (m.GetType() == raftpb.MsgAppResp && !m.GetReject())
}

// addStoppingHint tells the leader not to transfer its leadership to this replica.
func (r *Replica) addStoppingHint(m *raftpb.Message) {
	if r.stopping.begun && isAcknowledgement(m) {
		m.RejectHint = new(uint64(stoppingHint))
	}
}

// receiveStoppingHint records whether a known peer is stopping.
func (d *disks) receiveStoppingHint(from api.NodeID, m *raftpb.Message) {
	if !isAcknowledgement(m) {
		return
	}
	p := d.peers[from]
	p.stopping = m.GetRejectHint() == stoppingHint
	d.peers[from] = p
}

// owesReplies reports whether a request would get an unknown outcome if the replica closed now.
func (r *Replica) owesReplies() bool {
	if m, ok := r.machine.(ReplyHolder); ok {
		return m.OwesReplies()
	}
	return r.HasPendingProposal()
}

// stepAside advances the leadership transfer of a stopping replica. It reports whether a transfer is in progress or is
// being prepared. The replica must then propose nothing.
func (r *Replica) stepAside(now Now) bool {
	s := &r.stopping
	switch {
	case !r.canTransfer():
		s.settleBy = 0
		return false
	case r.rn.BasicStatus().LeadTransferee != raft.None:
		return true
	case r.successor(now, anyFollower) == nil:
		s.settleBy = 0
		return false
	case s.settleBy == 0:
		s.settleBy = now.Mono + settleTimeout
	}
	if r.owesReplies() && now.Mono < s.settleBy {
		return true
	}
	s.settleBy = 0
	return r.Transfer(now)
}

// Resign begins an orderly stop. It returns when another node leads, or when ctx ends. The replica keeps running,
// because the chosen follower may have stopped too, and a candidate needs this node's vote. Resign gives up when no
// follower could be asked for one election timeout, and further calls then return at once.
func (h *Host) Resign(ctx context.Context) {
	idleUntil := h.cfg.Clock.Mono() + time.Duration(h.r.cfg.ElectionTicks)*TickInterval
	h.pollLoop(ctx, func(now Now) bool {
		h.r.stopping.begun = true
		switch {
		case h.noSuccessor || (!h.r.canTransfer() && !h.r.leaderless()):
			return true
		case h.r.stepAside(now):
			idleUntil = now.Mono + time.Duration(h.r.cfg.ElectionTicks)*TickInterval
		}
		h.noSuccessor = now.Mono > idleUntil
		return h.noSuccessor
	})
}

// Stop resigns, answers the proposed requests, and stops the goroutines. It stops waiting when ctx ends. The store
// stays open.
func (h *Host) Stop(ctx context.Context) {
	h.Resign(ctx)
	settleBy := h.cfg.Clock.Mono() + settleTimeout
	h.pollLoop(ctx, func(now Now) bool {
		h.r.stopping.closing = true
		return !h.r.owesReplies() || now.Mono >= settleBy
	})
	h.stop()
	h.done.Wait()
}

// pollLoop calls done on the loop, at each tick and each change of leader, until it returns true. It also returns when
// ctx ends or the loop has stopped.
func (h *Host) pollLoop(ctx context.Context, done func(Now) bool) {
	tick := clock.NewTicker(h.cfg.Clock, TickInterval)
	defer tick.Stop()
	for ctx.Err() == nil {
		changed := h.Changed()
		result := make(chan bool, 1)
		if !h.Exec(func(now Now) { result <- done(now) }) {
			return
		}
		select {
		case finished := <-result:
			if finished {
				return
			}
		case <-ctx.Done():
		}
		select {
		case <-changed:
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}
