package route

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/route/layout"
)

// clear drops the messages of every shard. It drops none if a shard is out of reach at the start, or if this node
// cannot know all shards.
func (c *call) clear(ctx context.Context, t *retrier) (*api.Reply, error) {
	if t.q.Standard() && c.r.mayLackSpare(t.q) {
		if err := c.r.sync(ctx); err != nil {
			return nil, err
		}
		t.q = layout.Current(c.r.cfg.Meta.Table(), t.q)
	}
	if len(t.q.Shards) > 1 {
		if err := reachShards(ctx, t); err != nil {
			return nil, err
		}
	}
	return &api.Reply{}, t.each(ctx, func(shard api.Shard) error {
		_, err := t.ask(ctx, shard, c.req)
		return err
	})
}

// rewind rewinds all shards to a time. It rewinds none if the time is before the rewind window or at least the
// api.RewindMargin in the future, or if a shard is out of reach at the start.
// A whole second is exact, as in CMQ's API, and any other time gets the api.RewindMargin.
func (c *call) rewind(ctx context.Context, t *retrier, to time.Time) (*api.Reply, error) {
	c.r.syncBriefly(ctx) // another node may just have changed the window
	window := cmp.Or(layout.Of(c.r.cfg.Meta.Table(), t.q.ID), t.q).Attributes.Rewind
	if window <= 0 {
		return nil, api.ErrNotRewindable
	}
	now, err := readShardTime(ctx, t)
	if err != nil {
		return nil, err
	}
	windowStart := now.Truncate(time.Second).Add(-window)
	if to.Before(windowStart) || to.Sub(now) >= api.RewindMargin {
		return nil, api.ErrRewindTime
	}
	if to.Nanosecond() != 0 {
		to = to.Add(-min(api.RewindMargin, to.Sub(windowStart)))
	}
	total := &api.Reply{Restored: []uint64{0}}
	return total, t.each(ctx, func(shard api.Shard) error {
		return c.rewindShard(ctx, t, shard, to, total)
	})
}

// readShardTime returns the latest of the shards' present times.
func readShardTime(ctx context.Context, t *retrier) (now time.Time, err error) {
	if len(t.q.Shards) == 0 {
		return now, noShards(t.q)
	}
	err = t.each(ctx, func(shard api.Shard) error {
		reply, err := t.ask(ctx, shard, api.Request{Call: &api.Status{}})
		if err != nil {
			return err
		}
		if reply.Status.Now.After(now) {
			now = reply.Status.Now
		}
		return nil
	})
	return now, err
}

// rewindShard rewinds one shard to a time that the router has checked, and adds the number of restored messages to total.
func (c *call) rewindShard(ctx context.Context, t *retrier, shard api.Shard, to time.Time, total *api.Reply) error {
	reply, err := t.ask(ctx, shard, api.Request{Call: &api.Rewind{Time: to, AnyTime: true}, By: c.req.By})
	if err != nil {
		return err
	}
	if len(reply.Restored) != 1 || len(total.Restored) != 1 {
		return fmt.Errorf("a leader has not reported how many messages of queue %s it has restored", t.q.Name)
	}
	total.Restored[0] += reply.Restored[0]
	return nil
}

// rewindToMessage rewinds the shard of a message to that message, and then the other shards to its time less the
// api.RewindMargin. It rewinds none if the message is not found, or if a shard is out of reach at the start.
func (c *call) rewindToMessage(ctx context.Context, t *retrier, op *api.Rewind) (*api.Reply, error) {
	var first api.Shard
	reply, err := t.repeatForReply(ctx, func(ctx context.Context, t *retrier) (*api.Reply, error) {
		if err := reachShards(ctx, t); err != nil {
			return nil, err
		}
		at, err := findRewindStart(ctx, t, op)
		if err != nil {
			return nil, err
		}
		var exists bool
		first, exists = t.q.FindShard(at.Ordinal)
		if !exists {
			return nil, api.ErrRewindMessage
		}
		return t.ask(ctx, first, api.Request{Call: &api.Rewind{At: at}, By: c.req.By})
	})
	if errors.Is(err, api.ErrRewindMessage) && t.q.Attributes.Rewind <= 0 {
		return nil, api.ErrNotRewindable
	}
	if err != nil {
		return nil, err
	}
	arrived, err := api.ReadPayload[int64](reply.Payload)
	if err != nil {
		return nil, err
	}
	// The status of each shard has just moved its rewind window, whose start therefore limits the margin.
	to, total := time.UnixMilli(arrived).Add(-api.RewindMargin), &api.Reply{Restored: reply.Restored}
	return total, t.each(ctx, func(shard api.Shard) error {
		if shard.ID == first.ID {
			return nil
		}
		return c.rewindShard(ctx, t, shard, to, total)
	})
}

// reachShards fails unless every shard answers.
func reachShards(ctx context.Context, t *retrier) error {
	return t.each(ctx, func(shard api.Shard) error {
		_, err := t.ask(ctx, shard, api.Request{Call: &api.Status{}})
		return err
	})
}

// findRewindStart returns the position that a rewind names, or the position that a peek shows for its id.
func findRewindStart(ctx context.Context, t *retrier, op *api.Rewind) (*api.Position, error) {
	if op.At != nil {
		return op.At, nil
	}
	for _, shard := range t.q.Shards {
		for from := (*api.Position)(nil); ; {
			reply, err := t.ask(ctx, shard, api.Request{Call: &api.Peek{Max: 1, ID: op.ID, Copies: op.Copies, From: from}})
			if err != nil {
				return nil, err
			}
			page, err := api.ReadPayload[api.PeekResult](reply.Payload)
			if err != nil {
				return nil, err
			}
			if len(page.Messages) > 0 {
				return &page.Messages[0].At, nil
			}
			if page.Next == nil {
				break
			}
			from = page.Next
		}
	}
	return nil, api.ErrRewindMessage
}
