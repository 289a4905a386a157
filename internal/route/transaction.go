package route

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/cmq"
)

// decide commits and rolls back prepared messages and gives one error per decision, in order: nil, ErrNotPrepared, or
// ErrTransaction if the queue is not transactional.
func (c *call) decide(ctx context.Context, q *cmq.Queue, decisions []cmq.Decision) (*cmq.Reply, error) {
	all := &cmq.Reply{Errors: make([]*cmq.Error, len(decisions))}
	for i := range all.Errors {
		if all.Errors[i] = cmq.ErrNotPrepared; !q.Attributes.Transaction.On {
			all.Errors[i] = cmq.ErrTransaction
		}
	}
	for i, shard := range q.Shards {
		if err := c.decideAt(ctx, q, shard, decisions, all.Errors); err != nil {
			if i > 0 {
				err = later(err)
			}
			return nil, err
		}
	}
	return all, nil
}

// decideAt puts the decisions that no shard has carried out yet to one that may have the messages: an id tells the set,
// and a set may have several shards of the queue.
func (c *call) decideAt(ctx context.Context, q *cmq.Queue, shard cmq.Shard, decisions []cmq.Decision, errs []*cmq.Error) error {
	part := new(cmq.Decide)
	var places []int
	for i, d := range decisions {
		if errs[i] != nil && d.ID.Set() == shard.Set {
			part.Decisions, places = append(part.Decisions, d), append(places, i)
		}
	}
	if len(places) == 0 {
		return nil
	}
	reply, err := c.r.onShard(ctx, q, shard, cmq.Request{Call: part, By: c.req.By})
	if err != nil {
		return err
	}
	if len(reply.Errors) != len(places) {
		return fmt.Errorf("set %d: %d answers for %d decisions", shard.Set, len(reply.Errors), len(places))
	}
	for i, place := range places {
		if reply.Errors[i] == nil {
			errs[place] = nil
		}
	}
	return nil
}

// Transactional lists the owner's queues that take prepared messages, as of now.
func (r *Router) Transactional(ctx context.Context, owner string) (names []string, err error) {
	if err := r.sync(ctx); err != nil {
		return nil, err
	}
	for _, q := range r.cfg.Meta.Table().Queues(owner) {
		if q.Attributes.Transaction.On {
			names = append(names, q.Name)
		}
	}
	return names, nil
}

// prepared lists prepared messages of all shards, by id. A set gives fewer at a time than one may want.
func (c *call) prepared(ctx context.Context, q *cmq.Queue, ask cmq.ListPrepared) (*cmq.Reply, error) {
	var list []cmq.Prepared
	for _, shard := range q.Shards {
		one := ask
		for here := 0; here < ask.Max; {
			one.Max = ask.Max - here
			reply, err := c.r.onShard(ctx, q, shard, cmq.Request{Call: &one})
			if err != nil {
				return nil, err
			}
			if len(reply.Prepared) == 0 {
				break
			}
			list = append(list, reply.Prepared...)
			here += len(reply.Prepared)
			one.After = list[len(list)-1].ID
		}
	}
	slices.SortFunc(list, func(a, b cmq.Prepared) int { return cmp.Compare(a.ID, b.ID) })
	return &cmq.Reply{Prepared: list[:min(ask.Max, len(list))]}, nil
}

// queries waits at all shards at once until producers are to be asked about prepared messages. The first answer ends the others; what
// they got all the same is added, because it was counted.
func (c *call) queries(ctx context.Context, q *cmq.Queue) (*cmq.Reply, error) {
	if len(q.Shards) == 0 {
		return nil, noShards(q)
	}
	all, until := &cmq.Reply{}, c.began.Add(c.wait)
	err := atOnce(ctx, q.Shards, func(ctx context.Context, shard cmq.Shard) (*cmq.Reply, error) {
		return c.r.onShard(ctx, q, shard, c.req.Waiting(time.Until(until)))
	}, func(_ cmq.Shard, reply *cmq.Reply) (enough bool) {
		all.Queries = append(all.Queries, reply.Queries...)
		return len(all.Queries) > 0
	})
	if len(all.Queries) > 0 {
		return all, nil
	}
	return all, err
}
