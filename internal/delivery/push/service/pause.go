package service

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
)

// Not every shard stores whether its subscription is paused. The leader of the topic's set reads that from its own copy
// of the metadata, after it has read messages and before it delivers them. A pause must therefore reach that copy
// before the client gets the response.

// syncTimeout limits how long a change of a subscription waits for this node's copy of the metadata.
const syncTimeout = 2 * time.Second

func (p *Service) paused(shard api.ShardID) bool {
	s := p.cfg.Meta.Table().SubscriptionByShard(shard)
	return s != nil && s.Push.Paused
}

// AwaitMetadata wraps the callback of a request that changes a subscription's shard. It delays a successful reply until this node's
// metadata has that version of the subscription. If the controller cannot be reached, the reply follows after syncTimeout.
func (p *Service) AwaitMetadata(shard api.ShardID, version uint64, done func(*api.Reply, error)) func(*api.Reply, error) {
	return func(reply *api.Reply, err error) {
		s := p.cfg.Meta.Table().SubscriptionByShard(shard)
		if err != nil || reply.Err != nil || s != nil && s.Version >= version || p.cfg.Context.Err() != nil {
			done(reply, err)
			return
		}
		p.cfg.Go(func() {
			ctx, cancel := clock.WithTimeout(p.cfg.Context, p.cfg.Clock, syncTimeout)
			defer cancel()
			if err := p.cfg.Meta.Sync(ctx); err != nil {
				p.cfg.Logger.Info("deliveries use the earlier settings of a subscription until this node gets the metadata",
					"subscription", api.SubscriptionID(shard.Queue()), "error", err)
			}
			done(reply, nil)
		})
	}
}
