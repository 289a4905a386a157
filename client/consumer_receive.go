package client

import (
	"cmp"
	"context"
	"errors"
	"time"
)

const (
	// These limit the receives that a Consumer adds by itself, and also its settlers. Over TCP, requests of at
	// most MaxBatch messages have the higher limit, which still keeps 1,000 handlers busy.
	maxWideRequests, maxNarrowRequests = 16, 64

	// maxHTTPRequests is that limit over HTTP, where each request needs a connection from the account's quota. It
	// also limits the requests that extend locks.
	maxHTTPRequests = 6

	// maxReplacingBytes limits the bodies that a Consumer expects from its receives at one time, in addition to the usual
	// batch of each long poll. It is far below what a server puts in one response, or buffers for one connection.
	maxReplacingBytes = 4 << 20
)

// poll receives messages with long polls, until the Consumer stops or the service returns a permanent error. The
// end of polling cancels the poll in flight.
func (c *Consumer) poll(polling context.Context) error {
	// Locks are counted from the start of a receive, so a receive must not include a wait for a quota.
	polling = withCallerWaiting(polling)
	ctx := c.receiving
	for failures, empty := 0, 0; ; {
		claim := c.awaitSlots()
		if claim.n == 0 {
			return nil
		}
		wait := c.wait()
		if !claim.waits || c.outage.lasts() { // a long poll would show the end of an outage only after its wait
			wait = 0
		}
		err := c.receive(polling, claim, wait)
		if err == nil || errors.Is(err, ErrNoMessage) || errors.Is(err, ErrTooMany) {
			c.outage.end(c.q.c.log, c.q.name)
		}
		switch {
		case err == nil:
			failures, empty = 0, 0
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, ErrNoMessage):
			failures = 0
			empty++
			if c.wait() == 0 { // the visibility timeout is too short for long polls, so back off
				pause(ctx, min(empty, 5), nil)
			}
		case !Temporary(err):
			return err
		case errors.Is(err, ErrTooMany) && !c.reachedMaxInFlight.Swap(true): // the receive may only have overtaken a delete
			pause(ctx, 0, err)
		default:
			c.logReceiveError(err)
			pause(ctx, failures, err)
			failures++
		}
	}
}

// pollEnded records that a call of poll has returned.
func (c *Consumer) pollEnded() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.polls--
	c.advanceLocked()
}

// logReceiveError logs a failed receive. Short waits for a rate quota are normal for a busy account, and so is a queue
// at its MaxInFlight.
func (c *Consumer) logReceiveError(err error) {
	if exceedsRate(err) && RetryAfter(err) < time.Second {
		return
	}
	if errors.Is(err, ErrTooMany) {
		c.q.c.log.Info("the queue has its maximum number of messages in flight; waiting", "queue", c.q.name)
		return
	}
	c.outage.begin()
	c.q.c.log.Warn("the receive failed; retrying", "queue", c.q.name, "tried", "receive", "error", err)
}

// wait returns how long a receive may wait, in whole seconds.
func (c *Consumer) wait() time.Duration {
	return min(c.o.Wait, maxWait, c.visibility/3).Truncate(time.Second)
}

// awaitSlots waits until the Consumer may hold another message, and takes the slots for a long poll. It takes none when
// the Consumer stops.
func (c *Consumer) awaitSlots() claim {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.starved++
	for c.slots.room() == 0 && c.receiving.Err() == nil {
		c.slotFreed.Wait()
	}
	c.starved--
	if c.receiving.Err() != nil {
		return claim{}
	}
	fresh, limit := cmp.Or(c.o.Batch, MaxBatch), c.batch()
	if c.o.Polls == 0 { // other receives replace the processed messages
		limit = min(limit, fresh)
	}
	taken := c.slots.take(fresh, limit)
	c.advanceLocked()
	return taken
}

// startReceivesLocked gives free slots to a long poll that waits for them. Otherwise it starts receives that replace
// processed messages. A remainder of less than MaxBatch is left to the long poll.
func (c *Consumer) startReceivesLocked() {
	if c.starved > 0 {
		if c.slots.room() > 0 {
			c.slotFreed.Signal()
		}
		return
	}
	if c.o.Polls > 0 || c.receiving.Err() != nil {
		return
	}
	for c.receivers < c.maxRequests() && c.slots.replaceable() >= min(c.batch(), MaxBatch) {
		taken := c.slots.take(0, c.batch())
		c.receivers++
		c.tasks.Go(func() { c.replace(taken) })
	}
}

// replace makes one receive that does not wait, so that an idle Consumer has only its long poll. Errors are left to the
// long poll. The receive is not cancelled when the Consumer begins to stop, because its messages would stay locked.
func (c *Consumer) replace(taken claim) {
	if err := c.receive(withCallerWaiting(c.requests), taken, 0); errors.Is(err, ErrTooMany) {
		c.reachedMaxInFlight.Store(true)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.receivers--
	c.advanceLocked()
}

// receive receives messages for the slots that the caller has taken, and passes them to the handlers. It returns nil
// if the next receive may follow at once.
func (c *Consumer) receive(ctx context.Context, taken claim, wait time.Duration) error {
	begun := time.Now()
	buffer, _ := c.buffers.Get().(*[]Message)
	if buffer == nil {
		buffer = new([]Message)
	}
	messages, err := c.q.receive(ctx, ReceiveOptions{Max: taken.n, Wait: wait, Visibility: c.visibility}, *buffer)
	defer c.recycle(buffer, messages)
	if c.maybeNarrow(taken.n, err) {
		err = nil
	}
	now := time.Now()
	some := make([]*delivery, len(messages))
	for i := range messages {
		some[i] = newDelivery(&messages[i], now)
	}
	c.locks.add(some, begun)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.slots.answered(taken, some, now.Sub(begun))
	c.limitPrefetchLocked(now)
	for _, d := range some {
		d.last = c.growth.isLastRetry(d)
	}
	kept, surplus := c.slots.admit(some)
	if len(surplus) > 0 {
		c.returnLocked(surplus)
	}
	c.arrived = append(c.arrived, kept...)
	c.watchWaitingLocked(maxGrownWait)
	c.advanceLocked()
	return err
}

// recycle returns a buffer to the pool. It keeps the memory of the messages if that is larger, but not their bodies.
func (c *Consumer) recycle(buffer *[]Message, messages []Message) {
	clear(messages)
	if cap(messages) > cap(*buffer) {
		*buffer = messages[:0]
	}
	c.buffers.Put(buffer)
}
