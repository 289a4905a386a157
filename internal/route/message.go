package route

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/route/layout"
)

// prepare checks a call that stores messages or opens a session against the queue's attributes, and gives the queue's delay to messages
// that have none. It needs no leader.
func (r *Router) prepare(q *api.Queue, call api.Call) error {
	send, isSend := call.(*api.Send)
	if size := api.LargestMessage(call); size > q.Attributes.MaxMsgSize && !(isSend && send.Oversized) {
		return &api.SizeError{Size: size, Limit: q.Attributes.MaxMsgSize, Destination: api.Phrasef("queue %s", q.Name)}
	}
	switch c := call.(type) {
	case *api.OpenSession:
		if c.ID == 0 {
			return api.ErrParameters
		}
		return checkSessions(q)
	case *api.Send:
		if c.Session.Timed() {
			if err := r.checkTimedSend(q, c); err != nil {
				return err
			}
		}
		if !c.IgnoreQueueDelay {
			c.Delay = cmp.Or(c.Delay, q.Attributes.Delay)
			for i, delay := range c.Delays {
				c.Delays[i] = cmp.Or(delay, q.Attributes.Delay)
			}
		}
		return r.prepareKeys(q, c)
	case *api.Prepare:
		return checkPreparedKeys(c)
	}
	return nil
}

// store sends new messages to one shard, and tries the next shard if that one is full or lost. In a queue that is sharded by key, each
// message has only one possible shard.
func (c *call) store(ctx context.Context, t *retrier) (*api.Reply, error) {
	if err := c.r.prepare(t.q, c.req.Call); err != nil {
		return nil, err
	}
	if send, ok := c.req.Call.(*api.Send); ok && t.q.ShardedByKey() {
		return c.storeByKey(ctx, t.q, send)
	}
	if len(t.q.Shards) == 0 {
		return nil, noShards(t.q)
	}
	shards := c.r.shardsForSend(c.r.cfg.Meta.Table(), t.q, c.req.Call)
	if len(shards) == 0 {
		return nil, api.ErrSession
	}
	if api.SessionOf(c.req.Call).Timed() {
		return c.storeTimed(ctx, t, shards[0])
	}
	if errors.Is(c.refusal, api.ErrSession) && shards[0].ID == c.req.Shard { // the first attempt has asked the owner
		return c.sendToFormerOwners(ctx, t, c.refusal)
	}
	var full, lost error
	for _, shard := range shards {
		if shard.ID.IsSpare() && full != nil && lost == nil { // a spare shard does not raise the queue's limit
			break
		}
		reply, err := t.ask(ctx, shard, c.req)
		switch {
		case errors.Is(err, api.ErrSession):
			return c.sendToFormerOwners(ctx, t, err)
		case !otherShardMayStore(err):
			return reply, err
		case unreached(err):
			lost = err
		default:
			full = err
		}
	}
	return nil, cmp.Or(full, lost)
}

// reasonSessionEnded is the reason of broker.ErrSessionEnded. Clients get api.ReasonSetLost instead, because the SDK
// then sends the batch again in a new session.
const reasonSessionEnded = "session_ended"

// sendToFormerOwners handles a send whose session is unknown to the owner of its key. A session stays in its shard when
// an api.Assignment gives the key another owner. The other shards refuse its requests, so each is stored once.
func (c *call) sendToFormerOwners(ctx context.Context, t *retrier, refusal error) (*api.Reply, error) {
	send, ok := c.req.Call.(*api.Send)
	if !ok {
		return nil, refusal
	}
	for _, shard := range t.q.FormerOwners(api.DedupKey(send.Session.ID)) {
		reply, err := c.continueSession(ctx, t, shard, *send)
		if err == nil {
			return reply, nil
		}
		if answer, ok := errors.AsType[*api.Error](err); ok && answer.Reason == reasonSessionEnded {
			return nil, answer.Variant(api.ReasonSetLost, answer.Phrase)
		}
		if !errors.Is(err, api.ErrSession) { // this shard may have the session, so the client must not give it up
			refusal = err
		}
	}
	return nil, refusal
}

// continueSession sends to a former owner of the session's key. It ends the session if new messages must go to another
// shard, because the queue has become ordered or this shard is full.
func (c *call) continueSession(ctx context.Context, t *retrier, shard api.Shard, send api.Send) (*api.Reply, error) {
	req := c.req
	if !t.q.Ordered() {
		reply, err := t.ask(ctx, shard, req)
		if !errors.Is(err, api.ErrHeapFull) && !errors.Is(err, api.ErrDiskFull) && !errors.Is(err, api.ErrMemoryFull) {
			return reply, err
		}
	}
	req.Call, send.RepeatOnly = &send, true
	return t.ask(ctx, shard, req)
}

