package route

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/expiry"
	"github.com/opencmq/cmq/internal/core/liveness"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/observe/slow"
)

// Table is an immutable snapshot of the metadata.
type Table interface {
	Queue(owner, name string) *api.Queue  // ignores case; nil: not found
	QueueByID(api.QueueID) *api.Queue     // nil: not found
	Queues(owner string) []*api.Queue     // by creation time, then name
	Sources(dlq api.QueueID) []*api.Queue // the queues that have this dead-letter queue

	Topic(owner, name string) *api.Topic                           // ignores case; nil: not found
	Topics(owner string) []*api.Topic                              // by creation time, then name
	Subscription(topic api.TopicID, name string) *api.Subscription // ignores case; nil: not found
	Subscriptions(topic api.TopicID) []*api.Subscription           // by creation time, then name
	TopicByID(api.TopicID) *api.Topic                              // nil: not found
	Deleted(api.ShardID) bool                                      // false also if the table does not know the id yet
	TopicOfHistory(api.ShardID) *api.Topic                         // nil: the shard is no history
	SubscriptionByShard(api.ShardID) *api.Subscription             // nil: not found

	// These lists cost what they return; see meta.Table.
	QueuePage(owner, search string, offset, limit int) (total int, page []*api.Queue)
	TopicPage(owner, search string, offset, limit int) (total int, page []*api.Topic)
	QueueNames(owner, from string, yield func(string) bool)
	TopicNames(owner, from string, yield func(string) bool)
	FirstQueuesByName(owner string, n int) []*api.Queue
	CountSubscriptions(topic api.TopicID) int
	CountResources(owner string, limit int) int
	AgentSubscriptions() []*api.Subscription
	SubscriptionsUsing(dlq api.QueueID) []*api.Subscription
	CountDeadLetterSources(dlq api.QueueID) int

	TaskSet(api.ShardID) (api.SetID, bool)     // the set that still has to apply a metadata change to the shard
	Relocation(of api.QueueID) *api.Relocation // of a queue or topic; nil: none is in progress

	Share(with string, topic bool, as string) *api.Sharing // nil: not found
	SharedWith(account string) []*api.Sharing              // including offers
	Account(number string) *api.Account                    // nil: not found
	User(number string) *api.User                          // nil: not found
	Key(id string) *api.AccessKey                          // a stored key or a trust rule; nil: not found

	SigningKey() *api.SigningKey // as stored; nil: not created yet
	SigningCertificates() []string
	KeyRevoked(id string) bool

	LostSet(api.SetID) *api.LostSet // nil: it is not lost
	OnLostSet(api.Shard) bool

	Set(api.SetID) *api.Set       // nil: not found
	Sets() []*api.Set             // by id
	DataSets() []api.SetID        // all except set 0
	Node(api.NodeID) *api.Node    // nil: not found
	Nodes() []*api.Node           // by id
	Level() api.ClusterLevel      // may be below the floor; see Router.level
	SharedLevel() api.SharedLevel // see api.Sites.SharedLevel
	LongSequenceNumbers() bool    // see api.Sites.LongNumbers
	Sites() *api.Sites
}

