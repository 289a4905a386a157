package client

import (
	"cmp"
	"context"
	"time"
)

const (
	// prefetchWork is how much of the handlers' work a default prefetch grows to. It covers a receive from a busy
	// cluster nearby.
	prefetchWork = 10 * time.Millisecond

	// maxPrefetchMessages and maxPrefetchBytes limit all messages that a Consumer with a grown prefetch has locked. A
	// crash delays that many by a visibility timeout.
	maxPrefetchMessages = 1000
	maxPrefetchBytes    = 32 << 20

	// maxGrownWait is how long a message may wait in a grown prefetch. A longer wait shows that the handlers have
	// become slow.
	maxGrownWait = time.Second

	// workSamples is about how many of the latest handlers the average duration covers.
	workSamples = 256

	// minReceivesToGrow is the lowest limit of receives with which the prefetch grows. A crash costs a first delivery.
	// A second crash can still meet a large receive that has just taken the same messages, and that must not be their
	// last delivery.
	minReceivesToGrow = 3

	// settingsInterval is how often a Consumer with fast handlers reads the queue's settings during a backlog. It
	// trusts them for twice that time.
	settingsInterval = 5 * time.Second
)

// growth decides how far the prefetch of a Consumer may grow.
type growth struct {
	off bool // the program has set Prefetch, or the service refuses to return the queue's settings

	work    time.Duration // average duration of a handler
	samples int           // at most workSamples

	maxReceives int // of the queue's dead-letter policy; 0: none, or unknown

	limit   int       // messages that the queue's settings let the Consumer hold; 0 if they are unknown or old
	readAt  time.Time // when limit was set
	triedAt time.Time // when the latest request for the settings began
	reading bool
}

// handled records the duration of a handler.
func (g *growth) handled(took time.Duration) {
	g.samples = min(g.samples+1, workSamples)
	g.work += (took - g.work) / time.Duration(g.samples)
}

// wanted returns the number of messages that so many handlers process in prefetchWork.
func (g *growth) wanted(handlers int) int {
	if g.off || g.samples == 0 {
		return 0
	}
	handlers = min(handlers, maxPrefetchMessages)
	return int(min(prefetchWork*time.Duration(handlers)/max(g.work, 1), maxPrefetchMessages))
}

// setSettings takes the limit from the queue's settings. It leaves nine tenths of MaxInFlight to other consumers. Only
// cmq reports that setting, and only cmq can release messages.
func (g *growth) setSettings(a *Attributes) {
	g.limit = min(a.MaxInFlight/10, maxPrefetchMessages)
	g.maxReceives = 0
	if policy := cmp.Or(a.DeadLetter, a.AwaitedDeadLetter); policy != nil && !policy.ByAge {
		g.maxReceives = policy.MaxReceiveCount
	}
	if g.maxReceives > 0 && g.maxReceives < minReceivesToGrow {
		g.limit = 0
	}
	g.readAt = time.Now()
	g.triedAt = g.readAt
}

// isLastRetry reports whether a message has been delivered before, and is a dead letter unless this delivery succeeds.
func (g *growth) isLastRetry(d *delivery) bool {
	return !g.off && d.repeated() && g.maxReceives > 0 && d.receives >= g.maxReceives
}

// maxLastDeliveries returns how many messages on their last delivery a crash may meet. After a grown prefetch, many
// messages reach that delivery together, so they are not prefetched at all. Several long polls need the usual slots,
// or each would release its messages to the others.
func (c *Consumer) maxLastDeliveries() int {
	if c.o.Polls > 1 {
		return c.o.Concurrency + c.o.Prefetch
	}
	return max(c.o.Concurrency, MaxBatch)
}

// maxExtraLocked returns how many extra slots the Consumer may have.
func (c *Consumer) maxExtraLocked() int {
	if c.reachedMaxInFlight.Load() {
		return 0
	}
	return max(min(c.growth.wanted(c.o.Concurrency)-c.o.Prefetch, c.spareLocked()), 0)
}

// spareLocked returns how many extra slots fit into the limit, beside the processed messages that are still locked.
func (c *Consumer) spareLocked() int { return c.growth.limit - c.slots.usual - c.deleting }

// limitPrefetchLocked shrinks the prefetch if the handlers or the queue's settings no longer allow its size.
func (c *Consumer) limitPrefetchLocked(now time.Time) {
	g := &c.growth
	if now.Sub(g.readAt) > 2*settingsInterval {
		g.limit = 0
	}
	c.slots.setExtra(min(c.slots.extra, c.maxExtraLocked()))
	wantsMore := c.slots.window > 0 && g.wanted(c.o.Concurrency) > c.o.Prefetch
	if wantsMore && !g.reading && now.Sub(g.triedAt) >= settingsInterval {
		g.reading = true
		g.triedAt = now
		c.tasks.Go(func() { c.readSettings(c.receiving) })
	}
}

// readSettings reads the queue's settings for the prefetch. It returns nil if that fails.
func (c *Consumer) readSettings(ctx context.Context) *Attributes {
	a, err := c.q.Attributes(withCallerWaiting(ctx))
	c.mu.Lock()
	defer c.mu.Unlock()
	c.growth.reading = false
	if err != nil {
		c.growth.off = c.growth.off || (ctx.Err() == nil && !Temporary(err))
		return nil
	}
	c.growth.setSettings(a)
	return a
}

// watchWaitingLocked makes sure that checkWaiting runs within d while messages wait for a handler.
func (c *Consumer) watchWaitingLocked(d time.Duration) {
	if c.watching || len(c.arrived) == 0 {
		return
	}
	c.watching = true
	c.watch.Reset(d)
}

// checkWaiting releases the waiting messages if the oldest has waited for a visibility timeout, or for maxGrownWait in
// a grown prefetch. A single handler gets the full time, because the queue mixes released messages with newer ones.
func (c *Consumer) checkWaiting() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.watching = false
	if len(c.arrived) == 0 || !c.locks.canChange() {
		return
	}
	limit := c.visibility
	if c.o.Concurrency > 1 && c.workers+len(c.arrived) > c.slots.usual {
		limit = maxGrownWait
	}
	if left := limit - time.Since(c.arrived[0].arrivedAt); left > 0 {
		c.watchWaitingLocked(min(left, maxGrownWait))
		return
	}
	c.pauseLocked()
}

// pause is pauseLocked for a caller without c.mu.
func (c *Consumer) pause() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.arrived) > 0 { // otherwise Run may have ended
		c.pauseLocked()
	}
}

// pauseLocked releases the waiting messages, and stops receiving until a handler is free. A long poll that is still
// open may take some of them back; they are released again at once.
func (c *Consumer) pauseLocked() {
	c.slots.paused = true
	c.returnLocked(c.arrived)
	c.arrived = nil
	c.advanceLocked()
}

// maybeResumeLocked ends a pause when a handler is free.
func (c *Consumer) maybeResumeLocked() {
	if c.slots.paused && c.workers < c.o.Concurrency {
		c.slots.paused = false
	}
}

// returnLocked passes messages that no handler has begun to the settlers, which release them.
func (c *Consumer) returnLocked(some []*delivery) {
	for _, d := range some {
		d.err = ErrLockLost
		d.returned = true
	}
	c.slots.returning += len(some)
	c.slots.setExtra(0)
	c.done = append(c.done, some...)
}
