package push

import (
	"context"
	"errors"
	"math/rand/v2"
	"strconv"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/delivery/notification"
	"github.com/opencmq/cmq/internal/delivery/push/scheduler"
)

// attempt delivers one message and records the outcome in its shard.
func (c *worker) attempt(task *clock.Task, topic *api.Topic, t *scheduler.Attempt) {
	defer task.End()
	if t.Held {
		c.writeOutcome(topic, t, t.Release(), nil)
		return
	}
	stopKeeping := c.keepLock(t)
	status, err := c.d.deliver(topic, t)
	stopKeeping()
	if c.d.ctx.Err() != nil && err != nil {
		c.abort(topic, t, err)
		return
	}
	var o scheduler.Outcome
	if err == nil {
		c.d.stats.Delivered.Add(1)
		o.Accepted = true
		if status != 0 {
			o.Answer = string(Answered) + " " + strconv.Itoa(status)
		}
	} else {
		c.d.stats.Failed.Add(1)
		f := failureOf(err)
		o.Final, o.After, o.Answer, o.Random = f.Final, f.After, f.Public(), rand.Float64()
		o.Cause = f.Cause()
		c.recordResponse(t, f.Response)
		o.Blocked = f.isBlocked() && c.d.cfg.Agent == "" // an agent's release cannot report the reason
	}
	v := c.decide(topic, t, o, err)
	c.report(topic, t, v, err)
	c.writeOutcome(topic, t, v.Write, err)
}

// recordResponse adds an error response to the trace of an attempt. The attempt's outcome does not depend on it, so it
// is not retried.
func (c *worker) recordResponse(t *scheduler.Attempt, response string) {
	if response != "" && c.responses.AllowN(clock.Instant(c.d.cfg.Clock), 1) {
		_, _ = c.d.call(c.d.ctx, c.set, t.RecordResponse(response))
	}
}

// deliver delivers a stored message, and returns Delivery.Status.
func (d *Dispatcher) deliver(topic *api.Topic, t *scheduler.Attempt) (status int, err error) {
	d.stats.InFlight.Add(1)
	defer d.stats.InFlight.Add(-1)
	delivery := &Delivery{Topic: topic, Subscription: t.Subscription, Message: t.Message, Extra: t.Extra}
	err = d.send(d.ctx, delivery)
	return delivery.Status, err
}

// send gives the delivery its id and its content, and passes it to the target for the subscription's protocol.
func (d *Dispatcher) send(ctx context.Context, delivery *Delivery) error {
	target, err := d.target(delivery.Subscription)
	if err != nil {
		return err
	}
	m := *delivery.Message
	if delivery.Subscription.Format.OfSNS() {
		delivery.SNS, err = d.snsContent(ctx, delivery)
		if err != nil {
			return &Failure{Reason: Unsigned, Err: err}
		}
		m.Body = delivery.SNS.Body
	} else {
		m.Body = notification.Text(delivery.Subscription, &m)
	}
	delivery.Request, delivery.Message = rand.Uint64N(1<<53), &m
	return target.Deliver(ctx, delivery)
}

// snsContent returns the content of a delivery in a format of SNS. A subscription that is not confirmed gets only its confirmation.
func (d *Dispatcher) snsContent(ctx context.Context, delivery *Delivery) (*notification.Content, error) {
	ctx, cancel := clock.WithTimeout(ctx, d.cfg.Clock, callTimeout)
	defer cancel()
	f, err := d.cfg.Notifications.For(ctx, delivery.Topic, delivery.Subscription)
	if err != nil {
		return nil, err
	}
	if !confirmed(delivery.Subscription) {
		return f.Confirmation()
	}
	return f.Notification(delivery.Message)
}

// target returns the Target for the subscription. It rejects a subscription of a different agent, because that subscription's
// endpoint is in another network and the same address may be something else here.
func (d *Dispatcher) target(s *api.Subscription) (Target, error) {
	if api.FoldName(s.Push.Agent) != api.FoldName(d.cfg.Agent) {
		return nil, &Failure{Reason: Invalid, Err: errors.New("this subscription is delivered by an agent, not by a node")}
	}
	t := d.cfg.Targets[s.Protocol]
	if t == nil {
		return nil, &Failure{Reason: Unconfigured, Err: errors.New("this node is not configured for the protocol " + string(s.Protocol))}
	}
	return t, nil
}

