package route

import (
	"context"
	"errors"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/route/layout"
)

// job starts, pauses, resumes or cancels the queue's job, or only returns its status. Each shard runs its own part of the job.
func (c *call) job(ctx context.Context, t *retrier, ask *api.Job) (*api.Reply, error) {
	one := api.Job{ID: ask.ID, State: ask.State}
	if ask.Spec != nil {
		order, err := c.resolveOrder(ctx, t.q, *ask.Spec)
		if err == nil {
			err = checkNoJobRuns(ctx, t, ask.ID)
		}
		if err == nil {
			order.Expected, err = countReady(ctx, t)
		}
		if err != nil {
			return nil, err
		}
		one.Spec = &order
	}
	parts, err := jobParts(ctx, t, &one)
	if err != nil {
		mayHaveStarted := one.Spec != nil && api.EffectOf(t.steps.Failure(err)) != api.EffectNone
		if mayHaveStarted && len(t.q.Shards) > 1 { // the job must not run on only some shards
			c.r.cancelJob(ctx, t.q, ask.ID)
		}
		return nil, err
	}
	all := newestJob(parts)
	if all.ID == 0 {
		return nil, api.ErrNoJob
	}
	return &api.Reply{Payload: api.Payload(all)}, nil
}

// checkNoJobRuns refuses a new job while another job runs on any shard. A shard that was added after the running job started would
// not refuse the new job by itself.
func checkNoJobRuns(ctx context.Context, t *retrier, id uint64) error {
	if len(t.q.Shards) <= 1 {
		return nil
	}
	parts, err := jobParts(ctx, t, &api.Job{})
	if last := newestJob(parts); err == nil && last.ID != 0 && last.ID != id && (!last.State.Over() || last.Leaving > 0) {
		return api.ErrJobRunning
	}
	return err
}

// countReady returns the number of ready messages in all shards.
func countReady(ctx context.Context, t *retrier) (n int64, err error) {
	err = t.each(ctx, func(shard api.Shard) error {
		reply, err := t.ask(ctx, shard, api.Request{Call: &api.Status{}})
		if err == nil {
			n += reply.Status.Active
		}
		return err
	})
	return n, err
}

// jobParts sends a call to every shard and returns their answers. It stops at the first failure.
func jobParts(ctx context.Context, t *retrier, call *api.Job) (parts []api.JobStatus, err error) {
	err = t.each(ctx, func(shard api.Shard) error {
		one := *call
		if call.Spec != nil {
			one.Spec = new(*call.Spec)
			one.Spec.Shards = api.ShardIDs(t.q.Shards) // the retrier may have learned of more shards
		}
		reply, err := t.ask(ctx, shard, api.Request{Call: &one})
		if errors.Is(err, api.ErrNoJob) { // the job may have ended on this shard only
			return nil
		}
		if err != nil {
			return err
		}
		part, err := api.ReadPayload[api.JobStatus](reply.Payload)
		parts = append(parts, part)
		return err
	})
	return parts, err
}

// newestJob sums up the parts of the unfinished job or, if there is none, of the latest job. Shards created after a job started have
// no part in it.
func newestJob(parts []api.JobStatus) (all api.JobStatus) {
	var newest api.JobStatus
	for _, p := range parts {
		if over := newest.State.Over(); p.ID != 0 && (newest.ID == 0 || over && (!p.State.Over() || p.Created > newest.Created)) {
			newest = p
		}
	}
	for i := range parts {
		if parts[i].ID == newest.ID {
			all.Add(&parts[i])
		}
	}
	return all
}

// cancelJobTimeout limits how long cancelJob delays the answer to a request that has already failed.
const cancelJobTimeout = time.Second

// cancelJob cancels a job on all shards, even if ctx has ended. It logs a warning if that fails.
func (r *Router) cancelJob(ctx context.Context, q *api.Queue, id uint64) {
	ctx, cancel := clock.WithTimeout(context.WithoutCancel(ctx), r.cfg.Clock, cancelJobTimeout)
	defer cancel()
	t := r.newRetrier(q)
	var failed error
	err := t.each(ctx, func(shard api.Shard) error {
		_, err := t.ask(ctx, shard, api.Request{Call: &api.Job{ID: id, State: api.JobCancelled}})
		if layout.Outdated(err) {
			return err
		}
		if !errors.Is(err, api.ErrNoJob) {
			failed = errors.Join(failed, err)
		}
		return nil
	})
	if err = errors.Join(failed, err); err != nil {
		r.log.Warn("a job (such as a redrive) could not be started on all shards of its queue, and cancelling it failed; it may still run on some shards", "queue", q.Name, "error", err)
	}
}

// resolveOrder fills in the ids of the queues that a job's order names. These queues must exist.
func (c *call) resolveOrder(ctx context.Context, q *api.Queue, order api.JobSpec) (api.JobSpec, error) {
	order.ToSubscriptions = !order.Delete && order.Target == ""
	order.TakesRetries = true
	for _, named := range []struct {
		name string
		id   *api.QueueID
	}{{order.Target, &order.To}, {order.Source, &order.From}} {
		if named.name == "" {
			continue
		}
		other, err := c.r.find(ctx, c.owner, named.name)
		if err != nil {
			return order, err
		}
		*named.id = other.ID
	}
	if order.To == q.ID {
		return order, api.ErrJobTarget
	}
	if order.From != 0 {
		for _, s := range c.r.cfg.Meta.Table().SubscriptionsUsing(q.ID) {
			order.Subscriptions = append(order.Subscriptions, api.QueueID(s.ID))
		}
	}
	return order, nil
}
