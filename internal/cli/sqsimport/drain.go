package sqsimport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/cli/interrupt"
	"github.com/opencmq/cmq/internal/cli/sqsclient"
)

const (
	// An idle queue is polled with long polls, because a short poll asks only some of Amazon's servers, and misses messages. A poll is
	// never abandoned, since it could still take a message. So it must end within shutdownGrace.
	minPoll, maxPoll = time.Second, 10 * time.Second
	pollsPerWait     = 12 // the counters are read after each

	countInterval = time.Minute     // of a busy queue, and of every queue with Config.Follow
	retryPause    = 5 * time.Second // with Config.Follow, after a request has failed with all its retries

	// quickBatch is the time within which a batch must be moved for more to run at once. They share the link, so on a
	// slow one they would otherwise time out together.
	quickBatch = 5 * time.Second

	// maxUnsent stops a queue in which many messages fail, because each attempt counts toward maxReceiveCount at the source.
	maxUnsent = 1000
)

// drainer moves the messages of one queue. While the queue is idle, it waits for a single message, which needs no slot. So every queue is
// always polled, however many others are busy, and an idle queue takes at most 1 MiB of memory.
type drainer struct {
	*Plan
	queue    *queue
	round    context.Context // stops the drainer between two batches
	requests context.Context
	slots    chan struct{} // has an element for each batch in progress, of all queues
	counted  func()        // is called after the counters have been read

	lastCount, lastRetry time.Time // only the goroutine of run changes them, and lastRetry only while no helper runs

	err error // the first error that stops the queue; guarded by mu
}

// run moves messages until the round ends or the queue fails.
func (d *drainer) run() error {
	wait := maxPoll
	if !d.config.Follow {
		wait = min(max(d.config.Wait/pollsPerWait, minPoll), maxPoll)
	}
	d.lastCount, d.lastRetry = time.Now(), time.Now()
	renewing, stopRenewing := context.WithCancel(d.requests)
	var renewer sync.WaitGroup
	renewer.Go(func() { d.keepInFlight(renewing) })
	defer renewer.Wait()
	defer stopRenewing()
	for d.running() {
		if d.retryIsDue() {
			d.retryFailed()
			continue
		}
		if err := d.checkFailed(); err != nil {
			d.maintain(false)
			d.setRetrying(true, err)
			interrupt.SleepUntil(d.round, d.lastRetry.Add(recheckInterval))
			continue
		}
		began := time.Now()
		if d.moveBatch(1, wait) > 0 {
			d.moveBacklog()
			d.maintain(false)
			continue
		}
		d.maintain(!d.config.Follow)
		interrupt.SleepUntil(d.round, began.Add(minPoll)) // the source may have ended the poll early
	}
	return d.err
}

func (d *drainer) running() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.err == nil && d.round.Err() == nil
}

// moveBacklog moves batches until one is empty. Each full and quick batch starts a helper, up to Config.Concurrency. A
// helper ends with its first batch that is not full.
func (d *drainer) moveBacklog() {
	var helpers sync.WaitGroup
	defer helpers.Wait()
	working := make(chan struct{}, d.config.Concurrency-1)
	var move func() int
	move = func() int {
		began := time.Now()
		n := d.moveInSlot()
		if n < sqsclient.MaxBatchEntries || time.Since(began) >= quickBatch {
			return n
		}
		select {
		case working <- struct{}{}:
			helpers.Go(func() {
				for full := true; full; {
					full = move() == sqsclient.MaxBatchEntries
				}
				<-working
			})
		default:
		}
		return n
	}
	for move() > 0 {
		d.maintain(false)
	}
}

// moveInSlot is moveBatch for a whole batch. It gives up if no slot becomes free soon, because failing queues may hold them all.
func (d *drainer) moveInSlot() int {
	select {
	case d.slots <- struct{}{}:
		defer func() { <-d.slots }()
	case <-time.After(minPoll):
		return 0
	}
	if !d.running() || d.retryIsDue() || d.checkFailed() != nil {
		return 0
	}
	return d.moveBatch(sqsclient.MaxBatchEntries, 0)
}

// maintain reads the counters from time to time, and always if the queue may be settled, which needs an empty poll.
func (d *drainer) maintain(maySettle bool) {
	if !d.running() {
		return
	}
	if maySettle || time.Since(d.lastCount) >= countInterval {
		d.lastCount = time.Now()
		d.stop(d.persist(func() error { return d.count(d.requests, d.queue, maySettle) }))
		d.counted()
	}
}

// persist calls attempt. With Config.Follow it repeats the call until it succeeds or the round ends. Meanwhile the
// held messages stay in flight and no others are received in their place, so an outage does not use up maxReceiveCount.
func (d *drainer) persist(attempt func() error) error {
	for {
		err := attempt()
		retry := err != nil && d.config.Follow && d.running()
		d.setRetrying(retry, err)
		if !retry {
			return err
		}
		if interrupt.Sleep(d.round, retryPause) != nil {
			return err
		}
	}
}

func (d *drainer) setRetrying(retrying bool, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	q := d.queue
	switch {
	case retrying && !q.Retrying:
		d.config.Progress(fmt.Sprintf("%s: retrying until this passes: %v", q.Name, err))
	case err == nil && q.Retrying:
		d.config.Progress(q.Name + ": moving again")
	}
	q.Retrying = retrying
}

