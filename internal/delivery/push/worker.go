package push

import (
	"context"
	"errors"
	"log/slog"
	"sync"

	"golang.org/x/time/rate"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/delivery/push/scheduler"
)

// worker executes the decisions of one subscription's scheduler. One goroutine receives messages, and each delivery attempt has its
// own goroutine while it is in flight.
type worker struct {
	d    *Dispatcher
	set  api.SetID
	task *clock.Task     // of the goroutine that receives
	ctx  context.Context // for the receives; attempts continue after it ends
	stop context.CancelFunc
	wake chan struct{} // capacity 1; signals that the scheduler's next step may have changed

	running sync.WaitGroup // the goroutine that receives, and those of the attempts
	runners runners
	deletes deleteJoiner

	responses *rate.Limiter // for the error responses that are recorded

	mu        sync.Mutex
	scheduler *scheduler.Scheduler // mu also guards all its attempts
	outlet    Outlet
	closed    bool // circuit changes no longer update Stats.Open
}

func (c *worker) change(o Outlet) {
	c.mu.Lock()
	c.outlet = o
	wasOpen := c.scheduler.CircuitOpen()
	c.scheduler.Change(o.Topic, o.Subscription)
	if wasOpen && !c.scheduler.CircuitOpen() { // the subscription has another endpoint
		c.d.stats.Open.Add(-1)
	}
	c.scheduler.SetMayWatch(o.MayWatch)
	c.mu.Unlock()
	c.changed()
}

func (c *worker) hurry() {
	c.mu.Lock()
	if c.scheduler.CircuitOpen() {
		c.d.stats.Open.Add(-1)
	}
	c.scheduler.Hurry()
	c.mu.Unlock()
	c.changed()
}

// serves reports whether the worker already has this outlet.
func (c *worker) serves(o Outlet) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.outlet == o
}

func (c *worker) changed() { c.task.Wake(c.wake) }

// run receives messages and starts attempts until the worker is stopped.
func (c *worker) run(shard api.ShardID) {
	defer c.task.End()
	recount := c.countElsewhere(shard)
	for c.ctx.Err() == nil {
		if !recount.IsZero() && clock.Until(c.d.cfg.Clock, recount) <= 0 {
			recount = c.countElsewhere(shard)
		}
		c.mu.Lock()
		step := c.scheduler.Next(clock.Instant(c.d.cfg.Clock))
		c.mu.Unlock()
		if step.Ask.Call == nil {
			if !recount.IsZero() { // a pause may end early
				step.Until = recount
			}
			c.pause(step)
			continue
		}
		if step.Ask.Wait() > 0 {
			c.task.Block(uint64(step.Ask.Shard))
		}
		reply, err := c.d.call(c.ctx, c.set, step.Ask)
		c.task.Resume()
		if paused := c.d.cfg.Paused; err == nil && len(reply.Messages) > 0 && paused != nil && paused(step.Ask.Shard) {
			c.release(step.Ask.Shard, reply.Messages)
			reply, err = nil, errPaused
		}
		c.startAttempts(reply, err)
	}
}

// errPaused makes the scheduler wait before the next receive. Update normally stops the worker before then.
var errPaused = errors.New("the subscription is paused")

// release returns messages to the shard without counting an attempt. If that fails, they return when their locks expire.
func (c *worker) release(shard api.ShardID, messages []api.Message) {
	if _, err := c.d.call(c.d.ctx, c.set, api.Request{Shard: shard, Call: &api.Release{Handles: api.HandlesOf(messages)}}); err != nil {
		c.d.cfg.Logger.Info("messages of a paused subscription stay locked until their visibility timeout ends",
			"subscription", api.SubscriptionID(shard.Queue()), "error", err)
	}
}

// startAttempts passes a reply to the scheduler and starts the resulting attempts.
func (c *worker) startAttempts(reply *api.Reply, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	topic := c.outlet.Topic
	for _, t := range c.scheduler.Answered(clock.Instant(c.d.cfg.Clock), reply, err) {
		task := clock.StartTask(c.d.cfg.Clock)
		c.runners.start(func() { c.attempt(task, topic, t) })
	}
}

// pause waits for a change, but at most until step.Until if that is not zero.
func (c *worker) pause(step scheduler.Step) {
	switch left := clock.Until(c.d.cfg.Clock, step.Until); {
	case step.Until.IsZero():
		c.task.WaitFor(c.ctx, c.wake)
	case step.ShardOpening: // the task stays marked as running, so that a test server waits for the next receive
		clock.Wait(c.ctx, c.d.cfg.Clock, left, c.wake)
	default:
		c.task.Wait(c.ctx, left, c.wake)
	}
}

// ended logs and counts the effects of a finished attempt. tried is the delivery's error, and err is the error from recording the
// outcome.
func (c *worker) ended(e scheduler.End, topic *api.Topic, t *scheduler.Attempt, tried, err error) {
	if e.Lost {
		c.d.stats.Unsettled.Add(1)
		log := c.logger(topic, t)
		log.Info("a message was delivered, but its visibility timeout ended before the delivery was recorded; it may be delivered again", "msg_id", t.Message.ID, "error", err)
	}
	if e.Blocked {
		log := c.logger(topic, t)
		log.Warn("this node's configuration prevents deliveries: the messages wait and use no attempts", "error", failureOf(tried))
	}
	c.changed()
}

// decide passes the outcome of an attempt to the scheduler, and logs and counts a change of the circuit breaker.
func (c *worker) decide(topic *api.Topic, t *scheduler.Attempt, o scheduler.Outcome, tried error) scheduler.Verdict {
	c.mu.Lock()
	defer c.mu.Unlock()
	wasOpen := c.scheduler.CircuitOpen()
	v := t.OnOutcome(clock.Instant(c.d.cfg.Clock), o)
	if c.closed || c.scheduler.CircuitOpen() == wasOpen {
		return v
	}
	log := c.logger(topic, t)
	if wasOpen {
		c.d.stats.Open.Add(-1)
		log.Info("an endpoint accepts messages again")
	} else {
		c.d.stats.Open.Add(1)
		log.Warn("an endpoint is failing: its backlog waits until it is available", "error", failureOf(tried))
	}
	return v
}

// logger returns a logger that names the attempt's subscription. That is too expensive to do for every attempt.
func (c *worker) logger(topic *api.Topic, t *scheduler.Attempt) *slog.Logger {
	return c.d.cfg.Logger.With("topic", topic.Name, "subscription", t.Subscription.Name)
}

// close stops receiving. Attempts in flight continue.
func (c *worker) close() {
	c.stop()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	if c.scheduler.CircuitOpen() {
		c.d.stats.Open.Add(-1)
	}
}
