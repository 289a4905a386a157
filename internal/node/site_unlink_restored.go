package node

import (
	"context"
	"fmt"

	"github.com/opencmq/cmq/internal/cmq"
	"github.com/opencmq/cmq/internal/core/meta"
)

// goOnAlone makes all families active as they are here, and ends the link.
func (n *Node) goOnAlone(ctx context.Context, dryRun bool) error {
	table := n.meta.Table()
	elsewhere, err := n.activeElsewhere(ctx, table)
	if err != nil || dryRun {
		return err
	}
	order := table.Sites().Reign.Next(n.opt.Site)
	for _, f := range elsewhere {
		if order, err = n.takeAsItIs(ctx, f, order); err != nil {
			return fmt.Errorf("%s: %w", f.Name, err)
		}
	}
	return n.changeSites(ctx, "UnlinkSite", func(s *cmq.Sites) error {
		*s = s.Unlinked()
		return nil
	})
}

// takeAsItIs takes a family with the first order from this one on that is later than all it has heard of, which the metadata may not know.
func (n *Node) takeAsItIs(ctx context.Context, f meta.Family, order cmq.SwitchID) (cmq.SwitchID, error) {
	for ; ; order = order.Next(n.opt.Site) {
		reply, err := n.doHere(ctx, cmq.Request{Shard: f.Shard, Call: &cmq.Twin{Step: cmq.TwinTake, Order: order, Topic: f.Topic}})
		if err != nil {
			return order, err
		}
		if reply.Err != nil {
			return order, reply.Err
		}
		status, err := cmq.ReadPayload[cmq.TwinStatus](reply.Payload)
		if err != nil || status.Role == cmq.TwinActive || status.Role == cmq.TwinNone {
			return order, err
		}
	}
}
