package relocate

import (
	"context"
	"errors"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// assign takes the place of sealing for a queue that api.Queue.SplitsByAssignment. Its only step is a change of the
// global metadata, which the controllers of both sites then carry to the shards.
func (c *driver) assign(ctx context.Context, q *api.Queue) error {
	var err error
	if api.Ordinals(q.ActiveShards()) != api.Ordinals(c.To) {
		err = c.commitAssignment(ctx)
	}
	if why, aborts := errors.AsType[abortReason](err); aborts {
		return c.report(ctx, api.Aborted, why)
	}
	if err != nil {
		return err
	}
	return c.report(ctx, api.Finished, "")
}

func (c *driver) commitAssignment(ctx context.Context) error {
	if err := c.checkStillWanted(); err != nil {
		return err
	}
	for _, shard := range c.To { // this also shows that the set responds
		if err := c.ensureLevel(ctx, shard.Set); err != nil {
			return err
		}
	}
	home, err := c.activeSite(ctx)
	if err != nil {
		return err
	}
	err = c.AssignShards(ctx, &meta.AssignShards{
		Owner: c.Owner, Name: c.Name, Queue: c.QueueID,
		From: api.Ordinals(c.From), To: api.Ordinals(c.To), Home: home,
	})
	if refusal, refused := errors.AsType[*api.Error](err); refused && api.EffectOf(err) == api.EffectNone {
		return abortReason(refusal.Text)
	}
	return err
}

// activeSite returns the site that serves the queue. If a switch overtakes the answer, the new shards follow later.
func (c *driver) activeSite(ctx context.Context) (api.SiteID, error) {
	table := c.Table()
	if !table.Sites().Linked() {
		return table.Site(), nil
	}
	reply, err := c.call(ctx, c.From[0], &api.MirrorControl{Step: api.MirrorGetStatus})
	if err != nil {
		return 0, err
	}
	status, err := api.ReadPayload[api.MirrorStatus](reply.Payload)
	if status.Role == api.MirrorActive || status.Role == api.MirrorNone { // none: it has yet to learn of the link
		return table.Site(), err
	}
	return table.Sites().Other.Number, err
}
