package relocate

import (
	"context"
	"errors"
	"fmt"

	"github.com/opencmq/cmq/internal/api"
)

// copy moves a placement unit by copying. It relays the changes of one feed from the source set to the target set. When the copy has
// nearly caught up, it tells the source to hand over, and continues to relay until the copy has taken over.
func (c *driver) copy(ctx context.Context) error {
	from, to := c.From[0], c.To[0]
	if err := errors.Join(c.ensureLevel(ctx, from.Set), c.ensureLevel(ctx, to.Set)); err != nil {
		return err
	}
	host, err := c.step(ctx, to, api.Handover{Step: api.StepPrepareCopy})
	if err != nil || host.Progress == api.ProgressCommitted {
		return err
	}
	ship, err := c.step(ctx, from, api.Handover{Step: api.StepAllowExport})
	if err != nil {
		return err
	}
	c.committed = ship.Progress == api.ProgressCommitted
	for export := (&api.Export{Epoch: c.Epoch, Copy: host.Copy, LaneEnds: host.LaneEnds}); ; {
		changes, err := c.call(ctx, from, export)
		if err != nil {
			return fmt.Errorf("export: %w", err)
		}
		if changes.Feed == (api.Feed{}) {
			return fmt.Errorf("export: the response of replica set %d does not identify the stream of changes to copy", from.Set)
		}
		page := export.LaneEnds
		export = &api.Export{Epoch: c.Epoch, Feed: changes.Feed}
		if len(page) >= 3 { // the source has exported nothing yet
			export.LaneEnds, err = c.laneEndsAfter(ctx, page)
			if err != nil {
				return err
			}
			continue
		}
		if done, err := c.deliver(ctx, changes); done || err != nil {
			return err
		}
	}
}

// laneEndsAfter returns the page of the copy's lane ends that follows the given one. If the copy was begun anew
// meanwhile, the pages do not fit together. But that copy then refuses the feed, which names the copy of the first page.
func (c *driver) laneEndsAfter(ctx context.Context, page []uint64) ([]uint64, error) {
	last := page[len(page)-3:]
	next := api.Handover{Step: api.StepPrepareCopy, FromShard: api.ShardID(last[0]), FromLane: int64(last[1]) + 1}
	reply, err := c.step(ctx, c.To[0], next)
	if err != nil {
		return nil, err
	}
	return reply.LaneEnds, nil
}

// deliver sends exported changes to the copy, and reports whether the copy has taken over. If the source has reported that the copy
// is close enough (changes.CaughtUp), deliver tells the source to hand over, which is the commit point.
func (c *driver) deliver(ctx context.Context, changes *api.Reply) (done bool, err error) {
	reply, err := c.call(ctx, c.To[0], &api.Follow{Changes: changes.Payload})
	switch {
	case err != nil:
		return false, fmt.Errorf("follow: %w", err)
	case reply.Progress == api.ProgressCommitted:
		return true, nil
	case reply.Progress == api.ProgressObsolete:
		return false, errAborted
	}
	if err := c.checkStillWanted(); err != nil || c.committed || !changes.CaughtUp {
		return false, err
	}
	_, err = c.step(ctx, c.From[0], api.Handover{Step: api.StepHandOver})
	c.committed = err == nil
	return false, err
}
