package sim

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/sim/check"
)

// In some seeds, clients mix the calls of the SQS front end with those of CMQ's protocols, on the same queues.

// usesSQS decides whether the next call is one of the SQS front end.
func (a *actor) usesSQS() bool {
	return a.w.knobs.sqs && a.rng.chance(60)
}

// sendAsSQS gives each message of a send its own delay, and attributes in place of headers.
func (a *actor) sendAsSQS(send *api.Send, op *check.Op) {
	send.Joined, send.Delay, op.Delay = false, 0, 0
	for range send.Bodies {
		delay := time.Duration(0)
		if a.q.delays && a.rng.chance(50) {
			delay = a.rng.between(time.Millisecond, maxDelay).Truncate(time.Millisecond)
		}
		send.Delays = append(send.Delays, delay)
	}
	op.Delays = send.Delays
	send.Attributes = nil
	for _, body := range send.Bodies {
		attributes := api.MessageAttributes{Sender: "1", Typed: []api.TypedAttribute{{Name: "of", Type: "Binary", Value: body[:min(len(body), 8)]}}}
		stored := attributes.Pack()
		send.Attributes, a.w.headers[string(body)] = append(send.Attributes, stored), string(stored.Bytes())
	}
	a.w.stats.hit("sends with attributes and separate delays")
	a.maybeImport(send)
}

// importedQueue is the source queue of imported dead letters. No queue of a run has this id.
const importedQueue api.QueueID = 1 << 30

// maybeImport turns some batches into dead letters of another service, which cmq import sqs sends without a delay.
func (a *actor) maybeImport(send *api.Send) {
	if len(send.Bodies)%2 == 1 || slices.Max(send.Delays) > 0 {
		return
	}
	send.Imported = api.ImportedSource{Queue: importedQueue, Sent: time.UnixMilli(epoch).Add(a.w.now).Truncate(time.Millisecond)}
	for _, body := range send.Bodies {
		a.w.imported[string(body)] = send.Imported.Sent
	}
}

// checkImported reports whether a message was imported as a dead letter. If so, it checks that the message has kept its source.
func (q *queue) checkImported(m *api.Message) bool {
	sent, imported := q.w.imported[string(m.Body)]
	if !imported {
		return false
	}
	if m.Source == nil || m.Source.Queue != importedQueue || !m.Source.Enqueued.Equal(sent) {
		q.w.violation("imported dead letter", "%s: message %d came with %+v, and was imported with the time %v", q.name, m.ID, m.Source, sent)
	}
	q.w.stats.hit("sources of imported dead letters compared")
	return true
}

// receiveAsSQS makes a receive follow SQS's rules, sometimes with a visibility timeout of 0.
func (a *actor) receiveAsSQS(receive *api.Receive) {
	receive.ReceiveOptions, receive.Joined = api.AllReceiveOptions, false
	if a.rng.chance(15) {
		receive.Lock, receive.NoLock = 0, true
		a.w.stats.hit("receives without a lock")
	}
}

// rememberReceipt keeps the receipt of a delivery if its consumer will use it. A restored cluster issues some handles again.
func (q *queue) rememberReceipt(m *api.Message, used bool) {
	if !used {
		delete(q.receipts, m.Handle)
		return
	}
	if q.receipts == nil {
		q.receipts = map[api.Handle]api.Receipt{}
	}
	q.receipts[m.Handle] = m.Receipt
}

// receiptsFor returns the receipts for the handles of op, and marks op, if all handles come from receives by SQS's rules. Some calls
// require the lock, and the checker then judges them like calls without receipts.
func (a *actor) receiptsFor(op *check.Op) (receipts []api.Receipt, requireLock bool) {
	for _, h := range op.Handles {
		receipt, known := a.q.receipts[h]
		if !known {
			return nil, false
		}
		receipts = append(receipts, receipt)
	}
	if len(receipts) > 0 && receipts[0].Seq%4 == 0 {
		return receipts, true
	}
	op.ByReceipt = true
	a.w.stats.hit("deletes and lock changes by receipt")
	return receipts, false
}
