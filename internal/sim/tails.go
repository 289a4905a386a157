package sim

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/sim/check"
)

// A forced failover undoes the old site's tail: the changes that the old site made after the fork point. Every reply is stamped with
// the replication position of its placement unit, so at the end it is known exactly which replies belong to a tail. These are
// removed from the history, and the checker verifies the rest as if there had been one site.

// replyStamp locates a reply in the history of its placement unit.
type replyStamp struct {
	unit          *unitHistory
	site          *site
	position      api.ReplicationPosition // after the reply's operation
	at            time.Duration           // when the operation was applied
	synchronous   bool                    // the change was guaranteed to be at both sites
	promotedSince bool                    // the unit has entered a new failover epoch at this site while the reply was held
	kind          api.Kind

	linkDown bool
	unlinked bool // its site had ended the link

	shard       api.ShardID
	transferred []api.MsgID // messages that the operation transfers between queues
	firstNumber uint64      // the transfer number of transferred[0], if the reply is a transfer list
	op          *check.Op   // nil if no client has received the reply
}

// observeReply stamps a leader's reply, and checks that the leader's site may give it.
func (p *sitePair) observeReply(a *attempt, r *api.Reply) {
	if p == nil || r.Err != nil && r.Err != api.ErrNoMatch && !r.Err.Is(api.ErrNotDelayed) { // the checker judges these two refusals
		return
	}
	switch c := a.req.Call.(type) {
	case *api.Spread:
		for i, share := range c.Shares {
			if r.Errors[i] == nil {
				p.stampArrival(a, share.Shard, share.From, c.IDs)
			}
		}
	case *api.Transfer:
		p.stampArrival(a, a.req.Shard, c.From, c.IDs)
	case *api.Move:
		p.stampArrival(a, a.req.Shard, c.From, c.IDs)
	case *api.SetShard:
		if c.Attributes.Paused { // the reply does not wait for the mirror; the metadata takes the setting to a promoted site later
			a.stamp = p.stampReply(a, a.req.Shard, false)
		}
	default:
		if kind := c.Kind(); kind.ForClients() || kind == api.KindChangeMessage || kind == api.KindTransferList {
			a.stamp = p.stampReply(a, a.req.Shard, acknowledges(kind, r))
		}
	}
}

// acknowledges reports whether a reply says that a change was applied. The reply to a poll that got nothing does not.
func acknowledges(kind api.Kind, r *api.Reply) bool {
	return kind.Logged() && kind != api.KindJob && r.Err == nil && (!kind.Waits() || len(r.Messages)+len(r.Queries) > 0)
}

// consumes reports whether a client's call need not wait for a full mirror.
func consumes(call api.Call) bool {
	switch call := call.(type) {
	case *api.Receive, *api.Release, *api.Delete, *api.Clear:
		return true
	case *api.ChangeVisibility:
		return !call.DeadLetter
	case *api.ChangeFailed:
		return call.Action != api.RedriveFailed
	}
	return false
}

// recordFullMirrors updates fullMirrors from the answer to a replication request.
func (p *replica) recordFullMirrors(request, answer []byte) {
	acks, _ := command.ReadAcks(answer) // the engine judges a malformed answer
	isFull := func(ack command.Ack) bool { return ack.State == command.AckFull }
	if len(p.fullMirrors) == 0 && !slices.ContainsFunc(acks, isFull) {
		return
	}
	if p.fullMirrors == nil {
		p.fullMirrors = map[api.ShardID]api.ReplicationPosition{}
	}
	batches, _ := command.ReadReplicationRequest(request)
	for i, ack := range acks {
		unit := batches[i].Unit
		if wanted, wasFull := p.fullMirrors[unit]; isFull(ack) || (wasFull && ack.Position.Before(wanted)) {
			p.fullMirrors[unit] = p.m.Broker().MirrorStatus(unit).Position
		} else {
			delete(p.fullMirrors, unit)
		}
	}
}

// recordTransferred records the messages of a dead-letter list, once their bodies are read.
func (st *replyStamp) recordTransferred(r *api.Reply) {
	if st != nil && st.kind == api.KindTransferList {
		st.firstNumber = r.FirstTransfer
		for i := range r.Messages {
			st.transferred = append(st.transferred, r.Messages[i].ID)
		}
	}
}

