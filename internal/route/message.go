package route

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/cmq"
)

// refuse says why the queue does not take the messages, whoever leads its sets.
func (r *Router) refuse(q *cmq.Queue, call cmq.Call) error {
	for _, body := range cmq.BodiesIn(call) {
		if len(body) > q.Attributes.MaxMsgSize {
			return cmq.ErrMsgSize
		}
	}
	switch c := call.(type) {
	case *cmq.OpenSession:
		if c.ID == 0 {
			return cmq.ErrParameters
		}
	case *cmq.Send:
		if r.cfg.Meta.Table().Level().EndsUnread(c.Delay, q.Attributes.MsgRetention) {
			return cmq.ErrDelayExpires // a leader of release 0.1.0 would store it, and drop it unread
		}
	}
	return nil
}

// store puts new messages to one shard, or to the next if that is full.
func (c *call) store(ctx context.Context, q *cmq.Queue) (*cmq.Reply, error) {
	if err := c.r.refuse(q, c.req.Call); err != nil {
		return nil, err
	}
	err := noShards(q)
	for _, shard := range c.r.takers(q, c.req.Call) {
		var reply *cmq.Reply
		reply, err = c.r.onShard(ctx, q, shard, c.req)
		if !errors.Is(err, cmq.ErrHeapFull) && !errors.Is(err, cmq.ErrDiskFull) {
			return reply, err
		}
	}
	return nil, err
}

// takers are the shards that may take new messages, in the order in which to ask them. Those of a session belong to the one
// that remembers what the session has sent.
func (r *Router) takers(q *cmq.Queue, call cmq.Call) []cmq.Shard {
	session := uint64(0)
	switch c := call.(type) {
	case *cmq.Send:
		session = c.Session.ID
	case *cmq.OpenSession:
		session = c.ID
	}
	if session == 0 || len(q.Shards) == 0 {
		return r.shuffled(q)
	}
	i := session % uint64(len(q.Shards))
	return q.Shards[i : i+1]
}

func noShards(q *cmq.Queue) error { return fmt.Errorf("queue %s has no shards", q.Name) }

// shuffled gives the shards of the queue, beginning with another one each time.
func (r *Router) shuffled(q *cmq.Queue) []cmq.Shard {
	n := len(q.Shards)
	if n <= 1 {
		return q.Shards
	}
	first := int(r.turn.Add(1) % uint64(n))
	return append(q.Shards[first:n:n], q.Shards[:first]...)
}

// waitAt is how long a receive waits at the queue. Its leader counts whole milliseconds, from the one that has begun, and of a clock
// that may be a little fast, but a client must not see its poll end early.
func (c *call) waitAt(q *cmq.Queue) time.Duration {
	wait := c.wait
	if wait < 0 {
		wait = q.Attributes.PollingWait
	}
	if wait <= 0 {
		return 0
	}
	return wait + wait/1000 + 2*time.Millisecond
}

// receive asks one shard after the other, and then waits at all of them.
func (c *call) receive(ctx context.Context, q *cmq.Queue, most int) (*cmq.Reply, error) {
	until := c.began.Add(c.waitAt(q))
	shards := c.r.shuffled(q)
	switch len(shards) {
	case 0:
		return nil, noShards(q)
	case 1:
		return c.poll(ctx, q, shards[0], until)
	}
	for _, shard := range shards {
		reply, err := c.poll(ctx, q, shard, time.Time{})
		if err != nil || len(reply.Messages) > 0 {
			return reply, err
		}
	}
	if time.Until(until) <= 0 {
		return &cmq.Reply{}, nil
	}
	return c.pollAll(ctx, q, shards, most, until)
}

// poll asks one shard, waiting until the given time.
func (c *call) poll(ctx context.Context, q *cmq.Queue, shard cmq.Shard, until time.Time) (*cmq.Reply, error) {
	return c.r.onShard(ctx, q, shard, c.req.Waiting(time.Until(until)))
}

