package engine

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

const (
	// replayPage is the most messages that a replay reads at a time. A page also has at most maxTransferBytes.
	replayPage = 1024
	// The retention of a copy begins when it is made, so a replay must not run far ahead of its deliveries. It reads a page
	// only while fewer copies wait than the subscription has taken in the present replayPeriod, within these limits.
	minReplayAhead = 16
	maxReplayAhead = 2 * replayPage
	replayPeriod   = 10_000 // milliseconds; far below the shortest retention
)

// replaying is the leader's state for a subscription that reads its topic's history. The leader reads a page, proposes it,
// and continues when it is applied. A next leader finds the position in the state.
type replaying struct {
	busy    bool           // a page is being read, its call is in flight, or it has failed
	failed  bool           // the leader waits for recheckDelay
	filter  *broker.Filter // for the reading goroutine
	version uint64         // of the shard, when filter was made

	periodEnd   int64
	takenBefore uint64 // the copies that the subscription had taken when the period began
}

// ahead returns how many copies may wait, if the subscription has taken so many since the replay began.
func (r *replaying) ahead(now int64, taken uint64) uint64 {
	if now >= r.periodEnd || taken < r.takenBefore {
		r.periodEnd = now + replayPeriod
		r.takenBefore = taken
	}
	return min(max(taken-r.takenBefore, minReplayAhead), maxReplayAhead)
}

// continueReplay starts the next page of a subscription's replay, if it needs one.
func (m *Machine) continueReplay(id api.ShardID) {
	r := m.replays[id]
	switch {
	case r != nil && r.busy:
		return
	case !m.b.ReadsHistory(id) || !m.b.Serves(id):
		delete(m.replays, id)
		return
	case r == nil:
		r = new(replaying)
		m.replays[id] = r
	}
	plan, needed := m.b.PlanReplay(id, replayPage, r.ahead(m.now, m.b.TakenCopies(id)))
	if !needed {
		return
	}
	r.busy = true
	if len(plan.Positions) > 0 && m.diskTooFullFor(api.KindReplayPage) { // an empty page ends the replay
		m.endPage(id, r, api.ErrDiskFull)
		return
	}
	if r.filter == nil || r.version != plan.Version {
		r.filter = m.b.CopyFilter(id)
		r.version = plan.Version
	}
	m.readPage(id, r, &plan)
}

// readPage reads and filters the messages of a plan off the loop, and then proposes them.
func (m *Machine) readPage(id api.ShardID, r *replaying, plan *broker.ReplayPlan) {
	history := historyOf(m.b.Subscriber(id))
	read := &Result{
		shard: history, displayClock: m.displayClockOf(history), published: true, purpose: forReplay,
		positions: slices.Clone(plan.Positions),
	}
	read.Reply.Messages = make([]api.Message, len(plan.Positions))
	filter := func() {
		fillPage(plan, read.Reply.Messages, r.filter)
		if m.cfg.YieldCPU != nil {
			m.cfg.YieldCPU()
		}
	}
	propose := func() { m.proposePage(id, r, &plan.Page) }
	m.cfg.Go(func() {
		m.ReadBodies(read)
		if read.Complete() {
			filter()
		}
	}, func() {
		switch {
		case m.replays[id] != r: // the shard has left, or this replica no longer leads
		case read.Complete():
			propose()
		default: // the repair ends the list before the first message that it cannot get
			m.ReadRepair(read, func(err error) {
				if err != nil {
					m.endPage(id, r, err)
					return
				}
				m.cfg.Go(filter, propose)
			})
		}
	})
}

// fillPage completes the page of a plan with the messages that were read, which are the first of the plan. If there are
// none, the first message has just left the history, or no replica has it.
func fillPage(plan *broker.ReplayPlan, read []api.Message, filter *broker.Filter) {
	page := &plan.Page
	switch {
	case len(plan.Positions) == 0:
		page.Next = plan.End
		return
	case len(read) == 0:
		page.Next = plan.Positions[0].Seq + 1
		page.Lost = true
		return
	}
	for i := 0; i < len(read) && uint64(len(page.Positions)) < plan.MaxCopies; i++ {
		page.Next = plan.Positions[i].Seq + 1
		page.Reached = read[i].Enqueued.UnixMilli()
		if filter.AcceptsStored(&read[i]) {
			page.Add(plan.Positions[i].Seq, &read[i])
		}
	}
}

func (m *Machine) proposePage(id api.ShardID, r *replaying, page *api.ReplayPage) {
	if m.replays[id] != r {
		return
	}
	m.Submit(m.now, api.Request{Shard: id, Call: page}, func(result *Result, err error) {
		if err == nil && result.Reply.Err != nil && !result.Reply.Err.Is(api.ErrNoReplay) { // that one follows a cancel
			err = result.Reply.Err
		}
		m.endPage(id, r, err)
	})
}

func (m *Machine) endPage(id api.ShardID, r *replaying, err error) {
	switch {
	case m.replays[id] != r:
	case err == nil:
		r.busy = false
		m.continueReplay(id)
	default:
		m.cfg.Logger.Debug("a replay could not continue; trying again", "set", m.cfg.Set, "shard", id, "err", err)
		r.failed = true
		m.alarms.set(m.now+recheckDelay, func(int64) {
			r.failed = false
			m.endPage(id, r, nil)
		})
	}
}

func historyOf(s *api.Subscriber) api.ShardID {
	return api.TopicID(s.Topic.Queue()).HistoryShard()
}

// locateReplay returns start with the position of its time in the history of the topic of s, which may be nil. later
// means that the call now waits for references. If they cannot be read, the replay starts too early, and skips nothing.
func (m *Machine) locateReplay(c *Call, s *api.Subscriber, start api.ReplayStart) (_ api.ReplayStart, later bool) {
	start.At = 0
	if s == nil || start.From == 0 || !m.b.Serves(historyOf(s)) {
		return start, false
	}
	history, from := historyOf(s), start.From
	if margin := api.RewindMargin.Milliseconds(); from%margin != 0 {
		from -= margin
	}
	lane, _ := m.b.Lane(history, 0)
	l := m.refs.lookup()
	start.At = l.seqAt(msgindex.Key{Shard: uint64(history)}, m.displayClockOf(history).Since(from), lane.Tail)
	if len(l.misses) > 0 && m.mayWaitForRefs(c) {
		m.await(c, m.views.shard(history), l)
		return start, true
	}
	return start, false
}

// replayStatus describes a subscription's latest replay, or returns nil.
func (m *Machine) replayStatus(id api.ShardID) *api.ReplayStatus {
	status := m.b.ReplayStatus(id)
	if m.b.ReadsHistory(id) && m.diskTooFullFor(api.KindReplayPage) {
		status.WaitsFor = api.ReplayAwaitsDiskSpace
	}
	return status
}
