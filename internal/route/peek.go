package route

import (
	"context"
	"math"
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// peek peeks at the shard that contains the requested position. If that shard has no more messages, the reply points to the start of
// the next shard, or to the end of the previous shard for a backward peek that does not merge the shards.
func (c *call) peek(ctx context.Context, t *retrier) (*api.Reply, error) {
	ask := *c.req.Call.(*api.Peek)
	if mergesShards(t.q, &ask) {
		return t.peekNewest(ctx, ask)
	}
	if ask.From != nil {
		if err := t.learnOfShard(ctx, ask.From.Ordinal); err != nil {
			return nil, err
		}
	}
	shards, first := t.q.Shards, func(ordinal uint8) api.Position { return api.Position{Ordinal: ordinal} }
	if ask.Back {
		shards = slices.Clone(shards)
		slices.Reverse(shards)
		first = func(ordinal uint8) api.Position { return api.Position{Ordinal: ordinal, Seq: math.MaxUint64} }
	}
	i := 0
	if ask.From != nil {
		i = slices.IndexFunc(shards, func(s api.Shard) bool {
			return s.ID.Ordinal() == ask.From.Ordinal || (s.ID.Ordinal() > ask.From.Ordinal) != ask.Back
		})
	}
	if i < 0 {
		return &api.Reply{Payload: api.Payload(api.PeekResult{Checkpoint: ask.Checkpoint})}, nil
	}
	if ask.From != nil && shards[i].ID.Ordinal() != ask.From.Ordinal {
		ask.From = nil
	}
	reply, err := t.ask(ctx, shards[i], api.Request{Call: &ask})
	if err != nil || i+1 == len(shards) || ask.ID != 0 && len(reply.Messages) > 0 {
		return reply, err
	}
	then, err := api.ReadPayload[api.PeekResult](reply.Payload)
	if err == nil && then.Next == nil {
		next := first(shards[i+1].ID.Ordinal())
		then.Next = &next
		reply.Payload = api.Payload(then)
	}
	return reply, err
}

// learnOfShard brings t.q up to date if it lacks the shard. The shard may be retired, but it may also be so new that only
// the node of the previous page knows it. So it asks the known shards, which refuse an outdated layout.
func (t *retrier) learnOfShard(ctx context.Context, ordinal uint8) error {
	if _, known := t.q.FindShard(ordinal); known {
		return nil
	}
	return t.each(ctx, func(shard api.Shard) error {
		_, err := t.ask(ctx, shard, api.Request{Call: &api.Status{}})
		if isLost(err) { // only a page of that shard needs it
			return nil
		}
		return err
	})
}
