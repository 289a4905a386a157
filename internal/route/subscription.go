package route

import (
	"context"
	"errors"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/converge"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/route/layout"
)

// findSubscription synchronizes the table and looks up a subscription.
func (r *Router) findSubscription(ctx context.Context, owner, topic, name string) (*api.Topic, *api.Subscription, error) {
	var t *api.Topic
	s, err := lookUp(ctx, r, func(table Table) (*api.Subscription, error) {
		t = table.Topic(owner, topic)
		if t == nil {
			return nil, api.ErrTopicNotExist
		}
		return orMissing(table.Subscription(t.ID, name), api.ErrSubscriptionNotExist)
	})
	if err != nil {
		return nil, nil, err
	}
	return t, s, nil
}

// notifySubscription sends a change of a subscription's metadata to the topic's set, and reports success to the controller, which
// retries unreported changes. A set that has dropped the shard knows that the subscription is deleted, even if this node's table
// does not. If a shard to be changed is not open, it is opened with the new attributes.
func (r *Router) notifySubscription(ctx context.Context, kind api.Kind, t *api.Topic, s *api.Subscription) error {
	record := converge.Record{Shard: s.ID.Shard(), Spec: s.ShardSpec(t, r.SharedLevel()), Owner: t.Owner}
	retry, again := r.metadataRetrier(layout.OfTopic(t)), false
	err := retry.repeat(ctx, func() error {
		// The subscription may have been deleted since the first attempt, and dropped at the old set. The new set would then open a
		// shard that is never dropped.
		if again && kind != api.KindDropShard && r.cfg.Meta.Table().SubscriptionByShard(s.ID.Shard()) == nil {
			return api.ErrQueueNotExist
		}
		again = true
		return r.reconcile(ctx, kind, retry.q.Shards[0].Set, record)
	})
	if err == nil && kind == api.KindDropShard {
		err = r.dropAtActiveSite(ctx, retry.q.Shards[0].Set, t, s)
	}
	switch {
	case errors.Is(err, api.ErrQueueNotExist):
		return api.ErrSubscriptionNotExist
	case kind == api.KindDropShard && errors.Is(err, api.ErrSiteBehind):
		return nil // only a mirror is left, which the controller drops later
	case err != nil:
		return api.AfterChange(err)
	}
	if err := r.cfg.Meta.Done(ctx, s.ID.Shard(), s.Version); err != nil {
		r.log.Info("the subscription's shard is ready, but the controller (the leader of replica set 0) could not be notified of that", "subscription", s.Name, "set", uint64(retry.q.Shards[0].Set), "err", err)
	}
	return nil
}

// Subscribe creates a subscription. Messages published after it returns reach the subscription. For that, the topic's set must know
// the subscription first, whereas a queue's shard can be opened by its first message. An error from that set means that the
// subscription is created and that the set will learn of it later.
func (r *Router) Subscribe(ctx context.Context, owner, topic, name string, settings api.SubscriptionSettings) (api.SubscriptionID, error) {
	known := r.KnownTopic(owner, topic)
	if r.existsWithoutSetZero(ctx, known != nil && r.cfg.Meta.Table().Subscription(known.ID, name) != nil) {
		return 0, api.ErrSubscriptionExists
	}
	if settings.SNS.Identity != nil && r.cfg.Meta.Table().Sites().Linked() {
		// Create the signing key now. At the first delivery, the site that owns the metadata may be unreachable.
		if _, err := r.SigningKey(ctx); err != nil {
			return 0, err
		}
	}
	t, s, err := r.cfg.Meta.Subscribe(ctx, owner, topic, name, settings)
	if errors.Is(err, api.ErrSubscriptionExists) { // a client that retries takes this error for success
		if err := r.UpdateSubscriptionShard(ctx, owner, topic, name); err != nil {
			r.log.Info("a subscription exists, but its shard could not be updated yet", "subscription", name, "err", err)
		}
	}
	if err != nil {
		return 0, err
	}
	return s.ID, r.notifySubscription(ctx, api.KindOpenShard, t, s)
}

