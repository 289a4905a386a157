package failover

import (
	"context"
	"errors"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// handOverAddedShards keeps the shards of a queue at one site. A switch covers only the shards that its site knows, so
// it misses those of a split that it has overtaken. Such a shard is handed over later, with all its messages.
func handOverAddedShards(ctx context.Context, c Cluster, t Table) (err error) {
	if highestSwitchID(t.Sites()) == 0 {
		return nil
	}
	for _, q := range t.SplitQueues() {
		if q.Attributes.Assignment.Homes != "" {
			err = errors.Join(err, followFirstShard(ctx, c, q))
		}
	}
	return err
}

// followFirstShard hands over the added shards that have missed the switch with which the queue's first shard has left.
func followFirstShard(ctx context.Context, c Cluster, q *api.Queue) error {
	first, err := controlShard(ctx, c, q.Shards[0], api.MirrorControl{Step: api.MirrorGetStatus})
	if err != nil || first.Role != api.MirrorStandby {
		return err
	}
	for _, shard := range q.Shards {
		if q.Attributes.Assignment.Home(shard.ID) == 0 {
			continue
		}
		s, err := controlShard(ctx, c, shard, api.MirrorControl{Step: api.MirrorGetStatus})
		missed := s.Role == api.MirrorActive && s.LastSwitch < first.LastSwitch
		if missed && s.MirrorResponded && !s.Seeding {
			_, err = controlShard(ctx, c, shard, api.MirrorControl{Step: api.MirrorHandOver, SwitchID: first.LastSwitch})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func controlShard(ctx context.Context, c Cluster, s api.Shard, call api.MirrorControl) (api.MirrorStatus, error) {
	steps := []Step{unitStep(meta.Unit{Shard: s.ID, Set: s.Set}, call)}
	if err := doAll(ctx, c, steps); err != nil {
		return api.MirrorStatus{}, err
	}
	return api.ReadPayload[api.MirrorStatus](steps[0].Reply.Payload)
}
