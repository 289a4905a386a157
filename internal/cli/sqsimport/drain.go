package sqsimport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/cli/sqsclient"
)

const (
	// visibilityTimeout covers a send and a delete with all their retries. It is also how long messages stay in flight after a crash.
	visibilityTimeout = 5 * time.Minute

	// receiveWait makes each receive a long poll. A short poll asks only some of Amazon's servers, and misses messages.
	receiveWait = time.Second

	// maxUnsent stops a queue in which many messages fail, because each attempt counts toward maxReceiveCount at the source.
	maxUnsent = 1000

	progressInterval = 10 * time.Second
)

// drainer moves the visible messages of one queue, with several workers.
type drainer struct {
	config *Config

	mu           sync.Mutex // guards the fields below, and the fields of queue that change
	queue        *queue
	err          error // the first error that stops the queue
	lastProgress time.Time
}

// drain moves messages until the source returns no new message. ctx stops it between two batches; requests is the context of the requests.
func (p *Plan) drain(ctx, requests context.Context, q *queue) error {
	d := &drainer{config: &p.config, queue: q, lastProgress: time.Now()}
	var workers sync.WaitGroup
	for range p.config.Concurrency {
		workers.Go(func() {
			for more := true; more && ctx.Err() == nil; {
				more = d.moveBatch(requests)
			}
		})
	}
	workers.Wait()
	return cmp.Or(d.err, ctx.Err())
}

// moveBatch receives messages, sends them, and deletes those that the destination has acknowledged. It reports whether to continue.
func (d *drainer) moveBatch(ctx context.Context) bool {
	source, q := d.config.Source, d.queue
	received, err := source.Receive(ctx, q.source.url, receiveWait, visibilityTimeout)
	if err != nil {
		d.stop(err)
		return false
	}
	fresh := d.withoutUnsent(received)
	if len(fresh) == 0 {
		return false
	}
	send := d.sendTogether
	if q.fifo() {
		send = d.sendInOrder
	}
	return d.countDeletes(source.Delete(ctx, q.source.url, send(ctx, fresh)))
}

// sendTogether sends messages of a standard queue, and returns those that the destination has acknowledged.
func (d *drainer) sendTogether(ctx context.Context, messages []*sqsclient.Message) (acknowledged []*sqsclient.Message) {
	var intact []*sqsclient.Message
	for _, m := range messages {
		if err := d.config.Source.Verify(m); err != nil {
			d.keepUnsent(m, err)
		} else {
			intact = append(intact, m)
		}
	}
	results, err := d.config.Destination.Send(ctx, d.queue.destination.url, intact)
	if err != nil {
		d.stop(err)
	}
	for i, m := range intact {
		if results[i] != nil {
			d.keepUnsent(m, results[i])
		} else {
			acknowledged = append(acknowledged, m)
		}
	}
	return acknowledged
}

// sendInOrder is sendTogether for a FIFO queue. It sends one message at a time, because a batch stores the entries behind an entry that
// fails. Other workers cannot disturb the order: the source delivers no more of a group until these messages are deleted.
func (d *drainer) sendInOrder(ctx context.Context, messages []*sqsclient.Message) (acknowledged []*sqsclient.Message) {
	for _, m := range messages {
		failure := cmp.Or(d.reasonToHold(m), d.config.Source.Verify(m))
		if failure == nil {
			var err error
			failure, err = d.config.Destination.SendFIFO(ctx, d.queue.destination.url, m)
			if err != nil {
				d.stop(err)
			}
		}
		if failure != nil {
			d.keepUnsent(m, failure)
		} else {
			acknowledged = append(acknowledged, m)
		}
	}
	return acknowledged
}

// reasonToHold returns an error if a message of a FIFO queue must not be sent, because its group or the whole queue has stopped.
func (d *drainer) reasonToHold(m *sqsclient.Message) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.queue.stoppedGroups[m.GroupID()] {
		return errors.New("an earlier message of its group could not be moved")
	}
	return d.err
}

func (d *drainer) stop(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.err = cmp.Or(d.err, err)
}

// withoutUnsent leaves out the messages that have already failed in this run, and remembers their new receipt handles.
func (d *drainer) withoutUnsent(received []*sqsclient.Message) (fresh []*sqsclient.Message) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, m := range received {
		if known := d.queue.unsent[m.ID]; known != nil {
			known.ReceiptHandle = m.ReceiptHandle
		} else {
			fresh = append(fresh, m)
		}
	}
	return fresh
}

// keepUnsent records a message that stays at the source. It is left in flight, or the next receive would return it again.
func (d *drainer) keepUnsent(m *sqsclient.Message, reason error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	q := d.queue
	q.unsent[m.ID] = &sqsclient.Message{ID: m.ID, ReceiptHandle: m.ReceiptHandle} // without the body, which may be large
	if q.fifo() {
		q.stoppedGroups[m.GroupID()] = true
	}
	q.Failed++
	q.firstFailure = cmp.Or(q.firstFailure, fmt.Errorf("message %q: %w", m.ID, reason))
	if d.err == nil && len(q.unsent) >= maxUnsent {
		d.err = fmt.Errorf("stopped after %d messages could not be moved; the first was %w", maxUnsent, q.firstFailure)
	}
}

// countDeletes records the results of a delete, and reports whether to continue. A failed delete stops the queue, because each further
// message might be duplicated too. Its error replaces any other, because the operator must learn about the duplicates.
func (d *drainer) countDeletes(results []error) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	q := d.queue
	for _, err := range results {
		if err == nil {
			q.Moved++
			continue
		}
		q.Failed++
		q.Duplicated++
		d.err = fmt.Errorf("%d message(s) are stored in cmq but were not deleted at the source, so another import copies them again: %w", q.Duplicated, err)
	}
	if time.Since(d.lastProgress) >= progressInterval {
		d.lastProgress = time.Now()
		d.config.Progress(fmt.Sprintf("%s: %d messages moved", q.Name, q.Moved))
	}
	return d.err == nil
}
