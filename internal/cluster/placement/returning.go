package placement

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/core/converge"
	"github.com/opencmq/cmq/internal/core/meta"
)

// ReturnGuard keeps the leader of a set that was lost from delivering messages before their shard has the settings
// or the deletion that it has missed. It is safe for concurrent use.
type ReturnGuard struct {
	Meta *controller.Meta
	// Local executes a request at this node's replica.
	Local func(api.SetID, api.Request, func(*api.Reply, error)) api.Pending
	// AwaitsTable is contact.Watcher.AwaitsTable.
	AwaitsTable func(api.SetID) bool
}

// Start implements route.Local.
func (g *ReturnGuard) Start(set api.SetID, req api.Request, done func(*api.Reply, error)) api.Pending {
	kind := req.Call.Kind()
	delivers := kind == api.KindReceive || kind == api.KindPeek || kind == api.KindTransferList
	if !delivers || req.Shard == 0 || req.Shard.Internal() {
		return g.Local(set, req, done)
	}
	if g.AwaitsTable(set) {
		done(nil, api.ErrDropped)
		return api.Answered{}
	}
	table := g.Meta.Table()
	_, unconfirmed := table.TaskSet(req.Shard)
	// This table may be outdated, and a forced failover can undo the deletion of a subscription.
	if !unconfirmed || table.TopicOfDeleted(req.Shard) != nil {
		return g.Local(set, req, done)
	}
	record := converge.Lookup(table, set, req.Shard, meta.MetadataVersion{})
	change := converge.Next(record, converge.Actual{Presence: converge.Unseen}).Call
	if change == nil {
		return g.Local(set, req, done)
	}
	return api.Background(func(ctx context.Context) (*api.Reply, error) {
		reply, err := g.await(ctx, set, record.Request(change))
		if err != nil || reply.Err != nil {
			return reply, err
		}
		return g.await(ctx, set, req)
	}, done)
}

func (g *ReturnGuard) await(ctx context.Context, set api.SetID, req api.Request) (*api.Reply, error) {
	return api.Await(ctx, func(done func(*api.Reply, error)) api.Pending { return g.Local(set, req, done) })
}
