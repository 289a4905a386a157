package frontend

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// A topic's history is the data of the topic's owner. A permission on subscriptions alone gives no access to it.

// HistoryName stands for a topic's history in place of the name of a subscription, in PeekSubscription, ChangeMessage
// and DeleteWaiting. No subscription can have this name.
const HistoryName = ".history"

var errOnlyDeletion = api.ErrUnsupported("a message in a topic's history can only be deleted; " +
	"to deliver it again, rewind a subscription")

// checkHistoryAccess checks that the caller has the permission RewindTopic on the target's topic. No share gives that
// permission. Every way to the history passes here. The result is the target for audit records.
func (g *Guard) checkHistoryAccess(t *Target) (Target, error) {
	allowed, denied := g.Authorize(t.caller, RewindSubscription, t.localName, "")
	if denied != nil {
		return Target{}, denied
	}
	allowed.subscription = t.subscription
	return allowed, nil
}

// RewindSubscription starts a replay; see Topics. The target may be of any action, because this method checks all
// permissions.
func (b *Backend) RewindSubscription(ctx context.Context, t Target, from time.Time) (*api.ReplayStatus, error) {
	return b.changeReplay(t, RewindSubscription.String(), from, func() (*api.ReplayStatus, error) {
		return b.unguardedFor(&t).RewindSubscription(ctx, t.caller.traceCaller(), t.owner, t.name, t.subscription, from)
	})
}

// CancelReplay needs the same permissions as RewindSubscription.
func (b *Backend) CancelReplay(ctx context.Context, t Target) (*api.ReplayStatus, error) {
	return b.changeReplay(t, "CancelReplay", time.Time{}, func() (*api.ReplayStatus, error) {
		return b.unguardedFor(&t).CancelReplay(ctx, t.caller.traceCaller(), t.owner, t.name, t.subscription)
	})
}

// changeReplay checks the permissions for change, calls it, and records it in the audit log under this name. The
// topic's account may rewind the subscriptions of other accounts, because no share lets these do it.
func (b *Backend) changeReplay(
	t Target, name string, from time.Time, change func() (*api.ReplayStatus, error),
) (*api.ReplayStatus, error) {
	audited, err := b.checkReplayAccess(&t)
	if err != nil {
		return nil, err
	}
	status, err := change()
	t.caller.Audit.recordReplay(&audited, name, from, err)
	return status, err
}

// checkReplayAccess is checkHistoryAccess for giving messages of the history to the target's subscription.
func (b *Backend) checkReplayAccess(t *Target) (Target, error) {
	audited, err := b.checkHistoryAccess(t)
	if err != nil {
		return Target{}, err
	}
	if _, denied := b.Authorize(t.caller, SetSubscriptionAttributes, t.localName, t.subscription); denied != nil {
		return Target{}, denied
	}
	return audited, nil
}

// subscribeFrom creates a subscription whose settings have ReplayFrom.
func (b *Backend) subscribeFrom(
	ctx context.Context, t *Target, settings api.SubscriptionSettings,
) (api.SubscriptionID, error) {
	audited, err := b.checkHistoryAccess(t)
	if err != nil {
		return 0, err
	}
	id, err := b.unguardedFor(t).Subscribe(t.caller.withActor(ctx), t.owner, t.name, t.subscription, settings)
	t.caller.Audit.recordReplay(&audited, RewindSubscription.String(), time.UnixMilli(*settings.ReplayFrom), err)
	return id, err
}

// HistoryStatus describes the history of a topic that TopicAttributes or FindTopic has returned for the same target.
func (b *Backend) HistoryStatus(ctx context.Context, t Target, topic *api.Topic) (api.HistoryStatus, error) {
	return b.unguardedFor(&t).HistoryStatus(ctx, topic)
}

// messageShard returns the shard with the messages of the target, which is a subscription or HistoryName. onlyReady
// says that its waiting messages are those in the state ready.
func (b *Backend) messageShard(ctx context.Context, t *Target) (shard api.ShardID, onlyReady bool, err error) {
	if t.isForeign() {
		return 0, false, errSharedMessages
	}
	if t.subscription != HistoryName {
		s, _, err := b.unguardedFor(t).SubscriptionAttributes(ctx, t.owner, t.name, t.subscription)
		if err != nil {
			return 0, false, err
		}
		return s.ID.Shard(), s.Protocol == api.ProtocolQueue, nil
	}
	if _, err := b.checkHistoryAccess(t); err != nil {
		return 0, false, err
	}
	topic, err := b.unguardedFor(t).FindTopic(ctx, t.owner, t.name)
	switch {
	case err != nil:
		return 0, false, err
	case topic.Rewind == 0:
		return 0, false, api.ErrNoHistory
	}
	return topic.ID.HistoryShard(), true, nil
}

// checkChangeDuringReplay checks the access to the history if the settings change which messages the running replay of
// the target delivers, or where they go. This node's copy of the metadata must be up to date; see ownSubscription.
func (b *Backend) checkChangeDuringReplay(ctx context.Context, t *Target, settings *api.SubscriptionSettings) error {
	if topic := b.KnownTopic(*t); topic == nil || !topic.HasHistoryShard() {
		return nil
	}
	if !t.isForeign() && b.isAllowed(t.caller, RewindSubscription, t.localName, "") {
		return nil
	}
	s, err := b.subscriptionOf(ctx, t)
	if _, isDryRun := b.unguarded.(dryRun); isDryRun && errors.Is(err, api.ErrSubscriptionNotExist) {
		return nil // an earlier step of the client may create it
	}
	if err != nil || !changesRouting(s, settings) {
		return err
	}
	s, _, err = b.unguardedFor(t).SubscriptionAttributes(ctx, t.owner, t.name, t.subscription)
	if err != nil || !isReplaying(s) {
		return err
	}
	_, err = b.checkHistoryAccess(t)
	if denied, ok := errors.AsType[*Denied](err); ok {
		return api.ErrDenied("the subscription is replaying; change its filters or destinations when the replay has "+
			"ended, because %s", denied.Wording())
	}
	return err
}

// isReplaying takes a result of SubscriptionAttributes.
func isReplaying(s *api.Subscription) bool {
	if latest := s.Push.Status.Replay; latest != nil {
		return latest.State == api.ReplayRunning
	}
	return s.Push.ReplayFrom != 0 // the replay begins when the set opens the shard
}

// changesRouting reports whether the settings change which messages the subscription gets, or where they go.
func changesRouting(old *api.Subscription, settings *api.SubscriptionSettings) bool {
	changed := new(*old)
	settings.Apply(changed, 0)
	if settings.DeadLetter != nil {
		changed.Push.DeadLetterName = *settings.DeadLetter
	}
	same := func(a, b []string) bool {
		return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
	}
	deadLetter := func(s *api.Subscription) string {
		return api.FoldName(cmp.Or(s.Push.AwaitedDeadLetter, s.Push.DeadLetterName))
	}
	return !same(old.Tags, changed.Tags) || !same(old.Keys, changed.Keys) || !same(old.Headers, changed.Headers) ||
		old.Policy != changed.Policy || old.Endpoint != changed.Endpoint || old.Push.Agent != changed.Push.Agent ||
		deadLetter(old) != deadLetter(changed)
}
