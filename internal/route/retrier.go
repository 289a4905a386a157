package route

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/route/layout"
	"github.com/opencmq/cmq/internal/route/search"
)

// refreshTimeout limits a synchronization of the table that requests can do without.
const refreshTimeout = time.Second

// retrier repeats a request while its queue or topic is being relocated. It executes the steps that a layout.Retry decides. The
// functions that it repeats return api.ErrMoved or api.ErrSealed to ask for another layout; the retrier never passes these errors
// on.
type retrier struct {
	r     *Router
	q     *api.Queue // the current layout
	retry layout.Retry
	steps api.Steps // of all calls to shards; calls that make changes must not be concurrent
}

func (r *Router) newRetrier(q *api.Queue) *retrier {
	return &retrier{r: r, q: q, retry: layout.Retry{Limit: r.cfg.LeaderWait}}
}

// metadataRetrier returns a retrier for a change of the metadata. It uses only layouts that the metadata has committed, and never
// guesses the outcome of a relocation.
func (r *Router) metadataRetrier(q *api.Queue) *retrier {
	t := r.newRetrier(q)
	t.retry.Committed = true
	return t
}

// repeat runs step, and runs it again with another layout as long as it is refused for an outdated layout.
func (t *retrier) repeat(ctx context.Context, step func() error) error {
	for {
		err := step()
		if !layout.Outdated(err) {
			return err
		}
		if err := t.nextLayout(ctx); err != nil {
			return err
		}
	}
}

// repeatForReply is repeat for a step that returns a reply.
func (t *retrier) repeatForReply(ctx context.Context, step func(context.Context, *retrier) (*api.Reply, error)) (reply *api.Reply, err error) {
	err = t.repeat(ctx, func() (err error) {
		reply, err = step(ctx, t)
		return err
	})
	return reply, err
}

// each visits every shard once, and stops at the first failure. It includes shards that it learns of on the way, and skips shards
// that were retired.
func (t *retrier) each(ctx context.Context, visit func(api.Shard) error) error {
	return t.eachBy(ctx, nil, visit)
}

// eachBy is each with an order of shards. A nil order means by ordinal.
func (t *retrier) eachBy(ctx context.Context, order func(a, b api.Shard) int, visit func(api.Shard) error) error {
	var visited [api.MaxShards]bool
	return t.repeat(ctx, func() error {
		shards := t.q.Shards
		if order != nil {
			shards = slices.SortedStableFunc(slices.Values(shards), order)
		}
		for _, shard := range shards {
			if visited[shard.ID.Ordinal()] {
				continue
			}
			if err := visit(shard); err != nil {
				return err
			}
			visited[shard.ID.Ordinal()] = true
		}
		if t.lacksAddedShards() {
			return api.ErrSealed
		}
		return nil
	})
}

// nextLayout handles a refusal for an outdated layout. It backs off if necessary, and returns when the request should be tried again
// with t.q.
func (t *retrier) nextLayout(ctx context.Context) error {
	step := t.retry.Refused(t.r.cfg.Meta.Table(), t.q, clock.Instant(t.r.cfg.Clock))
	switch {
	case step.Err != nil:
		return step.Err
	case step.Queue == nil:
		if err := clock.Sleep(ctx, t.r.cfg.Clock, step.Backoff); err != nil {
			return err
		}
		step.Queue = t.retry.Next(t.r.cfg.Meta.Table(), t.q)
	}
	if table := t.r.cfg.Meta.Table(); len(step.Queue.Shards) < len(t.q.Shards) && !layout.Committed(table, step.Queue) {
		// If the guess that a shard was retired is wrong, no shard will refuse the request to reveal that. So try to get the real
		// layout first.
		t.r.syncBriefly(ctx)
		step.Queue = layout.Current(t.r.cfg.Meta.Table(), step.Queue)
	}
	t.q = step.Queue
	return nil
}

// settle returns the final answer to the request. It accounts for all earlier attempts and shards.
func (t *retrier) settle(req api.Request, reply *api.Reply, err error) (*api.Reply, error) {
	return search.Conclude(t.steps, req, reply, err)
}

// do executes one step of the request, and returns a refusal as an error.
func (t *retrier) do(ctx context.Context, set api.SetID, req api.Request) (*api.Reply, error) {
	reply, err := t.r.Do(ctx, set, req)
	t.steps.RecordCall(req, reply, err)
	return api.RefusalToError(reply, err)
}

