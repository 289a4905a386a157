package sqsimport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/cli/interrupt"
	"github.com/opencmq/cmq/internal/cli/sqsclient"
)

// This file has the attempts with which a relay (Config.Follow) gets past the errors that end another import.

const (
	recheckInterval = 30 * time.Second // between two attempts with a skipped queue or a failed message

	// maxFailedBytes limits the memory for the failed messages of a queue, as maxUnsent limits their number.
	maxFailedBytes = 256 << 20
	// undeletedTime is how long a relay tries to delete a message that the source does not return any more.
	undeletedTime = time.Hour
)

// awaitQueue checks a queue that the plan has rejected again and again. It returns false if ctx ends first.
func (p *Plan) awaitQueue(ctx context.Context, q *queue) bool {
	for attempts := 1; q.Error != ""; attempts++ {
		if interrupt.Sleep(ctx, backoff.After(attempts, retryPause, recheckInterval)) != nil {
			return false
		}
		fresh, err := p.planAgain(ctx, q.Name, true)
		neverCreated := fresh != nil && fresh.destination.url == "" && q.destination.url == ""
		if neverCreated && !p.config.MessagesOnly {
			fresh, err = p.planAgain(ctx, q.Name, false)
		}
		if err != nil {
			continue
		}
		p.mu.Lock()
		q.Definition, q.Error = fresh.Definition, ""
		q.definition, q.source, q.destination = fresh.definition, fresh.source, fresh.destination
		p.config.Progress(q.Name + ": moving now")
		p.mu.Unlock()
	}
	return true
}

// planAgain takes one queue through all checks of a new import. It returns an error unless the queue can be drained.
func (p *Plan) planAgain(ctx context.Context, name string, messagesOnly bool) (*queue, error) {
	config := p.config
	config.Names, config.SourceTopics, config.MessagesOnly = []string{name}, nil, messagesOnly
	config.Limits = Limits{} // they may have been raised
	plan, err := NewPlan(ctx, config)
	if err != nil {
		return nil, err
	}
	err = plan.Create(ctx)
	q := plan.byName[name]
	if err == nil && q.Error != "" {
		err = errors.New(q.Error)
	}
	return q, err
}

func (d *drainer) retryIsDue() bool {
	return d.config.Follow && time.Since(d.lastRetry) >= recheckInterval
}

// retryFailed tries the failed messages again, from memory, because a receive would count toward maxReceiveCount. No
// batch of the queue may be in progress.
func (d *drainer) retryFailed() {
	unsent, undeleted := d.reopenFailed()
	for batch := range slices.Chunk(undeleted, sqsclient.MaxBatchEntries) {
		d.deleteAtSource(batch)
	}
	for batch := range slices.Chunk(unsent, sqsclient.MaxBatchEntries) {
		if d.running() {
			d.deleteAtSource(d.send(batch))
		}
	}
	// A message that was damaged on its way must be received again, unless that can dead-letter it. If this request
	// fails, the next retry repeats it.
	if source := d.config.Source; d.queue.source.attributes[redriveAttribute] == "" {
		damaged := make(map[string]bool) // by group, because a FIFO group returns only as a whole
		unsent = slices.DeleteFunc(unsent, func(m *sqsclient.Message) bool {
			damaged[m.GroupID()] = source.Verify(m) != nil || (d.queue.fifo() && damaged[m.GroupID()])
			return !damaged[m.GroupID()]
		})
		_ = source.ChangeVisibility(d.requests, d.queue.source.url, unsent, 0)
	}
	d.lastRetry = time.Now()
}

// reopenFailed returns the failed messages in the order of their receives, and lets their groups be sent again.
func (d *drainer) reopenFailed() (unsent, undeleted []*sqsclient.Message) {
	d.mu.Lock()
	defer d.mu.Unlock()
	q := d.queue
	clear(q.stoppedGroups)
	byOrder := func(a, b *heldMessage) int { return cmp.Compare(a.order, b.order) }
	for _, h := range slices.SortedFunc(maps.Values(q.held), byOrder) {
		switch {
		case !h.stored:
			unsent = append(unsent, h.content)
		case time.Since(h.received) < undeletedTime:
			undeleted = append(undeleted, h.content)
		default:
			delete(q.held, h.content.ID)
		}
	}
	return unsent, undeleted
}

// checkFailed returns an error while a relay holds so many failed messages that it must receive no more.
func (d *drainer) checkFailed() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	count, bytes := 0, 0
	for _, h := range d.queue.held {
		if h.content != nil {
			count, bytes = count+1, bytes+h.content.Size()
		}
	}
	if count < maxUnsent && bytes < maxFailedBytes {
		return nil
	}
	return fmt.Errorf("%d messages could not be moved; the first was %w", count, d.queue.firstFailure)
}
