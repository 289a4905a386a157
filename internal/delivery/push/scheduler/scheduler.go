// Package scheduler decides how one subscription is delivered: when to receive messages and how many, how long an attempt keeps its
// lock, how its outcome is recorded, and when a message is retried. The caller supplies the time and the events, and gets back the
// next action. The package has no goroutines, clock or network. Package push and the simulator execute its decisions.
//
//	Scheduler.Next  ──► receive from the shard, or wait    Scheduler.Answered ◄── the reply
//	Attempt.Extend  ──► extend the message's lock          Attempt.Extended   ◄── the reply
//	Attempt.Ended   ──► record the endpoint's outcome      Attempt.Written    ◄── the reply; done, or retry after a pause
//
// A Scheduler's state is only an optimization. The pending messages, their attempt counts and the times of their retries are in the
// replicated state, so a new Scheduler on another leader continues from there.
package scheduler

import (
	"errors"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/delivery/pacing"
)

// Timing of a delivery.
const (
	// LockTime is how long a message is locked for an attempt: the endpoint's timeout of 15 s, plus as much again to record the
	// outcome. A longer attempt extends its lock.
	LockTime = 30 * time.Second
	// ExtendEvery is how often the lock of an attempt in flight is extended.
	ExtendEvery = LockTime / 2
	// PollTime is how long one receive waits for a message.
	PollTime = 20 * time.Second
	// maxWatchTime limits how long one watch of an idle subscription waits.
	maxWatchTime = 10 * time.Minute

	// blockedBackoff is the pause when the shard refuses a receive because an earlier message, which a previous leader has locked,
	// blocks the others.
	blockedBackoff = 250 * time.Millisecond
	// standbyBackoff is the pause while the topic is active at the other site, or that site is needed and unreachable.
	standbyBackoff = 500 * time.Millisecond
	// maxReceived limits the messages of one receive, and so the memory for their bodies.
	maxReceived = 16
	// maxReplacing and maxReplacingBytes limit the further messages of a receive during a backlog. They replace those
	// that were delivered since the previous receive, so that the round trip to the shard does not limit the rate.
	maxReplacing, maxReplacingBytes = 15 * maxReceived, 4 << 20
	// slowReceive is the duration from which a receive suggests a full link, where a larger one could time out.
	slowReceive = time.Second

	minBackoff = 50 * time.Millisecond
	maxBackoff = 5 * time.Second
)

// Scheduler is the delivery state of one subscription while this node leads its set. A Scheduler and its attempts must be used by
// one goroutine at a time.
type Scheduler struct {
	shard        api.ShardID
	subscription *api.Subscription
	retries      api.RetryPolicy // of the subscription's effective DeliveryPolicy
	retention    time.Duration   // of the topic
	oneAttempt   bool            // the subscription allows no retry
	flow         *flowControl

	asked        permit    // the permit of the receive in progress
	notBefore    time.Time // no receive is sent before this time
	backoff      time.Duration
	blockedPause time.Duration // the latest pause after a blocked attempt; 0: the latest attempt was not blocked
	shardFound   bool          // a request to the shard has succeeded
	shardOpening bool          // see Step.ShardOpening

	askedAt    time.Time // of the receive in progress
	mayReplace int       // the limit for further messages in the next receive; 0 unless the last one showed a backlog
	delivered  int       // successful attempts since the last receive was sent

	mayWatch  bool      // see SetMayWatch
	watching  bool      // the request in progress is a watch
	idleSince time.Time // since when the shard has had no message for this Scheduler; zero: the next request must be a receive
	standby   bool      // the topic was at the other site or stalled, and only watches have been answered since
}

// New returns the Scheduler for a subscription of the topic t, whose set this node has begun to lead.
func New(t *api.Topic, s *api.Subscription) *Scheduler {
	c := &Scheduler{shard: s.ID.Shard(), flow: new(flowControl), backoff: minBackoff}
	c.Change(t, s)
	return c
}

// Change applies the current settings of the subscription and its topic. Attempts in flight keep the old settings.
// The pauses that an endpoint has caused end when the subscription gets another one.
func (c *Scheduler) Change(t *api.Topic, s *api.Subscription) {
	if c.subscription != nil && c.subscription.Endpoint != s.Endpoint {
		c.flow.window = nil
		c.Hurry()
	}
	policy := s.EffectiveDeliveryPolicy(t)
	c.subscription, c.retries, c.retention = s, policy.Retry, t.MsgRetention
	c.oneAttempt = s.MaxAttempts(t) == 1
	c.flow.set(s, lowerLimit(s.Push.Rate, policy.Rate))
}

// Hurry ends the pauses that the endpoint has caused, because a user says that it works again; see api.HurryRetries.
func (c *Scheduler) Hurry() {
	c.flow.forgetFailures()
	c.notBefore = time.Time{}
	c.blockedPause = 0
}

// lowerLimit returns the lower of two limits, for which 0 means no limit.
func lowerLimit(a, b int) int {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}

// SetMayWatch sets whether the shard accepts api.Watch from the caller. An idle subscription then waits with watches instead of
// receives. A watch locks nothing, does not count as traffic and also waits at a mirror, so it can wait for minutes.
func (c *Scheduler) SetMayWatch(may bool) { c.mayWatch = may }

// FixedConcurrency reports whether the subscription's settings prescribe its concurrency.
func (c *Scheduler) FixedConcurrency() bool { return c.flow.fixed > 0 }

// SetAttemptsElsewhere sets how many attempts of former leaders count against the concurrency.
func (c *Scheduler) SetAttemptsElsewhere(attempts int) { c.flow.elsewhere = attempts }

// CircuitOpen reports whether the circuit breaker is open: the endpoint is unavailable. Only probes are attempted.
func (c *Scheduler) CircuitOpen() bool { return c.flow.breaker.IsOpen() }

