package engine

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
)

// Submit accepts a request on the leader. done is called exactly once, on the loop, possibly before Submit returns. now is cluster
// time in milliseconds.
func (m *Machine) Submit(now int64, req api.Request, done func(*Result, error)) *Call {
	c := new(Call)
	if done == nil {
		m.submit(now, c, req, nil)
	} else {
		m.submit(now, c, req, resultHandlerFunc(done))
	}
	return c
}

// submit is Submit with a Call that the caller has allocated.
func (m *Machine) submit(now int64, c *Call, req api.Request, done resultHandler) {
	c.req, c.done, c.size, c.steps = req, done, sizeOf(req), m.estimateSteps(req)
	if c != m.throttle.admitting {
		m.submitted += uint64(api.RequestsIn(req.Call))
	}
	if !m.leading {
		c.finish(nil, &api.NotLeaderError{Set: m.cfg.Set})
		return
	}
	m.now = max(m.now, now)
	if m.expiredOnArrival(c) {
		c.finish(nil, api.ErrExpired)
		return
	}
	if m.awaitsFloor(req.Call) {
		m.holdForFloor(c)
		return
	}
	if m.queue.isFullFor(c, m.queueLimit(), m.now) || m.congestedFor(c) {
		m.refuseForBacklog(c)
		return
	}
	m.dispatch(c)
}

// dispatch checks a request that the leader has accepted against the state of the set, and passes it to its handler.
func (m *Machine) dispatch(c *Call) {
	req := c.req
	if m.transferHold != nil && isTransferStep(req.Call.Kind()) {
		c.finish(nil, api.ErrBusy)
		return
	}
	if refusal := m.misdirected(req); refusal != nil {
		if m.polls.waitsAtMirror(req, refusal) {
			m.polls.parkWatch(m.views.shard(req.Shard), c)
		} else {
			c.refuse(refusal)
		}
		return
	}
	if m.b.HasOwnerships() && m.guard.reject(c) {
		return
	}
	if m.diskRefuses(req) {
		m.refuseFull(c)
		return
	}
	if !api.WellFormed(req.Call) {
		c.refuse(api.ErrParameters)
		return
	}
	if req.Shard.Queue() == api.ReportLedger {
		admitted := m.admitReportEntries(req)
		if !admitted {
			m.refuseFull(c)
			return
		}
	}
	if spread, ok := req.Call.(*api.Spread); ok && m.diskTooFullFor(api.KindSend) {
		anyLeft := m.dropLargeShares(c, spread)
		if !anyLeft {
			return
		}
		req = c.req
	}
	if level := api.RequiredLevel(req.Call); m.b.Level() < api.SetLevel(level) {
		m.raiseFor(c, level)
		return
	}
	if refusal := m.memoryRefusal(req); refusal != nil {
		c.refuse(refusal)
		return
	}
	if m.awaitsSnapshot(req.Call) {
		m.stats.Busy.Add(1)
		c.finish(nil, api.ErrBusy)
		return
	}
	if m.throttle.takes(c) {
		return
	}
	admitted := m.feeds.admit(c)
	if !admitted {
		m.stats.Busy.Add(1)
		c.finish(nil, errBacklog)
		return
	}
	m.work.count(c)
	switch call := req.Call.(type) {
	case *api.Receive:
		call = m.batchLimits.apply(req.Shard, call, m.now)
		c.req.Call = call
		m.polls.receive(c, call)
	case *api.Watch:
		m.polls.watch(c, call)
	case *api.Handover:
		m.handover(c, call)
	case *api.Export:
		m.feeds.export(c, call)
	case *api.Follow:
		m.follow(c, call)
	case *api.MirrorControl:
		m.mirror(c, call)
	case *api.Replicate:
		m.replicate(c, call)
	case *api.Send:
		m.send(c, call)
	case *api.Delete:
		m.enqueue(c)
	case *api.Decide:
		m.decide(c, call)
	case *api.Queries:
		m.queries.await(c, call)
	case *api.Status:
		m.status(c)
	case *api.ListPrepared:
		m.listPrepared(c, call)
	case *api.Peek:
		m.peek(c, *call)
	case *api.ListGroups:
		m.listGroups(c, call)
	case *api.TransferList:
		if ledger, _ := req.Shard.Outbox(); ledger != 0 {
			m.metering.listRecords(c, call.Max)
		} else {
			m.guard.guardReply(c)
			m.transferList(c, call.Max)
		}
	case *api.ReadTrace:
		m.tracer.readTrace(c, call)
	case *api.ReadForReport:
		m.recall(c, call)
	case *api.ReadMeters:
		m.metering.readMeters(c)
	case *api.RaiseLevel:
		m.raise(c, call.Level)
	case *api.Job:
		m.job(c, call)
	case *api.ListLoads:
		m.loads.listLoads(c, call)
	default:
		if !call.Kind().Logged() {
			c.refuse(api.ErrParameters)
			return
		}
		m.enqueue(c)
	}
}

