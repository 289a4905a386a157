package sim

import (
	"context"
	"errors"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/route/layout"
	"github.com/opencmq/cmq/internal/sim/check"
	"github.com/opencmq/cmq/internal/site/failover"
	"github.com/opencmq/cmq/internal/site/reconcile"
)

// Package reconcile writes the reconciliation report after a forced failover, and siteTask implements its interface reconcile.Sites.
// At the end of a run the reports are checked against the replies that the clients got.

// hasUnreported reports whether the site has a demoted placement unit whose report has not been written yet. It asks the leaders of the
// sets, as package reports does, and so includes the units that the workload does not track or knows by another name.
func (s *site) hasUnreported() bool {
	return slices.ContainsFunc(s.nodes, func(n *node) bool {
		return n.serves() && slices.ContainsFunc(n.replicas, func(r *replica) bool { return r.m.ReplicationProgress().Unreported > 0 })
	})
}

// reportDemoted writes the reconciliation report for all such placement units of the site.
func (c *siteTask) reportDemoted(ctx context.Context) {
	var demoted []api.MirrorStatus
	for _, set := range c.site.setIDs() {
		at := func(ctx context.Context, req api.Request) (*api.Reply, error) { return c.do(ctx, set, req) }
		list, _ := reconcile.Unreported(ctx, at)
		demoted = append(demoted, list...)
	}
	if ctx.Err() != nil || len(demoted) == 0 {
		return
	}
	c.site.other.maybeNearlyFill()
	waitlist := c.node.waitlist
	waitlist.BeginRound(ctx, c, demoted, c.w.now)
	for _, status := range demoted {
		if c.w.knobs.releasesForks {
			c.releaseForkMessages(ctx, status.PlacementUnit)
		}
		switch err := waitlist.Report(ctx, c, status, c.w.now); {
		case ctx.Err() != nil:
			return
		case errors.Is(err, api.ErrDiskFull):
			c.w.stats.hit("reports that wait for room")
		case err != nil:
			c.w.trace.logf(c.w.now, "node %d fails to list %d: %v", c.node.id, status.PlacementUnit, err)
			c.w.stats.hit("lists begun again")
			return
		default:
			c.w.settleSoon(c.site.other)
		}
	}
}

// releaseForkMessages logs the step of a full set at the other site. A simulated unit is too small for its leader to
// do that.
func (c *siteTask) releaseForkMessages(ctx context.Context, unit api.ShardID) {
	step := func(call *api.MirrorControl) *api.MirrorStatus {
		return api.MirrorStatusIn(c.There(ctx, api.Request{Shard: unit, Call: call}))
	}
	status := step(&api.MirrorControl{Step: api.MirrorGetStatus})
	if status == nil || status.ForkPoint == nil {
		return
	}
	if step(&api.MirrorControl{Step: api.MirrorReleaseForkMessages, Position: *status.ForkPoint}) != nil {
		c.w.stats.hit("releases of the messages of a fork point")
	}
}

func (c *siteTask) do(ctx context.Context, set api.SetID, req api.Request) (*api.Reply, error) {
	steps := []failover.Step{{Set: set, Request: req}}
	c.DoAll(ctx, steps)
	if transfer, ok := req.Call.(*api.Transfer); ok && len(transfer.Remember) > 0 {
		c.w.stats.hit("restores that remember deduplication ids")
	}
	if transfer, ok := req.Call.(*api.Transfer); ok && errors.Is(steps[0].Err, api.ErrUnknownOutcome) && c.w.operations() != nil {
		c.w.operations().ledger.recordUnansweredRestore(c.w.pair.unitOf(req.Shard), transfer.IDs)
	}
	return steps[0].Reply, steps[0].Err
}

// Here implements reconcile.Sites.
func (c *siteTask) Here(ctx context.Context, req api.Request) (*api.Reply, error) {
	shard, q := layout.Find(c.node.knownTable(), req.Shard)
	if q == nil {
		return &api.Reply{Err: api.ErrQueueNotExist}, nil
	}
	return c.do(ctx, shard.Set, req)
}

// There implements reconcile.Sites.
func (c *siteTask) There(ctx context.Context, req api.Request) (*api.Reply, error) {
	return overLink(ctx, c, func(ctx context.Context, peer *siteTask) (*api.Reply, error) { return peer.Here(ctx, req) })
}

// Describe implements reconcile.Sites.
func (c *siteTask) Describe(shard api.ShardID) reconcile.Resource {
	if c.w.knobs.operations && c.node.knownTable().QueueByID(shard.Queue()) == nil {
		return reconcile.Resource{}
	}
	place := reconcile.Resource{Account: owner, FirstBlock: c.site.firstBlock, Destinations: []api.ShardID{shard}}
	if table := c.node.knownTable(); c.w.knobs.operations {
		place.Dedup = table.QueueByID(shard.Queue()).Attributes.Dedup
	}
	return place
}

