package sim

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/route/layout"
	"github.com/opencmq/cmq/internal/route/search"
	"github.com/opencmq/cmq/internal/sim/check"
)

// queueRequest routes a call to the shards of a queue or topic, as a router does. Package layout chooses the shards, and decides how
// to continue when a shard rejects the call because of a relocation.
type queueRequest struct {
	by api.Caller
	*actor
	site     *site // the site to which the request is sent
	apiCall  api.Call
	began    time.Duration
	deadline time.Duration
	done     func(answer)
	onRetry  func() // see call.onRetry

	layout  *api.Queue
	retry   layout.Retry
	calls   []*call // in flight
	round   int     // answers to calls of an earlier round are ignored
	steps   api.Steps
	decided []bool // for a Decide: the decisions that some shard has applied
	ended   bool
}

// ask sends a call to the actor's queue and passes the result to done, at the latest after the timeout.
func (a *actor) ask(apiCall api.Call, timeout time.Duration, done func(answer)) *queueRequest {
	return a.askAs("", apiCall, timeout, done)
}

// askAs is like ask, with the caller that the request names. An empty caller stands for the actor itself.
func (a *actor) askAs(by api.Caller, apiCall api.Call, timeout time.Duration, done func(answer)) *queueRequest {
	if a.rng.chance(20) {
		a.table = nil
	}
	e := &queueRequest{actor: a, by: by, site: a.chooseSite(), apiCall: apiCall, began: a.w.now, deadline: a.w.now + timeout, done: done, retry: layout.Retry{Limit: leaderWait}}
	e.route(e.withSpares(layout.Of(e.knownTable(), a.q.unit)))
	return e
}

// knownTable returns the metadata table that the request is routed by. An actor inside a node uses the node's table. An external
// client keeps a table, which gets stale until the client drops it.
func (e *queueRequest) knownTable() *meta.Table {
	if n := e.w.node(e.id); n != nil {
		return n.knownTable()
	}
	if e.table == nil || e.table.Site() != e.site.id || layout.Of(e.table, e.q.unit) == nil {
		e.table = e.site.metadata.table()
	}
	return e.table
}

// route starts the request from the beginning, with the layout q.
func (e *queueRequest) route(q *api.Queue) {
	if e.layout != nil && len(q.Shards) < len(e.layout.Shards) { // no shard would reject the wrong guess that it was retired
		q = layout.Current(e.site.metadata.table(), q)
	}
	e.layout = q
	e.turn++
	switch c := e.apiCall.(type) {
	case *api.Send, *api.Prepare, *api.Publish, *api.OpenSession:
		e.callShard(e.shardForSend(c), api.Request{Call: c}, e.end)
	case *api.Delete, *api.Release, *api.ChangeVisibility, *api.DeadLetterNow:
		e.onHandles(*api.HandlesIn(c))
	case *api.Receive:
		e.receive(layout.ShardsForReceive(q, e.turn, func(api.ShardID) bool { return false }), nil)
	case *api.Queries, *api.Watch:
		e.callShard(pick(e.rng, q.Shards), e.withRemainingWait(c), e.end)
	case *api.ChangeDelay:
		e.changeDelay(c, q.Shards, nil)
	case *api.ChangeMessage:
		e.changeMessage(c)
	case *api.Peek:
		e.peek(*c)
	default:
		e.callAllShards(q.Shards, nil)
	}
}

// withRemainingWait returns a request for c that long-polls for the remainder of the original call's wait.
func (e *queueRequest) withRemainingWait(c api.Call) api.Request {
	return api.Request{Call: c}.WithWait(e.began + api.Request{Call: e.apiCall}.Wait() - e.w.now)
}