// Step is the caller's next action: send a request to the shard, or wait.
type Step struct {
	Ask   api.Request // without a Call: wait
	Until time.Time   // the latest end of the wait; zero: wait until an attempt ends or the subscription changes

	// ShardOpening is true if the last receive failed because the shard does not exist, and no request has succeeded yet. A new subscription
	// is in the metadata before its shard is open. The shard may open and get messages before Until. The field is false once the shard has
	// been missing for about 6 s.
	ShardOpening bool
}

// Next returns the next action. The caller must pass the reply to a request to Answered before it calls Next again. It may end a
// wait early.
func (c *Scheduler) Next(now time.Time) Step {
	if now.Before(c.notBefore) {
		return Step{Until: c.notBefore, ShardOpening: c.shardOpening}
	}
	c.asked = c.flow.next(now)
	if c.blockedPause > 0 { // one message is enough to find out whether deliveries are possible again
		c.asked.n = min(c.asked.n, max(1-c.flow.inFlight, 0))
	}
	if c.asked.n == 0 {
		return Step{Until: c.asked.until}
	}
	isIdle := c.asked.wait && !c.flow.retryAt.After(now) && c.flow.inFlight == 0
	c.watching = c.mayWatch && !c.idleSince.IsZero() && (c.standby || isIdle)
	if c.watching {
		// The leader keeps a timer for the whole wait, also if the watch ends early. So only a long idle time earns a long wait.
		wait := min(max(now.Sub(c.idleSince), PollTime), maxWatchTime)
		return Step{Ask: api.Request{Shard: c.shard, Call: &api.Watch{Wait: wait}}}
	}
	receive := &api.Receive{Max: min(c.asked.n, maxReceived+min(c.delivered, c.mayReplace)), Lock: LockTime}
	c.askedAt, c.delivered = now, 0
	if c.asked.wait {
		receive.Wait = PollTime
	}
	return Step{Ask: api.Request{Shard: c.shard, Call: receive}}
}

// block postpones the next receive after a blocked attempt, and returns the pause. Concurrent attempts lengthen it only once.
func (c *Scheduler) block(now time.Time) time.Duration {
	if c.blockedPause == 0 || !now.Before(c.notBefore) {
		c.blockedPause = backoff.Next(c.blockedPause, pacing.MinPause, pacing.MaxPause)
		c.notBefore = now.Add(c.blockedPause)
	}
	return c.blockedPause
}

// Answered takes the reply to the request from Next, or its error, and returns the attempts to start. The caller passes an error in
// the reply as err.
func (c *Scheduler) Answered(now time.Time, reply *api.Reply, err error) []*Attempt {
	c.flow.lastReceive = now
	c.shardFound = c.shardFound || err == nil
	c.shardOpening = !c.shardFound && errors.Is(err, api.ErrQueueNotExist) && c.backoff < maxBackoff
	c.noteIdle(now, reply, err)
	c.noteBacklog(now, reply, err)
	switch {
	case errors.Is(err, api.ErrOtherSite), errors.Is(err, api.ErrSiteDown):
		c.notBefore = now.Add(standbyBackoff)
	case errors.Is(err, api.ErrTooMany):
		c.notBefore = now.Add(blockedBackoff)
	case err != nil:
		c.notBefore = now.Add(c.backoff)
		c.backoff = backoff.Next(c.backoff, minBackoff, maxBackoff)
	case c.watching:
		c.backoff = minBackoff
	default:
		c.backoff = minBackoff
		return c.received(now, reply.Messages)
	}
	return nil
}

// noteBacklog updates mayReplace with the outcome of a request.
func (c *Scheduler) noteBacklog(now time.Time, reply *api.Reply, err error) {
	c.mayReplace = 0
	if err != nil || len(reply.Messages) < min(c.asked.n, maxReceived) || now.Sub(c.askedAt) >= slowReceive {
		return
	}
	bytes := 0
	for i := range reply.Messages {
		bytes += len(reply.Messages[i].Body) + reply.Messages[i].Attributes.Len()
	}
	c.mayReplace = min(maxReplacing, maxReplacingBytes/(bytes/len(reply.Messages)+1))
}

// noteIdle updates idleSince and standby with the outcome of a request.
func (c *Scheduler) noteIdle(now time.Time, reply *api.Reply, err error) {
	unavailable := errors.Is(err, api.ErrOtherSite) || errors.Is(err, api.ErrSiteDown)
	waitedInVain := err == nil && (c.watching || c.asked.wait) && len(reply.Messages) == 0 && reply.Ready == 0
	c.standby = unavailable || c.standby && c.watching && waitedInVain
	switch {
	case !unavailable && !waitedInVain:
		c.idleSince = time.Time{}
	case c.idleSince.IsZero():
		c.idleSince = now
		c.flow.window.Restart()
	}
}

func (c *Scheduler) received(now time.Time, messages []api.Message) (tries []*Attempt) {
	for i := range messages {
		held := !c.flow.admit(&messages[i], now)
		extra := c.flow.fixed == 0 && c.flow.inFlight-c.flow.extra > pacing.BaseConcurrency
		if extra {
			c.flow.extra++
		}
		c.flow.bytes += len(messages[i].Body)
		tries = append(tries, &Attempt{
			Message: &messages[i], Subscription: c.subscription, scheduler: c, retries: c.retries,
			received: now, locked: now.Add(LockTime), pause: minBackoff, Extra: extra, Held: held,
			call: c.flow.window.Begin(c.flow.inFlight), probe: c.CircuitOpen(),
		})
	}
	if len(messages) == 0 && !c.asked.wait {
		c.notBefore = now.Add(recheckDelay)
	}
	return tries
}