// readReports starts to fetch the report entries of both sites, after the faults have ended. It returns true once it has them all.
func (p *sitePair) readReports() bool {
	if p == nil || p.operations != nil {
		return true
	}
	done := true
	for _, s := range p.w.sites {
		if _, read := p.reportEntries[s]; !read && !s.lost && p.hasFailovers {
			done = false
			p.operate(s, func(ctx context.Context, c *siteTask) error { return c.readReportEntries(ctx) })
		}
	}
	return done
}

func (c *siteTask) readReportEntries(ctx context.Context) error {
	var all []*reconcile.Entry
	for from := new(api.Position); from != nil; {
		entries, next, err := reconcile.Read(ctx, c, api.ReportLedger, *from, false)
		if err != nil {
			return err
		}
		all, from = append(all, entries...), next
	}
	c.w.pair.reportEntries[c.site] = all
	return nil
}

// messageRef identifies a message in a shard.
type messageRef struct {
	shard api.ShardID
	id    api.MsgID
}

// clientView summarizes the replies that clients got, in the tails that forced failovers undid and in the surviving history.
type clientView struct {
	early     map[*check.Op]bool       // stored before the link, when changes had no numbers yet, or before the failover epoch of its reply
	kept      map[messageRef]bool      // sent in the surviving history
	sent      map[messageRef]*check.Op // in a tail, like the next three fields
	received  map[messageRef]*check.Op
	deleted   map[messageRef]*check.Op
	decided   map[messageRef]*check.Op
	rewound   map[api.ShardID]bool // the shard may have been rewound, so its state need not reflect the operations
	released  map[api.ShardID]bool
	mayDelete map[messageRef]bool // a client tried to delete it, in a tail or without getting a reply
}

func (p *sitePair) clientView() *clientView {
	t := &clientView{
		kept: map[messageRef]bool{}, sent: map[messageRef]*check.Op{}, received: map[messageRef]*check.Op{}, deleted: map[messageRef]*check.Op{}, decided: map[messageRef]*check.Op{},
		early: map[*check.Op]bool{}, rewound: map[api.ShardID]bool{}, released: map[api.ShardID]bool{}, mayDelete: map[messageRef]bool{},
	}
	undone, ids := map[*check.Op]bool{}, map[handleKey]api.MsgID{}
	for _, st := range p.stamps {
		undone[st.op], t.early[st.op] = st.undone(), st.precedesLink()
		// its session had already stored it on another branch of the history
		if st.op != nil && len(st.op.IDs) > 0 && st.op.IDs[0].Set().Site() != st.site.id {
			t.early[st.op] = true
		}
	}
	for _, op := range p.w.history.Ops {
		for _, m := range op.Messages {
			ids[handleKey{op.Queue, m.Handle}] = m.ID
		}
	}
	for _, op := range p.w.history.Ops {
		if q := p.w.queueNamed(op.Queue); q != nil && op.Outcome != check.Fail && op.Kind != check.Deliver {
			t.add(op, q.shard, undone[op], p.repeated[op], ids)
		}
	}
	return t
}

func (t *clientView) add(op *check.Op, shard api.ShardID, undone, repeated bool, ids map[handleKey]api.MsgID) {
	doubtful := undone || repeated || op.Outcome == check.Info
	for i, id := range op.IDs {
		if !undone {
			t.kept[messageRef{shard, id}] = true
		} else if op.Kind != check.Resend && !mayBeDuplicate(op, i) {
			t.sent[messageRef{shard, id}] = op
		}
	}
	for i, h := range op.Handles {
		if m := (messageRef{shard, ids[handleKey{op.Queue, h}]}); op.Kind == check.Delete && doubtful {
			t.mayDelete[m] = true
			if undone && op.Done[i] && op.GivesUp {
				t.received[m] = op // it stays, as a failed message, and is reported as delivered
			} else if undone && op.Done[i] {
				t.deleted[m] = op
			}
		}
	}
	if (op.Cancel || op.Change == api.ChangeDelete) && doubtful {
		t.mayDelete[messageRef{shard, op.Target}] = true
	}
	for i, d := range op.Decisions {
		if undone && op.Done[i] {
			t.decided[messageRef{shard, d.ID}] = op
		}
	}
	for _, m := range op.Messages {
		if undone && op.Kind == check.Receive {
			t.received[messageRef{shard, m.ID}] = op
		}
	}
	t.rewound[shard] = t.rewound[shard] || doubtful && op.Kind == check.Rewind
	t.released[shard] = t.released[shard] || doubtful && op.Kind == check.Release
}

