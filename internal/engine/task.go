package engine

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/set"
)

// task is a request on its way through a Service.
//
//	Start ──► Run ──► (an entry) ──► onResult ──┬────────────────────────────► finish
//	           ▲                                └─► a reader: fill ──┬────────► finish
//	           │  no message was left to read                        └─► ReadRepair ──► finish
//	           └───────────────────────────────────────────────────────────┘
//
// Run, onResult and ReadRepair run on the loop. The goroutine that sets settled calls done. Messages that are delivered after that
// are released.
type task struct {
	set.Link
	s       *Service
	req     api.Request
	done    func(*api.Reply, error)
	settled atomic.Bool

	call  *Call // the latest attempt; accessed only on the loop
	first Call  // storage for the first attempt, which saves an allocation
	until int64 // cluster time until which a receive waits
	tries int
}

// maxEmpty limits the attempts of a receive whose messages were all gone by the time they were read.
const maxEmpty = 16

// Run implements set.Timed: it hands the request to the machine.
func (t *task) Run(now int64) {
	if t.settled.Load() {
		return
	}
	t.tries++
	t.call = &t.first
	if t.tries > 1 {
		t.call, t.req.Expires = new(Call), time.Time{} // the request has arrived in time
	}
	t.call.arrival, t.call.settled = t.Arrival(), &t.settled
	t.s.Machine.submit(now, t.call, t.remaining(now), t)
}

// remaining returns the request with its wait reduced to the time that is left.
func (t *task) remaining(now int64) api.Request {
	call, ok := t.req.Call.(*api.Receive)
	if !ok || call.Wait <= 0 {
		return t.req
	}
	if t.until == 0 {
		t.until = now + call.Wait.Milliseconds()
		return t.req
	}
	return t.req.WithWait(time.Duration(t.until-now) * time.Millisecond)
}

// onResult implements resultHandler.
func (t *task) onResult(r *Result, err error) {
	switch {
	case err != nil:
		t.finish(nil, err)
	case !r.Unread():
		t.finish(&r.Reply, nil)
	case t.settled.Load():
		t.releaseUnclaimed(r.Reply.Deliveries())
	case r.isSearch():
		t.s.searchers.add(t.s.Go, readJob{t, r})
	default:
		t.s.readers.add(t.s.Go, readJob{t, r})
	}
}

// mayShorten reports whether the request is a receive whose last messages may be released. It runs on the loop.
func (t *task) mayShorten() bool {
	receive, ok := t.req.Call.(*api.Receive)
	if !ok || receive.Attempt != (api.DedupHash{}) { // a repeat must get the same messages
		return false
	}
	a, _, _ := t.s.Machine.b.Attributes(t.req.Shard)
	return receive.CanUndo(&a)
}

// filled continues with a result whose messages have been read.
func (t *task) filled(r *Result) {
	if surplus := r.Surplus; len(surplus) > 0 && api.IsJoined(t.req.Call) { // release the surplus first: the joined requests that get nothing will ask again at once
		r.Surplus = nil
		t.s.Start(api.Request{Shard: t.req.Shard, Call: &api.Release{Handles: surplus}}, func(*api.Reply, error) { t.filled(r) })
		return
	}
	t.releaseUnclaimed(r.Surplus)
	switch {
	case r.Complete():
		t.complete(r)
	case !t.s.Loop.Exec(set.TimedFunc(func(int64) { t.s.Machine.ReadRepair(r, func(err error) { t.repaired(r, err) }) })):
		t.finish(nil, api.ErrStopping)
	}
}

func (t *task) repaired(r *Result, err error) {
	if err != nil {
		t.finish(nil, err)
		return
	}
	t.complete(r)
}

// complete returns the reply, or retries a receive if none of its messages could be read.
func (t *task) complete(r *Result) {
	if t.req.Call.Kind() == api.KindReceive && len(r.Reply.Messages) == 0 && t.tries < maxEmpty {
		if !t.s.Loop.Exec(t) {
			t.finish(nil, api.ErrStopping)
		}
		return
	}
	t.finish(&r.Reply, nil)
}

func (t *task) finish(reply *api.Reply, err error) {
	if t.settled.CompareAndSwap(false, true) {
		t.done(reply, err)
	} else {
		t.releaseUnclaimed(reply.Deliveries())
	}
}

// Cancel implements api.Pending.
func (t *task) Cancel() {
	if !t.settled.CompareAndSwap(false, true) {
		return
	}
	if t.req.Call.Kind().Waits() {
		t.s.Loop.Exec(set.TimedFunc(func(int64) {
			if t.call != nil {
				t.s.Machine.Cancel(t.call)
			}
		}))
	}
	t.done(nil, context.Canceled)
}

// releaseUnclaimed releases the locks of messages that no client will see. It follows a change of leader.
func (t *task) releaseUnclaimed(deliveries []api.Handle) {
	api.ReleaseDeliveries(deliveries, func(call api.Call, done func(*api.Reply, error)) {
		req := api.Request{Shard: t.req.Shard, Call: call}
		t.s.Start(req, func(reply *api.Reply, err error) {
			if err != nil && api.EffectOf(err) == api.EffectNone && t.s.AtLeader != nil {
				t.s.AtLeader(req, done)
				return
			}
			done(reply, err)
		})
	},
		func(err error) {
			t.s.Machine.cfg.Logger.Info("messages were received for a consumer but never delivered to it, and could not be made ready again; they stay in flight until their visibility timeout ends", "set", t.s.Machine.cfg.Set, "err", err)
		})
}
