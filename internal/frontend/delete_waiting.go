package frontend

import (
	"context"
	"errors"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// WaitingDeletion asks to delete the messages that a subscription has yet to deliver. Failed messages and dead letters stay.
type WaitingDeletion struct {
	CountOnly bool // check the permissions and count the messages, but change nothing
	// Until selects the messages that were published before this time, in Unix milliseconds. DeleteWaiting replaces 0 or a
	// future time by the present, so that a preview and all parts of the deletion can cover the same messages.
	Until int64
	From  *api.Position // where the next part begins

	// GroupID selects one group; nil: all. The empty id is the group of the messages without an id.
	GroupID *string
	// SkipsUnread is a result: the subscription replays, so the deletion includes the part of the group that the replay
	// has not read. That part is not counted.
	SkipsUnread bool
}

var errGroupOfHistory = api.ErrUnsupported("the messages in a topic's history cannot be deleted by group; " +
	"delete them by id, or delete the group from a subscription")

// DeleteWaiting executes the next part of a deletion, and returns its number of messages. It updates d for the next part;
// d.From is nil after the last. Without a group, it can fail with ErrReplayRunning.
func (b *Backend) DeleteWaiting(ctx context.Context, t Target, d *WaitingDeletion) (int64, error) {
	if err := b.checkMessageChange(&t, &MessageChange{Change: api.ChangeDelete}); err != nil {
		return 0, err
	}
	shard, onlyReady, err := b.messageShard(ctx, &t)
	if err != nil {
		return 0, err
	}
	if end := b.clock.Now().UnixMilli() + 1; d.Until == 0 || d.Until > end {
		d.Until = end
	}
	if err := b.preventFurtherCopies(ctx, &t, d); err != nil {
		return 0, err
	}
	look := &api.Peek{
		State: api.StateAll, Remaining: true, Max: api.MaxRemaining, Until: d.Until, From: d.From, GroupID: d.GroupID,
	}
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

// preventFurtherCopies keeps a running replay from replacing the deleted copies: the replay skips the group from now
// on. Without a group, that would cancel the replay, so the deletion is refused.
func (b *Backend) preventFurtherCopies(ctx context.Context, t *Target, d *WaitingDeletion) error {
	switch {
	case t.subscription == HistoryName && d.GroupID != nil:
		return errGroupOfHistory
	case t.subscription == HistoryName:
		return nil
	}
	s, _, err := b.unguardedFor(t).SubscriptionAttributes(ctx, t.owner, t.name, t.subscription)
	switch {
	case err != nil || !isReplaying(s):
		return err
	case d.GroupID == nil:
		return api.ErrReplayRunning
	case b.SharedLevel() < api.FeatureSkippedGroups:
		return api.ErrUpgradePending
	}
	d.SkipsUnread = true
	if d.CountOnly {
		return nil
	}
	skip := &api.Replay{Skip: api.SkippedGroup{ID: *d.GroupID, Until: d.Until}}
	_, err = b.unguarded.Follow(ctx, api.Request{Shard: s.ID.Shard(), Call: skip, By: t.caller.traceCaller()})
	if errors.Is(err, api.ErrNoReplay) { // it has just ended
		return nil
	}
	t.caller.Audit.recordReplay(t, t.action.String(), time.Time{}, err)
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
