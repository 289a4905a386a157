package route

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/route/layout"
)

// An api.Assignment has no epoch, so a shard cannot refuse a call from a router that does not know all shards. But a
// shard stores messages only after its active site has listed it. So the router synchronizes its table first, and the
// other site refuses a forwarded call if it knows more shards.

// needsAllShards reports whether a call would give a wrong result if it skipped a shard.
func needsAllShards(call api.Call) bool {
	switch call.(type) {
	case *api.Status, *api.Peek, *api.ListGroups, *api.ListPrepared, *api.ChangeDelay, *api.Decide, *api.Job:
		return true
	}
	return changesAllShards(call)
}

// changesAllShards reports whether a call is a purge, a rewind or the start of a job.
func changesAllShards(call api.Call) bool {
	switch call := call.(type) {
	case *api.Clear, *api.Rewind:
		return true
	case *api.Job:
		return call.Spec != nil
	}
	return false
}

// mayLackAddedShards reports whether an assignment can have added shards that q does not show.
func mayLackAddedShards(q *api.Queue) bool { return q != nil && q.SplitsByAssignment() }

// coverAddedShards makes the retrier visit every shard that this site knows. Without set 0, a call that changesAllShards
// fails, and the others use this node's table.
func (t *retrier) coverAddedShards(ctx context.Context, call api.Call) error {
	switch {
	case changesAllShards(call):
		if err := t.r.sync(ctx); err != nil {
			return err
		}
	case call.Kind() != api.KindDecide: // decisions are as frequent as sends
		t.r.syncBriefly(ctx)
	}
	t.q = layout.Current(t.r.cfg.Meta.Table(), t.q)
	return nil
}

// lacksAddedShards reports whether this node's table has gained a shard during the call. The other site has then checked
// that table, and not t.q.
func (t *retrier) lacksAddedShards() bool {
	return mayLackAddedShards(t.q) && len(layout.Current(t.r.cfg.Meta.Table(), t.q).Shards) > len(t.q.Shards)
}

// addedShards has a bit for each ordinal that an assignment has added to the queue in this node's table. It takes the
// place of api.Request.Epoch when a call that needsAllShards crosses the link. Bit 0 is always set, because the other
// site puts in its own epoch only if the field is not 0.
func (r *Router) addedShards(id api.QueueID) uint64 {
	const _ = uint(64 - api.FirstAdded - 2*api.AddedPerSite) // the ordinals fit
	bits := uint64(1)
	if q := r.cfg.Meta.Table().QueueByID(id); q != nil {
		for _, shard := range q.Shards {
			if int(shard.ID.Ordinal()) >= api.FirstAdded && !shard.ID.IsSpare() {
				bits |= 1 << shard.ID.Ordinal()
			}
		}
	}
	return bits
}

// senderLacksShards reports whether a call of the other site needs a shard that only this site knows.
func (r *Router) senderLacksShards(ctx context.Context, req api.Request) (bool, error) {
	id := req.Shard.Queue()
	if req.Epoch == 0 || !needsAllShards(req.Call) || !mayLackAddedShards(r.cfg.Meta.Table().QueueByID(id)) {
		return false, nil
	}
	if changesAllShards(req.Call) {
		if err := r.sync(ctx); err != nil {
			return false, api.ErrNoContact // whatever err says, the call was not executed
		}
	}
	return r.addedShards(id)&^req.Epoch != 0, nil
}
