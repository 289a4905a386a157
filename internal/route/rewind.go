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
	askEach := func(req api.Request) error {
		return t.each(ctx, func(shard api.Shard) error {
			_, err := t.ask(ctx, shard, req)
			return err
		})
	}
	if len(t.q.Shards) > 1 {
		if err := askEach(api.Request{Call: &api.Status{}}); err != nil {
			return nil, err
		}
	}
	return &api.Reply{}, askEach(c.req)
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
