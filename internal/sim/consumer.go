package sim

import (
	"fmt"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/sim/check"
)

// receive is a consumer's loop. It receives with or without a long poll, and sometimes times out early.
func (a *actor) receive() {
	receive := &api.Receive{
		Max:  1 + a.rng.IntN(5),
		Lock: a.rng.between(minLock, maxLock).Truncate(time.Millisecond),
	}
	if a.rng.chance(60) {
		receive.Wait = a.rng.between(50*time.Millisecond, time.Second)
	}
	receive.Joined = receive.Wait == 0 && receive.Max > 1
	if a.usesSQS() {
		a.receiveAsSQS(receive)
	}
	a.addSchedule(receive)
	a.chooseByPosition(receive)
	timeout := receive.Wait + time.Second
	if a.rng.chance(10) {
		timeout = a.rng.between(time.Millisecond, 300*time.Millisecond)
	}
	then := func(op *check.Op) {
		a.processDeliveries(op)
		a.afterThinkTime(a.receive)
	}
	// A forced failover may undo a repeated receive but not its deliveries, which the history cannot express.
	if receive.BatchGroups && a.w.knobs.groups && a.w.pair == nil && a.keyRNG.chance(40) {
		a.receiveWithAttempt(receive, timeout, then)
		return
	}
	a.receiveOnce(receive, timeout, then)
}

// receiveOnce sends one receive, and passes the finished operation to then.
func (a *actor) receiveOnce(receive *api.Receive, timeout time.Duration, then func(op *check.Op)) {
	op := a.invoke(receiveOp(receive))
	k := a.ask(receive, timeout, func(ans answer) {
		a.recordDeliveries(op, ans)
		a.finish(op, ans)
		then(op)
	})
	k.onRetry = a.retryRecorder(op)
}

func receiveOp(receive *api.Receive) *check.Op {
	return &check.Op{Kind: check.Receive, Max: receive.Max, Lock: receive.Lock, Unlocked: receive.NoLock, ByPosition: receive.At.N > 0,
		SQSRules: receive.ReceiveOptions == api.AllReceiveOptions}
}

// retryRecorder returns a function that records a retry of op in the history. It is for requests whose first attempt may still take
// effect after the retry has been answered.
func (a *actor) retryRecorder(op *check.Op) func() {
	return func() { a.w.history.Retry(op, a.w.now) }
}

// recordDeliveries adds the received messages to op, and checks their source and headers.
func (a *actor) recordDeliveries(op *check.Op, ans answer) {
	if ans.outcome != check.OK {
		return
	}
	for i := range ans.reply.Messages {
		m := &ans.reply.Messages[i]
		op.Messages = append(op.Messages, check.Delivery{
			ID: m.ID, Handle: m.Handle, Body: string(m.Body), Count: m.DequeueCount,
			Enqueued: m.Enqueued.UnixMilli(), Until: m.NextVisible.UnixMilli(), From: a.w.sourceQueueName(m), Order: m.Order,
			Uncounted: m.Uncounted,
		})
		a.q.lastDelivery = m.Receipt
		a.q.remember(m.Handle)
		a.q.rememberReceipt(m, op.SQSRules)
		a.q.clockOffset = m.NextVisible.Sub(time.UnixMilli(epoch)) - op.Lock - a.w.now - a.w.offTime
		a.q.compareSource(m)
		a.w.compareHeaders(a.q, m)
	}
}

// sourceQueueName returns the name of the queue that dead-lettered the message, or "" if that is not a queue of the run.
func (w *world) sourceQueueName(m *api.Message) string {
	if m.Source == nil || w.queueByID(m.Source.Queue) == nil {
		return ""
	}
	return w.queueByID(m.Source.Queue).name
}

