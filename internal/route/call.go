package route

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/route/layout"
	"github.com/opencmq/cmq/internal/route/search"
)

// call is a request about the messages of a queue or topic. Most calls need one answer from one shard, and use no goroutine:
//
//	Start ──► table ──► one shard ──► its leader ──┬── the answer ────────────────────────────► done
//	                │                              └── the shard is not there, sealed or full ──┐
//	                └── not in the table, or several shards ──► goroutine ◄─────────────────────┘
type call struct {
	leaderRequest
	owner, name    string
	req            api.Request
	done           func(*api.Reply, error)
	began          time.Time
	wait           time.Duration // as requested by the client
	queue          *api.Queue    // the layout used for the first attempt; nil: none
	topic          *api.Topic    // the topic used for the first attempt; nil: none
	forTopic       *api.Publish  // the call of the first attempt, as prepared for topic; nil: req.Call
	refusal        error         // why the first attempt failed
	hasOtherShards bool          // other shards could take the messages
	parked         *parkedPoll   // of the first attempt; nil: it is not registered

	background api.Pending // the goroutine; guarded by leaderRequest.mu
	abandoned  bool        // the whole call is cancelled, not only its first attempt; guarded by leaderRequest.mu
}

// Start executes a call about messages at the named queue, or at the named topic if the call is a Publish. done gets the answer, see
// api.Pending; a refusal is passed as an error. The kinds of call are those of frontend.Messages. The router owns the call, and may
// modify it, until done is called.
func (r *Router) Start(by api.Caller, owner, name string, op api.Call, done func(*api.Reply, error)) api.Pending {
	c := &call{owner: owner, name: name, req: api.Request{Call: op, By: by}, done: done, began: clock.Instant(r.cfg.Clock)}
	c.r, c.leaderRequest.done, c.wait = r, c.answered, c.req.Wait()
	switch op := op.(type) {
	case *api.Prepare:
		op.Origin.Node = r.cfg.Site.GlobalNodeID(r.cfg.Node)
	case *api.Publish:
		// Below the level, the batch is all or nothing, as at a server that does not know the field.
		op.ReportUnmatched = op.ReportUnmatched && r.SharedLevel() >= api.FeatureReportedUnmatched
		if op.ReportUnmatched {
			op.AllowFiltered = api.FilteredIfConfirmed
		}
	case *api.Queries:
		op.Node = r.cfg.Site.GlobalNodeID(r.cfg.Node)
	case *api.Receive:
		op.Schedule.RetriesFirst = true
	}
	shard, refusal := c.firstShard()
	switch {
	case refusal != nil:
		done(nil, refusal)
	case shard.ID == 0:
		c.continueInBackground()
	default:
		c.set, c.req.Shard = shard.Set, shard.ID
		first := c.req
		if c.forTopic != nil {
			first.Call = c.forTopic
		}
		c.start(first)
	}
	return c
}

// firstShard chooses the shard for the first attempt. It returns the zero Shard if the call needs the slow path, on a goroutine.
func (c *call) firstShard() (shard api.Shard, refusal error) {
	if c.req.Call.Kind() == api.KindWatch {
		return shard, nil
	}
	if !c.req.Call.Kind().ForClients() || !api.WellFormed(c.req.Call) {
		return shard, api.ErrParameters
	}
	change, isChange := c.req.Call.(*api.ChangeVisibility)
	if isChange && change.Retry && c.r.SharedLevel() < api.FeatureFairness { // consumers set it at every level
		change = new(*change)
		change.Retry = false
		c.req.Call = change
	}
	if session := api.SessionOf(c.req.Call); session.Timed() {
		if err := c.r.checkTime(session); err != nil {
			return shard, err
		}
	}
	if c.r.SharedLevel() < api.RequiredLevel(c.req.Call) {
		return shard, api.ErrUpgradePending
	}
	table := c.r.cfg.Meta.Table()
	if publish, ok := c.req.Call.(*api.Publish); ok {
		t := table.Topic(c.owner, c.name)
		if t == nil {
			return shard, nil
		}
		c.forTopic, refusal = c.r.prepareForTopic(t, c.req.By, publish)
		if refusal != nil || checkPublishWork(table, t, publish) != nil { // the table may be stale
			return shard, nil
		}
		c.topic = t
		c.forTopic = allowFiltered(table, t, c.forTopic)
		return api.Shard{ID: t.ID.Shard(), Set: t.Set}, unpublishable(t, publish)
	}
	q := table.Queue(c.owner, c.name)
	if q == nil || len(q.Shards) == 0 || c.r.level() < c.req.Call.Kind().Since() {
		return shard, nil
	}
	c.queue = q
	switch op := c.req.Call.(type) {
	case *api.Send, *api.Prepare, *api.OpenSession:
		if err := c.r.prepare(q, op); err != nil {
			return shard, err
		}
		if shards := c.r.shardsForSend(table, q, op); len(shards) > 0 && !table.OnLostSet(shards[0]) {
			c.hasOtherShards = len(shards) > 1
			return shards[0], nil
		}
	case *api.Receive:
		if len(q.Shards) == 1 && !table.OnLostSet(q.Shards[0]) {
			op.Wait, c.req.Epoch = c.waitAt(q), q.Placement.Epoch()
			c.parkFirstAttempt()
			return q.Shards[0], nil
		}
	case *api.Delete, *api.ChangeVisibility, *api.Release, *api.DeadLetterNow:
		return sameShard(q, *api.HandlesIn(op)), nil
	}
	return shard, nil
}

