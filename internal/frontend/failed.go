package frontend

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
)

// FailedChange asks to redrive or delete the failed messages of a subscription that match a filter.
type FailedChange struct {
	Delete    bool
	CountOnly bool     // check the permissions and count the messages, but change nothing
	Filter    api.Peek // its filters, and From
}

// ChangeFailed executes the next part of a change. The caller continues from the result's Next until that is nil. Each
// part is atomic and takes only messages that are failed then, so an interrupted change can be run again.
func (b *Backend) ChangeFailed(ctx context.Context, t Target, c FailedChange) (done api.FailedChanged, err error) {
	call, like := &api.ChangeFailed{Action: api.RedriveFailed}, MessageChange{Change: api.ChangeRelease}
	if c.Delete {
		call.Action, like.Change = api.DeleteFailed, api.ChangeDelete
	}
	if err := b.checkMessageChange(&t, &like); err != nil {
		return done, err
	}
	if b.SharedLevel() < api.FeatureFailedMessages {
		return done, api.ErrUpgradePending
	}
	shards, err := b.shardsOf(ctx, &t)
	if err != nil {
		return done, err
	}
	switch look := c.Filter; {
	case look.Searches() || look.Since != 0 || look.Until != 0 || (c.CountOnly && look.From != nil):
		call.Spans, done.Next, err = b.findFailed(ctx, &t, shards[0], look)
		done.Messages = int64(len(call.Spans))
		if err != nil || c.CountOnly || done.Messages == 0 {
			return done, err
		}
	case c.CountOnly:
		status, err := followForPayload[api.PushStatus](ctx, b, api.Request{Shard: shards[0], Call: &api.Status{}})
		return api.FailedChanged{Messages: status.FailedMessages}, err
	case look.From != nil:
		call.From = api.ShardPosition{Lane: look.From.Lane, Seq: look.From.Seq}
	}
	audit := t.caller.Audit.recordCall(&t, call, func(*api.Reply, error) {}, idsInFilter(&c.Filter)...)
	changed, err := followForPayload[api.FailedChanged](ctx, b, api.Request{Shard: shards[0], Call: call, By: t.caller.traceCaller()})
	audit(nil, err)
	if len(call.Spans) > 0 {
		changed.Next = done.Next
	}
	return changed, err
}

// findFailed returns a span for each of the next failed messages that match, and the position at which to continue.
func (b *Backend) findFailed(ctx context.Context, t *Target, shard api.ShardID, look api.Peek) ([]api.Span, *api.Position, error) {
	if err := b.checkNotDenied(t, ReceiveSubscriptionMessage); err != nil && look.Searches() { // a count reveals contents
		return nil, nil, err
	}
	if refusal := b.checkSearch(&look); refusal != nil {
		return nil, nil, refusal
	}
	look.State, look.Remaining, look.Max, look.Back = api.StateFailed, true, api.MaxRemaining, false
	page, err := followForPayload[api.PeekResult](ctx, b, api.Request{Shard: shard, Call: &look})
	var spans []api.Span
	for _, m := range page.Messages {
		spans = append(spans, api.Span{Lane: m.At.Lane, Seq: m.At.Seq, N: 1})
	}
	return spans, page.Next, err
}

// followForPayload sends a request to its shard, and decodes the payload of the reply.
func followForPayload[T any](ctx context.Context, b *Backend, req api.Request) (payload T, err error) {
	reply, err := b.unguarded.Follow(ctx, req)
	if err != nil {
		return payload, err
	}
	return api.ReadPayload[T](reply.Payload)
}
