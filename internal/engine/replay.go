package engine

import (
	"math"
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

// replaying is the leader's state for a subscription that reads its topic's history. The replay waits for its turn,
// reads a page, proposes it, and continues when it is applied. A new leader finds the position in the state.
type replaying struct {
	id, topic api.ShardID

	inLine  bool           // it waits for a turn; only replayTurns assigns this
	busy    bool           // it reads or proposes a page, asks for its queue's backlog, or pauses
	failed  bool           // it pauses until an alarm, after an error or for lack of room
	page    *openPage      // nil if there is none, or if it has nothing to read
	filter  *broker.Filter // for the reading goroutine
	version uint64         // of the shard, when filter was made

	pace        pace
	readPerCopy int // in the last page, the messages read for each one accepted; 0: the filters accepted none

	periodEnd   int64
	takenBefore uint64 // the copies that the subscription had taken when the period began
	idleSince   int64  // since when it has waited for a turn without a copy to deliver; 0: it does not
}

// ahead returns how many copies may wait, if the subscription has taken so many since the replay began. The period
// stands still while the subscription is idle for lack of a turn, or a replay with few turns would also get small
// pages.
func (r *replaying) ahead(now int64, taken uint64) uint64 {
	if r.idleSince != 0 {
		r.periodEnd += now - r.idleSince
		r.idleSince = now
	}
	if now >= r.periodEnd || taken < r.takenBefore {
		r.periodEnd = now + replayPeriod
		r.takenBefore = taken
	}
	return min(max(taken-r.takenBefore, minReplayAhead), maxReplayAhead)
}

// worthReading returns how many messages to read for so many copies: twice what the last page would have needed.
func (r *replaying) worthReading(copies uint64) int {
	if r.readPerCopy == 0 {
		return replayPage
	}
	return min(2*r.readPerCopy*int(copies), replayPage)
}

// continueReplay lets a subscription's replay wait for a turn, if it needs another page.
func (m *Machine) continueReplay(id api.ShardID) {
	r := m.replays[id]
	switch {
	case r != nil && r.busy:
		m.noteAppliedPage(r)
		return
	case !m.b.ReadsHistory(id) || !m.b.Serves(id):
		delete(m.replays, id)
		return
	case r == nil:
		r = &replaying{id: id, topic: m.b.Subscriber(id).Topic}
		m.replays[id] = r
	}
	plan, needed := m.b.PlanReplay(id, 1, r.ahead(m.now, m.b.TakenCopies(id)))
	switch {
	case !needed:
	case len(plan.Positions) == 0: // an empty page ends the replay
		r.busy = true
		fillPage(&plan, nil, nil)
		m.proposePage(r, &plan.Page)
	default:
		if m.noCopyWaits(id) {
			r.idleSince = m.now
		}
		m.replayTurns.wait(r)
		m.grantReplayTurns()
	}
}

func (m *Machine) noCopyWaits(id api.ShardID) bool {
	_, needed := m.b.PlanReplay(id, 0, 1)
	return needed
}

// noteAppliedPage stops counting a page as proposed once it is applied, because its reply may wait for a mirror.
func (m *Machine) noteAppliedPage(r *replaying) {
	if r.page == nil || r.page.proposed == 0 {
		return
	}
	if plan, reads := m.b.PlanReplay(r.id, 0, math.MaxUint64); !reads || plan.Page.From != r.page.from {
		m.replayTurns.setProposed(r.page, 0)
		m.grantReplayTurns()
	}
}

func (m *Machine) grantReplayTurns() {
	for m.replayTurns.maybeGrant(m.takeTurn) {
	}
}

// takeTurn plans and reads a page, if the replay still needs one.
func (m *Machine) takeTurn(r *replaying) {
	if m.replays[r.id] != r || r.busy || !m.b.ReadsHistory(r.id) || !m.b.Serves(r.id) {
		return
	}
	ahead := r.ahead(m.now, m.b.TakenCopies(r.id))
	r.idleSince = 0
	if _, needed := m.b.PlanReplay(r.id, 0, ahead); !needed {
		return
	}
	if m.diskTooFullFor(api.KindReplayPage) {
		m.retryReplay(r, api.ErrDiskFull)
		return
	}
	limit := m.limitPage(r, ahead)
	if limit.copies == 0 {
		return
	}
	plan, _ := m.b.PlanReplay(r.id, r.worthReading(limit.copies), ahead)
	plan.MaxCopies = min(plan.MaxCopies, limit.copies)
	r.busy = true
	if r.filter == nil || r.version != plan.Version {
		r.filter = m.b.CopyFilter(r.id)
		r.version = plan.Version
	}
	r.page = m.replayTurns.open(r, plan.Page.From)
	m.readPage(r, &plan, limit.until)
}

// readPage reads and filters the messages of a plan off the loop, and then proposes them. Every path ends in endPage.
func (m *Machine) readPage(r *replaying, plan *broker.ReplayPlan, until int64) {
	settle := m.reserveRoom(r, min(plan.MaxCopies, uint64(len(plan.Positions))))
	history := historyOf(m.b.Subscriber(r.id))
	read := &Result{
		shard: history, displayClock: m.displayClockOf(history), published: true, purpose: forReplay,
		positions: slices.Clone(plan.Positions),
	}
	read.Reply.Messages = make([]api.Message, len(plan.Positions))
	filter := func() {
		fillPage(plan, publishedUntil(read.Reply.Messages, until), r.filter)
		if m.cfg.YieldCPU != nil {
			m.cfg.YieldCPU()
		}
	}
	propose := func() {
		r.readPerCopy = readPerCopy(plan)
		settle(&plan.Page)
		page := new(plan.Page) // a pointer into the plan would keep the plan in memory
		m.describeCopies(r.id, page, func() { m.proposePage(r, page) })
	}
	abandon := func(err error) {
		settle(new(api.ReplayPage))
		m.endPage(r, err)
	}
	m.goInTurn(func() {
		m.ReadBodies(read)
		if read.Complete() {
			filter()
		}
	}, func() {
		switch {
		case m.replays[r.id] != r: // the shard has left, or this replica no longer leads
			abandon(nil)
		case read.Complete():
			propose()
		default: // the repair ends the list before the first message that it cannot get
			m.ReadRepair(read, func(err error) {
				if err != nil {
					abandon(err)
					return
				}
				m.goInTurn(filter, propose)
			})
		}
	})
}

// goInTurn is Config.Go for work that counts as the reading of a page.
func (m *Machine) goInTurn(work, then func()) {
	m.replayTurns.reading++
	m.cfg.Go(work, func() {
		then() // first, so that the page counts as proposed before the next turn
		m.replayTurns.reading--
		m.grantReplayTurns()
	})
}

// publishedUntil cuts the list after the first message that was published later than until. That message tells the
// replay how old the rest of the history is.
func publishedUntil(read []api.Message, until int64) []api.Message {
	for i := range read {
		if read[i].Enqueued.UnixMilli() > until {
			return read[:i+1]
		}
	}
	return read
}

// readPerCopy returns replaying.readPerCopy for a plan whose page is complete.
func readPerCopy(plan *broker.ReplayPlan) int {
	if len(plan.Page.Positions) == 0 {
		return 0
	}
	used := 0
	for used < len(plan.Positions) && plan.Positions[used].Seq < plan.Page.Next {
		used++
	}
	return used / len(plan.Page.Positions)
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
		if !plan.Skipped.Has(&read[i]) && filter.AcceptsStored(&read[i]) {
			page.Add(plan.Positions[i].Seq, &read[i])
		}
	}
}

