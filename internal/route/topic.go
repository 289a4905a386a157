package route

import (
	"context"
	"errors"
	"sync"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// maxConcurrentShards is how many shards of a topic's subscriptions are queried or notified at the same time. It is large enough to
// handle hundreds of subscriptions quickly, and small enough to leave capacity for messages.
const maxConcurrentShards = 16

// findTopic looks up a topic. If the table does not have it, findTopic synchronizes the table and looks again.
func (r *Router) findTopic(ctx context.Context, owner, name string) (*api.Topic, error) {
	if t := r.cfg.Meta.Table().Topic(owner, name); t != nil {
		return t, nil
	}
	return r.FindTopic(ctx, owner, name)
}

// FindTopic synchronizes the table and looks up a topic. The result must not be modified.
func (r *Router) FindTopic(ctx context.Context, owner, name string) (*api.Topic, error) {
	return lookUp(ctx, r, func(t Table) (*api.Topic, error) { return orMissing(t.Topic(owner, name), api.ErrTopicNotExist) })
}

// KnownTopic returns the topic from the table as it is, or nil.
func (r *Router) KnownTopic(owner, name string) *api.Topic {
	return r.cfg.Meta.Table().Topic(owner, name)
}

// CreateTopic creates a topic. Only a topic with a rewind window has a shard of its own, and an error from that shard means
// that it will be opened later.
func (r *Router) CreateTopic(ctx context.Context, owner, name string, settings api.TopicSettings) (api.TopicID, error) {
	if r.existsWithoutSetZero(ctx, r.KnownTopic(owner, name) != nil) {
		return 0, api.ErrTopicExists
	}
	t, err := r.cfg.Meta.CreateTopic(ctx, owner, name, settings)
	if err != nil {
		return 0, err
	}
	return t.ID, r.notifyHistory(ctx, api.KindOpenShard, t)
}

// SetTopicAttributes changes the attributes that settings contains. An error from a shard means that the change is committed and
// will reach the shard later.
func (r *Router) SetTopicAttributes(ctx context.Context, owner, name string, settings api.TopicSettings) error {
	t, err := r.cfg.Meta.SetTopic(ctx, owner, name, settings)
	if err == nil && settings.RewindSeconds != nil {
		err = r.notifyHistory(ctx, api.KindSetShard, t)
	}
	if err != nil || settings.MsgRetentionSeconds == nil && settings.SNS.Delivery == nil {
		return err
	}
	return eachSubscription(r.cfg.Meta.Table().Subscriptions(t.ID), func(s *api.Subscription) error {
		err := r.notifySubscription(ctx, api.KindSetShard, t, s)
		if errors.Is(err, api.ErrSubscriptionNotExist) {
			return nil // the subscription was deleted meanwhile
		}
		return err
	})
}

// eachSubscription calls do for every subscription in the list, several at a time, and returns the first error.
func eachSubscription(list []*api.Subscription, do func(*api.Subscription) error) error {
	var wg sync.WaitGroup
	var once sync.Once
	var first error
	turn := make(chan struct{}, maxConcurrentShards)
	for _, s := range list {
		turn <- struct{}{}
		wg.Go(func() {
			defer func() { <-turn }()
			if err := do(s); err != nil {
				once.Do(func() { first = err })
			}
		})
	}
	wg.Wait()
	return first
}

// DeleteTopic deletes a topic without subscriptions.
func (r *Router) DeleteTopic(ctx context.Context, owner, name string) error {
	_, _, err := r.cfg.Meta.ChangeTopic(ctx, &meta.DeleteTopic{Owner: owner, Name: name})
	return err
}

// ForceDeleteTopic deletes a topic, and its subscriptions with their undelivered messages. An error from a shard means the same as
// for Unsubscribe.
func (r *Router) ForceDeleteTopic(ctx context.Context, owner, name string) error {
	if err := r.sync(ctx); err != nil {
		return err
	}
	before := r.cfg.Meta.Table()
	t, _, err := r.cfg.Meta.ChangeTopic(ctx, &meta.DeleteTopic{Owner: owner, Name: name, Force: true})
	if err != nil {
		return err
	}
	// If a subscription was created or changed after before was read, the controller completes the task that drops its shard.
	return eachSubscription(before.Subscriptions(t.ID), func(s *api.Subscription) error {
		deleted := *s
		deleted.Version++
		return r.dropSubscriptionShard(ctx, t, &deleted)
	})
}

// ListTopics lists the owner's topics whose name contains search, in the same way as ListQueues.
func (r *Router) ListTopics(ctx context.Context, owner, search string, offset, limit int) (int, []*api.Topic, error) {
	if err := r.syncForList(ctx); err != nil {
		return 0, nil, err
	}
	total, list := r.cfg.Meta.Table().TopicPage(owner, search, offset, limit)
	return total, list, nil
}

// TopicAttributes returns the topic from up-to-date metadata, and the number of its undelivered messages. A message counts once for
// each subscription that still has to deliver it.
func (r *Router) TopicAttributes(ctx context.Context, owner, name string) (*api.Topic, int64, error) {
	t, err := r.FindTopic(ctx, owner, name)
	if err != nil {
		return nil, 0, err
	}
	var mu sync.Mutex
	var sum int64
	err = eachSubscription(r.cfg.Meta.Table().Subscriptions(t.ID), func(s *api.Subscription) error {
		n, _, err := r.backlog(ctx, t, s)
		mu.Lock()
		defer mu.Unlock()
		sum += n
		return err
	})
	if err != nil {
		return nil, 0, err
	}
	return t, sum, nil
}

// TopicRoute returns the TCP addresses of the nodes with a replica of the topic's set, starting with the last known leader.
func (r *Router) TopicRoute(ctx context.Context, owner, name string) ([]string, error) {
	t, err := r.findTopic(ctx, owner, name)
	if err != nil {
		return nil, err
	}
	return r.addresses(t.Set), nil
}
