package engine

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// shard is the leader's view of one shard: the waiting calls, the operations in flight and the next housekeeping. It is not
// replicated. Every shard has a view, so the struct is kept small.
type shard struct {
	id        api.ShardID
	waitState *waitState // nil is equivalent to a zero waitState
	sends     int64      // messages of queued or proposed calls that will be receivable at once
	reserved  int64      // messages that queued or proposed receives are expected to take

	lastReceive int64 // when the latest receive or watch came; 0: none has come to this leader

	marksAt   int64 // when the watermarks for retention, rewind window or time to live advance next; math.MaxInt64: never
	nextSweep alarm
	swept     int64  // when the newest sweep was queued, or found the shard fenced
	sweep     bool   // a sweep is queued or proposed
	round     *round // nil: one scan covers all lanes

	agesChecked bool // see expiry.maybeRecordAges

	// expiresInSteps says that the latest watermarks stopped at holesPerStep. Sweeps then follow without a pause, and
	// receives and status requests wait for the last one.
	expiresInSteps bool

	movingFailed bool // a step of maybeDeadLetterFailed is scheduled or in progress

	checkedJobSpec string // of the ended job that maybeRedactJob has examined last

	changed    bool  // it is in loadChanges.changed
	nextChange alarm // in loadChanges.timers; not set while changed is true

	stalledBelow uint64 // 1 more than the transfer number for which a reply has waited in vain; see maxHold

	traffic *traffic // nil until the first count or query
}

// waitState is the part of a shard's view that exists only while calls wait or references are being read.
type waitState struct {
	parked  []*Call // polls waiting for a message, oldest first
	watches []*Call
	wakeup  alarm // wakes polls and watches
	gather  int64 // until this time, due messages may wait to be batched with others, see shouldGather; 0: no batching

	loading      bool    // references are being read
	marksUnknown bool    // the due watermarks are unknown until that read ends
	awaitingRefs []*Call // calls that wait for references
	awaitsStep   bool    // some of them wait for a sweep instead; see expiry.awaitStep

	queries *queryState // nil: no call waits for queries, and no message is undecided
}

// ensureWaitState returns the shard's waitState, creating it if necessary.
func (s *shard) ensureWaitState() *waitState {
	if s.waitState == nil {
		s.waitState = new(waitState)
	}
	return s.waitState
}

// freeIfIdle drops the shard's waitState if it holds nothing.
func (s *shard) freeIfIdle() {
	if b := s.waitState; b != nil && len(b.parked)+len(b.watches)+len(b.awaitingRefs) == 0 && b.wakeup.at == 0 && !b.loading && !b.marksUnknown && b.queries.idle() {
		s.waitState = nil
	}
}

// parkedCount returns the number of polls that wait for a message.
func (s *shard) parkedCount() int {
	if s.waitState == nil {
		return 0
	}
	return len(s.waitState.parked)
}

// hasWaiters reports whether any poll or watch waits for a message.
func (s *shard) hasWaiters() bool {
	return s.waitState != nil && len(s.waitState.parked)+len(s.waitState.watches) > 0
}

// calls lists all calls that wait at the shard, for any reason.
func (s *shard) calls() []*Call {
	if s.waitState == nil {
		return nil
	}
	list := slices.Concat(s.waitState.parked, s.waitState.watches, s.waitState.awaitingRefs)
	if s.waitState.queries != nil {
		list = append(list, s.waitState.queries.parked...)
	}
	return list
}

// unpark removes and returns the oldest parked poll.
func (b *waitState) unpark() *Call {
	c := b.parked[0]
	b.parked = b.parked[1:]
	c.parked = false
	return c
}

// awaitRefs lets a call wait for references that are being read.
func (s *shard) awaitRefs(c *Call) {
	c.tries++
	b := s.ensureWaitState()
	b.awaitingRefs = append(b.awaitingRefs, c)
}

// shardViews holds the leader's views of all shards.
type shardViews struct {
	*replicaState
	byID    map[api.ShardID]*shard // empty after the leadership has ended
	changes loadChanges
}

// shard returns the view of a shard, creating it if necessary.
func (v *shardViews) shard(id api.ShardID) *shard {
	s := v.byID[id]
	if s == nil {
		s = &shard{id: id}
		v.byID[id] = s
	}
	return s
}

// dropView removes the view of a shard that is no longer served here, and refuses its waiting calls with why.
func (m *Machine) dropView(id api.ShardID, why *api.Error) {
	s := m.views.byID[id]
	if s == nil {
		return
	}
	m.views.markChanged(s)
	delete(m.views.byID, id)
	delete(m.folds.byShard, id)
	m.dropRegrouping(id)
	delete(m.replays, id)
	s.cancelAlarms()
	m.stats.Undecided.Add(-s.undecided())
	for _, c := range s.calls() {
		c.refuse(why)
	}
}

func (s *shard) cancelAlarms() {
	s.nextSweep.cancel()
	s.nextChange.cancel()
	if s.round != nil {
		s.round.step.cancel()
	}
	if s.waitState != nil {
		s.waitState.wakeup.cancel()
	}
	if queries := s.queryState(); queries != nil {
		queries.nextQuery.cancel()
		queries.nextUndecided.cancel()
	}
}

func sortedShards[T any](shards map[api.ShardID]T) []api.ShardID {
	ids := make([]api.ShardID, 0, len(shards))
	for id := range shards {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

// ready estimates how many messages a receive would find if it were queued now.
func (v *shardViews) ready(s *shard) int64 {
	if s.sends > 0 && v.b.Paused(s.id) {
		return 0
	}
	return v.b.Ready(s.id, v.now) + s.sends - s.reserved
}

// unpark removes a parked receive, watch or call for queries from its shard.
func (v *shardViews) unpark(c *Call) {
	c.parked = false
	s := v.byID[c.req.Shard]
	if s == nil || s.waitState == nil {
		return
	}
	list := &s.waitState.parked
	switch c.req.Call.Kind() {
	case api.KindQueries:
		list = &s.waitState.queries.parked
	case api.KindWatch:
		list = &s.waitState.watches
	}
	if i := slices.Index(*list, c); i >= 0 {
		*list = slices.Delete(*list, i, i+1)
		s.freeIfIdle()
	}
}

// announceTransfers calls Config.TransfersPending if the shard has messages waiting to be transferred to another queue.
func (m *Machine) announceTransfers(s *shard) {
	if m.cfg.TransfersPending == nil {
		return
	}
	if m.b.TransferCount(s.id) == 0 || s.id.Queue() == api.ReportLedger { // reconciliation transfers the messages of that ledger itself
		return
	}
	topic := api.ShardID(0)
	if sub := m.b.Subscriber(s.id); sub != nil && sub.Forward {
		topic = sub.Topic
	}
	m.cfg.TransfersPending(s.id, topic)
}

// backlogged reports whether a shard has stored messages that no receive has asked for.
func (v *shardViews) backlogged(id api.ShardID) bool {
	s := v.byID[id]
	return s != nil && v.ready(s) > s.sends
}