// callShard calls one shard. If the shard answers that the layout is outdated, the request is rerouted and then is not called.
func (e *queueRequest) callShard(s api.Shard, req api.Request, then func(answer)) {
	req.Shard, req.Epoch, req.By = s.ID, layout.EpochFor(e.layout, req.Call), e.by
	if e.q.subject.Topic {
		req.Shard = e.q.shard
	}
	var k *call
	round := e.round
	k = e.call(s.Set, req, e.deadline-e.w.now, func(ans answer) {
		e.calls = slices.DeleteFunc(e.calls, func(o *call) bool { return o == k })
		if round != e.round {
			return
		}
		if !e.layoutOutdated(k, ans) {
			then(ans)
			return
		}
		if k.outcomeUnknown() && e.apiCall.Kind() != api.KindReceive { // see end
			e.steps.Record(api.ErrUnknownOutcome)
		}
		e.reroute()
	})
	k.onRetry = func() {
		if e.onRetry != nil && req.Call.Kind() != api.KindWatch {
			e.onRetry()
		}
	}
	e.calls = append(e.calls, k)
}

// layoutOutdated reports whether a call was rejected because of an outdated layout. A set's answer that the queue or subscription
// does not exist is final only if the layout is the one that the metadata has committed.
func (e *queueRequest) layoutOutdated(k *call, ans answer) bool {
	switch {
	case ans.reply == nil || ans.reply.Err == nil:
		return layout.Outdated(k.ambiguous)
	case ans.reply.Err.Is(api.ErrQueueNotExist) || ans.reply.Err.Is(api.ErrNoSubscription):
		return !layout.Committed(e.site.metadata.table(), e.layout) || k.req.Shard.IsSpare() // a router would open it
	}
	return layout.Outdated(ans.reply.Err)
}

// cancelCalls cancels the calls that are in flight.
func (e *queueRequest) cancelCalls() {
	e.round++
	for _, k := range slices.Clone(e.calls) {
		k.expire()
	}
}

func (e *queueRequest) reroute() {
	e.w.stats.hit("requests that followed a relocation")
	e.cancelCalls()
	switch step := e.retry.Refused(e.knownTable(), e.layout, e.time()); {
	case step.Err != nil || e.w.now+step.Backoff >= e.deadline:
		e.end(answer{outcome: check.Fail})
	case step.Queue != nil:
		e.route(step.Queue)
	default:
		// Backoffs of milliseconds over several seconds would use up most of a run's events.
		backoff := min(max(step.Backoff, (e.w.now-e.began)/2), e.deadline-e.w.now)
		e.w.after(backoff, func() {
			e.table = nil
			if e.w.now >= e.deadline {
				e.end(answer{outcome: check.Fail})
			} else if !e.ended && (e.alive == nil || e.alive()) {
				e.route(e.retry.Next(e.knownTable(), e.layout))
			}
		})
	}
}

// expire ends the request now, as if its deadline had come.
func (e *queueRequest) expire() {
	e.deadline = e.w.now
	if len(e.calls) > 0 {
		first := e.calls[0]
		first.expire()
		if !first.ended { // it has been sent, and may still be applied
			e.steps.Record(api.ErrUnknownOutcome)
		}
	}
	e.end(answer{outcome: check.Fail})
}

// end delivers the result. It turns Fail into Info if any attempt may have been applied. A receive is an exception, because its lost
// attempts are already in the history as separate operations.
func (e *queueRequest) end(ans answer) {
	if e.ended || e.alive != nil && !e.alive() {
		return
	}
	e.ended = true
	e.cancelCalls()
	if ans.outcome == check.OK {
		if _, err := search.Conclude(e.steps, api.Request{Call: e.apiCall}, ans.reply, nil); err != nil {
			ans = failedAnswer(err)
		}
	}
	if ans.outcome == check.Fail && api.EffectOf(e.steps.Failure(api.ErrDropped)) != api.EffectNone {
		ans = answer{outcome: check.Info}
	}
	e.failed = ans.outcome != check.OK
	e.done(ans)
}

// onHandles calls the shard that issued the handles, which all come from one receive. Only the newest table can show that this shard
// no longer exists.
func (e *queueRequest) onHandles(handles []api.Handle) {
	if s, ok := e.layout.FindShard(handles[0].Ordinal()); ok {
		e.callShard(s, api.Request{Call: e.apiCall}, e.end)
		return
	}
	e.table = nil
	if next := layout.Next(e.knownTable(), e.layout); next != e.layout {
		e.route(next)
		return
	}
	e.w.stats.hit("handles of retired shards")
	invalid := &api.Reply{Errors: slices.Repeat([]*api.Error{api.ErrHandleInvalid}, len(handles))}
	e.w.after(0, func() { e.end(answer{reply: invalid, outcome: check.OK}) })
}