// compareSource checks the source that a dead letter reports against what is known about the source queue. For other messages it
// checks that the send time never changes.
func (q *queue) compareSource(m *api.Message) {
	if q.checkMoved(m) {
		return
	}
	if q.hasProducers || q.fed {
		if q.sendTimes == nil {
			q.sendTimes = map[api.MsgID]int64{}
		}
		if sent, seen := q.sendTimes[m.ID]; seen && sent != m.Enqueued.UnixMilli() && !q.w.pair.excusedByFailover(q, "a send time") {
			q.w.violation("send time", "%s: message %d was sent at %d, and now at %d", q.name, m.ID, sent, m.Enqueued.UnixMilli())
		}
		q.sendTimes[m.ID] = m.Enqueued.UnixMilli()
		if !q.checkImported(m) && m.Source != nil && !q.w.deadLettersTo(m.Source.Queue, q) {
			q.w.violation("source of a dead letter", "%s: message %d says that it died in %d", q.name, m.ID, m.Source.Queue)
		}
		return
	}
	if m.Source == nil || q.w.queueByID(m.Source.Queue) == nil || q.w.queueByID(m.Source.Queue).deadLetterQueue != q {
		q.w.violation("source of a dead letter", "%s: message %d came from %+v", q.name, m.ID, m.Source)
		return
	}
	from := q.w.queueByID(m.Source.Queue)
	sent, seen := from.sendTimes[m.ID]
	if why := m.Source.Why; why != "" {
		q.w.stats.hit("reasons of dead letters compared")
		if why != reason(m.ID) || m.Source.Cause != api.CauseConsumer {
			q.w.violation("reason of a dead letter", "%s: message %d came from %+v", q.name, m.ID, m.Source)
		}
	}
	unread := m.Source.DequeueCount < 1 && m.Source.Cause != api.CauseConsumer && from.attrs.DeadLetter.Policy == api.PolicyReceives
	if unread || seen && sent != m.Source.Enqueued.UnixMilli() && !q.w.pair.excusedByFailover(from, "a send time") {
		q.w.violation("source of a dead letter", "%s: message %d came from %+v, and was sent there at %d", q.name, m.ID, m.Source, sent)
	}
	q.w.stats.hit("sources of dead letters compared")
}

// deadLettersTo reports whether the id belongs to a subscription whose dead letters go to q.
func (w *world) deadLettersTo(subscription api.QueueID, q *queue) bool {
	s := w.outbox(subscription.Shard(0))
	return s != nil && s.maxAge > 0 && s.to.id == q.id
}

// remember keeps the most recent handles, for clients that use stale handles.
func (q *queue) remember(h api.Handle) {
	const maxHandles = 40
	if len(q.handles) == maxHandles {
		q.handles = q.handles[1:]
	}
	q.handles = append(q.handles, h)
}

// processDeliveries treats each message as consumers do: it deletes the message soon, late, twice or never, releases it, or changes
// its lock.
func (a *actor) processDeliveries(op *check.Op) {
	var soon []api.Handle
	for i := range op.Messages {
		h, id := op.Messages[i].Handle, op.Messages[i].ID
		p := a.rng.IntN(100)
		if a.w.knobs.deletesMost && p >= 75 {
			p = 0
		}
		switch {
		case p < 55:
			soon = append(soon, h)
		case p < 75: // about when the lock ends, or later
			a.w.after(op.Lock/2+a.rng.between(0, 2*op.Lock), func() { a.removeUnderLoad(check.Delete, []api.Handle{h}) })
		case p < 80:
			a.removeUnderLoad(check.Delete, []api.Handle{h})
			a.w.after(a.rng.between(0, 300*time.Millisecond), func() { a.removeUnderLoad(check.Delete, []api.Handle{h}) })
		case p < 85:
			a.w.after(a.rng.between(0, op.Lock), func() { a.removeUnderLoad(check.Release, []api.Handle{h}) })
		case p < 89 && op.SQSRules: // after the lock has ended
			a.w.after(op.Lock+a.rng.between(0, minLock), func() { a.setVisibility(h, id) })
		case p < 94:
			a.w.after(a.rng.between(0, op.Lock), func() { a.setVisibility(h, id) })
		}
	}
	if len(soon) > 0 {
		a.w.after(a.rng.skewedLow(0, 100*time.Millisecond), func() { a.removeUnderLoad(check.Delete, soon) })
	}
}

