package sqsimport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/cli/interrupt"
)

const (
	// shutdownGrace is how long the batches in progress may continue after an interruption. Abandoning them would leave messages in
	// flight at the source, or on both sides.
	shutdownGrace = 15 * time.Second

	progressInterval = 10 * time.Second

	// MaxBatches limits the batches in progress over all queues, and so the memory: a batch can hold 10 MiB of messages.
	MaxBatches = 64
)

// Create creates the missing queues, topics and subscriptions. It returns an error if it had to stop early.
func (p *Plan) Create(ctx context.Context) error {
	if err := p.probeSameQueue(ctx); err != nil {
		return err
	}
	for _, q := range p.queues {
		if err := p.createQueue(ctx, q); err != nil {
			return err
		}
	}
	for _, t := range p.topics {
		if err := p.createTopic(ctx, t); err != nil {
			return err
		}
	}
	return nil
}

func (p *Plan) createQueue(ctx context.Context, q *queue) error {
	if q.Definition != Missing {
		return nil
	}
	err := p.checkDeadLetterQueue(q.deadLetterQueue)
	if err == nil {
		err = q.create(func(attributes, tags map[string]string) (err error) {
			q.destination.url, err = p.config.Destination.CreateQueue(ctx, q.Name, attributes, tags)
			return err
		})
	}
	if err != nil {
		return skip(&q.Definition, &q.Error, err)
	}
	q.Definition, q.destination.attributes = Created, q.attributes
	if !q.draining() {
		return nil
	}
	return record(&q.Error, p.config.Destination.CheckPermission(ctx, "SendMessageBatch", q.destination.url))
}

func (q *queue) draining() bool { return q.Drain && q.Error == "" }

// Move moves the messages, after Create. It returns an error if it had to stop early, as it always does with Config.Follow unless no
// queue can be drained. Otherwise the import is complete unless the report has Problems.
func (p *Plan) Move(ctx context.Context) error {
	if !slices.ContainsFunc(p.queues, (*queue).draining) {
		return nil
	}
	requests, cancel := interrupt.WithGrace(ctx, shutdownGrace)
	defer cancel()
	err := p.drainAll(ctx, requests)
	var releases sync.WaitGroup
	for _, q := range p.queues {
		releases.Go(func() { p.release(requests, q) })
	}
	releases.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, q := range p.queues {
		if q.draining() {
			q.Error = q.unfinished()
		}
	}
	return err
}

// drainAll drains all queues at the same time, until all are settled at once. A settled queue is still polled, because producers and
// dead-letter policies may fill it again. ctx stops it between two batches; requests is the context of the requests.
func (p *Plan) drainAll(ctx, requests context.Context) error {
	for _, q := range p.queues {
		q.lastMessage = time.Now()
	}
	for {
		if err := p.drainUntilSettled(ctx, requests); err != nil {
			return err
		}
		// The last receives may have returned messages, or moved them to a dead-letter queue that was already counted.
		if err := forEach(ctx, p.queues, p.recount); err != nil {
			return err
		}
		if p.allSettled() {
			return nil
		}
	}
}

var errSettled = errors.New("all queues are settled")

func (p *Plan) drainUntilSettled(ctx, requests context.Context) error {
	round, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	stopIfSettled := func() {
		if p.allSettled() {
			stop(errSettled)
		}
	}
	stopIfSettled()
	slots := make(chan struct{}, MaxBatches)
	var drainers sync.WaitGroup
	drainers.Go(func() { p.printProgress(round) })
	var fatal error // guarded by p.mu
	for _, q := range p.queues {
		if !q.Drain || (q.Error != "" && !p.config.Follow) {
			continue
		}
		d := &drainer{Plan: p, queue: q, round: round, requests: requests, slots: slots, counted: stopIfSettled}
		drainers.Go(func() {
			if !p.awaitQueue(round, q) {
				return
			}
			err := d.run()
			p.mu.Lock()
			general := record(&q.Error, err)
			if general != nil && !p.config.Follow { // a relay ends only when it is interrupted
				fatal = cmp.Or(fatal, err)
				stop(err)
			}
			p.mu.Unlock()
			stopIfSettled()
		})
	}
	drainers.Wait()
	return cmp.Or(fatal, ctx.Err())
}

