package controller

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/core/meta"
)

// Do executes a request at the leader of a set, on whichever node that is. It keeps trying until the context ends.
type Do func(ctx context.Context, set api.SetID, req api.Request) (*api.Reply, error)

// MetaConfig configures a Meta.
type MetaConfig struct {
	MetadataCache *MetadataCache
	Do            Do
	// Replica reports whether this node has a replica of set 0, whose Machine keeps the metadata cache up to date. Without a
	// replica, Meta fetches the table from the leader. Nil means that the node never has one.
	Replica func() bool
	// Other connects to the other site. It is used only while the table says that the cluster is linked, and may be nil if it never
	// is.
	Other OtherSite
	// Enforce returns nil when no node of this site serves clients by older metadata than the given version. If it is
	// nil, revocations do not wait.
	Enforce func(ctx context.Context, version uint64) error
	Clock   clock.Clock // clock.Real if nil
}

// Meta is the metadata service that the rest of the node uses, on any node. It is safe for concurrent use. A refusal is an
// *api.Error; other errors come from Do or from the context.
//
// A change is visible in Table when the call that made it returns, unless the context ended first.
type Meta struct {
	*MetadataCache // its table may be older than the leader's; see Sync

	addingSpares sync.Map // by api.QueueID, a channel that is closed when the command has ended; see EnsureSpare

	cfg     MetaConfig
	fetched fetchedState

	// A round is one query to the leader. It serves all Sync calls that began before it.
	rounds  atomic.Uint64 // the number of the round that began last
	syncing ctxMutex      // held during a round; guards the fields below
	synced  uint64        // the last round that was not cancelled and did not time out
	syncErr error         // the result of that round
}

// ctxMutex is a mutex whose callers can give up waiting. Its capacity must be 1.
type ctxMutex chan struct{}

