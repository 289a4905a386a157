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

func (d dryRun) CreateQueue(_ context.Context, owner, name string, _ api.QueueSettings) (api.QueueID, error) {
	if d.Shared(owner, false, name) != nil { // the client cannot detect this conflict itself, because no list shows shared names
		return 0, api.ErrQueueExists
	}
	return 0, nil
}

func (d dryRun) CreateTopic(_ context.Context, owner, name string, _ api.TopicSettings) (api.TopicID, error) {
	if d.Shared(owner, true, name) != nil {
		return 0, api.ErrTopicExists
	}
	return 0, nil
}

func (dryRun) SetQueueAttributes(context.Context, string, string, api.QueueSettings) (*api.Queue, error) {
	return new(api.Queue), nil
}

func (dryRun) Subscribe(_ context.Context, _, _, _ string, settings api.SubscriptionSettings) (api.SubscriptionID, error) {
	var s api.Subscription
	settings.Apply(&s, 0)
	if err := s.CheckGroups(); err != nil {
		return 0, err
	}
	return 0, nil
}

func (dryRun) SetSubscriptionAttributes(context.Context, string, string, string, api.SubscriptionSettings) error {
	return nil
}

func (dryRun) UnbindDeadLetter(context.Context, string, string) error { return nil }
func (dryRun) ForceDeleteQueue(context.Context, string, string) error { return nil }
func (dryRun) DeleteQueue(context.Context, string, string) error      { return nil }
func (dryRun) SetTopicAttributes(context.Context, string, string, api.TopicSettings) error {
	return nil
}
func (dryRun) ForceDeleteTopic(context.Context, string, string) error        { return nil }
func (dryRun) DeleteTopic(context.Context, string, string) error             { return nil }
func (dryRun) ClearFilterTags(context.Context, string, string, string) error { return nil }
func (dryRun) Unsubscribe(context.Context, string, string, string) error     { return nil }