// Meta is the metadata of the cluster. Refusals are *api.Error.
type Meta interface {
	// Table returns this node's newest snapshot.
	Table() Table
	// Sync returns when Table shows every change that was acknowledged before the call.
	Sync(ctx context.Context) error

	// These methods return the queue after the change. A deletion returns the queue as it was, with the version under which its
	// shards must be dropped. The caller must then notify the shards, and call Done for each shard that has applied the changes up
	// to a version of its queue. The controller later notifies the shards for which Done was not called.
	CreateQueue(ctx context.Context, owner, name string, settings api.QueueSettings) (*api.Queue, error)
	SetQueue(ctx context.Context, owner, name string, settings api.QueueSettings) (*api.Queue, error)
	ChangeQueue(ctx context.Context, c meta.Command) (*api.Queue, error)

	// The methods for topics work in the same way. Those for subscriptions also return the topic, because a subscription's shard is
	// on the topic's set.
	CreateTopic(ctx context.Context, owner, name string, settings api.TopicSettings) (*api.Topic, error)
	SetTopic(ctx context.Context, owner, name string, settings api.TopicSettings) (*api.Topic, error)
	Subscribe(ctx context.Context, owner, topic, name string, settings api.SubscriptionSettings) (*api.Topic, *api.Subscription, error)
	SetSubscription(ctx context.Context, owner, topic, name string, settings api.SubscriptionSettings) (*api.Topic, *api.Subscription, error)
	ChangeTopic(ctx context.Context, c meta.Command) (*api.Topic, *api.Subscription, error)

	Done(ctx context.Context, shard api.ShardID, version uint64) error

	// EnsureSpare gives a queue a spare shard, if it needs one and may have one.
	EnsureSpare(ctx context.Context, id api.QueueID) error

	// CreateSigningKey stores the key, unless the cluster has a signing key already.
	CreateSigningKey(ctx context.Context, key api.SigningKey) error
}

// Local gives access to this node's replicas. The errors *api.NotLeaderError, api.ErrDropped, api.ErrExpired, api.ErrBusy and
// api.ErrStopping mean that the request was not executed, and api.ErrUnknownOutcome that it may have been. A set without a replica on
// this node returns *api.NotLeaderError. See api.Pending for done; req must not be changed until done is called.
type Local interface {
	Start(set api.SetID, req api.Request, done func(*api.Reply, error)) api.Pending
}

// Remote calls Serve on another node. api.ErrDropped and api.ErrBusy mean that the node was not reached, and api.ErrUnknownOutcome
// that its answer was lost. Remote takes ownership of the payload. See api.Pending for done. late gets an answer that was already on
// its way when the call was cancelled. Serve gets expires, unless it is zero, as a time of its own node; see api.Request.Expires.
type Remote interface {
	StartExpiring(node api.NodeID, payload []byte, expires time.Time, done func([]byte, error), late func([]byte)) api.Pending
}

// Config holds the settings and dependencies of a Router. Node, Meta, Local and Remote are required.
type Config struct {
	Node   api.NodeID
	Meta   Meta
	Local  Local
	Remote Remote
	// StartControl replaces Remote for requests to set 0, which must not wait behind messages. It may be nil.
	StartControl func(api.NodeID, []byte, time.Time, func([]byte, error), func([]byte)) api.Pending

	Site      api.SiteID // of this cluster
	OtherSite OtherSite  // nil: the cluster is not linked

	// Leader returns the set's leader according to this node's replica, or 0 if the replica knows no leader or the node has no
	// replica. Nil means that the leader is never known. Leader must be fast, because it is called for every request. It keeps
	// requests from going to a former leader that has just stopped responding.
	Leader func(api.SetID) api.NodeID
	// Peer returns the state of another node at this moment. Nil means that all nodes always answer.
	Peer func(api.NodeID) liveness.Peer
	// LinkState is transport.Transport.LinkState. Nil means that no link is narrow.
	LinkState func(api.NodeID) (fast, full bool)
	// MetadataLost reports whether reads may use the table as it is, because set 0 is lost. Nil means never.
	MetadataLost func() bool
	// WasAway reports whether this node has been out of contact with set 0, and has not caught up yet. It may be nil.
	WasAway func() bool
	// LastCounts is monitor.Monitor.LastCounts. It is required if sets can be lost.
	LastCounts func(...api.Shard) api.Load
	// Withholds reports whether the stored addresses of a node must not be given to clients. Nil means never.
	Withholds func(api.NodeID) bool
	// Refuses is liveness.Set.Refuses, which also covers a loss that set 0 cannot record. It may be nil.
	Refuses func(api.SetID) bool
	// DecryptSigningKey returns a stored signing key with its private key in plaintext. Nil means that Meta does not encrypt it.
	DecryptSigningKey func(*api.SigningKey) (*api.SigningKey, error)
	// GenerateKey replaces rsa.GenerateKey for the signing key in tests. It may be nil.
	GenerateKey KeyGenerator
	// ChangedResources is meta.Table.ChangedResources for two results of Meta.Table. If it is nil, StoredMessages always counts anew.
	ChangedResources func(before, after Table) []api.QueueID
	// Controllers are the nodes to ask for set 0 while the table does not name them yet.
	Controllers []api.NodeID
	// Context ends when the node stops, and with it a refresh of the table in the background. It may be nil.
	Context context.Context
	// LeaderWait bounds the search for a set's leader: 8 s if zero.
	LeaderWait time.Duration
	Clock      clock.Clock    // the real clock if nil
	Logger     *slog.Logger   // slog.Default if nil
	Slow       *slow.Recorder // records client requests that spend long looking for a leader; may be nil
}

