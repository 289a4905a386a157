package set

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/base/clock"
)

// An idle replica runs only every fourth tick, so an idle leader sends a heartbeat every 200 ms. The ticks in between still count towards
// Raft's timeouts, but need no wake-up: they are added when the replica is next called. Each replica decides this alone, and no message
// announces it. See "Idle sets" in DESIGN.md.

// idleStride is the number of ticks from one tick that an idle replica runs to the next.
const idleStride = int64(clock.WakeInterval / TickInterval)

// NextTick returns the number of the next tick that must run, if the replica gets no input until then.
func (r *Replica) NextTick() int64 {
	if r.idle() {
		return (r.tickNumber/idleStride + 1) * idleStride
	}
	return r.tickNumber + 1
}

// TickTo advances the replica to tick number n, and reports whether it called Tick. The driver numbers the ticks, one for each
// TickInterval. It calls TickTo no later than at NextTick, and also before each input. Otherwise a follower would count ticks from before a
// heartbeat as silence after that heartbeat.
//
// If the driver is late, the ticks after NextTick are dropped, so that a process that was paused does not start an election at once.
func (r *Replica) TickTo(now Now, n int64) bool {
	next := r.NextTick()
	for ; r.tickNumber < min(n, next-1); r.tickNumber++ {
		r.rn.TickQuiesced()
		if r.leader != r.id {
			r.silentTicks++
		}
	}
	if n < next {
		return false
	}
	r.tickNumber = n
	r.Tick(now)
	return true
}

// idle reports whether the replica may skip ticks: Raft has exchanged only heartbeats for an election timeout, which also ends any
// leadership transfer, and no work waits for a tick.
//
// A follower stops being idle as soon as a heartbeat is overdue. It therefore never skips the tick at which it must campaign.
func (r *Replica) idle() bool {
	if r.inactiveTicks <= r.cfg.ElectionTicks || r.rn == nil {
		return false
	}
	hasLeader := r.leading || r.leader != 0 && r.leader != r.id && int64(r.silentTicks) <= idleStride
	writing := r.applied != r.last || r.disk != nil
	recovering := !r.catchUp.done || r.download != nil || r.pendingRepair != nil
	return hasLeader && !writing && !recovering && len(r.reads.asked) == 0 && !r.anyDiskLow()
}

// anyDiskLow reports whether this replica or a peer is low on disk space. Such a replica depends on the space hints in the heartbeats.
func (r *Replica) anyDiskLow() bool {
	for _, p := range r.disks.peers {
		if p.space != SpaceOK {
			return true
		}
	}
	return r.space() != SpaceOK
}

// noteActivity restarts the wait for idleness, unless Raft's message, to a peer or to the local disk or machine, belongs to a heartbeat.
func (r *Replica) noteActivity(m *raftpb.Message) {
	if t := m.GetType(); t != raftpb.MsgHeartbeat && t != raftpb.MsgHeartbeatResp {
		r.inactiveTicks = 0
	}
}