// stampArrival stamps the arrival of messages from another placement unit, which will then forget them. If that source has been
// in sync since they arrived, the messages must be at both sites.
func (p *sitePair) stampArrival(a *attempt, shard, from api.ShardID, ids []api.MsgID) {
	st := p.stampReply(a, shard, true)
	if st == nil || st.site.restored != nil {
		return
	}
	st.transferred = ids
	if source := p.unitOf(from); source != nil && source.active() != nil && !p.standalone(st.site) {
		side := source.sides[source.active()]
		waits := side.Mode == api.SiteWait && !source.q.leftWaitPolicy
		linked := st.site.metadata.table().Sites().Linked() // side keeps the status from before an unlink
		neverDegraded := linked && side.Mode == api.SiteDegrade && source.degradedAt < st.at && source.active() == st.site
		st.synchronous = st.synchronous || (waits || neverDegraded) && !side.Degraded && a.node.modeOf(from) == side.Mode
	}
	if st.position.Number > 0 { // otherwise the unit has no mirror yet
		p.checkAtBothSites(st)
	}
}

// checkAtBothSites checks that the mirror has an acknowledged change, if that was guaranteed or if the mirror believes that the
// active site waits for it.
func (p *sitePair) checkAtBothSites(st *replyStamp) {
	mirror := st.unit.sides[st.site.other]
	believes := mirror.Role == api.MirrorStandby && mirror.Mode == api.SiteWait && !mirror.Degraded && mirror.Position.FailoverEpoch == st.position.FailoverEpoch && !p.standaloneDeclared && !st.promotedSince
	if (st.synchronous || believes) && mirror.Position.Before(st.position) {
		o := p.operations
		if o != nil && (p.w.exempt(st.site.other.restored != nil, "a synchronous mirror is behind at a restored site") ||
			p.w.exempt(len(o.ledger.deletions[st.unit.q]) > 0, "the synchronous mirror of a deleted queue is behind")) {
			return
		}
		p.w.violation("synchronous", "site %d confirms a %s for %s at %+v, and the mirror is %s", st.site.id, st.kind, st.unit.q.name, st.position, api.Payload(mirror))
	}
}

func (p *sitePair) unitOf(shard api.ShardID) *unitHistory {
	if t := p.w.topicOf[shard]; t != nil {
		return p.historyOf(t.asQueue)
	}
	for _, q := range p.units {
		if q.shard == shard {
			return p.historyOf(q)
		}
	}
	return nil
}

// stampReply stamps a reply of a shard, and checks that no two sites acknowledge for its placement unit. It returns nil if the shard
// belongs to no mirrored unit.
func (p *sitePair) stampReply(a *attempt, shard api.ShardID, acked bool) *replyStamp {
	l := p.unitOf(shard)
	if l == nil {
		return nil
	}
	w, s := p.w, a.node.site
	now := a.machine.Broker().MirrorStatus(l.q.shard)
	st := &replyStamp{unit: l, site: s, shard: shard, position: now.Position, at: w.now, kind: a.req.Call.Kind(), linkDown: !p.wan.up(s)}
	st.unlinked = now.Role == api.MirrorNone && p.linked && !s.metadata.table().Sites().Linked()
	if acked && p.operations != nil {
		p.operations.checkOneActive(st)
	}
	if s.restored != nil {
		if acked {
			p.checkRestoredServes(st)
		}
		return st
	}
	if i := slices.IndexFunc(a.held, func(held *replyStamp) bool { return held.unit == l }); i >= 0 {
		st.position, st.at = a.held[i].position, a.held[i].at
	}
	st.promotedSince = now.Position.FailoverEpoch != st.position.FailoverEpoch
	st.synchronous = now.Role != api.MirrorNone && now.Mode != api.SiteAsync && !now.Degraded && now.InSyncSince <= st.position.Number && st.kind.Logged()
	p.stamps = append(p.stamps, st)
	_, full := a.machine.p.fullMirrors[l.q.shard]
	if acked && full && consumes(a.req.Call) && l.sides[s.other].Position.Before(st.position) {
		w.exempt(st.synchronous, "a consumer may not have waited for a full mirror")
		st.synchronous = false
	} else if acked {
		p.checkAtBothSites(st)
	}
	if order := l.rivalPromotion(s, st.position.FailoverEpoch); acked && order != 0 && now.Role != api.MirrorNone && !p.mayOverlap(&now, order) &&
		!w.exempt(s.other.lost && p.standalone(s), "a standalone site serves a unit that a lost site had promoted") {
		w.violation("two active sites", "node %d answers a %s for %s at %+v, which site %d has promoted in failover epoch %#x", a.node.id, st.kind, l.q.name, st.position, s.other.id, order)
	}
	return st
}

