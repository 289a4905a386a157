package engine

import (
	"math"
	"slices"
	"sync/atomic"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/set"
)

// The shares of Memory.Limit, in percent. The rest is for snapshots, requests, replies, caches and garbage.
const (
	lowPercent      = 25 // of the state, for set.MemoryLow
	fullPercent     = 35
	receivedPercent = 10 // of the received messages alone, so that no backlog can stop its own consumers
	newRefsPercent  = 10 // of the references that wait for a snapshot
)

// shardAllowance is the number of locked, of returned, of dead and of ready messages that a shard may have under any
// pressure, so that every queue keeps flowing.
const shardAllowance = 1024

// Memory is the budget that all replicas of a node share. It counts records and does not measure the heap, so the same
// backlog always has the same effect. It is safe for concurrent use.
type Memory struct {
	Limit int64 // bytes that the process may use; 0: no limit

	state    atomic.Int64 // sum of queue.Memory.Total
	received atomic.Int64 // sum of queue.Memory.Received
	newRefs  atomic.Int64 // sum of msgindex.Log.Pending
}

func (b *Memory) reaches(used *atomic.Int64, percent int64) bool {
	return b.Limit > 0 && used.Load() >= b.Limit/100*percent
}

func (b *Memory) pressure() (p set.Pressure) {
	if b.reaches(&b.state, lowPercent) {
		p |= set.MemoryLow
	}
	if b.reaches(&b.state, fullPercent) {
		p |= set.MemoryFull
	}
	if b.reaches(&b.received, receivedPercent) {
		p |= set.ReceivedFull
	}
	return p
}

// memoryUse is a replica's part of Memory, and what it knows of the other replicas' nodes.
type memoryUse struct {
	state, received, newRefs int64

	peers    set.Pressure
	wasShort bool // the pressure at the previous tick had set.MemoryLow
	closed   bool // the replica has returned its part
}

var _ set.MemoryUser = (*Machine)(nil)

// countMemory brings this replica's part of the budget up to date.
func (m *Machine) countMemory() {
	if !m.memory.closed {
		used := m.b.Memory()
		m.chargeMemory(used.Total, used.Received, m.refs.Load().Pending())
	}
}

func (m *Machine) chargeMemory(state, received, newRefs int64) {
	m.cfg.Memory.state.Add(state - m.memory.state)
	m.cfg.Memory.received.Add(received - m.memory.received)
	m.cfg.Memory.newRefs.Add(newRefs - m.memory.newRefs)
	m.memory.state, m.memory.received, m.memory.newRefs = state, received, newRefs
}

// pressure returns, on the leader, the combined pressure of the set's nodes.
func (rs *replicaState) pressure() set.Pressure {
	return rs.cfg.Memory.pressure() | rs.memory.peers
}

// ReportedPressure implements set.MemoryUser.
func (m *Machine) ReportedPressure() set.Pressure {
	if m.b.Level() < api.FeatureMemoryPressure {
		return set.MemoryOK
	}
	return m.cfg.Memory.pressure()
}

// SetPeerPressure implements set.MemoryUser.
func (m *Machine) SetPeerPressure(peers set.Pressure) {
	m.memory.peers = peers
	wasShort := m.memory.wasShort
	m.memory.wasShort = m.pressure().Has(set.MemoryLow)
	if wasShort || !m.memory.wasShort {
		return
	}
	m.cfg.Logger.Warn("a node of the replica set is short of memory: new message groups are combined, and sends that need "+
		"memory may soon be refused; consume the backlog, or give the nodes more memory", "set", m.cfg.Set)
	for _, id := range sortedShards(m.views.byID) {
		if s := m.views.byID[id]; m.expiry.idsExpireAt(s) != math.MaxInt64 {
			m.expiry.housekeep(s)
		}
	}
}

// idsExpireAt returns when a sweep must drop the shard's expired ids, or math.MaxInt64. Normally the shard's next operation
// drops them. But while memory is short, that operation may be refused because of these very ids.
func (e *expiry) idsExpireAt(s *shard) int64 {
	if !e.pressure().Has(set.MemoryLow) || !e.b.Serves(s.id) || e.shardFenced(s.id) {
		return math.MaxInt64
	}
	return e.b.IDsExpireAt(s.id)
}

// memoryRefusal returns the refusal of a request for which a node of the set has no memory, or nil. Stored messages still
// move between queues, as on a full disk.
func (m *Machine) memoryRefusal(req api.Request) *api.Error {
	pressure := m.pressure()
	if pressure.Has(set.MemoryFull) && m.takesMemory(req.Call) {
		return api.ErrMemoryFull
	}
	call, ok := req.Call.(*api.Receive)
	if !ok || !pressure.Has(set.ReceivedFull) || m.b.Repeats(req.Shard, m.now, call.Attempt) {
		return nil
	}
	if m.deadListFull(req.Shard) {
		return api.ErrInFlightMemory.Variant(api.ErrInFlightMemory.Reason, api.Phrasef(
			"the server has no memory left for more dead letters of this queue; "+
				"check why its dead-letter queue does not accept them, or give the nodes more memory"))
	}
	if locked, _ := m.b.Received(req.Shard, m.now); locked >= shardAllowance {
		return api.ErrInFlightMemory
	}
	return nil
}

// deadListFull reports whether the shard must produce no more dead letters, by receives or by age, until some have left.
// The dead-letter queue has its own allowance, so its consumers can make room for them.
func (rs *replicaState) deadListFull(id api.ShardID) bool {
	return rs.pressure().Has(set.ReceivedFull) && rs.b.DeadRuns(id) >= shardAllowance
}

// needsReturnedFirst reports whether the shard's receives get api.Receive.ReturnedFirst. Normally every second delivery is
// a new message, so consumers that delete nothing would give the whole backlog records in memory, however few they lock.
func (m *Machine) needsReturnedFirst(id api.ShardID) bool {
	if !m.pressure().Has(set.ReceivedFull) || m.sharedLevel() < api.FeatureReturnedFirst {
		return false
	}
	_, returned := m.b.Received(id, m.now)
	return returned >= shardAllowance
}

// takesMemory reports whether the call brings new messages that need a record in memory while they wait.
func (m *Machine) takesMemory(call api.Call) bool {
	hasKeys := func(attributes api.PackedAttributes) bool {
		keys := attributes.Keys()
		return keys.GroupID != "" || keys.DedupID != ""
	}
	switch call := call.(type) {
	case *api.Send:
		return !call.RepeatOnly && (call.Undelayed() < len(call.Bodies) || slices.ContainsFunc(call.Attributes, hasKeys))
	case *api.Publish:
		return slices.ContainsFunc(call.Attributes, hasKeys)
	case *api.Spread:
		// Each delayed delivery adds a due time. It can wait in its outbox for free while the queue's consumers have other work.
		return call.Delay > 0 && slices.ContainsFunc(call.Shares, func(s api.Share) bool {
			status, _ := m.b.Status(s.Shard, m.now)
			return status.Active >= shardAllowance
		})
	}
	return call.Kind() == api.KindPrepare
}

// awaitsSnapshot reports whether the call's messages must wait until the snapshot that is due has written the new
// references. The throttle does not bound these, because a published message has one for each subscription.
func (m *Machine) awaitsSnapshot(call api.Call) bool {
	budget := m.cfg.Memory
	return budget.reaches(&budget.newRefs, newRefsPercent) && len(api.BodiesIn(call)) > 0 && m.BuffersFull()
}
