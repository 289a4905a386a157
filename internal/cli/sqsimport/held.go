package sqsimport

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/cli/interrupt"
	"github.com/opencmq/cmq/internal/cli/sqsclient"
)

// Messages stay in flight for this long after a crash. While the import runs, it renews their timeouts.
const (
	visibilityTimeout     = 5 * time.Minute  // outlasts most outages of the source, which would cost a receive
	fifoVisibilityTimeout = 30 * time.Second // is shorter, because a message in flight blocks its group
)

// heldMessage is a message that the import has received and not yet deleted. Plan.mu guards it.
type heldMessage struct {
	handle            string // of the latest receive
	received, renewed time.Time
	order             int64         // rises with each new message of the queue
	batchDone         chan struct{} // is closed when its first batch has ended

	failed  bool               // it is counted in QueueReport.Failed
	stored  bool               // cmq has it, and only the delete has failed
	content *sqsclient.Message // with Config.Follow, after a failure: for the next attempt
}

func (q *queue) visibility() time.Duration {
	if q.fifo() {
		return fifoVisibilityTimeout
	}
	return visibilityTimeout
}

// accept holds the received messages, and returns those that are new, ready to be sent. The others have returned because
// their timeout could not be renewed. earlier has their batches, which must end first to keep the order of a group.
func (d *drainer) accept(received []*sqsclient.Message, done chan struct{}) (fresh []*sqsclient.Message, earlier []chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	q, now := d.queue, time.Now()
	sourcePrefix, _ := splitARN(q.source.attributes["QueueArn"])
	for _, m := range received {
		m.ReplaceARNPrefix(sourcePrefix, d.arnPrefix)
		h := q.held[m.ID]
		if h == nil {
			q.accepted++
			h = &heldMessage{order: q.accepted, batchDone: done}
			q.held[m.ID], q.lastMessage, q.settled = h, now, false
			fresh = append(fresh, m)
		} else if h.batchDone != done {
			earlier = append(earlier, h.batchDone)
		}
		h.handle, h.received, h.renewed = m.ReceiptHandle, now, now
		if h.content != nil { // the first copy may have been damaged on its way
			h.content = m
		}
	}
	return fresh, earlier
}

// useLatestHandles updates the receipt handles of held messages.
func (d *drainer) useLatestHandles(messages []*sqsclient.Message) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, m := range messages {
		m.ReceiptHandle = d.queue.held[m.ID].handle
	}
}

// handles returns the held messages whose visibility timeout began at least age ago, without their content.
func (p *Plan) handles(q *queue, age time.Duration) (messages []*sqsclient.Message) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, h := range q.held {
		if time.Since(h.renewed) >= age {
			messages = append(messages, &sqsclient.Message{ID: id, ReceiptHandle: h.handle})
		}
	}
	return messages
}

// keepInFlight renews the visibility timeouts of the held messages until ctx ends.
func (d *drainer) keepInFlight(ctx context.Context) {
	timeout := d.queue.visibility()
	for interrupt.Sleep(ctx, timeout/6) == nil {
		attempt, cancel := context.WithTimeout(ctx, timeout/6) // leaves time for another attempt
		var renewals sync.WaitGroup
		for batch := range slices.Chunk(d.handles(d.queue, timeout/3), sqsclient.MaxBatchEntries) {
			renewals.Go(func() { d.renew(attempt, batch, timeout) })
		}
		renewals.Wait()
		cancel()
	}
}

// renew restarts the visibility timeout of messages. If that keeps failing, they are only received once more.
func (d *drainer) renew(ctx context.Context, messages []*sqsclient.Message, timeout time.Duration) {
	began := time.Now()
	if err := d.config.Source.ChangeVisibility(ctx, d.queue.source.url, messages, timeout); err != nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, m := range messages {
		if h := d.queue.held[m.ID]; h != nil {
			h.renewed = began
		}
	}
}