// receive probes the shards one after another, and watches all of them if none has messages. If the queue has only one shard, it
// long-polls there instead. failed is the answer of an earlier shard whose probe failed, or nil.
func (e *queueRequest) receive(shards []api.Shard, failed *answer) {
	switch {
	case len(e.layout.Shards) == 1:
		e.callShard(shards[0], e.withRemainingWait(e.apiCall), e.end)
	case len(shards) > 0:
		probe := *e.apiCall.(*api.Receive)
		probe.Wait, probe.Probe = 0, true
		e.callShard(shards[0], api.Request{Call: &probe}, func(ans answer) {
			switch {
			case ans.outcome == check.Fail && e.w.now < e.deadline:
				e.receive(shards[1:], &ans)
			case ans.outcome == check.OK && len(ans.reply.Messages) == 0:
				e.receive(shards[1:], failed)
			default:
				e.end(ans)
			}
		})
	case failed != nil:
		e.end(*failed)
	case e.withRemainingWait(e.apiCall).Wait() < time.Millisecond:
		e.end(answer{reply: &api.Reply{}, outcome: check.OK})
	default:
		e.watch()
	}
}

// watch waits at all shards, and receives from the first shard that reports messages.
func (e *queueRequest) watch() {
	for _, s := range e.layout.Shards {
		e.callShard(s, e.withRemainingWait(&api.Watch{}), func(ans answer) {
			switch {
			case ans.outcome != check.OK: // a watch locks no messages
				e.end(answer{outcome: check.Fail})
			case ans.reply.Ready > 0:
				e.w.stats.hit("watches answered")
				e.cancelCalls()
				e.receive([]api.Shard{s}, nil)
			case len(e.calls) == 0:
				e.end(answer{reply: &api.Reply{}, outcome: check.OK})
			}
		})
	}
}

// peek continues in the shard of the previous page, or starts in a random shard.
func (e *queueRequest) peek(ask api.Peek) {
	s, continues := api.Shard{}, false
	if ask.From != nil {
		s, continues = e.layout.FindShard(ask.From.Ordinal)
	}
	if !continues {
		s, ask.From = pick(e.rng, e.layout.Shards), nil
	}
	e.callShard(s, api.Request{Call: &ask}, e.end)
}

// callAllShards calls the shards one after another, stops at the first failure, and merges the replies.
func (e *queueRequest) callAllShards(shards []api.Shard, sum *api.Reply) {
	e.callShard(shards[0], api.Request{Call: e.apiCall}, func(ans answer) {
		if ans.outcome != check.OK {
			e.end(ans)
			return
		}
		e.steps.RecordCall(api.Request{Call: e.apiCall}, ans.reply, nil)
		sum = e.mergeReply(sum, ans.reply)
		if len(shards) > 1 {
			e.callAllShards(shards[1:], sum)
			return
		}
		e.end(answer{reply: sum, outcome: check.OK, stamp: ans.stamp})
	})
}

// mergeReply adds a shard's reply to sum. A decision that one shard has applied stays applied, even if the request is rerouted
// afterwards.
func (e *queueRequest) mergeReply(sum, r *api.Reply) *api.Reply {
	if sum == nil {
		sum = &api.Reply{Errors: slices.Clone(r.Errors), Payload: r.Payload}
	}
	if e.decided == nil {
		e.decided = make([]bool, len(r.Errors))
	}
	for i, err := range r.Errors {
		e.decided[i] = e.decided[i] || err == nil
		if e.decided[i] {
			sum.Errors[i] = nil
		}
	}
	sum.Prepared = append(sum.Prepared, r.Prepared...)
	s := &sum.Status
	s.Active, s.Inactive, s.Delayed = s.Active+r.Status.Active, s.Inactive+r.Status.Inactive, s.Delayed+r.Status.Delayed
	s.Rewindable, s.Prepared = s.Rewindable+r.Status.Rewindable, s.Prepared+r.Status.Prepared
	return sum
}
