// Package destination looks up the queue to which package dispatch transfers a shard's messages. If the shard is a subscription's, it
// also chooses the form in which the queue gets them (convert.go). Package node creates one Finder.
package destination

import (
	"context"
	"errors"
	"log/slog"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/delivery/notification"
	"github.com/opencmq/cmq/internal/delivery/transfer"
)

// Meta is the part of the metadata service that a Finder uses.
type Meta interface {
	Table() *meta.Table
	Sync(ctx context.Context) error
	TargetQueue(ctx context.Context, queue api.QueueID, source api.ShardID) *api.Queue
	IsDeleted(ctx context.Context, queue api.QueueID) bool
}

// Finder finds destinations. It is safe for concurrent use.
type Finder struct {
	Meta          Meta
	Notifications *notification.Builder
	// Decrypt returns a subscription with its secrets in plaintext, or false if this node cannot decrypt them.
	Decrypt func(topic string, s *api.Subscription) (*api.Subscription, bool)
	// QueuedMessages returns a recent count of the messages in the queues of an account that has a message quota.
	QueuedMessages func(account string) int64
	Logger         *slog.Logger
}

// Paused is a dispatch.Paused.
func (f *Finder) Paused(outbox api.ShardID) bool {
	s := f.Meta.Table().SubscriptionByShard(outbox)
	return s != nil && s.Push.Paused
}

// Find is a dispatch.Target.
func (f *Finder) Find(ctx context.Context, queue api.QueueID, source api.ShardID) (transfer.Destination, bool) {
	q := f.Meta.TargetQueue(ctx, queue, source)
	switch {
	case q == nil && queue == 0:
		deleted := f.snsQueueIsDeleted(ctx, source)
		return transfer.Destination{Deleted: deleted, FailFast: deleted}, false
	case q == nil && f.Meta.Table().SubscriptionByShard(queue.Shard(0)) != nil:
		return f.findSubscription(ctx, queue, source)
	case q == nil:
		return transfer.Destination{Deleted: f.Meta.IsDeleted(ctx, queue)}, false
	}
	to, table := transfer.DestinationOf(q, source), f.Meta.Table()
	if !source.Internal() && table.QueueByID(source.Queue()) == nil && table.SubscriptionByShard(source) == nil {
		if f.Meta.Sync(ctx) != nil { // the source may be a new subscription, whose messages need conversion
			return to, false
		}
		table = f.Meta.Table()
	}
	s := table.SubscriptionByShard(source)
	if s == nil {
		to.IsSubscribed = func(id api.QueueID) bool {
			s := table.SubscriptionByShard(id.Shard(0))
			return s != nil && s.Protocol == api.ProtocolQueue && table.QueueOf(s) == table.QueueByID(q.ID)
		}
		return to, queue != 0 // the source is a queue, or a subscription that has just been deleted
	}
	if queue == 0 && f.subscriberIsFull(table, s) {
		return to, false
	}
	if s.Format.OfSNS() { // in the other formats, a queue gets every message that the topic has accepted
		to.FailFast = true
		to.MaxMsgSize = q.Attributes.MaxMsgSize
	}
	if s.UsesQueueDelay() {
		to.Delay = q.Attributes.Delay
	}
	topic := table.TopicByID(s.Topic)
	c := f.converter(ctx, topic, s, q)
	if c == nil {
		return to, false
	}
	to.Linked = to.Linked || topic.Site.Home != 0
	to.Convert = c.convert
	if c.formatter != nil && c.formatter.Signs() {
		to.Parallel = onAllProcessors
	}
	if c.formatter != nil {
		to.Shared = c.shared()
	}
	return to, true
}

// subscriberIsFull reports whether s subscribes to another account's topic, and the subscriber's queues have reached its
// quota. That quota refuses no publish, so it must stop the deliveries. The messages that wait in subscriptions do not
// count here, or they would keep themselves out of an empty queue.
func (f *Finder) subscriberIsFull(table *meta.Table, s *api.Subscription) bool {
	if s.Account() == s.Owner {
		return false
	}
	a := table.Account(s.Account())
	return a != nil && a.Quotas.Backlog > 0 && f.QueuedMessages(a.Number) >= a.Quotas.Backlog
}

