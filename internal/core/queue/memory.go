package queue

import (
	"math"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/sorted"
)

// The approximate memory of each record, in bytes, with its indexes. A snapshot in progress takes more. Applying an
// entry does not depend on these numbers. docs/operate/sizing.md lists them.
const (
	groupMemory    = 160
	openLaneMemory = 300 // in addition, for a group or a due time with a state of its own
	preparedMemory = 200
	recordMemory   = 100 // a lock, an id, a due time, or a run of returned, dead or failed messages

	spanMemory      = 24  // a hole of any length
	laneHolesMemory = 160 // in addition, for a lane that has holes
)

// Memory is an estimate of the bytes that messages take in memory.
type Memory struct {
	Total    int64
	Received int64                  // the part of Total for locked, returned and dead messages, and for the lanes that they keep open
	ByKind   [api.MemoryKinds]int64 // adds up to Total

	// Holes is not a part of Total, because holes must not make sends fail or groups combine. For the same reason it
	// includes the openLaneMemory of the lanes that have holes.
	Holes int64
}

// WithHoles returns all the memory.
func (m Memory) WithHoles() int64 { return m.Total + m.Holes }

// Add adds other to m if sign is 1, and subtracts it if sign is -1.
func (m *Memory) Add(other Memory, sign int64) {
	m.Total += sign * other.Total
	m.Holes += sign * other.Holes
	m.Received += sign * other.Received
	for kind, bytes := range other.ByKind {
		m.ByKind[kind] += sign * bytes
	}
}

// Mostly returns the kind that has the largest part of Total.
func (m Memory) Mostly() api.MemoryKind {
	return api.MemoryKind(slices.Index(m.ByKind[:], slices.Max(m.ByKind[:])))
}

// Memory takes constant time.
func (s *Shard) Memory() (m Memory) {
	count := func(kind api.MemoryKind, records int, each int64) {
		m.ByKind[kind] += int64(records) * each
		m.Total += int64(records) * each
	}
	m.Holes = s.main.holesMemory()
	countHoles := func(h *holeSizes) (lanes int) {
		m.Holes += h.sum + int64(len(h.byLane))*openLaneMemory
		return len(h.byLane)
	}
	received, openGroups, openDelayed := s.flights.len()+s.TransferRuns(), 0, 0
	if s.groups != nil {
		openGroups = sorted.AsMap(&s.groups.open).Len() - countHoles(&s.groups.holes)
		count(api.MemoryOfDueTimes, s.groups.timers.delays, recordMemory)
	}
	if s.delayed != nil {
		openDelayed = s.delayed.openLaneCount() - countHoles(&s.delayed.holes)
		count(api.MemoryOfDueTimes, s.delayed.Len(), recordMemory)
	}
	if s.returned.tree != nil {
		received += sorted.AsTree(s.returned.tree).Len()
	}
	if s.failed != nil {
		count(api.MemoryOfReceived, sorted.AsTree(s.failed.blocks).Len(), recordMemory)
	}
	count(api.MemoryOfReceived, s.ages.weight(), recordMemory)
	count(api.MemoryOfGroups, s.groups.len(), groupMemory)
	count(api.MemoryOfGroups, openGroups, openLaneMemory)
	count(api.MemoryOfDueTimes, openDelayed, openLaneMemory)
	count(api.MemoryOfDedupIDs, s.dedupIDs.len()+s.attempts.len(), recordMemory)
	count(api.MemoryOfTransactions, s.prepared.len(), preparedMemory)
	count(api.MemoryOfReceived, received+s.WaitingDead(), recordMemory)
	m.Received = recordMemory*int64(received) + openLaneMemory*int64(min(openGroups+openDelayed, received))
	return m
}

// TransferRuns counts the records of the transfer list. It omits WaitingDead, because those messages may need a receive to leave.
func (s *Shard) TransferRuns() int { return len(s.transfers.list()) }

// IDsExpireAt returns the time from which AdvanceTime drops all deduplication ids or all receive attempts, or as many as
// it can drop at once. It returns math.MaxInt64 if the shard has none.
func (s *Shard) IDsExpireAt() int64 {
	return min(s.dedupIDs.batchExpiresAt(s.now-s.dedupHorizon()), s.attempts.batchExpiresAt(s.now-attemptHorizon(s.now)))
}

func (t *recentIDs) batchExpiresAt(window int64) int64 {
	if t.len() == 0 {
		return math.MaxInt64
	}
	return max(t.entry(0).at, t.entry(min(t.n, maxUnlocksPerBatch)-1).at) + window
}

// Received counts the messages whose lock or retry delay lasts beyond now, and those for which it has ended.
func (s *Shard) Received(now int64) (locked, returned int) {
	expired := s.flights.countExpired(now)
	return s.flights.len() - expired, int(s.returned.n) + expired
}
