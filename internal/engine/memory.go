package engine

import (
	"cmp"
	"math"
	"slices"
	"sync/atomic"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/queue"
	"github.com/opencmq/cmq/internal/raft/set"
)

// The shares of Memory.Limit, in percent. The rest is for snapshots, requests, replies, caches and garbage.
const (
	lowPercent       = 25 // of the state, for set.MemoryLow
	fullPercent      = 35
	exhaustedPercent = 45
	dueTimesPercent  = 10 // of the due times alone, for set.DueTimesFull
	largePercent     = 1  // of one placement unit; see replicaState.isLarge
	receivedPercent  = 10 // of the received messages alone, so that no backlog can stop its own consumers
	newRefsPercent   = 10 // of the references that wait for a snapshot
	queuedPercent    = 15 // of the calls that wait for an entry, including those that other nodes have forwarded
	holesPercent     = 20 // of the holes alone, for set.HolesFull; they count for no other share
)

// shardAllowance is the number of locked, of returned, of dead and of ready messages that a shard may have under any
// pressure, so that every queue keeps flowing.
const shardAllowance = 1024

// holesAllowance is the memory that the holes of a shard may take under set.HolesFull, so that a small job does not wait
// for another queue. It is enough for 10,000 holes, or for one in each of 500 groups.
const holesAllowance = 256 << 10

// Memory is the budget that all replicas of a node share. It counts records and does not measure the heap, so the same
// backlog always has the same effect. It is safe for concurrent use.
type Memory struct {
	Limit int64 // bytes that the process may use; 0: no limit

	state    atomic.Int64 // sum of queue.Memory.Total
	received atomic.Int64 // sum of queue.Memory.Received
	dueTimes atomic.Int64 // sum of the memory of api.MemoryOfDueTimes
	holes    atomic.Int64 // sum of queue.Memory.Holes
	newRefs  atomic.Int64 // sum of msgindex.Log.Pending
	queued   atomic.Int64 // sum of memoryUse.queued
}

// State returns the bytes that the state of messages takes, and the bytes from which large shards refuse sends that need
// more. The limit is 0 if there is none.
func (b *Memory) State() (used, limit int64) { return b.state.Load(), b.Limit / 100 * fullPercent }

// Holes returns the bytes that holes take in addition to State, and the bytes from which jobs wait before they add more.
// The limit is 0 if there is none.
func (b *Memory) Holes() (used, limit int64) { return b.holes.Load(), b.Limit / 100 * holesPercent }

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
	if b.reaches(&b.state, exhaustedPercent) {
		p |= set.MemoryExhausted
	}
	if b.reaches(&b.dueTimes, dueTimesPercent) {
		p |= set.DueTimesFull
	}
	if b.reaches(&b.received, receivedPercent) {
		p |= set.ReceivedFull
	}
	if b.reaches(&b.holes, holesPercent) {
		p |= set.HolesFull
	}
	return p
}

// memoryUse is a replica's part of Memory, and what it knows of the other replicas' nodes.
type memoryUse struct {
	state   queue.Memory
	newRefs int64
	queued  int // bytes of the calls that wait for an entry; 0 while they are at most minQueued

	peers      set.Pressure
	peerBudget int64 // see set.MemoryUser
	wasShort   bool  // the pressure at the previous tick had set.MemoryLow
	closed     bool  // the replica has returned its part
}

// countMemory brings this replica's part of the budget up to date.
func (m *Machine) countMemory() {
	if !m.memory.closed {
		m.chargeMemory(m.b.Memory(), m.refs.Load().Pending())
		m.chargeQueued(m.queue.bytes())
	}
}

func (m *Machine) chargeQueued(bytes int) {
	if bytes <= minQueued {
		bytes = 0
	}
	if bytes != m.memory.queued {
		m.cfg.Memory.queued.Add(int64(bytes - m.memory.queued))
		m.memory.queued = bytes
	}
}