// UpdateSubscriptionShard returns when the subscription's shard has all committed changes of the subscription. A request that finds its
// change in the metadata calls it, because the request that made the change may have failed or may still be running.
func (r *Router) UpdateSubscriptionShard(ctx context.Context, owner, topic, name string) error {
	t, s, err := r.findSubscription(ctx, owner, topic, name)
	if err != nil {
		return err
	}
	if _, pending := r.cfg.Meta.Table().TaskSet(s.ID.Shard()); !pending {
		return nil
	}
	return r.notifySubscription(ctx, api.KindSetShard, t, s)
}

// SetSubscriptionAttributes changes the attributes that settings contains. Messages published after it returns are filtered by the
// new attributes. An error from the shard means that the change is committed and will reach the shard later.
// A resume or a new URL makes the waiting retries due.
func (r *Router) SetSubscriptionAttributes(ctx context.Context, owner, topic, name string, settings api.SubscriptionSettings) error {
	before := r.cfg.Meta.Table()
	t, s, err := r.cfg.Meta.SetSubscription(ctx, owner, topic, name, settings)
	if err != nil {
		return err
	}
	if err := r.notifySubscription(ctx, api.KindSetShard, t, s); err != nil {
		return err
	}
	old := before.SubscriptionByShard(s.ID.Shard())
	hasNewURL := old != nil && old.Endpoint != s.Endpoint
	resumes := settings.Paused != nil && !*settings.Paused
	if !hasNewURL && !resumes {
		return nil
	}
	if _, err := r.HurryRetries(ctx, "", s.ID.Shard()); err != nil {
		return api.AfterChange(err)
	}
	return nil
}

// ClearFilterTags removes the filter tags, so that the subscription gets every message.
func (r *Router) ClearFilterTags(ctx context.Context, owner, topic, name string) error {
	return r.SetSubscriptionAttributes(ctx, owner, topic, name, api.SubscriptionSettings{Tags: new([]string)})
}

// Unsubscribe deletes a subscription: first its name, then its undelivered messages. An error from the shard means that the messages
// are deleted later, together with any that the subscription gets until then.
func (r *Router) Unsubscribe(ctx context.Context, owner, topic, name string) error {
	t, s, err := r.cfg.Meta.ChangeTopic(ctx, &meta.Unsubscribe{Owner: owner, Topic: topic, Name: name})
	if err != nil {
		return err
	}
	return r.dropSubscriptionShard(ctx, t, s)
}

// UnsubscribeIf is like Unsubscribe, but fails unless the condition holds.
func (r *Router) UnsubscribeIf(ctx context.Context, owner, topic, name string, condition api.SubscriptionCondition) error {
	t, s, err := r.cfg.Meta.ChangeTopic(ctx, &meta.Unsubscribe{Owner: owner, Topic: topic, Name: name, If: &condition})
	if err != nil {
		return err
	}
	return r.dropSubscriptionShard(ctx, t, s)
}

// dropSubscriptionShard drops the shard of a deleted subscription.
func (r *Router) dropSubscriptionShard(ctx context.Context, t *api.Topic, s *api.Subscription) error {
	err := r.notifySubscription(ctx, api.KindDropShard, t, s)
	if errors.Is(err, api.ErrSubscriptionNotExist) {
		return nil
	}
	return err
}

// ListSubscriptions lists the topic's subscriptions whose name contains search, in the same way as ListQueues. They are copies
// with Push.DeadLetterName filled in.
func (r *Router) ListSubscriptions(ctx context.Context, owner, topic, search string, offset, limit int) (int, []*api.Subscription, error) {
	t, err := r.FindTopic(ctx, owner, topic)
	if err != nil {
		return 0, nil, err
	}
	total, list := page(r.cfg.Meta.Table().Subscriptions(t.ID), search, offset, limit, func(s *api.Subscription) string { return s.Name })
	for i, s := range list {
		list[i] = r.namedSubscription(s)
	}
	return total, list, nil
}

