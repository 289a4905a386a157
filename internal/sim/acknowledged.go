package sim

import (
	"context"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// This file checks invariant 4 of the two-site design: an acknowledged message is delivered, or is in the reconciliation report with
// its body. A message counts as delivered only when a consumer has accepted it, so a message that a consumer rejects must be
// delivered again or reach the dead-letter queue.

// messageLedger tracks the acknowledged messages of a run of the operations workload.
type messageLedger struct {
	o *operations
	w *world

	pending   []*ackedMessage // in send order; update removes the messages that are accounted for
	byID      map[api.MsgID]*ackedMessage
	accounted map[string]bool // bodies that a consumer has accepted or the operator has exported; see also recordUnansweredRestore
	deletions map[*queue][]deletion
}

// ackedMessage is a message whose send was acknowledged.
type ackedMessage struct {
	id     api.MsgID
	body   string
	sent   time.Duration // when the send was called
	stamps []*replyStamp // of its send, and of each arrival in another queue
}

// deletion records that a site has deleted a queue.
type deletion struct {
	site          *site
	failoverEpoch api.SwitchID // of the queue at that site, at the time of the deletion
	at            time.Duration
}

// deliveryLimit is the time in which the consumers must accept all remaining messages, once the cluster has settled.
const deliveryLimit = 15 * time.Second

func newMessageLedger(o *operations) *messageLedger {
	return &messageLedger{o: o, w: o.w, byID: map[api.MsgID]*ackedMessage{}, accounted: map[string]bool{}, deletions: map[*queue][]deletion{}}
}

// add records an acknowledged send. It ignores sends that a restored site acknowledged, because that site is replaced together with
// all its messages, and sends whose stamp predates the last replacement of a site.
func (l *messageLedger) add(m *ackedMessage) {
	st := m.stamps[0]
	if l.w.exempt(st.site.restored != nil, "a restored site acknowledged a message") ||
		l.w.exempt(st.unit != l.o.p.histories[st.unit.q.id], "a send overlapped with the replacement of a site") {
		return
	}
	if other := l.byID[m.id]; other != nil {
		l.w.violation("message id twice", "%.12q and %.12q both have the id %d", other.body, m.body, m.id)
	}
	l.pending, l.byID[m.id] = append(l.pending, m), m
}

// recordExport records that the operator has exported an entry of the reconciliation report.
func (l *messageLedger) recordExport(entry *api.ReportEntryWithMessage) {
	if len(entry.Body) > 0 {
		l.accounted[string(entry.Body)] = true
		l.w.stats.hit("bodies exported from a report")
	}
}

// recordUnansweredRestore records that the operator has restored messages to a queue with an unknown outcome. If they were stored, no reply
// is stamped and the request is not repeated. In a queue with shortRetention they may then expire before a consumer asks for them.
func (l *messageLedger) recordUnansweredRestore(to *unitHistory, ids []api.MsgID) {
	for _, id := range ids {
		if m := l.byID[id]; m != nil && to != nil && to.q.attrs.MsgRetention == shortRetention {
			l.w.exempt(!l.accounted[m.body], "a message that was restored with an unknown outcome may have expired")
			l.accounted[m.body] = true
		}
	}
}

func (l *messageLedger) recordDeletion(q *queue, at *site) {
	side := l.o.p.historyOf(q).sides[at]
	epoch := side.Position.FailoverEpoch
	if side.Role == api.MirrorDemoted && side.Reported { // the site has accepted the failover, although it still has its old state
		epoch = side.DemotedTo
	}
	l.deletions[q] = append(l.deletions[q], deletion{at, epoch, l.w.now})
}

// update adds the stamps of new transfers to the transferred messages. It then removes the messages that are accounted for or were
// legitimately destroyed.
func (l *messageLedger) update() {
	p := l.o.p
	for _, st := range p.stamps {
		for _, id := range st.transferred {
			if m := l.byID[id]; m != nil && st.kind != api.KindTransferList {
				m.stamps = append(m.stamps, st)
			}
		}
	}
	p.stamps = nil
	l.pending = slices.DeleteFunc(l.pending, func(m *ackedMessage) bool {
		return l.accounted[m.body] || slices.ContainsFunc(m.stamps, func(st *replyStamp) bool {
			return l.w.exempt(l.deletedWithQueue(st), "an undelivered message was deleted with its queue") ||
				l.w.exempt(l.expired(m, st), "an undelivered message may expire")
		})
	})
}

// deletedWithQueue reports whether an operator has deleted the message together with its queue. A deletion must spare the messages
// that the other site acknowledged on another branch of the history, or after the deletion while the link was down. A deletion that
// is undone later destroys only the messages that the other site never received.
func (l *messageLedger) deletedWithQueue(st *replyStamp) bool {
	return slices.ContainsFunc(l.deletions[st.unit.q], func(d deletion) bool {
		switch unaware := st.site != d.site && st.at > d.at; {
		case l.o.exists(st.unit.q):
			return st.site == d.site && st.undone()
		case unaware && st.linkDown:
			return false
		}
		return st.site == d.site || !st.unit.undone(st, d.failoverEpoch)
	})
}

// expired reports whether the retention of a message may have ended at a site that served its queue.
func (l *messageLedger) expired(m *ackedMessage, st *replyStamp) bool {
	if st.unit.q.attrs.MsgRetention != shortRetention {
		return false
	}
	served := st.unit.served[st.site]
	for _, jump := range l.w.history.Jumps {
		if jump.At >= m.sent {
			served += jump.Ahead
		}
	}
	return !st.undone() || st.kind != api.KindSend || served+time.Second >= m.sent+shortRetention
}

// forgetLostWithPeer forgets the messages that are lost with the other site, that is, the messages of which the surviving site s has
// no copy.
func (l *messageLedger) forgetLostWithPeer(s *site) {
	l.update()
	l.pending = slices.DeleteFunc(l.pending, func(m *ackedMessage) bool {
		lost := func(st *replyStamp) bool { return !l.survives(st, s) }
		return l.w.exempt(s.restored != nil, "an undelivered message was given up for an older copy of a site") ||
			l.w.exempt(slices.ContainsFunc(m.stamps, lost), "an undelivered message was lost with its site")
	})
	l.w.stats.hits["messages kept over a rebuild"] += len(l.pending)
	if s.restored != nil { // a restored site assigns the lost ids again
		clear(l.byID)
	}
	clear(l.deletions)
}

// relink restamps the remaining messages as if site s had acknowledged them before the next link.
func (l *messageLedger) relink(s *site) {
	for _, m := range l.pending {
		for i, st := range m.stamps {
			m.stamps[i] = &replyStamp{unit: l.o.p.historyOf(st.unit.q), site: s, at: st.at, kind: st.kind}
		}
	}
}

// survives reports whether site s has the change that the stamped reply acknowledged, or is guaranteed to have it in its queue or in
// its report.
func (l *messageLedger) survives(st *replyStamp, s *site) bool {
	side := st.unit.sides[s]
	switch {
	case s.metadata.table().QueueByID(st.unit.q.id) == nil:
		return false
	case st.at < s.peerReportEmptyAt, st.synchronous && !st.unit.lostEntirely() && len(l.deletions[st.unit.q]) == 0:
		return true
	case side.Role == api.MirrorNone, st.unlinked:
		return st.site == s
	}
	return !st.unit.undone(st, side.Position.FailoverEpoch) && (side.Position.FailoverEpoch != st.position.FailoverEpoch || side.Position.Number >= st.position.Number)
}

// drain exports the reports of both sites, and waits until the consumers have accepted every other message. A message that is still
// missing at the time limit is a violation.
func (l *messageLedger) drain(limit time.Duration) {
	for _, s := range l.w.sites {
		if s.lastExport < limit-deliveryLimit {
			l.o.p.operate(s, func(ctx context.Context, c *siteTask) error { return c.readReport(ctx) })
		}
	}
	l.update()
	switch {
	case len(l.pending) == 0:
		l.o.keys.checkFinal()
		l.o.accounts.checkFinal()
		l.w.maybeFinish()
	case l.w.now < limit:
		l.w.after(500*time.Millisecond, func() { l.drain(limit) })
	default:
		m := l.pending[0]
		st := m.stamps[len(m.stamps)-1]
		l.w.violation("acknowledged message lost", "%d messages are neither delivered nor in a report with their bodies, such as %d (%.12q), sent at %v; "+
			"site %d last confirmed a %s for it in %s at %+v, %v", len(l.pending), m.id, m.body, m.sent, st.site.id, st.kind, st.unit.q.name, st.position, st.at)
	}
}

// readReport completes interrupted settlements, as a real node does by itself, and exports the reconciliation report.
func (c *siteTask) readReport(ctx context.Context) (err error) {
	if c.site.metadata.table().QueueByID(api.ReportLedger) != nil {
		err = c.settler().CompletePending(ctx)
	}
	if err == nil {
		_, err = c.exportReport(ctx)
	}
	if err == nil {
		c.site.lastExport = c.w.now
	}
	return err
}
