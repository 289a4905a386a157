package route

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/route/layout"
)

// decide commits and rolls back prepared messages. It returns one error per decision, in order: nil,
// ErrAlreadyCommitted, ErrAlreadyRolledBack, ErrNotPrepared, or ErrTransaction if the queue is not transactional.
func (c *call) decide(ctx context.Context, t *retrier, decisions []api.Decision) (*api.Reply, error) {
	all := &api.Reply{Errors: make([]*api.Error, len(decisions))}
	for i := range all.Errors {
		all.Errors[i] = api.ErrNotPrepared
		if !t.q.Attributes.Transaction.On {
			all.Errors[i] = api.ErrTransaction
		}
	}
	// A message id names the set on which the message was prepared. Unless the shard has been relocated it is still there, so ask
	// the shards of those sets first.
	likely := make(map[api.SetID]int)
	for _, d := range decisions {
		likely[d.ID.Set()]++
	}
	order := func(a, b api.Shard) int { return cmp.Compare(likely[b.Set], likely[a.Set]) }
	err := t.eachBy(ctx, order, func(shard api.Shard) error { return c.decideAt(ctx, t, shard, decisions, all.Errors) })
	return all, err
}

// decideAt sends to a shard the decisions that no other shard has executed or remembered.
func (c *call) decideAt(ctx context.Context, t *retrier, shard api.Shard, decisions []api.Decision, errs []*api.Error) error {
	part := new(api.Decide)
	var places []int
	for i, d := range decisions {
		if !isFinal(errs[i]) {
			part.Decisions, places = append(part.Decisions, d), append(places, i)
		}
	}
	if len(places) == 0 {
		return nil
	}
	reply, err := t.ask(ctx, shard, api.Request{Call: part, By: c.req.By})
	if err != nil {
		return err
	}
	if len(reply.Errors) != len(places) {
		return fmt.Errorf("set %d returned %d results for %d transaction decisions", shard.Set, len(reply.Errors), len(places))
	}
	for i, place := range places {
		if isFinal(reply.Errors[i]) {
			errs[place] = reply.Errors[i]
		}
	}
	return nil
}

// isFinal reports whether the result of a decision comes from the shard that had the message.
func isFinal(e *api.Error) bool {
	return e == nil || e.Equal(api.ErrAlreadyCommitted) || e.Equal(api.ErrAlreadyRolledBack)
}

// Transactional lists, from up-to-date metadata, the owner's queues that accept prepared messages.
func (r *Router) Transactional(ctx context.Context, owner string) (names []string, err error) {
	if err := r.syncForList(ctx); err != nil {
		return nil, err
	}
	for _, q := range r.cfg.Meta.Table().Queues(owner) {
		if q.Attributes.Transaction.On {
			names = append(names, q.Name)
		}
	}
	return names, nil
}

// prepared lists the prepared messages of all shards, sorted by id. A set limits the size of its replies, so a shard may be asked
// several times.
func (c *call) prepared(ctx context.Context, t *retrier, ask api.ListPrepared) (*api.Reply, error) {
	var list []api.Prepared
	err := t.each(ctx, func(shard api.Shard) error {
		var here []api.Prepared
		for one := ask; len(here) < ask.Max; one.After = here[len(here)-1].ID {
			one.Max = ask.Max - len(here)
			reply, err := t.ask(ctx, shard, api.Request{Call: &one})
			if err != nil {
				return err
			}
			if len(reply.Prepared) == 0 {
				break
			}
			here = append(here, reply.Prepared...)
		}
		list = append(list, here...)
		return nil
	})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(list, func(a, b api.Prepared) int { return cmp.Compare(a.ID, b.ID) })
	return &api.Reply{Prepared: list[:min(ask.Max, len(list))]}, nil
}

// queries waits at all shards concurrently for queries about prepared messages. The first answer cancels the other requests. Queries
// that those requests still return are included, because the log has already counted them.
func (c *call) queries(ctx context.Context, t *retrier) (*api.Reply, error) {
	if len(t.q.Shards) == 0 {
		return nil, noShards(t.q)
	}
	all, until := &api.Reply{}, c.began.Add(c.wait)
	err := askConcurrently(ctx, t.q.Shards, func(ctx context.Context, shard api.Shard) (*api.Reply, error) {
		return t.ask(ctx, shard, c.req.WithWait(clock.Until(c.r.cfg.Clock, until)))
	}, func(_ api.Shard, reply *api.Reply) (enough bool) {
		all.Queries = append(all.Queries, reply.Queries...)
		return len(all.Queries) > 0
	})
	if len(all.Queries) > 0 {
		return all, nil
	}
	return all, err
}

// askConcurrently asks all shards at the same time, and passes the replies to take one at a time. It cancels the outstanding
// requests when take returns true or a shard reports an outdated layout.
func askConcurrently(ctx context.Context, shards []api.Shard, ask func(context.Context, api.Shard) (*api.Reply, error), take func(api.Shard, *api.Reply) (enough bool)) error {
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
				if layout.Outdated(err) {
					cancel()
				}
			}
		})
	}
	wg.Wait()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return failed
}