// queueLimit returns how many bytes may wait for an entry: twice what the node's leaders leave free of their share. So
// the leaders together stay within that share, and a stalled set leaves a third of it to the others.
func (m *Machine) queueLimit() int {
	budget := m.cfg.Memory
	if budget.Limit == 0 || m.memory.closed {
		return maxQueued
	}
	m.chargeQueued(m.queue.bytes())
	free := budget.Limit/100*queuedPercent - budget.queued.Load()
	return int(min(max(2*free, minQueued), maxQueued))
}

func (m *Machine) chargeMemory(state queue.Memory, newRefs int64) {
	change := state
	change.Add(m.memory.state, -1)
	m.cfg.Memory.state.Add(change.Total)
	m.cfg.Memory.received.Add(change.Received)
	m.cfg.Memory.dueTimes.Add(change.ByKind[api.MemoryOfDueTimes])
	m.cfg.Memory.holes.Add(change.Holes)
	m.cfg.Memory.newRefs.Add(newRefs - m.memory.newRefs)
	m.memory.state, m.memory.newRefs = state, newRefs
}

// ownPressure returns the pressure of this node, and its budget as in set.Message.
func (rs *replicaState) ownPressure() (p set.Pressure, budget int64) {
	p = rs.cfg.Memory.pressure()
	if p.Has(set.MemoryFull) || p.Has(set.DueTimesFull) {
		budget = rs.cfg.Memory.Limit
	}
	return p, budget
}

// pressure returns, on the leader, the combined pressure of the set's nodes.
func (rs *replicaState) pressure() set.Pressure {
	own, _ := rs.ownPressure()
	return own | rs.memory.peers
}

// isLarge reports whether the bytes are more than largePercent of the budget of a node that is short of memory. That node
// may be a follower with less memory than the leader. If no budget is known, everything is large.
func (rs *replicaState) isLarge(bytes int64) bool {
	_, own := rs.ownPressure()
	budget := set.SmallerBudget(own, rs.memory.peerBudget)
	return budget == 0 || bytes > budget/100*largePercent
}

// ReportedPressure implements set.MemoryUser.
func (m *Machine) ReportedPressure() (p set.Pressure, budget int64) { return m.ownPressure() }

// SetPeerPressure implements set.MemoryUser.
func (m *Machine) SetPeerPressure(peers set.Pressure, budget int64) {
	m.memory.peers, m.memory.peerBudget = peers, budget
	wasShort := m.memory.wasShort
	m.memory.wasShort = m.pressure().Has(set.MemoryLow)
	if wasShort || !m.memory.wasShort {
		return
	}
	m.cfg.Logger.Warn("a node of the replica set is short of memory: new message groups are combined, and sends that need "+
		"memory may soon be refused; see the largest users with: cmq cluster status", "set", m.cfg.Set)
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
	if pressure.Has(set.MemoryFull) {
		if unit, takes := m.unitThatGrows(req); takes && m.mayNotGrow(unit) {
			return m.memoryFullError(unit, req.Call.Kind() == api.KindPublish)
		}
	}
	call, ok := req.Call.(*api.Receive)
	if !ok || !pressure.Has(set.ReceivedFull) || m.b.Repeats(req.Shard, m.now, call.Attempt) {
		return nil
	}
	if m.transferListFull(req.Shard) {
		return api.ErrInFlightMemory.Variant(api.ErrInFlightMemory.Reason, api.Phrasef(
			"the server has no memory left for more dead letters of this queue; "+
				"check why its dead-letter queue does not accept them, or give the nodes more memory"))
	}
	if locked, _ := m.b.Received(req.Shard, m.now); locked >= shardAllowance {
		return api.ErrInFlightMemory
	}
	return nil
}

// mayNotGrow reports, under set.MemoryFull, whether a placement unit must get no more records. Small units go on, so that
// one backlog does not stop all queues. But there may be any number of them, so they stop at set.MemoryExhausted.
func (m *Machine) mayNotGrow(unit api.ShardID) bool {
	return m.pressure().Has(set.MemoryExhausted) || m.isLarge(m.b.MemoryOf(unit).Total)
}

