package frontend

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
)

// HasDryRun reports whether the Backend returned by DryRun supports the action, that is, checks it without changing anything.
func (a Action) HasDryRun() bool {
	switch a {
	case CreateQueue, SetQueueAttributes, UnbindDeadLetterQueue, DeleteQueue, CreateTopic, SetTopicAttributes, DeleteTopic,
		Subscribe, SetSubscriptionAttributes, ClearSubscriptionFilterTags, Unsubscribe:
		return true
	}
	return false
}

// DryRun returns a Backend that checks permissions like b, and then reports success for the actions of HasDryRun without executing
// them. It does not check which queues and topics exist, because a client checks a series of changes in which later changes depend
// on earlier ones.
func (b *Backend) DryRun() *Backend {
	dry := *b
	dry.unguarded = dryRun{b.unguarded}
	return &dry
}

// dryRun replaces the methods behind the actions of HasDryRun.
type dryRun struct{ Unguarded }

// requireLevel3 refuses settings that need feature level 3 before the cluster has it. Clients rely on this during an upgrade, because
// the request that follows the dry run may reach a node of release 0.2.0, which would ignore these settings.
func (d dryRun) requireLevel3(needed bool) error {
	if needed && d.SharedLevel() < api.Level3 {
		return api.ErrUpgradePending
	}
	return nil
}

func (d dryRun) checkQueueLevel(s api.QueueSettings) error {
	s = s.AtLevel(d.SharedLevel())
	return d.requireLevel3(s.RequiredLevel() >= api.Level3)
}

func (d dryRun) checkTopicLevel(g api.TopicGroupSettings) error {
	return d.requireLevel3(isSet(g.FIFO) || isSet(g.DedupByContent) || isSet(g.DedupPerGroup))
}

func (d dryRun) checkSubscriptionLevel(s *api.SubscriptionSettings) error {
	return d.requireLevel3(isSet(s.FIFO) || isSet(s.MaxInFlightPerGroup) || isSet(s.FilterPolicy) || isSet(s.FilterOnBody))
}

// isSet reports whether a setting is given with a value other than false, 0 or "".
func isSet[T comparable](v *T) bool { return v != nil && *v != *new(T) }

func (d dryRun) CreateQueue(_ context.Context, owner, name string, settings api.QueueSettings) (api.QueueID, error) {
	if d.Shared(owner, false, name) != nil { // the client cannot detect this conflict itself, because no list shows shared names
		return 0, api.ErrQueueExists
	}
	return 0, d.checkQueueLevel(settings)
}

func (d dryRun) CreateTopic(_ context.Context, owner, name string, settings api.TopicSettings) (api.TopicID, error) {
	if d.Shared(owner, true, name) != nil {
		return 0, api.ErrTopicExists
	}
	return 0, d.checkTopicLevel(settings.Groups)
}

func (d dryRun) SetQueueAttributes(_ context.Context, _, _ string, settings api.QueueSettings) (*api.Queue, error) {
	return new(api.Queue), d.checkQueueLevel(settings)
}

func (d dryRun) SetTopicAttributes(_ context.Context, _, _ string, settings api.TopicSettings) error {
	return d.checkTopicLevel(settings.Groups)
}

func (d dryRun) Subscribe(_ context.Context, _, _, _ string, settings api.SubscriptionSettings) (api.SubscriptionID, error) {
	var s api.Subscription
	settings.Apply(&s, 0)
	if err := s.CheckGroups(); err != nil {
		return 0, err
	}
	return 0, d.checkSubscriptionLevel(&settings)
}

func (d dryRun) SetSubscriptionAttributes(_ context.Context, _, _, _ string, settings api.SubscriptionSettings) error {
	return d.checkSubscriptionLevel(&settings)
}

func (dryRun) UnsubscribeIf(context.Context, string, string, string, api.SubscriptionCondition) error {
	return nil
}

func (dryRun) UnbindDeadLetter(context.Context, string, string) error        { return nil }
func (dryRun) ForceDeleteQueue(context.Context, string, string) error        { return nil }
func (dryRun) DeleteQueue(context.Context, string, string) error             { return nil }
func (dryRun) ForceDeleteTopic(context.Context, string, string) error        { return nil }
func (dryRun) DeleteTopic(context.Context, string, string) error             { return nil }
func (dryRun) ClearFilterTags(context.Context, string, string, string) error { return nil }
func (dryRun) Unsubscribe(context.Context, string, string, string) error     { return nil }