// report logs what happens to a message after a failed attempt, and counts the messages that are given up.
func (c *worker) report(topic *api.Topic, t *scheduler.Attempt, v scheduler.Verdict, err error) {
	if v.Disposition == scheduler.Delivered {
		return
	}
	log := c.d.cfg.Logger.With("topic", topic.Name, "subscription", t.Subscription.Name, "msg_id", t.Message.ID, "try", t.Message.DequeueCount, "error", failureOf(err))
	switch {
	case v.Disposition == scheduler.Retry:
		log.Debug("a delivery failed", "next", v.Wait)
		return
	case v.Disposition == scheduler.Blocked:
		log.Debug("a delivery is blocked", "next", v.Wait)
		return
	case !c.d.logLimit.AllowN(clock.Instant(c.d.cfg.Clock), 1):
	case v.Disposition == scheduler.Dead:
		log.Warn("a delivery failed permanently; the message goes to the dead-letter queue")
	default:
		log.Warn("a delivery failed permanently; the subscription gives the message up")
	}
	c.d.stats.GivenUp.Add(1)
}

// keepLock extends the message's lock periodically until the returned function is called. Most attempts end before the
// first extension, and need only a timer.
func (c *worker) keepLock(t *scheduler.Attempt) (stop func()) {
	started := make(chan func(), 1)
	timer := c.d.cfg.Clock.AfterFunc(scheduler.ExtendEvery, func() { started <- c.startExtending(t) })
	return func() {
		if !timer.Stop() {
			stopExtending := <-started
			stopExtending()
		}
	}
}

// startExtending extends the message's lock now and then periodically, until the returned function is called.
func (c *worker) startExtending(t *scheduler.Attempt) (stop func()) {
	ctx, cancel := context.WithCancel(c.d.ctx)
	ticker := clock.NewTicker(c.d.cfg.Clock, scheduler.ExtendEvery)
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer ticker.Stop()
		for ctx.Err() == nil {
			at := clock.Instant(c.d.cfg.Clock)
			reply, err := c.d.call(ctx, c.set, t.Extend())
			c.mu.Lock()
			t.OnExtendReply(at, reply, err)
			c.mu.Unlock()
			select {
			case <-ctx.Done():
			case <-ticker.C:
			}
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// writeOutcome records an attempt's outcome in the shard, and retries as long as the scheduler says. tried is the delivery's error,
// or nil if the endpoint accepted the message or was not called.
func (c *worker) writeOutcome(topic *api.Topic, t *scheduler.Attempt, req api.Request, tried error) {
	for {
		reply, err := c.write(req, tried)
		if err != nil && c.d.ctx.Err() != nil {
			c.abort(topic, t, err)
			return
		}
		c.mu.Lock()
		pause, end := t.OnWriteReply(clock.Instant(c.d.cfg.Clock), reply, err)
		c.mu.Unlock()
		if pause == 0 {
			c.ended(end, topic, t, tried, err)
			return
		}
		clock.Wait(c.d.ctx, c.d.cfg.Clock, pause, nil)
	}
}

// write sends the request that records an outcome. Only the deletes of delivered messages are joined, because the shard
// counts one failure for each call. An agent reports each message with its own request.
func (c *worker) write(req api.Request, tried error) (*api.Reply, error) {
	call := func(req api.Request) (*api.Reply, error) { return c.d.call(c.d.ctx, c.set, req) }
	delivered := tried == nil && req.Call.Kind() == api.KindDelete
	if !delivered || c.d.cfg.Agent != "" || c.runners.inFlight() == 1 {
		return call(req)
	}
	return c.deletes.do(req, call)
}

// abort ends an attempt because the Dispatcher is shutting down.
func (c *worker) abort(topic *api.Topic, t *scheduler.Attempt, err error) {
	c.mu.Lock()
	end := t.Abort()
	c.mu.Unlock()
	c.ended(end, topic, t, err, err)
}