// Cancel records that the caller no longer waits. A parked poll ends with an empty result, and so does a receive that is not yet
// proposed. Another client call that is not yet proposed is dropped.
func (m *Machine) Cancel(c *Call) {
	c.cancelled = true
	if c.parked {
		m.views.unpark(c)
		c.finish(&Result{}, nil)
	}
}

// raise raises the set's feature level to level, unless it is already that high.
func (m *Machine) raise(c *Call, level api.SetLevel) {
	switch force := m.b.Level(); {
	case level > api.NewestLevel:
		c.refuse(api.ErrParameters)
	case level > force:
		m.enqueue(c)
	default:
		c.finish(&Result{Reply: api.Reply{Level: force}}, nil)
	}
}

// raiseFor handles a call that needs a higher feature level than the set has. A router sends such a call only when the
// metadata has that level, so the controller is about to raise the set. The leader does so at once and then executes
// the call, because SQS clients do not retry a refusal.
func (m *Machine) raiseFor(c *Call, level api.SharedLevel) {
	m.enqueue(newCall(api.Request{Call: &api.RaiseLevel{Level: api.SetLevel(level)}}, resultHandlerFunc(func(_ *Result, err error) {
		switch {
		case err != nil:
			c.finish(nil, api.ErrDropped) // the call itself was not proposed
		case c.cancelled && c.req.Call.Kind() == api.KindReceive:
			c.finish(&Result{}, nil)
		default:
			m.submit(m.now, c, c.req, c.done)
		}
	})))
}

// enqueue queues a call for an entry at the current time.
func (m *Machine) enqueue(c *Call) { m.queue.add(c, m.now) }

func (m *Machine) send(c *Call, call *api.Send) {
	m.enqueue(c)
	if p := m.b.GroupPolicy(c.req.Shard); p.FIFO || p.MaxInFlight > 0 {
		return // the messages may go to a blocked group, so a receive that is logged for them might find nothing
	}
	c.expected = call.Undelayed()
	if c.expected > 0 {
		s := m.views.shard(c.req.Shard)
		s.sends += int64(c.expected)
		m.polls.wake(s)
	}
}

// inward returns the request's call with its receipt handles in the broker's internal form. The result is valid until the next call
// of inward. The request is not modified, because it may be submitted again.
func (m *Machine) inward(req api.Request) api.Call {
	m.handles = m.handles[:0]
	for _, h := range *api.HandlesIn(req.Call) {
		m.handles = append(m.handles, h.Inward(req.Shard.Queue()))
	}
	if call, ok := req.Call.(*api.Delete); ok {
		m.deletes = *call
		m.deletes.Handles = m.handles
		return &m.deletes
	}
	return req.WithHandles(m.handles).Call
}