// deadLettersExplicitly reports whether consumers of the queue sometimes dead-letter a message themselves instead of releasing it.
func (q *queue) deadLettersExplicitly() bool {
	return q.attrs.DeadLetter.Queue != 0 && q.w.knobs.deadLettersExplicitly
}

// reason returns the reason that a consumer gives when it dead-letters a message.
func reason(id api.MsgID) string { return fmt.Sprint("no good: ", id) }

// setVisibility releases or dead-letters a message, or shortens or extends its lock. In half of the cases it deletes the message at
// about the end of the new lock.
func (a *actor) setVisibility(h api.Handle, id api.MsgID) {
	if a.w.phase != loading {
		return
	}
	lock := a.rng.between(minLock, maxLock).Truncate(time.Millisecond)
	if a.rng.chance(30) {
		lock = 0
	}
	deadLetter := a.q.deadLettersExplicitly() && (lock == 0 || h%3 == 0)
	if deadLetter {
		lock = 0
	}
	op := a.invoke(&check.Op{Kind: check.ChangeVisibility, Handles: []api.Handle{h}, Lock: lock, GivesUp: deadLetter})
	var call api.Call
	if deadLetter {
		call = &api.DeadLetterNow{Handles: op.Handles, Reason: reason(id)}
		a.w.stats.hit("messages given up")
	} else {
		receipts, requireLock := a.receiptsFor(op)
		retry := h%2 == 0 && a.w.sharedLevel() >= api.FeatureFairness // below that level a router drops the flag
		if retry {
			a.w.stats.hit("retries postponed")
		}
		call = &api.ChangeVisibility{
			Handles: op.Handles, Lock: lock, Receipts: receipts, RequireLock: requireLock, Retry: retry,
		}
	}
	k := a.ask(call, time.Second, func(ans answer) {
		a.recordDone(op, ans)
		a.finish(op, ans)
		if ans.outcome == check.OK && op.Done[0] {
			a.w.stats.hit("locks changed")
		}
		if a.rng.chance(50) {
			a.w.after(a.rng.between(lock/2, 3*lock/2), func() { a.removeUnderLoad(check.Delete, op.Handles) })
		}
	})
	k.onRetry = a.retryRecorder(op)
}

// recordDone records which handles of the operation were accepted.
func (a *actor) recordDone(op *check.Op, ans answer) {
	if ans.outcome != check.OK {
		return
	}
	op.Done = make([]bool, len(op.Handles))
	for i := range op.Handles {
		op.Done[i] = i >= len(ans.reply.Errors) || ans.reply.Errors[i] == nil
	}
}

// removeUnderLoad deletes or releases messages, unless the load phase is over.
func (a *actor) removeUnderLoad(kind check.Kind, handles []api.Handle) {
	if a.w.phase == loading {
		a.remove(kind, handles, func(*check.Op) {})
	}
}

func (a *actor) remove(kind check.Kind, handles []api.Handle, then func(op *check.Op)) {
	op := a.invoke(&check.Op{Kind: kind, Handles: handles})
	var call api.Call = &api.Release{Handles: handles}
	if kind == check.Delete {
		receipts, requireLock := a.receiptsFor(op)
		// The SQS front end never asks a FIFO queue for a late delete.
		op.Late = op.ByReceipt && len(receipts) > 0 && !a.q.attrs.Groups.FIFO
		call = &api.Delete{
			Handles: handles, Receipts: receipts, RequireLock: requireLock, AnyDelivery: op.Late,
			Joined: receipts == nil && len(handles)%2 == 0,
		}
	}
	k := a.ask(call, time.Second, func(ans answer) {
		if kind == check.Delete {
			a.recordDone(op, ans)
		}
		a.finish(op, ans)
		then(op)
	})
	if p := a.w.pair; p != nil {
		k.onRetry = func() { p.repeated[op] = true }
	}
}
