package frontend

import (
	"context"
	"iter"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// Topics is the part of Unguarded that executes the actions on topics and subscriptions. Methods that name a topic fail with
// ErrTopicNotExist if the owner has no such topic. Methods that name a subscription can also fail with ErrSubscriptionNotExist.
type Topics interface {
	// CreateTopic can fail with ErrTopicExists, ErrTopicLimit and ErrQueueNameBusy.
	CreateTopic(ctx context.Context, owner, name string, settings api.TopicSettings) (api.TopicID, error)

	// ListTopics returns the owner's topics whose name contains search. Order and paging are as in ListQueues.
	ListTopics(ctx context.Context, owner, search string, offset, limit int) (total int, topics []*api.Topic, err error)

	// TopicNames is like QueueNames. If withShared is set, it includes the topics that other accounts share with the owner.
	TopicNames(ctx context.Context, owner, from string, withShared bool) (iter.Seq[string], error)

	// FindTopic returns the topic's current settings. The result must not be modified.
	FindTopic(ctx context.Context, owner, name string) (*api.Topic, error)

	// KnownTopic is like FindTopic, but answers at once from this node's copy of the metadata, which may lag behind. It returns nil if
	// that copy has no such topic.
	KnownTopic(owner, name string) *api.Topic

	// TopicAttributes returns the topic and the sum of the undelivered messages of all its subscriptions.
	TopicAttributes(ctx context.Context, owner, name string) (topic *api.Topic, messages int64, err error)

	SetTopicAttributes(ctx context.Context, owner, name string, settings api.TopicSettings) error

	// DeleteTopic fails with ErrTopicInUse while the topic has subscriptions.
	DeleteTopic(ctx context.Context, owner, name string) error

	// ForceDeleteTopic deletes the topic and its subscriptions.
	ForceDeleteTopic(ctx context.Context, owner, name string) error

	// TopicRoute returns the "host:port" addresses of the TCP front end for the topic, the best first.
	TopicRoute(ctx context.Context, owner, name string) ([]string, error)

	// Subscribe can fail with ErrSubscriptionExists, ErrSubscriptionLimit, ErrBindingKey and, if the dead-letter queue does not
	// exist, ErrDeadLetterNotExist.
	Subscribe(ctx context.Context, owner, topic, name string, settings api.SubscriptionSettings) (api.SubscriptionID, error)

	// ListSubscriptions returns the topic's subscriptions whose name contains search, with DeadLetterName filled in. Order and paging
	// are as in ListQueues.
	ListSubscriptions(ctx context.Context, owner, topic, search string, offset, limit int) (total int, subscriptions []*api.Subscription, err error)

	// SubscriptionAttributes returns the subscription, with DeadLetterName, Agents and Status filled in, and the number of its undelivered
	// messages.
	SubscriptionAttributes(ctx context.Context, owner, topic, name string) (subscription *api.Subscription, messages int64, err error)

	// SetSubscriptionAttributes fails like Subscribe.
	SetSubscriptionAttributes(ctx context.Context, owner, topic, name string, settings api.SubscriptionSettings) error

	// ClearFilterTags removes the filter tags, so that the subscription gets every message.
	ClearFilterTags(ctx context.Context, owner, topic, name string) error

	// TestSubscription delivers the body to the subscription's endpoint at once and returns the result; nothing is stored. It waits
	// for the endpoint for up to 20 s. It fails with ErrFrequency if there are too many tests.
	TestSubscription(ctx context.Context, owner, topic, name string, body []byte) (*api.DeliveryTestResult, error)

	// RewindSubscription starts a replay of the topic's history. It can fail like api.Topic.CheckReplay, and with ErrReplayRunning.
	RewindSubscription(ctx context.Context, by api.Caller, owner, topic, name string, from time.Time) (*api.ReplayStatus, error)

	// CancelReplay fails with ErrNoReplay unless a replay is running.
	CancelReplay(ctx context.Context, by api.Caller, owner, topic, name string) (*api.ReplayStatus, error)

	// ResendToSubscription gives the subscription one message of the topic's history. It can fail like
	// api.Topic.CheckResend, and with ErrNotInHistory and ErrResendFiltered.
	ResendToSubscription(ctx context.Context, by api.Caller, owner, topic, name string, id api.MsgID) error

	// CheckResend returns the refusal that ResendToSubscription would return now.
	CheckResend(ctx context.Context, owner, topic, name string, id api.MsgID) error

	// ListAttempts returns up to limit attempts of a subscription that pushes, the newest first.
	ListAttempts(
		ctx context.Context, owner, topic, name string, outcome api.AttemptOutcome, from api.AttemptPosition, limit int,
	) (api.AttemptPage, error)

	// HurryRetries makes the waiting retries of the subscription with this shard due now, and returns their number.
	HurryRetries(ctx context.Context, by api.Caller, shard api.ShardID) (int64, error)

	HistoryStatus(ctx context.Context, topic *api.Topic) (api.HistoryStatus, error)

	// TopicLoads returns the backlog and traffic of each topic.
	TopicLoads(ctx context.Context, topics []*api.Topic) ([]api.TopicLoad, error)

	// KnownSubscriptions lists the subscriptions of the owner's topics, and those that it has made to shared topics, from this node's copy
	// of the metadata. Their credentials may be encrypted, and they must not be modified.
	KnownSubscriptions(owner string) []api.AgentSubscription
	// KnownSubscription and KnownSubscriptionsUsing select from that list by shard and by dead-letter queue, and cost what they return.
	KnownSubscription(owner string, shard api.ShardID) []api.AgentSubscription
	KnownSubscriptionsUsing(owner string, dlq api.QueueID) []api.AgentSubscription

	// Unsubscribe deletes the subscription and its undelivered messages.
	Unsubscribe(ctx context.Context, owner, topic, name string) error

	// UnsubscribeIf is like Unsubscribe, but can also fail like api.SubscriptionCondition.Check.
	UnsubscribeIf(ctx context.Context, owner, topic, name string, condition api.SubscriptionCondition) error

	// UpdateSubscriptionShard returns when all committed changes of the subscription apply to the messages that are published next.
	UpdateSubscriptionShard(ctx context.Context, owner, topic, name string) error
}