// pollAll waits at all shards at once, because the next message may come to any of them. The first answer ends the others; what they
// got all the same is added as far as it fits, and the rest is given back.
func (c *call) pollAll(ctx context.Context, q *cmq.Queue, shards []cmq.Shard, most int, until time.Time) (*cmq.Reply, error) {
	all := &cmq.Reply{}
	err := atOnce(ctx, shards, func(ctx context.Context, shard cmq.Shard) (*cmq.Reply, error) { return c.poll(ctx, q, shard, until) },
		func(shard cmq.Shard, reply *cmq.Reply) (enough bool) {
			fit := min(len(reply.Messages), most-len(all.Messages))
			all.Messages = append(all.Messages, reply.Messages[:fit]...)
			c.r.giveBack(shard.Set, shard.ID, cmq.HandlesOf(reply.Messages[fit:]))
			return len(all.Messages) > 0
		})
	if len(all.Messages) > 0 {
		return all, nil
	}
	return all, err
}

// atOnce asks all shards at the same time. take gets one reply after the other; when it has enough, those without an answer are cancelled.
func atOnce(ctx context.Context, shards []cmq.Shard, ask func(context.Context, cmq.Shard) (*cmq.Reply, error), take func(cmq.Shard, *cmq.Reply) (enough bool)) error {
	asking, cancel := context.WithCancel(ctx)
	defer cancel()
	var mu sync.Mutex
	var failed error
	var wg sync.WaitGroup
	for _, shard := range shards {
		wg.Go(func() {
			reply, err := ask(asking, shard)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err == nil && take(shard, reply):
				cancel()
			case err != nil && asking.Err() == nil:
				failed = err
			}
		})
	}
	wg.Wait()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return failed
}

// onHandles puts the request to the shards that gave out the handles, up to the first that fails, and their answers in order.
func (c *call) onHandles(ctx context.Context, q *cmq.Queue, handles []cmq.Handle) (*cmq.Reply, error) {
	all := &cmq.Reply{Errors: make([]*cmq.Error, len(handles))}
	for i := range all.Errors {
		all.Errors[i] = cmq.ErrHandleInvalid
	}
	begun := false
	for _, shard := range q.Shards {
		part, places := of(shard, handles)
		if len(places) == 0 {
			continue
		}
		one := c.req.OnHandles(part)
		reply, err := c.r.onShard(ctx, q, shard, one)
		if err == nil {
			err = answers(shard.Set, one, reply)
		}
		if err != nil && begun {
			err = later(err)
		}
		if err != nil {
			return nil, err
		}
		begun = true
		for i, refusal := range reply.Errors {
			all.Errors[places[i]] = refusal
		}
	}
	return all, nil
}

// of gives the handles that the shard gave out, and their places in the list.
func of(shard cmq.Shard, handles []cmq.Handle) (part []cmq.Handle, places []int) {
	for i, h := range handles {
		if h.Ordinal() == shard.ID.Ordinal() && h>>63 == 0 {
			part, places = append(part, h), append(places, i)
		}
	}
	return part, places
}

// sameShard is the shard that gave out all of the handles, if it is one.
func sameShard(q *cmq.Queue, handles []cmq.Handle) (none cmq.Shard) {
	if len(handles) == 0 {
		return none
	}
	for _, h := range handles {
		if h>>63 != 0 || h.Ordinal() != handles[0].Ordinal() {
			return none
		}
	}
	for _, shard := range q.Shards {
		if shard.ID.Ordinal() == handles[0].Ordinal() {
			return shard
		}
	}
	return none
}

// answers sees to it that a reply has one answer for each handle of a request. A leader of release 0.1.0 does not say which receives it
// undid.
func answers(set cmq.SetID, req cmq.Request, reply *cmq.Reply) error {
	handles := cmq.HandlesIn(req.Call)
	if handles == nil || len(reply.Errors) == len(*handles) {
		return nil
	}
	if len(reply.Errors) == 0 && req.Call.Kind() == cmq.KindRelease {
		reply.Errors = make([]*cmq.Error, len(*handles))
		return nil
	}
	return fmt.Errorf("set %d: %d answers for %d handles", set, len(reply.Errors), len(*handles))
}

// later is the error of a step after others that were carried out: even if this one was not, it must not be said that nothing was.
func later(err error) error {
	if errors.Is(err, cmq.ErrNoContact) || errors.Is(err, cmq.ErrBusy) {
		return fmt.Errorf("the first part is done: %w: %v", cmq.ErrUnknownOutcome, err)
	}
	return err
}