// toLogCommand returns the command to log for a call, or a refusal. later means that nothing is logged now: the call waits for
// references or a fold, or it is a fold that has become obsolete.
func (m *Machine) toLogCommand(c *Call, s *shard) (logged api.Call, refusal *api.Error, later bool) {
	switch call := c.req.Call.(type) {
	case *api.Receive:
		if a, _, ok := m.b.Attributes(s.id); ok && a.VisibilityTimeout == 0 && (call.Lock == 0 || call.NoLock) && !call.AllowNoLock {
			call = new(*call)
			call.Lock, call.NoLock = api.MinLock, false
		}
		if m.b.GroupPolicy(s.id).FIFO {
			call = new(*call)
			call.OrderedDeadLetters = true
		}
		if m.needsReturnedFirst(s.id) {
			call = new(*call)
			call.ReturnedFirst = true
		}
		if fairness := m.b.Fairness(s.id); fairness != 0 && m.sharedLevel() >= api.FeatureFairness {
			call = new(*call)
			call.Schedule.Fairness = fairness
		}
		return call, nil, false
	case *api.Publish:
		if call.FIFO {
			call = m.withSequenceNumbers(s.id, call)
		}
		return call, nil, false
	case *api.OpenShard:
		call = new(*call)
		call.SkipTransfers = m.usedTransfers(call)
		call.Replay, later = m.locateReplay(c, call.Subscriber, call.Replay)
		return call, nil, later
	case *api.Replay:
		call = new(*call)
		call.Start, later = m.locateReplay(c, m.b.Subscriber(s.id), call.Start)
		return call, nil, later
	case *api.ChangeFailed:
		if call.Action != api.EvictFailed {
			return call, nil, false
		}
	case *api.Decide:
		remember := m.sharedLevel() >= api.FeatureTransactionOutcomes
		return &api.Decide{Decisions: call.Decisions, Remember: remember}, nil, false
	case *api.Send, *api.Prepare, *api.OpenSession, *api.DropShard, *api.Transfer,
		*api.Discard, *api.ChangeDelay, *api.ReplayPage, *api.RaiseLevel, *api.Handover, *command.SetClock:
		return call, nil, false
	case *api.Clear:
		return &api.Clear{KeepLeaving: true}, nil, false
	case *api.ChangeMessage:
		call = new(*call)
		call.NoExpiry = call.Change == api.ChangeDeadLetter && m.b.GroupPolicy(s.id).FIFO
		return call, nil, false
	case *api.Forget:
		return m.keepingFailed(&c.req, call), nil, false
	case *api.Delete:
		return m.keepingFailed(&c.req, m.inward(c.req)), nil, false
	case *api.Release:
		return m.inward(c.req), nil, false
	case *api.ChangeVisibility:
		change := m.inward(c.req).(*api.ChangeVisibility)
		if a, _, _ := m.b.Attributes(s.id); a.DeadLetter.Queue == 0 {
			change.DeadLetter = false
		}
		_, change.UntilRetry = c.req.By.PushResult()
		change.Pin = len(change.Receipts) > 0
		return change, nil, false
	case *api.DeadLetterNow:
		up := m.inward(c.req).(*api.DeadLetterNow)
		up.Reason = api.TruncateReason(up.Reason)
		up.InOrder = m.b.GroupPolicy(s.id).FIFO
		return up, nil, false
	case *api.Queries:
		return &command.RecordQueries{IDs: c.ids}, nil, false
	case *api.SetShard:
		m.warnOfDeferredPurge(s.id, call)
		s.marksAt = 0
		return call, nil, false
	case *api.Move:
		if m.movable(call) {
			return call, nil, false
		}
	case *api.Spread:
		if spreadable(call) {
			return call, nil, false
		}
	case *api.Job:
		logged, refusal = m.jobCall(s.id, call)
		return logged, refusal, false
	case *command.Fold:
		if f := m.folds.byShard[s.id]; f != nil {
			f.inFlight = true
			return call, nil, false
		}
		return nil, nil, true
	case *api.Rewind:
		return m.rewind(c, call, s)
	case *api.Status, *command.Expire:
		if s.round.isStep(c) {
			return m.expiry.stepCommand(s), nil, false
		}
		expire, next, complete := m.expiry.computeMarks(s)
		s.marksAt = next
		if _, asked := call.(*api.Status); asked && s.expiresInSteps {
			m.expiry.awaitStep(s, c)
			return nil, nil, true
		}
		if _, asked := call.(*api.Status); asked && !complete && m.mayWaitForRefs(c) {
			s.awaitRefs(c)
			return nil, nil, true
		}
		return &expire, nil, false
	}
	return nil, api.ErrParameters, false
}

// sharedLevel returns the highest level whose operations this set and the mirrors of its shards can apply.
func (rs *replicaState) sharedLevel() api.SharedLevel {
	if rs.cfg.SharedLevel == nil {
		return api.SharedLevel(rs.b.Level())
	}
	return min(api.SharedLevel(rs.b.Level()), rs.cfg.SharedLevel())
}

// movable reports whether a Move is well formed: all its messages are stored on this set, and each has a size.
func (m *Machine) movable(call *api.Move) bool {
	onOtherSet := func(id api.MsgID) bool { return id.Set() != m.cfg.Set }
	return len(call.IDs) == len(call.Sizes) && !slices.ContainsFunc(call.IDs, onOtherSet)
}

// spreadable reports whether a Spread is well formed: its shares refer only to messages that it carries.
func spreadable(call *api.Spread) bool {
	n := len(call.Bodies)
	beyond := func(place uint16) bool { return int(place) >= n }
	return len(call.IDs) == n && n <= api.MaxSlots &&
		!slices.ContainsFunc(call.Shares, func(s api.Share) bool { return slices.ContainsFunc(s.Indexes, beyond) })
}

// status answers a request for a shard's counters. It normally uses a linearizable read. It goes through the log if watermarks are
// due, because the state then still counts expired messages.
func (m *Machine) status(c *Call) {
	if s := m.views.byID[c.req.Shard]; s == nil || s.marksAt <= m.now {
		m.enqueue(c)
		return
	}
	m.cfg.Read(c.unlessFailed(func() { m.answerStatus(c) }))
}

