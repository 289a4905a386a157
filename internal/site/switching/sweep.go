package switching

import (
	"context"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/site/failover"
	"github.com/opencmq/cmq/internal/site/local"
)

// listShardsTimeout is how long the sets have to list their shards.
const listShardsTimeout = 2 * time.Second

// sweepCause identifies the event that needs a sweep. It is zero if there is none.
type sweepCause struct {
	failover api.SwitchID // a forced failover that has ended
	unlinked uint64       // the revision of the site record after an unlink
}

func sweepCauseOf(s *api.Sites) sweepCause {
	switch {
	case s.Failover != nil && s.Failover.Ended != 0:
		return sweepCause{failover: s.Failover.SwitchID}
	case !s.Linked() && len(s.Former) > 0:
		return sweepCause{unlinked: s.Revision}
	}
	return sweepCause{}
}

// Sweep calls dropLeftovers after each forced failover and each unlink, while this node leads set 0.
func (d *Driver) Sweep() {
	pause := time.Second
	for swept := (sweepCause{}); d.node.Ctx.Err() == nil; {
		changed, table := d.meta.Changed(), d.meta.Table()
		switch cause := sweepCauseOf(table.Sites()); {
		case cause == sweepCause{} || cause == swept || !d.meta.Leading():
			d.node.Pause(changed, time.Hour)
		case d.dropLeftovers(table):
			swept, pause = cause, time.Second
		default: // each attempt lists all shards, and a set may be down for long
			d.node.Pause(nil, pause)
			pause = min(2*pause, time.Minute)
		}
	}
}

// dropLeftovers drops the subscriptions that a forced failover has left without a record, and reports whether all sets have responded.
// Either the metadata here had their deletion and the mirror of their topic did not, or the mirror had their creation and the metadata
// did not. The second kind must stay until the unlink, because the old site may return with the record.
func (d *Driver) dropLeftovers(table *meta.Table) (done bool) {
	ctx, cancel := clock.WithTimeout(d.node.Ctx, d.node.Clock, local.CallTimeout)
	defer cancel()
	done = true
	for _, list := range d.listShards(ctx, table) {
		if list.Err != nil || list.Reply.Err != nil {
			done = false
			continue
		}
		api.ReadLoads(list.Reply.Loads, func(shard api.ShardID, load *api.Load) {
			if table.Deleted(shard) || table.Abandoned(shard) {
				d.node.Log.Warn("dropping a subscription that a forced failover has left without a record", "set", list.Set, "shard", shard, "messages", load.Messages())
				reply, err := d.sets.Do(ctx, list.Set, api.Request{Shard: shard, Call: new(api.DropShard)})
				done = done && err == nil && reply.Err == nil
			}
		})
	}
	return done
}

// listShards asks all data sets in parallel for the loads of their shards.
func (d *Driver) listShards(ctx context.Context, table *meta.Table) (steps []failover.Step) {
	ctx, cancel := clock.WithTimeout(ctx, d.node.Clock, listShardsTimeout)
	defer cancel()
	for _, set := range table.DataSets() {
		steps = append(steps, failover.Step{Set: set, Request: api.Request{Call: &api.ListLoads{}}})
	}
	d.cluster.DoAll(ctx, steps)
	return steps
}