func (p *Plan) allSettled() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !slices.ContainsFunc(p.queues, func(q *queue) bool { return q.draining() && !q.settled })
}

// count reads the counters of a queue at the source. maySettle says that the last poll of the queue was empty.
func (p *Plan) count(ctx context.Context, q *queue, maySettle bool) error {
	attributes, err := p.config.Source.Attributes(ctx, q.source.url)
	if err != nil {
		return err
	}
	counts, err := parseCounts(attributes)
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	q.observe(counts, p.config.Wait)
	q.settled = q.settled && maySettle
	return nil
}

// observe records the counters. They lag behind in both directions, so a single reading proves nothing. The queue is settled if it has
// returned no message for the time wait, and either still counts messages, or has counted none for that time.
func (q *queue) observe(counts Counts, wait time.Duration) {
	// A ready message may have arrived after the last poll. So it must be counted twice, with only empty polls between.
	pollAgain := counts.Ready > 0 && (q.Remaining.Ready == 0 || q.accepted > q.lastAccepted)
	q.Remaining, q.lastAccepted = counts, q.accepted
	pending := counts.Total() > q.Failed
	if pending {
		q.lastCounted = time.Now()
	}
	q.settled = !pollAgain && time.Since(q.lastMessage) >= wait && (pending || time.Since(q.lastCounted) >= wait)
}

// recount counts a queue while no drainer runs. A queue that has gained ready messages must be drained again.
func (p *Plan) recount(ctx context.Context, q *queue) error {
	if q.Error != "" {
		return nil
	}
	ready := q.Remaining.Ready
	err := p.count(ctx, q, q.settled)
	p.mu.Lock()
	defer p.mu.Unlock()
	q.settled = q.settled && q.Remaining.Ready <= ready
	return record(&q.Error, err)
}

// printProgress prints the totals whenever they have changed, until ctx ends.
func (p *Plan) printProgress(ctx context.Context) {
	for last := ""; interrupt.Sleep(ctx, progressInterval) == nil; {
		p.mu.Lock()
		if line := p.progress(); line != last {
			p.config.Progress(line)
			last = line
		}
		p.mu.Unlock()
	}
}

// progress describes the drain in one line. The caller holds the lock.
func (p *Plan) progress() string {
	var moved, failed, remaining int64
	var busy, stalled []string
	for _, q := range p.queues {
		if !q.Drain {
			continue
		}
		moved, failed, remaining = moved+q.Moved, failed+q.Failed, remaining+q.Remaining.Total()
		if q.Error != "" || q.Retrying {
			stalled = append(stalled, q.Name)
		} else if q.Moved > 0 && time.Since(q.lastMessage) < progressInterval {
			busy = append(busy, q.Name)
		}
	}
	line := fmt.Sprintf("%d message(s) moved, %d failed, about %d at the source", moved, failed, remaining)
	switch {
	case len(busy) > 0:
		line += "; still receiving from " + abbreviate(busy)
	case !p.config.Follow:
		line += fmt.Sprintf("; waiting until the source has been empty for %s, because its counters lag", p.config.Wait)
	}
	if len(stalled) > 0 {
		line += "; not moving: " + abbreviate(stalled)
	}
	return line
}

func abbreviate(names []string) string {
	const shown = 3
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
}

func (p *Plan) printf(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.config.Progress(fmt.Sprintf(format, args...))
}

// release makes the unsent messages visible again, so that consumers and the next import need not wait for them. It also refreshes the
// counts of a queue whose drain has ended early.
func (p *Plan) release(ctx context.Context, q *queue) {
	if q.Failed == 0 && (q.Moved == 0 || q.settled) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, shutdownGrace) // the source may be the reason why the import has stopped
	defer cancel()
	if err := p.config.Source.ChangeVisibility(ctx, q.source.url, p.handles(q, 0), 0); err != nil {
		p.printf("%s: the messages that were not moved stay in flight for up to %s: %v", q.Name, q.visibility(), err)
	}
	if err := p.count(ctx, q, false); err != nil {
		p.printf("%s: the counts of remaining messages are out of date: %v", q.Name, err)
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