// checkReports checks that the reports have an entry of the right kind for everything that was acknowledged in a tail, and no false
// entry.
func (p *sitePair) checkReports() {
	t, kinds, counted := p.clientView(), map[messageRef][]api.DiscrepancyKind{}, map[api.ShardID]bool{}
	lacksIDs := map[api.ShardID]bool{}
	for _, s := range p.w.sites {
		for _, l := range p.reportEntries[s] {
			m := messageRef{l.Shard, l.ID}
			kinds[m], counted[l.Shard] = append(kinds[m], l.Kind), counted[l.Shard] || (l.ID == 0 && !l.LacksID())
			lacksIDs[l.Shard] = lacksIDs[l.Shard] || l.LacksID()
			p.w.stats.hit("lines, " + string(l.Kind))
			p.checkReportEntry(t, l)
		}
	}
	lost := slices.ContainsFunc(p.w.sites, func(s *site) bool { return s.lost })
	if p.w.exempt(lost, "a lost site has written no report") {
		return
	}
	want := func(ops map[messageRef]*check.Op, excused func(messageRef) bool, right ...api.DiscrepancyKind) {
		var first *check.Op
		var of messageRef
		for m, op := range ops {
			listed := slices.ContainsFunc(kinds[m], func(k api.DiscrepancyKind) bool { return slices.Contains(right, k) })
			inTotal := counted[m.shard] || counted[p.unitOf(m.shard).q.shard]
			switch {
			case listed:
			case p.w.exempt(inTotal, "a report has a total instead of an undone operation"):
			case p.w.exempt(lacksIDs[m.shard] && t.sent[m] == nil, "a report lacks the id of a message that both sites had"):
			case p.w.exempt(excused(m), "a transaction, rewind or release may hide an undone operation from a report"):
			case p.w.exempt(t.early[op], "an unreported operation preceded the link or its failover epoch"):
			case first == nil || op.ID < first.ID || (op == first && m.id < of.id):
				first, of = op, m
			}
		}
		if first != nil {
			p.w.violation("list", "%s: message %d of %s %d, which was undone, is listed as %v and not as one of %v", first.Queue, of.id, first.Kind, first.ID, kinds[of], right)
		}
	}
	never := func(messageRef) bool { return false }
	want(t.sent, func(m messageRef) bool {
		return t.decided[m] != nil || p.w.queueByID(m.shard.Queue()).attrs.Transaction.On && len(kinds[m]) == 0
	},
		api.OnlyAtOldSite, api.DoneAtOldSite, api.PreparedAtOldSite)
	want(t.deleted, func(m messageRef) bool { return t.rewound[m.shard] }, api.DeletedAtOldSite, api.DoneAtOldSite, api.GoneAtOldSite, api.DecidedAtOldSite)
	want(t.received, func(m messageRef) bool { return t.rewound[m.shard] || t.released[m.shard] }, api.DiscrepancyKinds()...)
	decided := map[messageRef]*check.Op{}
	for m, op := range t.decided {
		if t.kept[m] {
			decided[m] = op
		}
	}
	want(decided, never, api.DecidedAtOldSite, api.GoneAtOldSite)
}

// checkReportEntry checks that the clients' history does not contradict a report entry.
func (p *sitePair) checkReportEntry(t *clientView, l *reconcile.Entry) {
	m, why := messageRef{l.Shard, l.ID}, ""
	once := func() bool {
		return !p.w.exempt(len(p.unitOf(l.Shard).forks) != 1, "a contradicted report entry may be of another failover")
	}
	switch {
	case l.ID == 0:
	case l.Kind.StoredAfterFork() && len(l.Targets) == 0 && t.kept[m] && !p.w.queueByID(l.Shard.Queue()).attrs.Transaction.On:
		why = "it was stored before the fork point"
	case (l.Kind == api.OnlyAtOldSite || l.Kind == api.DeliveredAtOldSite) && t.deleted[m] != nil && once() &&
		!p.w.exempt(p.w.history.Uncertain[l.ID], "a contradicted report entry is of an uncertain message"):
		why = "it was deleted there"
	case l.Kind == api.DeletedAtOldSite && !t.mayDelete[m] && p.w.outbox(l.Shard) == nil:
		why = "nobody has deleted it"
	case !l.Confirmed && (t.sent[m] != nil || t.deleted[m] != nil) && once():
		why = "that was confirmed"
	}
	if why != "" && !p.w.exempt(t.rewound[l.Shard], "a contradicted report entry is of a rewound queue") &&
		!p.w.exempt(p.unitOf(l.Shard).revived, "a contradicted report entry is of a unit that both sites promoted") {
		p.w.violation("list", "shard %d: message %d is listed as %s, confirmed %t, and %s", l.Shard, l.ID, l.Kind, l.Confirmed, why)
	}
}
