package frontend

import (
	"cmp"
	"context"

	"github.com/opencmq/cmq/internal/api"
)

// HasDryRun reports whether the Backend returned by DryRun supports the action, that is, checks it without changing anything.
// The dry run of StartJob is CheckJob.
func (a Action) HasDryRun() bool {
	switch a {
	case CreateQueue, SetQueueAttributes, UnbindDeadLetterQueue, DeleteQueue, CreateTopic, SetTopicAttributes, DeleteTopic,
		Subscribe, SetSubscriptionAttributes, ClearSubscriptionFilterTags, Unsubscribe, StartJob:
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

// CheckJob checks the permissions, the filters and the target of a new job as Start does, and starts nothing.
func (b *Backend) CheckJob(t Target, order api.JobSpec) error {
	job := &api.Job{Spec: &order}
	if refusal := cmp.Or(b.checkTLS(&t), checkSearch(job)); refusal != nil {
		return refusal
	}
	if api.FoldName(order.Target) == api.FoldName(t.name) {
		return api.ErrJobTarget
	}
	return b.checkJob(&t, job)
}

// dryRun replaces the methods behind the actions of HasDryRun.
type dryRun struct{ Unguarded }

// checkLevel refuses settings that the cluster's feature level lacks. Clients rely on this during an upgrade, because the request that
// follows the dry run may reach a node of the previous release, which would ignore these settings.
func (d dryRun) checkLevel(table api.SettingTable) error {
	table.DropZerosAbove(d.SharedLevel())
	if table.RequiredLevel() > d.SharedLevel() {
		return api.ErrUpgradePending
	}
	return nil
}

func (d dryRun) CreateQueue(_ context.Context, owner, name string, settings api.QueueSettings) (api.QueueID, error) {
	if d.Shared(owner, false, name) != nil { // the client cannot detect this conflict itself, because no list shows shared names
		return 0, api.ErrQueueExists
	}
	return 0, d.checkLevel(settings.Table())
}

func (d dryRun) CreateTopic(_ context.Context, owner, name string, settings api.TopicSettings) (api.TopicID, error) {
	if d.Shared(owner, true, name) != nil {
		return 0, api.ErrTopicExists
	}
	return 0, d.checkLevel(settings.Table())
}

func (d dryRun) SetQueueAttributes(_ context.Context, _, _ string, settings api.QueueSettings) (*api.Queue, error) {
	return new(api.Queue), d.checkLevel(settings.Table())
}

func (d dryRun) SetTopicAttributes(_ context.Context, _, _ string, settings api.TopicSettings) error {
	return d.checkLevel(settings.Table())
}

func (d dryRun) Subscribe(_ context.Context, _, _, _ string, settings api.SubscriptionSettings) (api.SubscriptionID, error) {
	var s api.Subscription
	settings.Apply(&s, 0)
	if err := cmp.Or(settings.CheckProtocol(s.Protocol), s.CheckGroups()); err != nil {
		return 0, err
	}
	return 0, d.checkSubscriptionLevel(&settings)
}

func (d dryRun) SetSubscriptionAttributes(_ context.Context, _, _, _ string, settings api.SubscriptionSettings) error {
	return d.checkSubscriptionLevel(&settings)
}

// checkSubscriptionLevel is like checkLevel, but also knows the level of each format.
func (d dryRun) checkSubscriptionLevel(settings *api.SubscriptionSettings) error {
	settings.Table().DropZerosAbove(d.SharedLevel())
	if settings.RequiredLevel() > d.SharedLevel() {
		return api.ErrUpgradePending
	}
	return nil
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
