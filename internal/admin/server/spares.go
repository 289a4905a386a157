package server

import (
	"context"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
)

// spareFor returns the spare shard that takes the place of a move, because the queue's set is lost and cannot take part.
// The command is nil if the queue has that shard already. ok is false if the change is an ordinary relocation.
func spareFor(table *meta.Table, q *api.Queue, c *adminapi.PlacementChange) (command *meta.AddSpare, ok bool) {
	if c.Do != "move" || c.Topic || c.Method == api.Copying.String() || table.LostSet(c.To[0]) != nil {
		return nil, false
	}
	lostSource := func(s api.Shard) bool { return table.OnLostSet(s) && (c.From == 0 || c.From == s.Set) }
	if !slices.ContainsFunc(q.ActiveShards(), lostSource) || table.KeylessNode(c.To[0], q.Shards) != 0 {
		return nil, false
	}
	command = table.PlanSpare(q, true)
	if command == nil {
		return nil, slices.Contains(setsOf(q.Spares()), c.To[0])
	}
	command.Set = c.To[0]
	return command, true
}

// moveToSpare executes the result of spareFor.
func (h *placementHandlers) moveToSpare(ctx context.Context, s meta.Subject, command *meta.AddSpare,
	c *adminapi.PlacementChange) (l adminapi.Layout, err error) {
	if c.Pin && !c.DryRun {
		err = h.Meta.Change(ctx, &meta.Pin{Subject: s, Pinned: true})
	}
	if err == nil && command != nil && !c.DryRun {
		err = h.Meta.Change(ctx, command)
	}
	if err != nil {
		return l, err
	}
	table := h.Meta.Table()
	q, refusal := table.Layout(s)
	if refusal != nil {
		return l, cannotRelocate(c, refusal)
	}
	l = (&inventory{table: table}).layout(s, q, nil)
	l.SpareOn = c.To[0]
	if spares := setsOf(q.Spares()); !c.DryRun && len(spares) > 0 && !slices.Contains(spares, l.SpareOn) {
		l.SpareOn = spares[0] // a client's request was faster, or this site does not own the metadata
	}
	return l, nil
}
