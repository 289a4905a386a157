package queue

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// NewAtFloor returns an empty shard whose delivery counter, transfer numbers and positions all begin at floor.
func NewAtFloor(ordinal uint8, a api.ShardAttributes, floor uint64) Shard {
	s := New(ordinal, a)
	s.counter, s.sent = min(floor, maxHandleFloor), floor
	s.main = lane{low: floor, floor: floor, age: floor, cursor: floor, tail: floor}
	if floor > 0 {
		s.transfers = &transferList{next: floor}
	}
	return s
}

// HighestCounter returns a value at or above all counters of the shard. A later shard with the same ordinal uses it as its floor,
// and so repeats no handle or transfer number.
func (s *Shard) HighestCounter() uint64 { return max(s.counter, s.sent, s.transfers.number()) }

// Placed returns a value above all positions that the shard has assigned.
func (s *Shard) Placed() uint64 { return s.sent }

// Heap counts the messages that are not deleted.
func (s *Shard) Heap() uint64 { return s.messageCount() }

// Empty reports whether the shard has nothing that a client could ask for: no message, not even by a rewind, and no running or
// recent job.
func (s *Shard) Empty(now int64) bool {
	return s.messageCount() == 0 && s.Status(now).Rewindable == 0 && (s.job == nil || !s.JobRunning() && now-s.job.Created >= jobRetention)
}

// jobRetention is the time, in milliseconds from its start, for which a job keeps a shard from being empty. The job's counts are
// part of those shown for the queue.
const jobRetention = 3600 * 1000

// DivideLimit sets the number of active shards among which the queue's MaxMsgHeapNum is divided. It is not part of the snapshot.
func (s *Shard) DivideLimit(among uint8) { s.activeShards = among }

// Assigned is api.ShardAttributes.Assigned. It copies no attributes for a queue without an assignment.
func (s *Shard) Assigned() bool {
	return s.attributes.Value().Assignment.Active != "" && new(s.attributes.Value()).Assigned()
}

// limit returns the number of messages that the shard may hold; 0: unlimited.
func (s *Shard) limit() uint64 {
	n := uint64(max(s.activeShards, 1))
	if s.Assigned() {
		n = uint64(len(s.attributes.Value().Assignment.Active))
	}
	return (uint64(max(s.attributes.Value().MaxMsgHeapNum, 0)) + n - 1) / n
}

// AppendSessions appends the producer sessions, for child shards to inherit.
func (s *Shard) AppendSessions(b []byte) []byte {
	return s.appendSessions(b)
}

// ForgetSessions drops the opened sessions whose ids belong to another shard. Their epochs are not reused.
func (s *Shard) ForgetSessions(foreign func(api.DedupKey) bool) {
	if s.sessions != nil {
		s.sessions.list = slices.DeleteFunc(s.sessions.list, func(e session) bool { return foreign(api.DedupKey(e.id)) })
	}
}

// InheritSessions reads what AppendSessions wrote on the set from, and takes over the sessions for which mine is
// true, and all timed sessions. It changes nothing if the data cannot be decoded.
func (s *Shard) InheritSessions(r *codec.Reader, from api.SetID, mine func(api.DedupKey) bool) {
	var old Shard
	old.readSessions(r)
	if r.Bad() {
		return
	}
	if old.timed != nil {
		old.timed.setOrigin(from)
		s.makeTimed().inherit(old.timed)
	}
	if old.sessions == nil {
		return
	}
	if s.sessions == nil {
		s.sessions = new(sessions)
	}
	s.ForgetSessions(mine)
	old.sessions.setOrigin(from)
	t := s.sessions
	uses := max(t.uses, old.sessions.uses)
	t.advance(uses)
	old.sessions.advance(uses)
	for _, e := range old.sessions.list {
		if mine(api.DedupKey(e.id)) {
			i, _ := t.find(e.id)
			t.list = slices.Insert(t.list, i, e)
		}
	}
	t.opened = max(t.opened, old.sessions.opened)
	for len(t.list) > maxSessions {
		t.evict()
	}
}

// advance raises the use counter to uses and preserves each session's idle time, so that the sessions of two shards can be compared
// for eviction.
func (t *sessions) advance(uses uint64) {
	for i := range t.list {
		t.list[i].used += uses - t.uses
	}
	t.uses = uses
}

// setOrigin fills in the set in the results of sessions that were just received from that set.
func (t *sessions) setOrigin(set api.SetID) {
	if t == nil {
		return
	}
	for _, e := range t.list {
		e.setOrigin(set)
	}
}

func (e *results) setOrigin(set api.SetID) {
	for i := range e.done {
		if e.done[i].set == 0 {
			e.done[i].set = set
		}
	}
}