// SubscriptionAttributes returns the subscription from up-to-date metadata, and the number of its undelivered messages. If an agent
// delivers the subscription, Push.Agents is the number of the agent's connected processes.
func (r *Router) SubscriptionAttributes(ctx context.Context, owner, topic, name string) (*api.Subscription, int64, error) {
	t, s, err := r.findSubscription(ctx, owner, topic, name)
	if err != nil {
		return nil, 0, err
	}
	n, status, err := r.backlog(ctx, t, s)
	if err != nil {
		return nil, 0, err
	}
	named := r.namedSubscription(s)
	named.Push.Status = status
	if named.ByAgent() {
		named.Push.Agents = r.reportPresence(ctx, owner, named.Push.Agent, api.Presence{Level: s.Push.AgentLevel()})
	}
	return named, n, nil
}

// namedSubscription returns a copy of the subscription with the name of its dead-letter queue filled in.
func (r *Router) namedSubscription(s *api.Subscription) *api.Subscription {
	c := *s
	c.Push.DeadLetterName = r.QueueName(s.Push.DeadLetter)
	return &c
}

// backlog returns the number of the subscription's undelivered messages, and the status of its deliveries. Both are zero if the shard is not
// open because the set does not know the subscription yet.
func (r *Router) backlog(ctx context.Context, t *api.Topic, s *api.Subscription) (n int64, status api.PushStatus, err error) {
	reply, err := r.newRetrier(layout.OfTopic(t)).atTopic(ctx, api.Request{Shard: s.ID.Shard(), Call: &api.Status{}})
	switch {
	case errors.Is(err, api.ErrQueueNotExist):
		return 0, status, nil
	case err != nil:
		return 0, status, err
	}
	status, err = api.ReadPayload[api.PushStatus](reply.Payload)
	n = reply.Status.Active + reply.Status.Inactive + reply.Status.Delayed
	if n > 0 {
		status.Oldest = reply.Status.MinMsgTime
	}
	if !status.ThrottledUntil.After(reply.Status.Now) {
		status.ThrottledUntil = time.Time{}
	}
	if reply.Status.Active == 0 || s.Push.FixedPacing || s.Push.Paused {
		status.Slowdown = ""
	}
	return n, status, err
}

// KnownSubscriptions lists the owner's subscriptions with their topics, from the table as it is. The results must not be modified.
func (r *Router) KnownSubscriptions(owner string) (list []api.AgentSubscription) {
	table := r.cfg.Meta.Table()
	for _, t := range table.Topics(owner) {
		for _, s := range table.Subscriptions(t.ID) {
			list = append(list, api.AgentSubscription{Topic: t, Subscription: s})
		}
	}
	visited := make(map[*api.Topic]bool) // a topic can be shared under several names, and knownTo lists them all
	for _, x := range table.SharedWith(owner) {
		if t := table.Topic(x.Owner, x.Name); t != nil && x.Topic && !visited[t] {
			visited[t] = true
			list = append(list, knownTo(table, owner, table.Subscriptions(t.ID)...)...)
		}
	}
	return list
}

// KnownSubscription is like KnownSubscriptions, but lists only the subscription with this shard.
func (r *Router) KnownSubscription(owner string, shard api.ShardID) []api.AgentSubscription {
	table := r.cfg.Meta.Table()
	if s := table.SubscriptionByShard(shard); s != nil {
		return knownTo(table, owner, s)
	}
	return nil
}

// KnownSubscriptionsUsing is like KnownSubscriptions, but lists only the subscriptions with this dead-letter queue.
func (r *Router) KnownSubscriptionsUsing(owner string, dlq api.QueueID) []api.AgentSubscription {
	table := r.cfg.Meta.Table()
	return knownTo(table, owner, table.SubscriptionsUsing(dlq)...)
}