// ask executes a request at one shard of the queue and returns a refusal as an error. It fills in req.Shard and req.Epoch. If the
// set does not have a shard that the metadata lists, the shard was not opened yet: ask opens it and repeats the request once.
func (t *retrier) ask(ctx context.Context, shard api.Shard, req api.Request) (*api.Reply, error) {
	req.Shard, req.Epoch = shard.ID, layout.EpochFor(t.q, req.Call)
	began := clock.Instant(t.r.cfg.Clock)
	reply, err := t.do(ctx, shard.Set, req)
	if err == nil && req.Call.Kind() == api.KindPeek && t.lacksAddedShards() {
		return nil, api.ErrSealed
	}
	if !errors.Is(err, api.ErrQueueNotExist) && !t.r.isUnopenedSpare(shard, err) {
		return reply, err
	}
	q, err := t.verifyLayout(ctx)
	if err == nil {
		err = t.r.notifyShard(ctx, api.KindOpenShard, q, shard)
	}
	if err != nil {
		return nil, err
	}
	return t.do(ctx, shard.Set, req.WithWait(req.Wait()-clock.Since(t.r.cfg.Clock, began)))
}

// verifyLayout synchronizes the table, and returns the queue if the table has the retrier's layout. Only then is it significant that
// a set does not have a shard.
func (t *retrier) verifyLayout(ctx context.Context) (*api.Queue, error) {
	if err := t.r.sync(ctx); err != nil {
		return nil, err
	}
	table := t.r.cfg.Meta.Table()
	switch q := layout.Of(table, t.q.ID); {
	case q == nil:
		return nil, api.ErrQueueNotExist
	case !layout.Committed(table, t.q):
		return nil, api.ErrMoved
	default:
		return q, nil
	}
}

// atTopic executes a request for the shard of a topic or of one of its subscriptions, and returns a refusal as an error.
func (t *retrier) atTopic(ctx context.Context, req api.Request) (reply *api.Reply, err error) {
	wait, began := req.Wait(), clock.Instant(t.r.cfg.Clock)
	err = t.repeat(ctx, func() error {
		set := t.q.Shards[0].Set
		reply, err = t.do(ctx, set, req)
		if err == nil {
			return checkAnswerCount(set, req, reply)
		}
		if wait > 0 {
			req = req.WithWait(wait - clock.Since(t.r.cfg.Clock, began))
		}
		if missing(err) {
			if _, verifyErr := t.verifyLayout(ctx); verifyErr != nil {
				return verifyErr
			}
		}
		return err
	})
	return t.settle(req, reply, err)
}

// missing reports whether a set has refused a request because it does not have the queue, or has no subscription of the topic.
func missing(err error) bool {
	return errors.Is(err, api.ErrQueueNotExist) || errors.Is(err, api.ErrNoSubscription)
}

// Follow executes req at its shard, which belongs to a queue, a subscription or a history, on whichever set now has that shard. A refusal
// is returned as an error; api.ErrQueueNotExist means that the shard no longer exists.
func (r *Router) Follow(ctx context.Context, req api.Request) (reply *api.Reply, err error) {
	table := r.cfg.Meta.Table()
	if s := table.SubscriptionByShard(req.Shard); s != nil {
		if topic := table.TopicByID(s.Topic); topic != nil {
			return r.newRetrier(layout.OfTopic(topic)).atTopic(ctx, req)
		}
	}
	if topic := table.TopicByID(api.TopicID(req.Shard.Queue())); topic != nil && req.Shard == topic.ID.HistoryShard() {
		return r.newRetrier(layout.OfTopic(topic)).atTopic(ctx, req)
	}
	q := table.QueueByID(req.Shard.Queue())
	if q == nil {
		return nil, api.ErrQueueNotExist
	}
	t := r.newRetrier(q)
	err = t.repeat(ctx, func() error {
		shard, there := t.q.FindShard(req.Shard.Ordinal())
		if !there {
			return api.ErrQueueNotExist
		}
		reply, err = t.ask(ctx, shard, req)
		return err
	})
	return t.settle(req, reply, err)
}

// refresh synchronizes the table in the background, unless a refresh is already running. No request waits for it, because set 0 may
// be down.
func (r *Router) refresh() {
	if r.refreshing.CompareAndSwap(false, true) {
		go func() {
			defer r.refreshing.Store(false)
			r.syncBriefly(r.cfg.Context)
		}()
	}
}

// syncBriefly synchronizes the table, but gives up after refreshTimeout.
func (r *Router) syncBriefly(ctx context.Context) {
	ctx, cancel := clock.WithTimeout(ctx, r.cfg.Clock, refreshTimeout)
	defer cancel()
	if err := r.cfg.Meta.Sync(ctx); err != nil {
		r.log.Debug("the metadata could not be refreshed; requests for moved queues use the cached metadata", "err", err)
	}
}

// outdated reports whether a reply shows that this node's table is stale.
func outdated(reply *api.Reply) bool {
	is := func(e *api.Error) bool { return e != nil && layout.Outdated(e) }
	return is(reply.Err) || len(reply.NextTransfers) > 0 && slices.ContainsFunc(reply.Errors, is) // the shares of a Spread
}