// memoryFullError returns the refusal for a placement unit, with the advice that helps this unit.
func (m *Machine) memoryFullError(unit api.ShardID, topic bool) *api.Error {
	if used := m.b.MemoryOf(unit); m.isLarge(used.Total) {
		return api.ErrMemoryFullOf(used.Mostly(), topic)
	}
	return api.ErrMemoryFullOfOthers()
}

// waitsForHoles reports whether a step of a job must wait until holes take less memory. A step that adds none never
// waits, so a job that takes all messages can always free that memory.
func (m *Machine) waitsForHoles(id api.ShardID, step *command.Pick) bool {
	return m.pressure().Has(set.HolesFull) && m.b.MemoryOf(id).Holes >= holesAllowance && m.b.AddsHoles(id, step.Picked)
}

// transferListFull reports whether the shard must produce no more dead letters, by receives or by age, until some have left.
// The dead-letter queue has its own allowance, so its consumers can make room for them.
func (rs *replicaState) transferListFull(id api.ShardID) bool {
	return rs.pressure().Has(set.ReceivedFull) && rs.b.TransferRuns(id) >= shardAllowance
}

// needsReturnedFirst reports whether the shard's receives get api.Receive.ReturnedFirst. Normally every second delivery is
// a new message, so consumers that delete nothing would give the whole backlog records in memory, however few they lock.
func (m *Machine) needsReturnedFirst(id api.ShardID) bool {
	if !m.pressure().Has(set.ReceivedFull) {
		return false
	}
	_, returned := m.b.Received(id, m.now)
	return returned >= shardAllowance
}

// unitThatGrows reports whether the request brings new messages that need a record in memory while they wait, and returns
// the placement unit that gets them. The records of a published message are in the shards of the topic's subscriptions.
func (m *Machine) unitThatGrows(req api.Request) (unit api.ShardID, grows bool) {
	hasKeys := func(attributes api.PackedAttributes) bool {
		keys := attributes.Keys()
		return keys.GroupID != "" || keys.DedupID != ""
	}
	switch call := req.Call.(type) {
	case *api.Send:
		delayed := call.Undelayed() < len(call.Bodies)
		return req.Shard, !call.RepeatOnly && (delayed || slices.ContainsFunc(call.Attributes, hasKeys))
	case *api.Publish:
		return req.Shard, slices.ContainsFunc(call.Attributes, hasKeys)
	case *api.Spread:
		// Each delayed delivery adds a due time. It can wait in its outbox for free while the queue's consumers have other work.
		for i := 0; i < len(call.Shares) && call.Delay > 0; i++ {
			target := call.Shares[i].Shard
			if status, _ := m.b.Status(target, m.now); status.Active >= shardAllowance && m.mayNotGrow(target) {
				return target, true
			}
		}
	}
	return req.Shard, req.Call.Kind() == api.KindPrepare
}

// awaitsSnapshot reports whether the call's messages must wait until the snapshot that is due has written the new
// references. The throttle does not bound these, because a published message has one for each subscription.
func (m *Machine) awaitsSnapshot(call api.Call) bool {
	budget := m.cfg.Memory
	return budget.reaches(&budget.newRefs, newRefsPercent) && len(api.BodiesIn(call)) > 0 && m.BuffersFull()
}

// MemoryUser is a placement unit with the memory of its messages.
type MemoryUser struct {
	Unit api.ShardID
	queue.Memory
}

// LargestMemoryUsers returns the n placement units that take the most memory in this replica, holes included, the
// largest first.
func (m *Machine) LargestMemoryUsers(n int) (list []MemoryUser) {
	largestFirst := func(a, b MemoryUser) int {
		return cmp.Or(cmp.Compare(b.WithHoles(), a.WithHoles()), cmp.Compare(a.Unit, b.Unit))
	}
	for unit, used := range m.b.MemoryByUnit {
		user := MemoryUser{unit, used}
		if i, _ := slices.BinarySearchFunc(list, user, largestFirst); i < n {
			list = slices.Insert(list[:min(len(list), n-1)], i, user)
		}
	}
	return list
}
