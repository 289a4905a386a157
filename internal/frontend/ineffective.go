package frontend

import (
	"context"
	"errors"
	"strings"

	"github.com/opencmq/cmq/internal/api"
)

// This file refuses the requests whose values would have no effect; see api.Ineffective. Two concurrent changes can
// still store such a value together. That does no harm, and the doctor lists it.

// refuseIneffective returns the error for the first value that the caller may not give.
func (c *Caller) refuseIneffective(values []api.Ineffective) error {
	for _, v := range values {
		if !v.Tolerated || c.Interactive {
			return v.Refusal()
		}
	}
	return nil
}

// checkQueueEffects checks the settings of a new or an existing queue.
func (b *Backend) checkQueueEffects(ctx context.Context, t *Target, s *api.QueueSettings) error {
	// A new queue has every feature off, so what it accepts needs no look at the stored queue.
	refusal := t.caller.refuseIneffective(s.Ineffective(t.name, nil))
	if refusal == nil && (t.action == CreateQueue || s.MaxGroups == nil) { // maxGroups depends on a limit instead
		return nil
	}
	q, err := b.unguardedFor(t).FindQueue(ctx, t.owner, t.name)
	switch isMissing := errors.Is(err, api.ErrQueueNotExist); {
	case isMissing && t.action == CreateQueue:
		return refusal
	case isMissing:
		return b.unlessDryRun(err)
	case err != nil:
		return err
	case t.action == CreateQueue:
		return b.unlessDryRun(api.ErrQueueExists) // many programs create their queues at each start
	}
	return t.caller.refuseIneffective(s.Ineffective(t.name, &q.Attributes))
}

// unlessDryRun returns an error about what exists, which a dry run does not check.
func (b *Backend) unlessDryRun(err error) error {
	if _, isDryRun := b.unguarded.(dryRun); isDryRun {
		return nil
	}
	return err
}

// checkNewSubscriptionEffects checks the settings of a new subscription.
func (b *Backend) checkNewSubscriptionEffects(ctx context.Context, t *Target, s *api.SubscriptionSettings) error {
	filter, err := b.filterFor(ctx, t, s)
	if err != nil {
		return err
	}
	refusal := t.caller.refuseIneffective(s.Ineffective(nil, filter))
	if refusal == nil {
		return nil
	}
	if _, err := b.subscriptionOf(ctx, t); err == nil {
		return b.unlessDryRun(api.ErrSubscriptionExists) // many programs subscribe at each start
	}
	return refusal
}

// checkSubscriptionEffects checks a change of a subscription.
func (b *Backend) checkSubscriptionEffects(ctx context.Context, t *Target, s *api.SubscriptionSettings) error {
	old, err := b.subscriptionOf(ctx, t)
	if errors.Is(err, api.ErrSubscriptionNotExist) {
		return nil // the action reports whether the topic or the subscription is missing
	}
	if err != nil {
		return err
	}
	filter, err := b.filterFor(ctx, t, s)
	if err != nil {
		return err
	}
	return t.caller.refuseIneffective(s.Ineffective(old, filter))
}

// filterFor returns the filter type of the target's topic if the settings have tags or keys, and otherwise 0.
func (b *Backend) filterFor(ctx context.Context, t *Target, s *api.SubscriptionSettings) (api.FilterType, error) {
	if s.Tags == nil && s.Keys == nil {
		return 0, nil
	}
	topic, err := b.unguardedFor(t).FindTopic(ctx, t.owner, t.name)
	if errors.Is(err, api.ErrTopicNotExist) {
		return 0, b.unlessDryRun(err)
	}
	if err != nil {
		return 0, err
	}
	return topic.Filter, nil
}

// checkSameFilter accepts the filter type in a change of a topic only if it is the stored one, and then removes it.
func (b *Backend) checkSameFilter(ctx context.Context, t *Target, s *api.TopicSettings) error {
	given := s.Filter
	if given == nil {
		return nil
	}
	s.Filter = nil
	topic, err := b.unguardedFor(t).FindTopic(ctx, t.owner, t.name)
	switch {
	case errors.Is(err, api.ErrTopicNotExist):
		return b.unlessDryRun(err)
	case err == nil && topic.Filter != *given:
		return errFixed("filterType")
	}
	return err
}

func errFixed(name string) *api.Error {
	return api.ErrUnsupported("%s is chosen at creation, and cannot be changed; omit it", name)
}

// CheckRepeatedSettings checks what a change of a subscription repeats from its creation: the protocol, the endpoint,
// and the fixed settings of SNS in table. Some clients write back all that they have read. An empty text is not given.
func (b *Backend) CheckRepeatedSettings(
	ctx context.Context, t Target, protocol, endpoint string, table api.SettingTable,
) error {
	fixed := table.In(api.MetadataSection).OnlyFixed()
	if protocol == "" && endpoint == "" && !fixed.AnyGiven() {
		return nil
	}
	stored, err := b.subscriptionOf(ctx, &t)
	if errors.Is(err, api.ErrSubscriptionNotExist) {
		return nil // the action reports whether the topic or the subscription is missing
	}
	if err != nil {
		return err
	}
	if protocol != "" && !strings.EqualFold(protocol, string(stored.Protocol)) {
		return errFixed("protocol")
	}
	isNew := endpoint == table.Find("newEndpoint").GivenText()
	if endpoint != "" && !isNew && !b.isEndpointOf(&t, stored, endpoint) {
		return api.ErrUnsupported("endpoint differs from that of the subscription; to change a URL, give " +
			"newEndpoint, and otherwise create a new subscription")
	}
	current := api.SubscriptionTable(new(api.SubscriptionSettings), stored, new(api.Limits))
	for _, row := range fixed {
		if row.IsGiven() && !row.Repeats(current.Find(row.Name)) {
			return errFixed(row.Name)
		}
	}
	return nil
}

// isEndpointOf reports whether the endpoint is that of s, as the caller reads it or as it is stored. The result
// confirms a guess of hidden credentials only to a caller that may subscribe, as a Subscribe of SNS does.
func (b *Backend) isEndpointOf(t *Target, s *api.Subscription, endpoint string) bool {
	shown := b.redactSubscription(t, s).Endpoint
	if s.Protocol == api.ProtocolQueue {
		return api.FoldName(endpoint) == api.FoldName(shown)
	}
	return endpoint == shown || (endpoint == s.Endpoint && b.isAllowed(t.caller, Subscribe, t.localName, s.Name))
}