// Router sends each request to the node that can execute it. Its methods may be called concurrently.
type Router struct {
	cfg        Config
	log        *slog.Logger
	leaders    [api.MaxSetID + 1]atomic.Uint64   // by set: the node that last answered as leader; 0: none
	answers    [api.MaxSetID + 1]atomic.Uint32   // by set: counts the answers of its leaders, so that polls can detect a stall
	validities [api.MaxSetID + 1]expiry.Validity // by set
	crossings  expiry.Validity                   // of requests to the other site
	paths      sync.Map                          // api.NodeID to *path
	sitePath   *path
	turns      turns
	empty      emptyShards
	priorities shardPriorities
	pollGroups pollGroups
	polls      polls
	parked     parkedPolls
	backoffs   backoffs
	count      keptCount

	refreshing  atomic.Bool   // refresh is running
	creatingKey chan struct{} // full while createSigningKey is running
	unusedKey   unusedKey
}

// turns counts the sends and the receives of queues with several shards, so that successive calls start at different shards. With a
// single counter, a client that alternates between send and receive would always send to the same shard. Queues are hashed to the
// 256 pairs of counters.
type turns [256]struct{ sends, receives atomic.Uint64 }

func (t *turns) send(q *api.Queue) uint64 {
	if len(q.Shards) <= 1 {
		return 0
	}
	return t[uint8(q.ID)].sends.Add(1)
}

func (t *turns) receive(q *api.Queue) uint64 { return t[uint8(q.ID)].receives.Add(1) }

// New returns a Router. A Router has no permanent goroutines. It starts goroutines for requests that need more than one answer,
// which end with the request, and one that briefly refreshes the table after a set has shown it to be stale.
func New(cfg Config) *Router {
	if cfg.Leader == nil {
		cfg.Leader = func(api.SetID) api.NodeID { return 0 }
	}
	if cfg.Peer == nil {
		cfg.Peer = func(api.NodeID) liveness.Peer { return liveness.Peer{} }
	}
	if cfg.DecryptSigningKey == nil {
		cfg.DecryptSigningKey = func(key *api.SigningKey) (*api.SigningKey, error) { return key, nil }
	}
	if cfg.OtherSite == nil {
		cfg.OtherSite = noSite{}
	}
	cfg.LeaderWait = cmp.Or(cfg.LeaderWait, liveness.RequestWait)
	if cfg.Logger == nil {
		cfg.Logger = slog.Default()
	}
	cfg.Clock = clock.OrReal(cfg.Clock)
	if cfg.Context == nil {
		cfg.Context = context.Background()
	}
	r := &Router{
		cfg: cfg, log: cfg.Logger, creatingKey: make(chan struct{}, 1),
		empty: emptyShards{clock: cfg.Clock, began: cfg.Clock.Mono()}, pollGroups: pollGroups{of: make(map[api.QueueID]*pollGroup)},
	}
	toSite := func(payload []byte, expires time.Time, done func([]byte, error), late func([]byte)) api.Pending {
		return r.cfg.OtherSite.Start(payload, expires, done, late)
	}
	r.sitePath = newPath(toSite, api.ErrSiteDown, r.now)
	return r
}

func (r *Router) now() time.Time { return clock.Instant(r.cfg.Clock) }
