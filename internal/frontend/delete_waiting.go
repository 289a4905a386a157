package frontend

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
)

// WaitingDeletion asks to delete the messages that a subscription has yet to deliver. Failed messages and dead letters stay.
type WaitingDeletion struct {
	CountOnly bool // check the permissions and count the messages, but change nothing
	// Until selects the messages that were published before this time, in Unix milliseconds. DeleteWaiting replaces 0 or a
	// future time by the present, so that a preview and all parts of the deletion can cover the same messages.
	Until int64
	From  *api.Position // where the next part begins
}

// DeleteWaiting executes the next part of a deletion, and returns its number of messages. It updates d for the next part;
// d.From is nil after the last. It can fail with ErrReplayRunning.
func (b *Backend) DeleteWaiting(ctx context.Context, t Target, d *WaitingDeletion) (int64, error) {
	if err := b.checkMessageChange(&t, &MessageChange{Change: api.ChangeDelete}); err != nil {
		return 0, err
	}
	shard, onlyReady, err := b.messageShard(ctx, &t)
	if err != nil {
		return 0, err
	}
	if err := b.checkNotReplaying(ctx, &t); err != nil {
		return 0, err
	}
	if end := b.clock.Now().UnixMilli() + 1; d.Until == 0 || d.Until > end {
		d.Until = end
	}
	look := &api.Peek{State: api.StateAll, Remaining: true, Max: api.MaxRemaining, Until: d.Until, From: d.From}
	if onlyReady {
		look.State = api.StateReady
	}
	page, err := followForPayload[api.PeekResult](ctx, b, api.Request{Shard: shard, Call: look})
	if err != nil {
		return 0, err
	}
	d.From = page.Next
	if d.CountOnly || len(page.Messages) == 0 {
		return int64(len(page.Messages)), nil
	}
	call := &api.ChangeFailed{Action: api.DeleteWaiting, Spans: spansOf(page.Messages)}
	audit := t.caller.Audit.recordCall(&t, call, func(*api.Reply, error) {})
	req := api.Request{Shard: shard, Call: call, By: t.caller.traceCaller()}
	deleted, err := followForPayload[api.FailedChanged](ctx, b, req)
	audit(nil, err)
	return deleted.Messages, err
}

// checkNotReplaying refuses a subscription that replays. The replay would replace the deleted copies with further ones,
// so a deletion would take more than its preview has counted.
func (b *Backend) checkNotReplaying(ctx context.Context, t *Target) error {
	if t.subscription == HistoryName {
		return nil
	}
	s, _, err := b.unguardedFor(t).SubscriptionAttributes(ctx, t.owner, t.name, t.subscription)
	if err == nil && isReplaying(s) {
		return api.ErrReplayRunning
	}
	return err
}

// spansOf returns the positions of the messages, with one span for adjacent ones.
func spansOf(messages []api.PeekedMessage) (spans []api.Span) {
	for _, m := range messages {
		if last := len(spans) - 1; last >= 0 && spans[last].Lane == m.At.Lane && spans[last].Seq+spans[last].N == m.At.Seq {
			spans[last].N++
		} else {
			spans = append(spans, api.Span{Lane: m.At.Lane, Seq: m.At.Seq, N: 1})
		}
	}
	return spans
}
