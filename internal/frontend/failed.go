package frontend

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
)

// FailedChange asks to redrive or delete the failed messages of a subscription that match a filter.
type FailedChange struct {
	Delete    bool
	CountOnly bool     // check the permissions and count the messages, but change nothing
	Filter    api.Peek // its filters, and From

	// Hurry also makes all waiting retries due. It is for a redrive whose user has selected nothing; see SelectsFailed.
	Hurry bool
}

// SelectsFailed reports whether a filter may leave out some failed messages.
func SelectsFailed(look *api.Peek) bool { return look.Searches() || look.Since != 0 || look.Until != 0 }

// ChangeFailed executes the next part of a change. The caller continues from the result's Next until that is nil. Each
// part is atomic and takes only messages that are failed then, so an interrupted change can be run again. Only
// the first part hurries retries.
func (b *Backend) ChangeFailed(ctx context.Context, t Target, c FailedChange) (api.FailedChanged, error) {
	done, err := b.changeFailedPart(ctx, t, c)
	if err != nil || !c.Hurry || c.CountOnly || c.Filter.From != nil {
		return done, err
	}
	shard, err := b.failedShard(ctx, &t)
	if err == nil {
		done.Hurried, err = b.unguarded.HurryRetries(ctx, t.caller.traceCaller(), shard)
	}
	if err != nil {
		return done, api.AfterChange(err)
	}
	return done, nil
}

func (b *Backend) changeFailedPart(ctx context.Context, t Target, c FailedChange) (done api.FailedChanged, err error) {
	call, like := &api.ChangeFailed{Action: api.RedriveFailed}, MessageChange{Change: api.ChangeRelease}
	if c.Delete {
		call.Action, like.Change = api.DeleteFailed, api.ChangeDelete
	}
	if err := b.checkMessageChange(&t, &like); err != nil {
		return done, err
	}
	shard, err := b.failedShard(ctx, &t)
	if err != nil {
		return done, err
	}
	switch look := c.Filter; {
	case SelectsFailed(&look) || (c.CountOnly && look.From != nil):
		call.Spans, done.Next, err = b.findFailed(ctx, &t, shard, look)
		done.Messages = int64(len(call.Spans))
		if err != nil || c.CountOnly || done.Messages == 0 {
			return done, err
		}
	case c.CountOnly:
		status, err := followForPayload[api.PushStatus](ctx, b, api.Request{Shard: shard, Call: &api.Status{}})
		return api.FailedChanged{Messages: status.FailedMessages}, err
	case look.From != nil:
		call.From = api.ShardPosition{Lane: look.From.Lane, Seq: look.From.Seq}
	}
	audit := t.caller.Audit.recordCall(&t, call, func(*api.Reply, error) {}, idsInFilter(&c.Filter)...)
	request := api.Request{Shard: shard, Call: call, By: t.caller.traceCaller()}
	changed, err := followForPayload[api.FailedChanged](ctx, b, request)
	audit(nil, err)
	if len(call.Spans) > 0 {
		changed.Next = done.Next
	}
	return changed, err
}

// failedShard returns the shard of the target's subscription. On a shared topic, it must be the caller's own.
func (b *Backend) failedShard(ctx context.Context, t *Target) (api.ShardID, error) {
	if !t.isForeign() {
		shard, _, err := b.messageShard(ctx, t)
		return shard, err
	}
	own, err := b.ownSubscription(ctx, t)
	if err != nil {
		return 0, err
	}
	return own.ID.Shard(), nil
}

// findFailed returns a span for each of the next failed messages that match, and the position at which to continue.
func (b *Backend) findFailed(ctx context.Context, t *Target, shard api.ShardID, look api.Peek) ([]api.Span, *api.Position, error) {
	if err := b.checkNotDenied(t, ReceiveSubscriptionMessage); err != nil && look.Searches() { // a count reveals contents
		return nil, nil, err
	}
	if refusal := checkSearch(&look); refusal != nil {
		return nil, nil, refusal
	}
	look.State, look.Remaining, look.Max, look.Back = api.StateFailed, true, api.MaxRemaining, false
	reply, err := b.peekSubscriptionShard(ctx, shard, look)
	if err != nil {
		return nil, nil, err
	}
	page, err := api.ReadPayload[api.PeekResult](reply.Payload)
	var spans []api.Span
	for _, m := range page.Messages {
		if m.State == api.StateFailed { // a peek for one id finds any state
			spans = append(spans, api.Span{Lane: m.At.Lane, Seq: m.At.Seq, N: 1})
		}
	}
	return spans, page.Next, err
}

// peekSubscriptionShard executes a peek whose filter for dead letters may name the reason of failed messages. It
// applies that filter itself, so that the leaders of all releases select the same messages.
func (b *Backend) peekSubscriptionShard(ctx context.Context, shard api.ShardID, look api.Peek) (*api.Reply, error) {
	dead := look.Dead
	if dead == nil || !dead.Cause.OfFailedMessage() {
		return b.unguarded.Follow(ctx, api.Request{Shard: shard, Call: &look})
	}
	if dead.Source != 0 || dead.Error != nil {
		return nil, api.ErrUnsupported("failed messages have no source or error text; select them by their reason")
	}
	look.Dead = nil
	reply, err := b.unguarded.Follow(ctx, api.Request{Shard: shard, Call: &look})
	if err != nil {
		return nil, err
	}
	page, err := api.ReadPayload[api.PeekResult](reply.Payload)
	selected, all := new(api.Reply), page.Messages
	page.Messages = nil
	for i, m := range all {
		if m.State == api.StateFailed && m.Failure.String() == string(dead.Cause) {
			selected.Messages = append(selected.Messages, reply.Messages[i])
			page.Messages = append(page.Messages, m)
		}
	}
	selected.Payload = api.Payload(page)
	return selected, err
}

// SummarizeFailed is SummarizeDeadLetters for the failed messages of a subscription. The groups have no source, and
// their times are publish times: a subscription does not store the time of a failure. For the errors, see
// api.PeekedMessage.Answer.
func (b *Backend) SummarizeFailed(ctx context.Context, t Target, look api.Peek) (api.PeekResult, error) {
	look.State, look.Remaining, look.Max, look.Back = api.StateFailed, true, api.MaxRemaining, false
	all, began := api.PeekResult{Summary: new(api.DeadLetterSummary)}, clock.Instant(b.clock)
	for {
		reply, err := b.PeekSubscription(ctx, t, new(look))
		if err != nil {
			return all, err
		}
		page, err := api.ReadPayload[api.PeekResult](reply.Payload)
		if err != nil {
			return all, err
		}
		var part api.DeadLetterSummary
		for i, m := range page.Messages {
			if m.State == api.StateFailed { // a peek for one id finds any state
				key, at := api.DeadLetterKey{Cause: api.Cause(m.Failure.String()), Error: m.Answer}, reply.Messages[i].Enqueued.UnixMilli()
				part.Groups = append(part.Groups, api.DeadLetterGroup{DeadLetterKey: key, Count: 1, First: at, Last: at})
			}
		}
		all.Summary.Add(&part)
		all.Searched, all.Next, look.From = all.Searched+page.Searched, page.Next, page.Next
		if all.Next == nil || clock.Since(b.clock, began) > summaryTime {
			all.Summary.Sort()
			return all, nil
		}
	}
}

// followForPayload sends a request to its shard, and decodes the payload of the reply.
func followForPayload[T any](ctx context.Context, b *Backend, req api.Request) (payload T, err error) {
	reply, err := b.unguarded.Follow(ctx, req)
	if err != nil {
		return payload, err
	}
	return api.ReadPayload[T](reply.Payload)
}
