package route

import (
	"context"
	"errors"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/route/layout"
)

// rewindTries limits the attempts to rewind a further shard after the first shard has rewound. A shard's range of valid times moves,
// but only once a second.
const rewindTries = 3

// clear drops the messages of every shard. It drops none if a shard is out of reach at the start, or if this node
// cannot know all shards.
func (c *call) clear(ctx context.Context, t *retrier) (*api.Reply, error) {
	if t.q.Standard() && c.r.SharedLevel() >= api.FeatureSpareShards && c.r.mayLackSpare(t.q) {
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

// rewind rewinds all shards, or none if the time is invalid. A shard refuses a time after its oldest message, so the shard with the
// oldest message of the queue goes first and decides.
func (c *call) rewind(ctx context.Context, t *retrier, to time.Time) (*api.Reply, error) {
	var first api.Shard
	err := t.repeat(ctx, func() (err error) {
		if first, err = oldestShard(ctx, t); err == nil {
			_, err = t.ask(ctx, first, c.req)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	err = t.each(ctx, func(shard api.Shard) error {
		if shard.ID == first.ID {
			return nil
		}
		return c.rewindToo(ctx, t, shard, to)
	})
	return &api.Reply{}, err
}

// oldestShard returns the shard with the oldest undeleted message.
func oldestShard(ctx context.Context, t *retrier) (oldest api.Shard, _ error) {
	switch len(t.q.Shards) {
	case 0:
		return oldest, noShards(t.q)
	case 1:
		return t.q.Shards[0], nil
	}
	var sent time.Time
	for i, shard := range t.q.Shards {
		reply, err := t.ask(ctx, shard, api.Request{Call: &api.Status{}})
		if err != nil {
			return oldest, err
		}
		if i == 0 || reply.Status.MinMsgTime.Before(sent) {
			oldest, sent = shard, reply.Status.MinMsgTime
		}
	}
	return oldest, nil
}

// rewindToo rewinds a further shard after the first. If the time is outside this shard's valid range, it uses the nearest valid
// time.
func (c *call) rewindToo(ctx context.Context, t *retrier, shard api.Shard, to time.Time) error {
	for tries := 1; ; tries++ {
		_, err := t.ask(ctx, shard, api.Request{Call: &api.Rewind{Time: to}, By: c.req.By})
		if !errors.Is(err, api.ErrRewindTime) || tries == rewindTries {
			return err
		}
		reply, err := t.ask(ctx, shard, api.Request{Call: &api.Status{}})
		if err != nil {
			return err
		}
		if earliest := reply.Status.Now.Truncate(time.Second).Add(-t.q.Attributes.Rewind); to.Before(earliest) {
			to = earliest
		} else if to.After(reply.Status.MinMsgTime) {
			to = reply.Status.MinMsgTime
		}
	}
}

// rewindToMessage rewinds the shard of a message to that message, and then the other shards to its time. It rewinds none
// if the message is not found, or if a shard is out of reach at the start.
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
	return &api.Reply{}, t.each(ctx, func(shard api.Shard) error {
		if shard.ID == first.ID {
			return nil
		}
		_, err := t.ask(ctx, shard, api.Request{Call: &api.Rewind{Time: time.UnixMilli(arrived), AnyTime: true}, By: c.req.By})
		return err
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