// otherShardMayStore reports whether a shard has stored nothing, for a reason that need not apply to the other shards.
func otherShardMayStore(err error) bool {
	return errors.Is(err, api.ErrHeapFull) || errors.Is(err, api.ErrDiskFull) || unreached(err)
}

func noShards(q *api.Queue) error { return fmt.Errorf("queue %s has no shards", q.Name) }

// waitAt returns how long a receive waits at the queue. It adds a margin so that a client never sees its poll end early: the leader
// counts whole milliseconds, including the current one, and its clock may run slightly fast.
func (c *call) waitAt(q *api.Queue) time.Duration {
	wait := c.wait
	if c.req.Call.(*api.Receive).DefaultWait {
		wait = q.Attributes.PollingWait
	}
	if wait <= 0 {
		return 0
	}
	return wait + wait/1000 + 2*time.Millisecond
}

// receive waits at the queue's shard if there is only one, and otherwise polls all shards.
func (c *call) receive(ctx context.Context, t *retrier) (*api.Reply, error) {
	var until time.Time
	if wait := c.waitAt(t.q); wait > 0 {
		until = c.began.Add(wait)
	}
	switch len(t.q.Shards) {
	case 0:
		return nil, noShards(t.q)
	case 1:
		return t.receiveAtOnlyShard(ctx, c.req.WithWait(clock.Until(c.r.cfg.Clock, until)))
	}
	if reply, err := c.repeatAttempt(ctx, t); reply != nil || err != nil {
		return reply, err
	}
	if t.q.Ordered() {
		return c.receiveInOrder(ctx, t, until)
	}
	return c.pollShards(ctx, t.q, until)
}

// onHandles sends each receipt handle to the shard that issued it, and returns the results in the order of the handles. It stops at
// the first shard that fails.
func (c *call) onHandles(ctx context.Context, t *retrier, handles []api.Handle) (*api.Reply, error) {
	all := &api.Reply{Errors: make([]*api.Error, len(handles))}
	for i := range all.Errors {
		all.Errors[i] = api.ErrHandleInvalid
	}
	if err := t.coverHandles(ctx, handles); err != nil {
		return nil, err
	}
	err := t.eachBy(ctx, c.r.lostLast, func(shard api.Shard) error {
		places := handlesOfShard(shard, handles)
		if len(places) == 0 {
			return nil
		}
		one := c.req.SelectHandles(places)
		reply, err := t.ask(ctx, shard, one)
		if err == nil {
			err = checkAnswerCount(shard.Set, one, reply)
		}
		if err != nil {
			return err
		}
		for i, refusal := range reply.Errors {
			all.Errors[places[i]] = refusal
		}
		return nil
	})
	return all, err
}

// coverHandles advances to a layout that contains the shards of all handles, if there is one. Another node may have learned of a new
// shard, and received from it, before this node.
func (t *retrier) coverHandles(ctx context.Context, handles []api.Handle) error {
	if t.coverHandlesFrom(t.r.cfg.Meta.Table(), handles) {
		return nil
	}
	if err := t.r.sync(ctx); err != nil {
		return err
	}
	t.coverHandlesFrom(t.r.cfg.Meta.Table(), handles)
	return nil
}

// coverHandlesFrom is coverHandles with the given table only. It reports whether the shards of all handles were found.
func (t *retrier) coverHandlesFrom(table Table, handles []api.Handle) bool {
	countMissing := func(q *api.Queue) (n int) {
		for _, h := range handles {
			if _, there := q.FindShard(h.Ordinal()); !there && h>>63 == 0 {
				n++
			}
		}
		return n
	}
	t.q = layout.Current(table, t.q)
	if next := layout.Next(table, t.q); countMissing(next) < countMissing(t.q) {
		t.q = next
	}
	return countMissing(t.q) == 0
}

// handlesOfShard returns the indexes of the handles that the shard issued.
func handlesOfShard(shard api.Shard, handles []api.Handle) (places []int) {
	for i, h := range handles {
		if h.Ordinal() == shard.ID.Ordinal() && h>>63 == 0 {
			places = append(places, i)
		}
	}
	return places
}

// sameShard returns the shard that issued all the handles, or the zero Shard if there is no single such shard.
func sameShard(q *api.Queue, handles []api.Handle) (none api.Shard) {
	if len(handles) == 0 {
		return none
	}
	for _, h := range handles {
		if h>>63 != 0 || h.Ordinal() != handles[0].Ordinal() {
			return none
		}
	}
	shard, _ := q.FindShard(handles[0].Ordinal())
	return shard
}

// checkAnswerCount checks that a reply has one result for each handle of the request.
func checkAnswerCount(set api.SetID, req api.Request, reply *api.Reply) error {
	handles := api.HandlesIn(req.Call)
	if handles == nil || len(reply.Errors) == len(*handles) {
		return nil
	}
	return fmt.Errorf("set %d returned %d results for %d receipt handles", set, len(reply.Errors), len(*handles))
}