// answerStatus answers with the counters, once the send time of the oldest message is in memory.
func (m *Machine) answerStatus(c *Call) {
	l := m.refs.lookup()
	st, refusal := m.counters(c.req.Shard, &l)
	if s := m.views.byID[c.req.Shard]; s != nil && len(l.misses) > 0 && m.mayWaitForRefs(c) {
		c.awaitsReply = true
		m.await(c, s, l)
		return
	}
	c.finish(&Result{Reply: api.Reply{Err: refusal, Status: st, Payload: m.statusPayload(c.req.Shard)}}, nil)
}

func (m *Machine) counters(id api.ShardID, l *lookup) (api.ShardStatus, *api.Error) {
	st, ok := m.b.Status(id, m.now)
	if !ok || !m.b.Serves(id) {
		return api.ShardStatus{}, m.b.WhyNotServed(id)
	}
	shown := m.displayClockOf(id)
	st.MinMsgTime, st.Now = at(shown.At(m.minMsgTime(id, l))), at(shown.At(m.timeOf(id)))
	return st, nil
}

// transferList answers the dispatcher's request for the messages that wait to be transferred to another queue, such as the dead-letter
// queue.
func (m *Machine) transferList(c *Call, limit int) {
	a, _, ok := m.b.Attributes(c.req.Shard)
	if !ok {
		c.refuse(api.ErrQueueNotExist)
		return
	}
	outbox, overdue := m.isOutbox(c.req.Shard), 0
	if outbox {
		limit = min(limit, m.outboxListLimit(c.req.Shard))
	} else if m.cfg.MaxRate > 0 { // sends wait behind a transfer at the throttle of its target, for about 10 ms
		limit = min(limit, max(m.cfg.MaxRate/100, minReplyMessages))
	}
	number, dead := m.b.TransferHead(c.req.Shard, limit)
	if outbox {
		dead, overdue = m.outboxHead(c.req.Shard, a.DeadLetter, dead)
	}
	to, moved := m.b.TransferTarget(c.req.Shard)
	r := &Result{shard: c.req.Shard, purpose: forTransfer, displayClock: m.displayClockOf(c.req.Shard)}
	r.Reply = api.Reply{Destination: to, FirstTransfer: number, CompleteBelow: number}
	if m.b.TransferCount(r.shard) == int64(len(dead)) {
		r.Reply.Upto = api.NewMsgID(m.cfg.Set, m.b.Index(), api.MaxSlots-1)
	}
	r.published = m.b.Subscriber(r.shard) != nil
	r.positions, r.Reply.Messages = make([]command.LaneSeq, len(dead)), make([]api.Message, len(dead))
	for i := range dead {
		r.positions[i], r.Reply.Messages[i].DequeueCount = dead[i].LaneSeq, dead[i].Count
	}
	r.Reply.Overdue = overdue
	if moved || !outbox || r.Reply.Overdue > 0 { // the other messages of an outbox are ordinary deliveries, not dead letters
		r.Reply.Payload = api.Payload(m.deadLetterReasons(r.shard, moved, a.DeadLetter, dead))
	} else if len(dead) > 0 && dead[0].Lane != 0 { // the group lanes of an outbox have only copies from the history
		r.Reply.Payload = api.Payload(api.TransferListInfo{Replayed: true})
	}
	c.finish(r, nil)
}

// The outboxes of a topic are listed at the same time, and one entry may place all their messages. To bound that memory
// and work, the subscriptions share topicListLimit messages equally, but each may list minOutboxList.
const topicListLimit, minOutboxList = 8192, 64

// outboxListLimit returns the maximum number of messages in one listing of an outbox.
func (m *Machine) outboxListLimit(id api.ShardID) int {
	if m.cfg.MaxRate > 0 { // a batch passes the throttle of its destination as a whole, and sends wait behind it
		return minOutboxList
	}
	subscriptions := max(m.b.CountSubscriptions(m.b.Subscriber(id).Topic), 1)
	return max(topicListLimit/subscriptions, minOutboxList)
}

// deadLetterReasons describes why the listed messages leave the shard.
func (m *Machine) deadLetterReasons(id api.ShardID, moved bool, policy api.DeadLetterPolicy, dead []broker.InTransit) api.TransferListInfo {
	if moved {
		return api.TransferListInfo{Moved: true, FIFO: m.b.GroupPolicy(id).FIFO}
	}
	list := api.TransferListInfo{Policy: policy, Now: at(m.displayClockOf(id).At(m.timeOf(id))), PushErrors: m.pushes.errorsOf(id, dead)}
	if m.b.Subscriber(id) == nil {
		list.PushErrors = m.handlerErrors.errorsOf(id, dead)
	}
	list.FIFO = m.b.GroupPolicy(id).FIFO
	for i := range dead {
		if dead[i].GivenUp {
			if list.ConsumerReasons == nil {
				list.ConsumerReasons = make(map[int]string)
			}
			list.ConsumerReasons[i] = dead[i].Why
		}
	}
	return list
}