func (m *Machine) proposePage(r *replaying, page *api.ReplayPage) {
	if m.replays[r.id] != r {
		m.endPage(r, nil)
		return
	}
	req := api.Request{Shard: r.id, Call: page}
	if r.page != nil {
		m.replayTurns.setProposed(r.page, sizeOf(req))
	}
	m.Submit(m.now, req, func(result *Result, err error) {
		// ErrNoReplay follows a cancel, or a change of the skipped groups.
		if err == nil && result.Reply.Err != nil && !result.Reply.Err.Is(api.ErrNoReplay) {
			err = result.Reply.Err
		}
		m.endPage(r, err)
	})
}

// endPage releases what the replay's page holds, even if the replay is no longer this leader's, and continues.
func (m *Machine) endPage(r *replaying, err error) {
	if r.page != nil {
		m.replayTurns.close(r.page)
		r.page = nil
	}
	switch {
	case m.replays[r.id] != r:
	case err == nil:
		r.busy = false
		m.continueReplay(r.id)
	default:
		m.retryReplay(r, err)
	}
	m.grantReplayTurns()
}

// retryReplay continues a replay after recheckDelay.
func (m *Machine) retryReplay(r *replaying, err error) {
	m.cfg.Logger.Debug("a replay could not continue; trying again", "set", m.cfg.Set, "shard", r.id, "err", err)
	m.pauseReplay(r, recheckDelay)
}

func (m *Machine) pauseReplay(r *replaying, milliseconds int64) {
	r.busy = true
	r.failed = true
	m.alarms.set(m.now+milliseconds, func(int64) {
		r.failed = false
		m.endPage(r, nil)
	})
}

func historyOf(s *api.Subscriber) api.ShardID {
	return api.TopicID(s.Topic.Queue()).HistoryShard()
}

// locateReplay returns start with the position of its time in the history of the topic of s, which may be nil. later
// means that the call now waits for references. If they cannot be read, the replay starts too early, and skips nothing.
func (m *Machine) locateReplay(c *Call, s *api.Subscriber, start api.ReplayStart) (_ api.ReplayStart, later bool) {
	start.At = 0
	start.MaxBlocked = maxBlockedCopies(s, start)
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
	if m.b.ReadsHistory(id) && status.WaitsFor == "" && m.usesBudget(id) {
		status.WaitsFor = m.roomFor(id).WaitsFor
	}
	if m.b.ReadsHistory(id) && m.diskTooFullFor(api.KindReplayPage) {
		status.WaitsFor = api.ReplayAwaitsDiskSpace
	}
	return status
}