func (m ctxMutex) lock(ctx context.Context) error {
	select {
	case m <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (m ctxMutex) unlock() { <-m }

// NewMeta returns the service. It starts no goroutines.
func NewMeta(cfg MetaConfig) *Meta {
	if cfg.Replica == nil {
		cfg.Replica = func() bool { return false }
	}
	cfg.Clock = clock.OrReal(cfg.Clock)
	return &Meta{MetadataCache: cfg.MetadataCache, cfg: cfg, fetched: newFetchedState(), syncing: make(ctxMutex, 1)}
}

// Sync returns when Table includes every change that was acknowledged before the call. Concurrent calls share one query to the
// leader.
func (m *Meta) Sync(ctx context.Context) error {
	tooEarly := m.rounds.Load() // this round began before the call, so it may miss an acknowledged change
	if err := m.syncing.lock(ctx); err != nil {
		return err
	}
	defer m.syncing.unlock()
	if m.synced > tooEarly {
		return m.syncErr
	}
	round := m.rounds.Add(1)
	err := m.refresh(ctx)
	if !errors.Is(err, context.Canceled) && !errors.Is(err, context.DeadlineExceeded) { // else the next caller asks again
		m.synced, m.syncErr = round, err
	}
	return err
}

// TargetQueue returns the destination of a transfer: the queue with the given id or, if the id is 0, the queue to which the
// subscription with the shard source delivers. It returns nil if that queue does not exist at present, or if the subscription is
// paused.
func (m *Meta) TargetQueue(ctx context.Context, queue api.QueueID, source api.ShardID) *api.Queue {
	q, paused := targetQueue(m.Table(), queue, source)
	if q == nil && !paused && m.Sync(ctx) == nil {
		q, _ = targetQueue(m.Table(), queue, source)
	}
	return q
}

// IsDeleted reports whether the queue is certainly deleted. It returns false if the table cannot be synchronized.
func (m *Meta) IsDeleted(ctx context.Context, queue api.QueueID) bool {
	if m.Sync(ctx) != nil {
		return false
	}
	if table := m.Table(); table.Sites().Linked() { // the other site may just have created the queue, so its absence here proves nothing
		return table.Deleted(queue.Shard(0))
	}
	return m.Table().QueueByID(queue) == nil
}

// targetQueue is TargetQueue for one table. It resolves a subscription's queue by name each time, because the queue may be created
// after the subscription, or deleted and created again.
func targetQueue(table *meta.Table, queue api.QueueID, source api.ShardID) (q *api.Queue, paused bool) {
	if queue != 0 {
		return table.QueueByID(queue), false
	}
	switch sub := table.SubscriptionByShard(source); {
	case sub == nil:
		return nil, false
	case sub.Push.Paused:
		return nil, true
	default:
		return table.QueueOf(sub), false
	}
}

// refresh brings the metadata cache up to the leader's version.
func (m *Meta) refresh(ctx context.Context) error {
	if !m.cfg.Replica() {
		return m.fetch(ctx)
	}
	reply, err := m.do(ctx, query{kind: querySync}.encode())
	if err != nil {
		return err
	}
	_, err = m.Wait(ctx, reply.MetadataVersion)
	return err
}

// do sends one payload to the leader of set 0.
func (m *Meta) do(ctx context.Context, payload []byte) (*api.Reply, error) {
	req := api.Request{Call: &api.Meta{Payload: payload}}
	if req.CanExpire() {
		req.Expires = api.ExpiryOf(ctx)
	}
	return api.RefusalToError(m.cfg.Do(ctx, api.ControllerSet, req))
}

// sharedLevel returns the level at which a command will be applied. This node's table may be from before the raise to
// the floor.
func (m *Meta) sharedLevel() api.SharedLevel { return max(m.Table().SharedLevel(), api.FloorLevel) }

// execute executes a change at the appropriate site and waits until the metadata cache includes it.
func (m *Meta) execute(ctx context.Context, c meta.Command) (*api.Reply, error) {
	if m.sharedLevel() < levelOfSettings(c) { // some replica may be unable to decode it
		return nil, api.ErrUpgradePending
	}
	if err := meta.CheckFilterPolicyCost(c); err != nil {
		return nil, err
	}
	if m.cfg.Other != nil && m.Table().SharesRevocations() && meta.Revokes(c) {
		return m.revoke(ctx, c)
	}
	if m.cfg.Other != nil && m.Table().ChangesGlobalMetadata(c) {
		return m.runAtOwner(ctx, c)
	}
	return m.Commit(ctx, c)
}

// Commit executes a change at this site, regardless of which site owns the metadata, and waits until the metadata cache includes it.
func (m *Meta) Commit(ctx context.Context, c meta.Command) (*api.Reply, error) {
	if by := api.ActorOf(ctx); by != (api.Actor{}) {
		c = &meta.WithActor{Actor: by, Command: c}
	}
	reply, err := m.do(ctx, meta.Encode(c))
	recordCommand(ctx, c, err)
	if err != nil {
		return nil, err
	}
	// The change is committed. It is not a failure if the context ends before the local table includes it.
	if m.cfg.Replica() {
		_, _ = m.Wait(ctx, reply.MetadataVersion)
	} else if m.Table().Version() < reply.MetadataVersion {
		_ = m.fetch(ctx)
	}
	return reply, nil
}

// recordCommand calls api.RecordStep, except for the commands that a node adds to a request on its own.
func recordCommand(ctx context.Context, c meta.Command, err error) {
	switch c := c.(type) {
	case *meta.WithActor:
		recordCommand(ctx, c.Command, err)
	case *meta.RecordRequests, *meta.CreateSigningKey:
	default:
		api.RecordStep(ctx, err)
	}
}

// ChangeQueue executes a queue command and returns the resulting queue. A deleted queue has the version under which
// its shards must be dropped.
func (m *Meta) ChangeQueue(ctx context.Context, c meta.Command) (*api.Queue, error) {
	reply, err := m.command(ctx, c)
	if err != nil {
		return nil, err
	}
	q, err := meta.DecodeQueue(reply.Payload)
	if err != nil {
		return nil, fmt.Errorf("answer of the leader: %w", err)
	}
	return q, nil
}

// CreateQueue creates a queue. Its shards are not open yet: either the caller opens them with the queue's version and
// reports Done, or the Reconciler does.
func (m *Meta) CreateQueue(ctx context.Context, owner, name string, settings api.QueueSettings) (*api.Queue, error) {
	settings.Table().DropZerosAbove(m.sharedLevel())
	return m.ChangeQueue(ctx, &meta.CreateQueue{Owner: owner, Name: name, Settings: settings, Shards: max(settings.Shards, 1)})
}

// SetQueue changes a queue's attributes and returns the updated queue. The caller or the Reconciler must then update its shards.
func (m *Meta) SetQueue(ctx context.Context, owner, name string, settings api.QueueSettings) (*api.Queue, error) {
	settings.Table().DropZerosAbove(m.sharedLevel())
	return m.ChangeQueue(ctx, &meta.SetQueue{Owner: owner, Name: name, Settings: settings})
}

// ChangeTopic executes a command for a topic or one of its subscriptions, like ChangeQueue.
func (m *Meta) ChangeTopic(ctx context.Context, c meta.Command) (*api.Topic, *api.Subscription, error) {
	reply, err := m.command(ctx, c)
	if err != nil {
		return nil, nil, err
	}
	topic, sub, err := meta.DecodeTopic(reply.Payload)
	if err != nil {
		return nil, nil, fmt.Errorf("answer of the leader: %w", err)
	}
	return topic, sub, nil
}

// CreateTopic creates a topic.
func (m *Meta) CreateTopic(ctx context.Context, owner, name string, settings api.TopicSettings) (*api.Topic, error) {
	settings.Table().DropZerosAbove(m.sharedLevel())
	topic, _, err := m.ChangeTopic(ctx, &meta.CreateTopic{Owner: owner, Name: name, Settings: settings})
	return topic, err
}

// SetTopic changes a topic's attributes and returns the updated topic. If the retention, the site policy or the delivery policy
// has changed, the shards of its subscriptions must be updated, with the subscriptions' new versions.
func (m *Meta) SetTopic(ctx context.Context, owner, name string, settings api.TopicSettings) (*api.Topic, error) {
	settings.Table().DropZerosAbove(m.sharedLevel())
	topic, _, err := m.ChangeTopic(ctx, &meta.SetTopic{Owner: owner, Name: name, Settings: settings})
	return topic, err
}

// CreateSigningKey stores the key that signs SNS envelopes, unless the cluster has one.
func (m *Meta) CreateSigningKey(ctx context.Context, key api.SigningKey) error {
	return m.Change(ctx, &meta.CreateSigningKey{Key: key})
}

// Subscribe creates a subscription and returns it with its topic. The caller or the Reconciler must then open its shard on the
// topic's set.
func (m *Meta) Subscribe(ctx context.Context, owner, topic, name string, settings api.SubscriptionSettings) (*api.Topic, *api.Subscription, error) {
	settings.Table().DropZerosAbove(m.sharedLevel())
	return m.ChangeTopic(ctx, &meta.Subscribe{Owner: owner, Topic: topic, Name: name, Settings: settings})
}

// SetSubscription changes a subscription and returns the updated subscription with its topic. The caller or the Reconciler must then
// update its shard.
func (m *Meta) SetSubscription(ctx context.Context, owner, topic, name string, settings api.SubscriptionSettings) (*api.Topic, *api.Subscription, error) {
	settings.Table().DropZerosAbove(m.sharedLevel())
	return m.ChangeTopic(ctx, &meta.SetSubscription{Owner: owner, Topic: topic, Name: name, Settings: settings})
}

// Done reports that the shard's set has executed the shard's task up to this version of the queue or subscription.
func (m *Meta) Done(ctx context.Context, shard api.ShardID, version uint64) error {
	_, err := m.do(ctx, meta.Encode(&meta.CompleteTask{Shard: shard, Version: version}))
	return err
}

// RecordRequests appends audit records for requests that this node has refused or allowed.
func (m *Meta) RecordRequests(ctx context.Context, list []api.AuditCount) error {
	return m.Change(ctx, &meta.RecordRequests{List: list, WithMessages: true, WithReplays: true})
}

// Change executes a command whose reply has no result. The cluster must have the feature level of that command.
func (m *Meta) Change(ctx context.Context, c meta.Command) error {
	_, err := m.command(ctx, c)
	return err
}

// TryChange is Change for a background loop, which tries again later. It gives up after CallTimeout.
func (m *Meta) TryChange(ctx context.Context, c meta.Command) error {
	ctx, cancel := clock.WithTimeout(ctx, m.cfg.Clock, CallTimeout)
	defer cancel()
	return m.Change(ctx, c)
}
