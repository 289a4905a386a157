package frontend

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
)

// sourceOf returns the names of a dead letter's source. They are empty if the source was deleted or belongs to another account.
func (g *Guard) sourceOf(t *Target, id api.QueueID) api.TraceLocation {
	source, owner := g.unguarded.Place(id.Shard(0))
	if owner != t.owner && source.Subscription != "" { // the topic may be shared with the account
		if known := g.unguarded.KnownSubscription(t.owner, source.Shard); len(known) > 0 {
			return api.TraceLocation{Shard: source.Shard, Topic: known[0].Topic.Name, Subscription: known[0].Subscription.Name}
		}
	}
	if owner != t.owner || source.Queue == "" && source.Subscription == "" {
		return api.TraceLocation{Shard: id.Shard(0)}
	}
	return source
}

// IsDeadLetterQueue reports whether the target is the dead-letter queue of any queue or subscription, even of one that the caller may not see.
func (b *Backend) IsDeadLetterQueue(ctx context.Context, t Target) (bool, error) {
	sources, _, err := b.unguardedFor(&t).DeadLetterSources(ctx, t.owner, t.name, "", 0, 0)
	return sources > 0 || len(b.subscriptionsUsing(&t)) > 0, err
}

// IsFromSubscription reports whether the source of a dead letter is a subscription. If the source was deleted, it reports whether the
// message came from a topic.
func (b *Backend) IsFromSubscription(m *api.Message) bool {
	source, owner := b.unguarded.Place(m.Source.Queue.Shard(0))
	return source.Subscription != "" || owner == "" && m.Attributes.IsCopy()
}

// SourceName returns the names of the queue or subscription that a message of the target has as its source. They are empty if the source
// was deleted, or if the caller may not see it.
func (b *Backend) SourceName(t Target, id api.QueueID) api.TraceLocation {
	source := b.sourceOf(&t, id)
	if t.isForeign() || source.String() == "" || !b.canSeeSource(&t, source) {
		return api.TraceLocation{Shard: source.Shard}
	}
	if source.Destination != "" && !b.isAllowed(t.caller, GetSubscriptionAttributes, source.Topic, source.Subscription) {
		source.Destination = ""
	}
	return source
}

// DeadLetterSubscriptions lists the visible subscriptions that have the target as their dead-letter queue.
func (b *Backend) DeadLetterSubscriptions(t Target) []api.TraceLocation {
	return slices.DeleteFunc(b.subscriptionsUsing(&t), func(source api.TraceLocation) bool { return !b.canSeeSource(&t, source) })
}

// subscriptionsUsing lists all subscriptions of the caller's account that have the target as their dead-letter queue.
func (b *Backend) subscriptionsUsing(t *Target) (list []api.TraceLocation) {
	q := b.KnownQueue(*t)
	if q == nil || t.isForeign() {
		return nil
	}
	for _, s := range b.unguarded.KnownSubscriptionsUsing(t.owner, q.ID) {
		list = append(list, api.TraceLocation{Shard: s.Subscription.ID.Shard(), Topic: s.Topic.Name, Subscription: s.Subscription.Name})
	}
	return list
}

// checkUnbindSources checks that the caller may remove the dead-letter policies that name the target. For a queue, that needs the permission
// UnbindDeadLetterQueue, and no statement may deny changing the queue.
func (b *Backend) checkUnbindSources(ctx context.Context, t *Target) error {
	if t.caller.Principal.Root() {
		return nil
	}
	_, queues, err := b.unguardedFor(t).DeadLetterSources(ctx, t.owner, t.name, "", 0, math.MaxInt)
	if err != nil {
		return err
	}
	role := "a source of the dead-letter queue " + t.name + ", whose dead-letter policy the deletion would remove"
	for _, q := range queues {
		action := UnbindDeadLetterQueue
		if b.explicitlyDenied(t.caller, SetQueueAttributes, q.Name, "") {
			action = SetQueueAttributes
		}
		if err := b.checkIndirect(t, action, api.TraceLocation{Queue: q.Name}, role); err != nil {
			return err
		}
	}
	for _, source := range b.subscriptionsUsing(t) {
		if err := b.checkIndirect(t, SetSubscriptionAttributes, source, role); err != nil {
			return err
		}
	}
	return nil
}

// summaryTime is how long one request groups dead letters. It leaves time to respond before clients give up.
const summaryTime = 3 * time.Second

// SummarizeDeadLetters groups the ready dead letters that match the filters of look, from look.From on. The result has no messages. If
// the queue is too long for one request, Next says where to continue.
func (b *Backend) SummarizeDeadLetters(ctx context.Context, t Target, look api.Peek) (api.PeekResult, error) {
	look.State, look.Back, look.Summarize = api.StateReady, false, true
	if look.Dead == nil {
		look.Dead = new(api.DeadLetterFilter)
	}
	all, began := api.PeekResult{Summary: new(api.DeadLetterSummary)}, clock.Instant(b.clock)
	for {
		_, page, err := b.peek(ctx, t, look)
		if err != nil {
			return all, err
		}
		if page.Summary != nil {
			all.Summary.Add(page.Summary)
		}
		all.Searched, all.Next, look.From = all.Searched+page.Searched, page.Next, page.Next
		if all.Next == nil || clock.Since(b.clock, began) > summaryTime {
			all.Summary.Sort()
			return all, nil
		}
	}
}

func (b *Backend) peek(ctx context.Context, t Target, look api.Peek) ([]api.Message, api.PeekResult, error) {
	reply, err := api.Await(ctx, func(done func(*api.Reply, error)) api.Pending { return b.Start(t, &look, done) })
	if err != nil {
		return nil, api.PeekResult{}, err
	}
	page, err := api.ReadPayload[api.PeekResult](reply.Payload)
	return reply.Messages, page, err
}
