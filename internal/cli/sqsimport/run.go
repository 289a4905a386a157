package sqsimport

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/cli/interrupt"
	"github.com/opencmq/cmq/internal/cli/sqsclient"
)

const (
	// shutdownGrace is how long the batches in progress may continue after an interruption. Abandoning them would leave messages in
	// flight at the source, or on both sides.
	shutdownGrace = 15 * time.Second

	pollInterval = time.Second // between two attempts to drain the queues that are not empty yet
)

// Run creates the missing queues and moves the messages. It returns an error if it had to stop early. Otherwise the import is complete
// unless a queue in the report has an Error.
func (p *Plan) Run(ctx context.Context) error {
	if err := p.probeSameQueue(ctx); err != nil {
		return err
	}
	for _, q := range p.queues {
		if q.Definition != Missing {
			continue
		}
		if err := q.record(p.create(ctx, q)); err != nil {
			return err
		}
	}
	if p.config.DefinitionsOnly {
		return nil
	}

	requests, cancel := withGrace(ctx, shutdownGrace)
	defer cancel()
	err := p.drainAll(ctx, requests)
	for _, q := range p.queues {
		p.release(requests, q)
		if q.Drain && q.Error == "" {
			q.Error = q.unfinished()
		}
	}
	return err
}

// withGrace returns a context that ends a grace period after ctx.
func withGrace(ctx context.Context, grace time.Duration) (context.Context, context.CancelFunc) {
	later, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		interrupt.SleepUntil(later, time.Now().Add(grace))
		cancel()
	})
	return later, func() {
		stop()
		cancel()
	}
}

func (p *Plan) create(ctx context.Context, q *queue) (err error) {
	q.Definition = Skipped
	if err := p.checkDeadLetterQueue(q); err != nil {
		return err
	}
	q.destination.url, err = p.config.Destination.CreateQueue(ctx, q.Name, q.attributes, q.tags)
	if refusal, ok := errors.AsType[*sqsclient.Error](err); ok && refusal.MayConcernAttribute() {
		return fmt.Errorf("%w (%s)", err, skipAdvice)
	}
	if err == nil {
		q.Definition = Created
	}
	return err
}

// drainAll drains the queues, and repeats that for Config.Wait while the source counts more messages. ctx stops it between two batches;
// requests is the context of the requests.
//
// A receive counts toward maxReceiveCount, so draining a queue can move messages to its dead-letter queue. Each queue is therefore drained
// and counted before its dead-letter queue.
func (p *Plan) drainAll(ctx, requests context.Context) error {
	queues := slices.Clone(p.queues)
	slices.Reverse(queues)
	var deadline time.Time
	for pending := queues; ; {
		for _, q := range pending {
			if !q.Drain || q.Error != "" {
				continue
			}
			if err := q.record(p.drain(ctx, requests, q)); err != nil {
				return err
			}
		}
		var err error
		pending, err = p.recount(ctx, queues)
		if err != nil || len(pending) == 0 {
			return err
		}
		if deadline.IsZero() && p.config.Wait > 0 {
			deadline = time.Now().Add(p.config.Wait)
			p.config.Progress(fmt.Sprintf("the source still counts messages in %d queue(s); waiting up to %s for them", len(pending), p.config.Wait))
		}
		if !time.Now().Before(deadline) {
			return nil
		}
		if err := interrupt.Sleep(ctx, pollInterval); err != nil {
			return err
		}
	}
}

// recount updates the queues' counts, and returns the queues that have messages which the import has not tried to move.
func (p *Plan) recount(ctx context.Context, queues []*queue) (pending []*queue, err error) {
	for _, q := range queues {
		if q.Error != "" {
			continue
		}
		if err := q.record(p.count(ctx, q)); err != nil {
			return nil, err
		}
		if q.Drain && q.Error == "" && q.Remaining.Total() > q.Failed {
			pending = append(pending, q)
		}
	}
	return pending, nil
}

func (p *Plan) count(ctx context.Context, q *queue) error {
	attributes, err := p.config.Source.Attributes(ctx, q.source.url)
	if err != nil {
		return err
	}
	q.Remaining, err = parseCounts(attributes)
	return err
}

// release makes the unsent messages visible again, so that consumers and the next import need not wait for them. It also refreshes the
// counts of a queue whose drain has ended early.
func (p *Plan) release(ctx context.Context, q *queue) {
	if q.Moved+q.Failed == 0 || q.Remaining.Total() == 0 && q.Failed == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, shutdownGrace) // the source may be the reason why the import has stopped
	defer cancel()
	if err := p.config.Source.Release(ctx, q.source.url, slices.Collect(maps.Values(q.unsent))); err != nil {
		p.config.Progress(fmt.Sprintf("%s: the messages that were not moved stay in flight for up to %s: %v", q.Name, visibilityTimeout, err))
	}
	if err := p.count(ctx, q); err != nil {
		p.config.Progress(fmt.Sprintf("%s: the counts of remaining messages are out of date: %v", q.Name, err))
	}
}

// unfinished says why a drained queue is not empty, or returns "" if it is.
func (q *queue) unfinished() string {
	switch left := q.Remaining; {
	case q.Failed > 0:
		return fmt.Sprintf("%d message(s) could not be moved and stay at the source; the first was %v", q.Failed, q.firstFailure)
	case left.Total() > 0:
		return fmt.Sprintf("the source still has %d ready, %d in-flight and %d delayed message(s)", left.Ready, left.InFlight, left.Delayed)
	}
	return ""
}