// findSubscription returns the destination for the dead letters of a subscription that a redrive returns. A subscription that forwards
// to a queue has converted its dead letters for that queue, so they go there directly.
func (f *Finder) findSubscription(ctx context.Context, id api.QueueID, source api.ShardID) (transfer.Destination, bool) {
	table := f.Meta.Table()
	s := table.SubscriptionByShard(id.Shard(0))
	if s == nil || table.TopicByID(s.Topic) == nil {
		return transfer.Destination{}, false
	}
	if s.Protocol != api.ProtocolQueue {
		to := transfer.Destination{Set: table.TopicByID(s.Topic).Set, Shard: s.ID.Shard(), FIFO: s.Push.FIFO, OfSubscription: true}
		if s.Format.OfSNS() {
			to.Convert = unwrap
		}
		return to, true
	}
	q := table.QueueOf(s)
	if q == nil || q.ID == source.Queue() {
		return transfer.Destination{Deleted: f.Meta.Sync(ctx) == nil}, false
	}
	to := transfer.DestinationOf(q, source)
	to.OfSubscription = true
	return to, true
}

// errNotConverted is temporary: a node can convert messages as soon as it has the subscription, its queue and the keys.
var errNotConverted = errors.New("the message cannot be converted for the subscription's queue now; see the node's log, and try again")

// Convert changes a message of a subscription's shard to the form that the subscription's queue gets. It is for a message that an
// operator restores, so it also works for a paused subscription, and it refuses no message.
func (f *Finder) Convert(ctx context.Context, subscription api.ShardID, m *api.Message) error {
	table := f.Meta.Table()
	s := table.SubscriptionByShard(subscription)
	if s == nil || table.QueueOf(s) == nil {
		return errNotConverted
	}
	c := f.converter(ctx, table.TopicByID(s.Topic), s, table.QueueOf(s))
	if c == nil {
		return errNotConverted
	}
	converted, err := c.convert(m)
	if err != nil {
		return err
	}
	m.Body, m.Attributes = converted.Body, converted.Attributes
	return nil
}

// converter returns the converter for the messages that q gets from a subscription. It returns nil if that is not possible now.
func (f *Finder) converter(ctx context.Context, t *api.Topic, s *api.Subscription, q *api.Queue) *converter {
	if t == nil {
		return nil
	}
	s, ok := f.decrypted(t, s)
	if !ok {
		return nil
	}
	c := &converter{sub: s, dropKeys: s.Format.OfSNS() && t.Groups.FIFO && !q.Attributes.Groups.FIFO}
	c.dropID = !t.Groups.FIFO && s.Protocol == api.ProtocolQueue && q.Attributes.Dedup.Window == 0
	c.ownID = s.Format.OfSNS()
	if s.Format != api.FormatSNS {
		return c
	}
	if s.Protocol != api.ProtocolQueue { // these are dead letters, whose readers must not get the endpoint's link to unsubscribe
		s = new(*s)
		s.SNS.UUID = notification.PublicUUID(s)
	}
	var err error
	c.formatter, err = f.Notifications.For(ctx, t, s)
	if err != nil {
		f.Logger.Warn("messages wait, because their envelopes cannot be built", "topic", t.Name, "subscription", s.Name, "error", err)
		return nil
	}
	return c
}

// decrypted decrypts a subscription of SNS. The dead letters of other subscriptions do not wait for the cluster secret.
func (f *Finder) decrypted(t *api.Topic, s *api.Subscription) (*api.Subscription, bool) {
	if !s.Format.OfSNS() {
		return s, true
	}
	return f.Decrypt(t.Name, s)
}

// snsQueueIsDeleted reports whether source is the shard of an SNS subscription whose queue certainly does not exist. The messages of a
// paused subscription wait. So do those of a cluster that is linked, because the other site may just have created the queue.
func (f *Finder) snsQueueIsDeleted(ctx context.Context, source api.ShardID) bool {
	lacksQueue := func(table *meta.Table) bool {
		s := table.SubscriptionByShard(source)
		return s != nil && s.Format.OfSNS() && !s.Push.Paused && !table.Sites().Linked() && table.QueueOf(s) == nil
	}
	return lacksQueue(f.Meta.Table()) && f.Meta.Sync(ctx) == nil && lacksQueue(f.Meta.Table())
}