// stampHeldReplies records the replication positions for replies that have begun to wait for a mirror, before later entries advance
// their placement units.
func (p *sitePair) stampHeldReplies(r *replica) {
	if p == nil {
		return
	}
	for _, a := range r.node.attempts {
		if a.done || a.machine != r.m || a.held != nil || a.engine == nil || !a.engine.Held() {
			continue
		}
		p.w.oracle.checkNotLate(a)
		shards := []api.ShardID{a.req.Shard}
		if spread, ok := a.req.Call.(*api.Spread); ok {
			for _, share := range spread.Shares {
				shards = append(shards, share.Shard)
			}
		}
		for _, shard := range shards {
			if l := p.unitOf(shard); l != nil {
				a.held = append(a.held, &replyStamp{unit: l, position: r.m.Broker().MirrorStatus(l.q.shard).Position, at: p.w.now})
			}
		}
	}
}

// undone reports whether the reply belongs to a tail that a forced failover has undone.
func (st *replyStamp) undone() bool {
	s := st.unit.active()
	return s != nil && st.unit.undone(st, st.unit.sides[s].Position.FailoverEpoch)
}

// precedesLink reports whether the operation was applied before its placement unit was mirrored. A stamp has the position after the
// whole log entry, so an operation that precedes the link in the same entry has the link's number, 1. Every change after the link has
// a higher number, even in that entry.
func (st *replyStamp) precedesLink() bool {
	return st.position.Number == 0 || st.position.FailoverEpoch == 0 && st.position.Number == 1
}

// removeTails checks the reconciliation reports, and removes the operations of all tails from the history. Undoing a synchronous
// change is a violation.
func (p *sitePair) removeTails() {
	h := &p.w.history
	p.checkHandlesUnique()
	h.Uncertain = map[api.MsgID]bool{}
	tails := slices.DeleteFunc(slices.Clone(p.stamps), func(st *replyStamp) bool { return !st.undone() })
	for _, st := range p.stamps {
		for _, id := range st.transferred {
			h.Uncertain[id] = h.Uncertain[id] || st.undone()
		}
	}
	p.markRenumberedUncertain()
	if p.w.cfg.Mode == Safety {
		p.checkReports()
	}
	gone := map[handleKey]api.MsgID{}
	for _, st := range tails {
		l := st.unit
		p.w.stats.hit("replies undone")
		if st.synchronous && p.changedState(st) &&
			!p.w.exempt(l.lostEntirely(), "a synchronous change was undone after both sites had lost the unit") {
			p.w.violation("synchronous", "site %d confirmed a %s for %s at %+v, %v, and the other site has taken over without it", st.site.id, st.kind, l.q.name, st.position, st.at)
		}
		if st.op != nil {
			undoOp(st.op, gone)
			if st.op.Kind == check.Delete && p.repeated[st.op] { // an earlier attempt may be on the surviving branch
				st.op.Outcome, st.op.Return = check.Info, check.Never
			}
		}
	}
	h.Ops = slices.DeleteFunc(h.Ops, func(op *check.Op) bool {
		return op.Kind == check.Deliver && gone[handleKey{op.Queue, op.Handles[0]}] != 0
	})
	excuseUndoneReceipts(h, gone)
	for _, t := range p.w.topics {
		p.markSubscriptionsUnknown(t)
		p.recordFailovers(t, tails)
	}
}

// recordFailovers adds the forced failovers of a topic to the history.
func (p *sitePair) recordFailovers(t *topic, tails []*replyStamp) {
	l := p.historyOf(t.asQueue)
	for epoch, f := range l.forks {
		failover := check.Failover{Topic: t.asQueue.name, From: f.at, To: f.at}
		for _, st := range tails {
			if st.unit == l && st.site != f.site && st.position.FailoverEpoch < epoch {
				failover.To = max(failover.To, st.at)
			}
		}
		p.w.history.Failovers = append(p.w.history.Failovers, failover)
	}
}

