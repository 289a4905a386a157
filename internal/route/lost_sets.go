package route

import (
	"context"
	"errors"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/route/layout"
)

// shardsForSend returns the shards that may store the messages of a call, in the order in which to try them.
func (r *Router) shardsForSend(table Table, q *api.Queue, call api.Call) []api.Shard {
	return layout.ShardsAvoiding(table.OnLostSet, q, call, r.turns.send(q))
}

// lostLast orders the shards on lost sets after the others.
func (r *Router) lostLast(a, b api.Shard) int {
	switch table := r.cfg.Meta.Table(); {
	case table.OnLostSet(a) == table.OnLostSet(b):
		return 0
	case table.OnLostSet(a):
		return 1
	}
	return -1
}

// explainLoss adds the lost nodes to the error of a search that has found no leader.
func (r *Router) explainLoss(set api.SetID, err error) error {
	if lost := r.cfg.Meta.Table().LostSet(set); lost != nil && unreached(err) {
		return &api.LostSetError{Refusal: lost.Refusal()}
	}
	return err
}

// unreached reports whether a request has found no leader, and has certainly stored nothing.
func unreached(err error) bool {
	return errors.Is(err, api.ErrNoContact) && api.EffectOf(err) == api.EffectNone
}

// isLost reports whether a request has stored nothing, because its set is known to be lost.
func isLost(err error) bool { return errors.As(err, new(*api.LostSetError)) && unreached(err) }

// canSkip reports whether a request for a whole queue may succeed although a shard has failed with err.
func canSkip(q *api.Queue, err error) bool {
	return err != nil && isLost(err) && q.Standard()
}

// lossForOtherSite turns the error for a lost set into a refusal, which the other site does not retry.
func (r *Router) lossForOtherSite(ctx context.Context, req api.Request, err error) (*api.Reply, error) {
	lost, ok := errors.AsType[*api.LostSetError](err)
	if !ok {
		return nil, err
	}
	if q := r.cfg.Meta.Table().QueueByID(req.Shard.Queue()); q != nil && req.Call.Kind().ForClients() {
		r.ensureSpare(ctx, q)
	}
	return &api.Reply{Err: lost.Refusal}, nil
}

// mayLackSpare reports whether the queue may have a spare shard that the table does not show. No shard could tell that.
func (r *Router) mayLackSpare(q *api.Queue) bool {
	return slices.ContainsFunc(q.Shards, r.cfg.Meta.Table().OnLostSet) || (r.cfg.WasAway != nil && r.cfg.WasAway())
}

// isUnopenedSpare reports whether a refusal may come from the tombstone of an earlier spare shard with the same id.
func (r *Router) isUnopenedSpare(shard api.Shard, err error) bool {
	if !shard.ID.IsSpare() || !errors.Is(err, api.ErrMoved) {
		return false
	}
	_, pending := r.cfg.Meta.Table().TaskSet(shard.ID)
	return pending
}

// ensureSpare gives the queue a spare shard if it needs one, and returns the queue's newest layout.
func (r *Router) ensureSpare(ctx context.Context, q *api.Queue) *api.Queue {
	if slices.ContainsFunc(q.Shards, r.cfg.Meta.Table().OnLostSet) {
		if err := r.cfg.Meta.EnsureSpare(ctx, q.ID); err != nil {
			r.log.Debug("a queue on a lost replica set could not get a spare shard yet", "queue", q.Name, "err", err)
		}
	}
	return layout.Current(r.cfg.Meta.Table(), q)
}

// orAtSpare runs a step that sends or receives. If no shard can be reached, it runs the step again with a spare shard.
// So only the queues that are in use get one, however many queues the lost set has.
func (t *retrier) orAtSpare(
	ctx context.Context, step func(context.Context, *retrier) (*api.Reply, error),
) (*api.Reply, error) {
	table := t.r.cfg.Meta.Table()
	healthy := func(s api.Shard) bool { return !table.OnLostSet(s) }
	if len(t.q.Shards) > 0 && !t.q.Linked() && !slices.ContainsFunc(t.q.Shards, healthy) {
		t.q = t.r.ensureSpare(ctx, t.q) // the search for a leader among nodes that answer would take too long
	}
	reply, err := t.repeatForReply(ctx, step)
	if !unreached(err) {
		return reply, err
	}
	tried := t.q
	t.q = t.r.ensureSpare(ctx, tried)
	if slices.Equal(t.q.Spares(), tried.Spares()) {
		return nil, err
	}
	return t.repeatForReply(ctx, step)
}