// moveBatch receives up to n messages, sends them, and deletes those that the destination has acknowledged. It returns the number of new
// messages that it has received.
func (d *drainer) moveBatch(n int, wait time.Duration) int {
	q := d.queue
	var received []*sqsclient.Message
	d.stop(d.persist(func() (err error) {
		received, err = d.config.Source.Receive(d.requests, q.source.url, n, wait, q.visibility())
		return err
	}))
	done := make(chan struct{})
	defer close(done)
	fresh, earlier := d.accept(received, done)
	for _, batch := range earlier {
		<-batch
	}
	d.deleteAtSource(d.send(fresh))
	return len(fresh)
}

// send returns the messages that the destination has acknowledged.
func (d *drainer) send(messages []*sqsclient.Message) []*sqsclient.Message {
	if d.queue.fifo() {
		return d.sendInOrder(messages)
	}
	return d.sendTogether(messages)
}

func (d *drainer) deleteAtSource(messages []*sqsclient.Message) {
	results := make(map[*sqsclient.Message]error)
	_ = d.repeatFor(messages, results, func(rest []*sqsclient.Message) ([]error, error) { // results has the error
		d.useLatestHandles(rest)
		return d.config.Source.Delete(d.requests, d.queue.source.url, rest)
	})
	d.countDeletes(results)
}

// repeatFor is persist for a batch request. Each attempt gets the messages that have no final result yet.
func (d *drainer) repeatFor(messages []*sqsclient.Message, results map[*sqsclient.Message]error,
	attempt func([]*sqsclient.Message) ([]error, error),
) error {
	if len(messages) == 0 {
		return nil
	}
	return d.persist(func() error {
		list, err := attempt(messages)
		var rest []*sqsclient.Message
		for i, m := range messages {
			results[m] = list[i]
			if err != nil && errors.Is(list[i], err) {
				rest = append(rest, m)
			}
		}
		messages = rest
		return err
	})
}

// sendTogether sends messages of a standard queue, and returns those that the destination has acknowledged.
func (d *drainer) sendTogether(messages []*sqsclient.Message) (acknowledged []*sqsclient.Message) {
	results := make(map[*sqsclient.Message]error)
	var intact []*sqsclient.Message
	for _, m := range messages {
		results[m] = d.config.Source.Verify(m)
		if results[m] == nil {
			intact = append(intact, m)
		}
	}
	d.stop(d.repeatFor(intact, results, func(rest []*sqsclient.Message) ([]error, error) {
		return d.config.Destination.Send(d.requests, d.queue.destination.url, rest)
	}))
	for _, m := range messages {
		if results[m] != nil {
			d.keepUnsent(m, results[m])
		} else {
			acknowledged = append(acknowledged, m)
		}
	}
	return acknowledged
}

// sendInOrder is sendTogether for a FIFO queue. It sends one message at a time, because a batch stores the entries behind an entry that
// fails. Other workers cannot disturb the order: the source delivers no more of a group until these messages are deleted.
func (d *drainer) sendInOrder(messages []*sqsclient.Message) (acknowledged []*sqsclient.Message) {
	for _, m := range messages {
		failure := cmp.Or(d.reasonToHold(m), d.config.Source.Verify(m))
		if failure == nil {
			d.stop(d.persist(func() (err error) {
				failure, err = d.config.Destination.SendFIFO(d.requests, d.queue.destination.url, m)
				return err
			}))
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

// stop stops the queue, unless err is nil.
func (d *drainer) stop(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.err = cmp.Or(d.err, err)
}

// keepUnsent records a message that stays at the source. It is left in flight, or the next receive would return it again.
func (d *drainer) keepUnsent(m *sqsclient.Message, reason error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	q := d.queue
	if q.fifo() {
		q.stoppedGroups[m.GroupID()] = true
	}
	d.failLocked(m, reason)
	if d.err == nil && q.Failed >= maxUnsent && !d.config.Follow {
		d.err = fmt.Errorf("stopped after %d messages could not be moved; the first was %w", maxUnsent, q.firstFailure)
	}
}

// failLocked counts and reports the first failure of a message.
func (d *drainer) failLocked(m *sqsclient.Message, reason error) {
	q := d.queue
	h := q.held[m.ID]
	if h.failed {
		return
	}
	h.failed = true
	failure := fmt.Errorf("message %q: %w", m.ID, reason)
	if q.Failed == 0 {
		q.firstFailure = failure
	}
	q.Failed++
	if d.config.Follow {
		h.content = m
	}
	if d.config.Follow && d.err == nil {
		d.config.Progress(fmt.Sprintf("%s: not moved: %v", q.Name, failure))
	}
}

// countDeletes records the results of a delete. Unless a relay repeats it, a failed delete stops the queue, because each
// further message might be duplicated too. Its error replaces any other: the operator must learn about the duplicates.
func (d *drainer) countDeletes(results map[*sqsclient.Message]error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	q := d.queue
	for m, err := range results {
		h := q.held[m.ID]
		if m.SourceLost && !h.stored {
			q.lostSources++
		}
		if err == nil {
			q.countMoved(m.ID)
			continue
		}
		if !h.stored {
			h.stored = true
			q.Duplicated++
		}
		err = fmt.Errorf("%d message(s) are stored in cmq but were not deleted at the source, so an import copies them again: %w", q.Duplicated, err)
		if !d.config.Follow || d.round.Err() != nil {
			d.err = err
		}
		d.failLocked(m, err)
	}
}

// countMoved forgets a message that the source has deleted, with its earlier failure.
func (q *queue) countMoved(id string) {
	if q.held[id].failed {
		q.Failed--
		q.Recovered++
	}
	if q.held[id].stored {
		q.Duplicated--
	}
	q.Moved++
	delete(q.held, id)
}
