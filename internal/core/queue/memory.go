package queue

import (
	"math"

	"github.com/opencmq/cmq/internal/core/sorted"
)

// The approximate memory of each record, in bytes, with its indexes and its part of a snapshot in progress. Applying an
// entry does not depend on these numbers. docs/operate/sizing.md lists them.
const (
	groupMemory    = 160
	openLaneMemory = 300 // in addition, for a group or a due time with a state of its own
	preparedMemory = 200
	recordMemory   = 100 // a lock, an id, a due time, or a run of returned, dead or failed messages
)

// Memory estimates the bytes that the shard's messages take in memory. It takes constant time.
func (s *Shard) Memory() int64 {
	records, open := s.flights.len()+s.dedupIDs.len()+s.attempts.len(), 0
	if s.groups != nil {
		records += s.groups.timers.delays
		open += sorted.AsMap(&s.groups.open).Len()
	}
	if s.delayed != nil {
		records += s.delayed.Len()
		open += s.delayed.openLaneCount()
	}
	if s.returned.tree != nil {
		records += sorted.AsTree(s.returned.tree).Len()
	}
	if s.dead != nil {
		records += len(s.dead.runs) + len(s.dead.waiting)
	}
	if s.failed != nil {
		records += sorted.AsTree(s.failed.blocks).Len()
	}
	return recordMemory*int64(records) + openLaneMemory*int64(open) + groupMemory*int64(s.groups.len()) +
		preparedMemory*int64(s.prepared.len())
}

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

// Locked counts the messages whose lock or retry delay lasts beyond now.
func (s *Shard) Locked(now int64) int { return s.flights.len() - s.flights.countExpired(now) }