// markRenumberedUncertain marks the dead letters that a shard has listed before and after a forced failover, with different transfer
// numbers. They may have arrived twice.
func (p *sitePair) markRenumberedUncertain() {
	type deadLetter struct {
		shard api.ShardID
		id    api.MsgID
	}
	type listing struct {
		epoch  api.SwitchID
		number uint64
	}
	first := map[deadLetter]listing{}
	for _, st := range p.stamps {
		if st.kind != api.KindTransferList {
			continue
		}
		for i, id := range st.transferred {
			key, now := deadLetter{st.shard, id}, listing{st.position.FailoverEpoch, st.firstNumber + uint64(i)}
			if was, found := first[key]; !found {
				first[key] = now
			} else if was.epoch != now.epoch && was.number != now.number {
				p.w.history.Uncertain[id] = true
			}
		}
	}
}

// changedState reports whether an undone reply acknowledged a change of state.
func (p *sitePair) changedState(st *replyStamp) bool {
	op := st.op
	switch {
	case len(st.transferred) > 0:
		return true
	case op == nil:
		return false
	case op.Kind == check.ChangeMessage:
		return op.Change != api.ChangeRelease // releasing a ready message changes nothing
	case op.Kind == check.ChangeDelay:
		return op.Outcome == check.OK
	}
	return len(op.IDs)+len(op.Messages) > 0 || slices.Contains(op.Done, true) || op.Kind == check.Clear || op.Kind == check.Rewind
}

// lostEntirely reports whether a site has promoted the unit while it was uninitialized there, and a demoted site had dropped its
// whole state of the unit.
func (l *unitHistory) lostEntirely() bool {
	for _, f := range l.forks {
		if f.uninitialized && l.reseeded {
			return true
		}
	}
	return false
}

type handleKey struct {
	queue  string
	handle api.Handle
}

// undoOp marks an operation as failed. A send gets an unknown outcome instead, because its messages may have been transferred to
// another queue, or may be sent again in their session.
func undoOp(op *check.Op, gone map[handleKey]api.MsgID) {
	for _, m := range op.Messages {
		gone[handleKey{op.Queue, m.Handle}] = m.ID
	}
	op.Outcome, op.Refused, op.IDs, op.Orders, op.Messages, op.Done = check.Fail, "", nil, nil, nil, nil
	if op.Kind == check.Send || op.Kind == check.Prepare || op.Kind == check.Publish {
		op.Outcome, op.Return = check.Info, check.Never
	}
}

// excuseUndoneReceipts marks a message as uncertain if the promoted site may have accepted the receipt of an undone delivery. A receipt
// names the message, so it works at a site that has never issued its handle.
func excuseUndoneReceipts(h *check.History, gone map[handleKey]api.MsgID) {
	for _, op := range h.Ops {
		for i, handle := range op.Handles {
			id := gone[handleKey{op.Queue, handle}]
			switch {
			case id == 0 || !op.ByReceipt:
			case op.Outcome == check.Info:
				h.Uncertain[id] = true
			case op.Outcome == check.OK && op.Done[i]:
				h.Uncertain[id], op.Done[i] = true, false
			}
		}
	}
}

// markSubscriptionsUnknown gives some operations of a promoted topic an unknown outcome. An unsubscribe may have been in the topic's
// tail. A topic that was promoted while uninitialized gets its subscriptions one by one, so a publish may have missed some.
func (p *sitePair) markSubscriptionsUnknown(t *topic) {
	for _, f := range p.historyOf(t.asQueue).forks {
		for _, op := range p.w.history.Ops {
			if op.Queue == t.asQueue.name && (op.Kind == check.Unsubscribe || op.Kind == check.Publish && f.uninitialized) {
				p.w.exempt(op.Outcome != check.Info, "a forced failover has left a publish or unsubscribe uncertain")
				op.Outcome, op.Return = check.Info, check.Never
			}
		}
	}
}

// checkHandlesUnique checks that no receipt handle was issued on two branches of the history.
func (p *sitePair) checkHandlesUnique() {
	given := map[handleKey]*check.Op{}
	for _, op := range p.w.history.Ops {
		for _, m := range op.Messages {
			key := handleKey{op.Queue, m.Handle}
			if other := given[key]; other != nil && op.Kind == check.Receive {
				p.w.violation("handle twice", "%s: receives %d and %d both got handle %d", op.Queue, other.ID, op.ID, m.Handle)
				return
			}
			if op.Kind == check.Receive {
				given[key] = op
			}
		}
	}
}
