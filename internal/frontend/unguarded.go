package frontend

import (
	"context"
	"iter"

	"github.com/opencmq/cmq/internal/api"
)

// Unguarded executes the actions of the API for an account (owner) without checking permissions. The server uses it directly for its
// own work. Front ends use a Backend, which checks permissions first.
//
// The caller has already checked names with api.ValidName, api.ValidQueueName or api.ValidTopicName, and numbers against api.Limits.
// An error that the client caused is an *api.Error (use errors.As). Any other error is a failure of the server, which the client sees
// as a generic failure. Calls return when ctx is done.
//
// All methods that name a queue fail with ErrQueueNotExist if the owner has no such queue.
type Unguarded interface {
	Messages
	Topics
	Agents
	Monitoring

	// CreateQueue can fail with ErrQueueExists, ErrQueueLimit, ErrQueueNameBusy, ErrRewindRetention and the dead-letter errors
	// 10730, 10740 and 10780.
	CreateQueue(ctx context.Context, owner, name string, settings api.QueueSettings) (api.QueueID, error)

	// ListQueues returns the owner's queues whose name contains search (all, if search is empty), ordered by creation time and then
	// by name. total counts all matches, and queues is the range [offset, offset+limit) of them.
	ListQueues(ctx context.Context, owner, search string, offset, limit int) (total int, queues []*api.Queue, err error)

	// QueueNames returns the names of the owner's queues in byte order, beginning at from. It costs only what the caller reads.
	QueueNames(ctx context.Context, owner, from string) (iter.Seq[string], error)

	// QueueLoads returns the message counts and rates of the owner's queues. It sorts them, and then counts and pages them like
	// ListQueues.
	QueueLoads(ctx context.Context, owner string, order api.LoadQuery) (*api.LoadList, error)

	// FindQueue returns the queue's current settings, with DeadLetterName filled in.
	FindQueue(ctx context.Context, owner, name string) (*api.Queue, error)

	// KnownQueue is like FindQueue, but answers at once from this node's copy of the metadata, which may lag behind. It returns nil if
	// that copy has no such queue. DeadLetterName is empty, and the result must not be modified.
	KnownQueue(owner, name string) *api.Queue

	// QueueName returns the name of a queue from this node's copy of the metadata, or "" if that has no such queue.
	QueueName(api.QueueID) string

	// Place returns the names of the queue or subscription that has the shard, and its account. All are empty if this node's copy of the
	// metadata has no such queue or subscription.
	Place(api.ShardID) (p api.TraceLocation, owner string)

	// Follow executes a request at the shard that it names, on whichever set that is.
	Follow(ctx context.Context, req api.Request) (*api.Reply, error)

	// QueueAttributes returns the queue, with DeadLetterName filled in, and the sum of its shards' counters.
	QueueAttributes(ctx context.Context, owner, name string) (*api.Queue, api.ShardStatus, error)

	// SetQueueAttributes applies the settings and returns the updated queue, with DeadLetterName filled in. It fails like
	// CreateQueue.
	SetQueueAttributes(ctx context.Context, owner, name string, settings api.QueueSettings) (*api.Queue, error)

	// DeleteQueue fails with ErrDeadLetterInUse while the queue is the dead-letter queue of another queue.
	DeleteQueue(ctx context.Context, owner, name string) error

	// ForceDeleteQueue is like DeleteQueue, but removes the dead-letter policies of other queues and of subscriptions that name the
	// queue.
	ForceDeleteQueue(ctx context.Context, owner, name string) error

	// SharedLevel returns the feature level of both sites; see api.Sites.SharedLevel. It is at least api.FloorLevel.
	SharedLevel() api.SharedLevel
	LongSequenceNumbers() bool
	IDSalts() api.IDSalts

	// DeadLetterSources lists the queues that use the named queue as their dead-letter queue. Search, order and paging are as in
	// ListQueues.
	DeadLetterSources(ctx context.Context, owner, name, search string, offset, limit int) (total int, queues []*api.Queue, err error)

	// UnbindDeadLetter clears the dead-letter policy of the named source queue. It fails with ErrDeadLetterNotExist if the queue has
	// no policy.
	UnbindDeadLetter(ctx context.Context, owner, name string) error

	// Jobs returns the latest job of each of the owner's queues that has had one, ordered by queue name.
	Jobs(ctx context.Context, owner string) ([]api.QueueJob, error)

	// Trace returns the events of a message in the owner's queues and subscriptions. The trace has no steps if there is no such
	// message.
	Trace(ctx context.Context, owner string, id api.MsgID, copyUUID ...string) (*api.Trace, error)

	// QueueRoute returns the "host:port" addresses of the TCP front end for the queue.
	QueueRoute(ctx context.Context, owner, name string) ([]string, error)

	// Shared returns the queue or topic that another account shares with this account under the name, or nil.
	Shared(account string, topic bool, name string) *api.Sharing

	// ListQueuesWithShared and ListTopicsWithShared list the account's own queues or topics, and then those that other accounts share with
	// it. These have the account's names for them, and SharedBy.
	ListQueuesWithShared(ctx context.Context, account, search string, offset, limit int) (total int, queues []*api.Queue, err error)
	ListTopicsWithShared(ctx context.Context, account, search string, offset, limit int) (total int, topics []*api.Topic, err error)

	// Creator returns the number of the user that created the account's queue or topic with this name, or "" if there is no such
	// resource. A resource that another account shares counts as created by the root user.
	Creator(account string, topic bool, name string) string

	// SigningKey returns the key that signs SNS envelopes, and creates it on first use.
	SigningKey(ctx context.Context) (*api.SigningKey, error)

	// PrepareSigningKey generates an RSA key in memory, unless the cluster has one. SigningKey stores it.
	PrepareSigningKey() error

	// SigningCertificates returns the certificates, in PEM, of the signing key and of the keys that it has replaced. They are public.
	// The list is empty until SigningKey has created a key.
	SigningCertificates(ctx context.Context) ([]string, error)

	// Endpoints returns the "host:port" client addresses of all nodes.
	Endpoints() (http, tcp []string)
}