// answered handles the outcome of the first attempt.
func (c *call) answered(reply *api.Reply, err error) {
	err = c.unparkFirstAttempt(err)
	if reply, err = api.RefusalToError(reply, err); err != nil {
		if c.shouldRetry(err) {
			c.refusal = err
			c.continueInBackground()
		} else {
			c.done(nil, c.explainSession(c.queue, err))
		}
		return
	}
	c.done(reply, checkAnswerCount(c.set, c.req, reply))
}

// shouldRetry reports whether a refusal may be due to a stale table, or whether other shards may store the messages.
func (c *call) shouldRetry(err error) bool {
	return missing(err) || layout.Outdated(err) || (c.queue != nil && isLost(err)) ||
		(c.hasOtherShards && otherShardMayStore(err)) ||
		(c.queue != nil && c.queue.Attributes.Assigned() && errors.Is(err, api.ErrSession))
}

// continueInBackground runs the slow path of the call on a goroutine.
func (c *call) continueInBackground() {
	background := api.Background(c.run, c.done)
	c.mu.Lock()
	c.background = background
	abandoned := c.abandoned
	c.mu.Unlock()
	if abandoned {
		background.Cancel()
	}
}

// Cancel implements api.Pending.
func (c *call) Cancel() {
	c.mu.Lock()
	c.abandoned = true
	background := c.background
	c.mu.Unlock()
	c.leaderRequest.Cancel()
	if background != nil {
		background.Cancel()
	}
}

// run is the slow path of a call. It asks as many shards as necessary, and synchronizes the table if the queue or a shard is
// missing.
func (c *call) run(ctx context.Context) (reply *api.Reply, err error) {
	if publish, ok := c.req.Call.(*api.Publish); ok {
		reply, err = c.publish(ctx, publish)
		return reply, c.explainSession(nil, err)
	}
	err = c.r.onQueue(ctx, c.owner, c.name, func(q *api.Queue) error {
		if c.r.level() < c.req.Call.Kind().Since() {
			return api.ErrUpgradePending
		}
		reply, err = c.runWithRetrier(ctx, c.r.newRetrier(q), c.dispatch)
		return err
	})
	var first api.Steps
	if c.refusal != nil { // no retrier has recorded the first attempt
		first.Record(c.refusal)
	}
	return search.Conclude(first, c.req, reply, err)
}

// runWithRetrier runs the call with a retrier. If the first attempt was refused for an outdated layout, the retrier starts from that
// refusal.
func (c *call) runWithRetrier(ctx context.Context, t *retrier, do func(context.Context, *retrier) (*api.Reply, error)) (reply *api.Reply, err error) {
	if layout.Outdated(c.refusal) {
		t.q = c.queue
		t.steps.Record(c.refusal)
		err, c.refusal = t.nextLayout(ctx), nil
	}
	if err == nil {
		reply, err = do(ctx, t)
	}
	return t.settle(c.req, reply, err)
}

// dispatch runs the handler for the call's kind.
func (c *call) dispatch(ctx context.Context, t *retrier) (*api.Reply, error) {
	if needsAllShards(c.req.Call) && mayLackAddedShards(t.q) {
		if err := t.coverAddedShards(ctx, c.req.Call); err != nil {
			return nil, err
		}
	}
	switch op := c.req.Call.(type) {
	case *api.Send, *api.Prepare, *api.OpenSession:
		return t.orAtSpare(ctx, c.store)
	case *api.Receive:
		return t.orAtSpare(ctx, c.receive)
	case *api.Watch:
		return c.watch(ctx, t.q)
	case *api.Queries:
		return t.repeatForReply(ctx, c.queries)
	case *api.Peek:
		return t.repeatForReply(ctx, c.peek)
	case *api.ChangeDelay:
		return t.repeatForReply(ctx, c.changeDelay)
	case *api.ListGroups:
		return c.listGroups(ctx, t, *op)
	case *api.Delete, *api.ChangeVisibility, *api.Release, *api.DeadLetterNow:
		return c.onHandles(ctx, t, *api.HandlesIn(op))
	case *api.Decide:
		return c.decide(ctx, t, op.Decisions)
	case *api.ListPrepared:
		return c.prepared(ctx, t, *op)
	case *api.Job:
		return c.job(ctx, t, op)
	case *api.Rewind:
		if op.ID != 0 || op.At != nil {
			return c.rewindToMessage(ctx, t, op)
		}
		return c.rewind(ctx, t, op.Time)
	case *api.Clear:
		return c.clear(ctx, t)
	}
	return nil, fmt.Errorf("BUG: there is no way for a %s", c.req.Call.Kind())
}
