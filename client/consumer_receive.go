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

// slots counts how many more messages a Consumer may hold, and how many of them it may ask for at once.
type slots struct {
	free      int
	processed int // free slots whose messages were processed during the backlog; at most free
	replacing int // such slots that receives in flight have taken

	// window is the limit for replacing. It is 0 unless the latest receive has shown a backlog.
	window int

	// took estimates the round trip of a receive, from the latest one that has returned messages; 0: there was none.
	took time.Duration
}

// claim is the slots of one receive.
type claim struct{ n, replacing int }

// release frees n slots. processed is the number of those whose handlers have succeeded.
func (s *slots) release(n, processed int) {
	s.free += n
	if s.window > 0 {
		s.processed += processed
	}
}

// replaceable returns the number of processed messages that a receive may replace now.
func (s *slots) replaceable() int { return max(min(s.processed, s.window-s.replacing), 0) }

// take takes up to fresh free slots, and more to replace processed messages. The total is at most limit.
func (s *slots) take(fresh, limit int) claim {
	n := min(fresh+s.replaceable(), s.free, limit)
	c := claim{n, max(n-fresh, 0)}
	s.free -= c.n
	s.replacing += c.replacing
	s.processed = min(s.processed-c.replacing, s.free)
	return c
}

// answered ends a claim, whose receive has returned these messages after this time.
func (s *slots) answered(c claim, messages []Message, took time.Duration) {
	s.free += c.n - len(messages)
	s.replacing -= c.replacing
	if len(messages) > 0 {
		s.took = took
	}
	// A slow response means a full link or a busy service. More receives would only wait there, while their locks run.
	if len(messages) < min(c.n, MaxBatch) || took >= maxMargin {
		s.window, s.processed = 0, 0
		return
	}
	bytes := 0
	for i := range messages {
		bytes += len(messages[i].Body) + len(messages[i].Attributes)
	}
	s.window = maxReplacingBytes / (bytes/len(messages) + 1)
}

// deleted records the duration of a delete. Without a backlog, the latest receive has also waited for its messages, so
// the delete is the better estimate of a round trip.
func (s *slots) deleted(took time.Duration) {
	if s.window == 0 {
		s.took = min(s.took, took)
	}
}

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
		err := c.receive(polling, claim, c.wait())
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

// logReceiveError logs a failed receive. Short waits for a rate quota are normal for a busy account, and are not logged.
func (c *Consumer) logReceiveError(err error) {
	if exceedsRate(err) && RetryAfter(err) < time.Second {
		return
	}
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
	for c.slots.free == 0 && c.receiving.Err() == nil {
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
		if c.slots.free > 0 {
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
	some := make([]*delivery, len(messages))
	for i := range messages {
		some[i] = &delivery{m: messages[i], handle: messages[i].Handle}
	}
	c.locks.add(some, begun)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.slots.answered(taken, messages, time.Since(begun))
	c.arrived = append(c.arrived, some...)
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
