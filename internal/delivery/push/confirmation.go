package push

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/delivery/push/retry"
)

// An SNS subscription that is not confirmed gets one message, which has the link that confirms it. The message is not stored. The
// Dispatcher derives it from the subscription's api.Confirmation, and remembers in memory that it has handled that value. So a new leader
// sends a recent confirmation again, with the same MessageId.

const (
	// confirmationWindow is the age up to which a confirmation is sent. It outlasts a change of leader, but keeps the restarts of the
	// following two days from repeating the message.
	confirmationWindow = 10 * time.Minute

	// The shortest and the longest pause between two checks whether this site serves the subscription.
	minShardCheck = 20 * time.Millisecond
	maxShardCheck = 5 * time.Second
)

// confirmation is an api.Confirmation that is being sent or was handled.
type confirmation struct {
	api.Confirmation
	set  api.SetID
	stop context.CancelFunc // ends the retries; an attempt in flight continues
}

func confirmed(s *api.Subscription) bool { return s.SNS.Confirmation.State == api.Confirmed }

// updateConfirmations starts sending the confirmations that are new, and stops those of these shards that are no longer needed. The caller
// holds d.mu.
func (d *Dispatcher) updateConfirmations(shards []api.ShardID, outlets []Outlet) {
	former := make(map[api.ShardID]confirmation)
	for _, shard := range shards {
		if c, ok := d.confirmations[shard]; ok {
			former[shard] = c
			delete(d.confirmations, shard)
		}
	}
	for _, o := range outlets {
		if confirmed(o.Subscription) || o.Subscription.Push.Paused {
			continue
		}
		shard, wanted := o.Subscription.ID.Shard(), o.Subscription.SNS.Confirmation
		if c := former[shard]; c.Confirmation == wanted && c.set == o.Set {
			d.confirmations[shard] = c
			delete(former, shard)
			continue
		}
		ctx, stop := context.WithCancel(d.ctx)
		d.confirmations[shard] = confirmation{wanted, o.Set, stop}
		task := clock.StartTask(d.cfg.Clock)
		d.attempts.Go(func() { d.sendConfirmation(ctx, task, o) })
	}
	for _, c := range former {
		c.stop()
	}
}

// sendConfirmation sends the outlet's confirmation, and retries on the schedule of api.BackoffRetry until ctx ends.
func (d *Dispatcher) sendConfirmation(ctx context.Context, task *clock.Task, o Outlet) {
	defer task.End()
	since := time.UnixMilli(o.Subscription.SNS.Confirmation.Since)
	if !d.awaitShard(ctx, task, o, since.Add(confirmationWindow)) {
		return
	}
	for attempt := 1; ctx.Err() == nil; attempt++ {
		err := d.send(d.ctx, &Delivery{Topic: o.Topic, Subscription: o.Subscription, Message: &api.Message{Enqueued: since}})
		if err == nil {
			return
		}
		failure := failureOf(err)
		wait, again := (&retry.Failure{Strategy: api.BackoffRetry, Attempt: attempt, Random: rand.Float64()}).Next()
		again = again && !failure.Final
		d.cfg.Logger.Warn("an endpoint did not accept the confirmation message of its subscription",
			"topic", o.Topic.Name, "subscription", o.Subscription.Name, "try", attempt, "retried", again, "error", failure)
		if !again {
			return
		}
		task.Wait(ctx, wait, nil)
	}
}

// awaitShard waits until the subscription's shard is open and active at this site, and reports whether that happened before the deadline.
// Both sites have the subscription in their metadata, but only the site at which the topic is active may send.
func (d *Dispatcher) awaitShard(ctx context.Context, task *clock.Task, o Outlet, deadline time.Time) bool {
	for pause := minShardCheck; ctx.Err() == nil; pause = backoff.Next(pause, minShardCheck, maxShardCheck) {
		if !d.cfg.Clock.Now().Before(deadline) {
			break
		}
		_, err := d.call(ctx, o.Set, api.Request{Shard: o.Subscription.ID.Shard(), Call: &api.Status{}})
		switch {
		case err == nil:
			return true
		case errors.Is(err, api.ErrOtherSite):
			task.Wait(ctx, pause, nil)
		default: // the task stays marked as running, so that a test server waits until the shard is open
			clock.Wait(ctx, d.cfg.Clock, pause, nil)
		}
	}
	return false
}
