package meta

import (
	"cmp"
	"math/bits"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
	"github.com/opencmq/cmq/internal/core/outbox"
)

// State is the metadata of a cluster. Create it with New; the zero value is not usable. It must be used by a single goroutine.
type State struct {
	tables
	// published caches the last result of Table, so that calls for the same version share one snapshot.
	published *Table
	actor     api.Actor // the actor of the command that is being applied
}

// tables holds all data of a State.
//
// Invariant: a value behind a pointer or in a slice is immutable once it is stored. A change stores a new value, so a copy of the
// trees is a snapshot.
type tables struct {
	cluster    uint64 // 0 before Bootstrap
	maxQueues  int
	maxSources int
	maxTopics  int // per owner

	maxSubscriptions int // per topic

	backups Backups // from featureBackupAge on

	replicationFactor int // 0 until it is chosen; from featureFiveReplicas on

	level       api.ClusterLevel // active in set 0; the data sets follow shortly
	version     uint64           // increases with every change
	nextQueue   api.QueueID      // the next id of the first account, see ids.go
	now         int64            // latest batch time, Unix milliseconds
	clockOffset int64            // wall-clock time minus cluster time, in milliseconds; see SetClock
	numbersFrom int64            // see SequenceNumbersFrom; 0 until the feature is active
	sum         uint64           // running hash of all command results, see State.Sum

	nodes      *sortedmap.Map[api.NodeID, *api.Node]
	sets       *sortedmap.Map[api.SetID, *api.Set]
	queues     *sortedmap.Map[api.QueueID, *api.Queue]
	keys       *sortedmap.Map[string, *api.AccessKey]
	tasks      *sortedmap.Map[api.ShardID, task]
	tombstones *sortedmap.Map[api.QueueID, *Tombstone]
	quotas     *sortedmap.Map[api.NodeID, *Quotas] // from each node's configuration; from featureConfiguredLimits on

	histories       *sortedmap.Map[string, *KeyHistory]    // of access keys; from featureKeyManagement on
	encryptionKeys  *sortedmap.Map[api.NodeID, []string]   // fingerprints, see SetEncryptionKeys; from featureSecretEncryption on
	states          *sortedmap.Map[api.NodeID, *NodeState] // from featureMembershipChanges on
	pendingSet      PendingSet                             // from featureMembershipChanges on
	abortedSets     []api.SetID                            // see AbortSetCreation, ascending
	lostSets        []api.LostSet                          // ascending; from featureLostSets on
	nearlyFullSets  []api.SetID                            // ascending; from featureNearlyFullSets on
	ledgers         []*api.Queue                           // from featureUsageMetering on
	deletionRecords outbox.Outbox                          // records for api.UsageLedger, see recordDeletion
	auditRecords    outbox.Outbox                          // records for api.AuditLedger
	lastAuditHash   string                                 // SHA-256 of the newest audit record

	permissions uint64                               // increases with every change of keys and of this group of fields; the group exists from featureUsers on
	idRanges    *sortedmap.Map[api.QueueID, idRange] // of all accounts but the first, by range number
	accounts    *sortedmap.Map[string, *api.Account] // by number; the first account is stored only once it has been changed
	users       *sortedmap.Map[string, *api.User]    // by number; without root users
	policies    *sortedmap.Map[string, *api.Policy]  // see nameKey
	shares      *sortedmap.Map[string, *api.Sharing] // see shareKey

	formerNames *sortedmap.Map[string, *formerName] // of deleted accounts and users, by number; from featureAuditDetails on

	topics        *sortedmap.Map[api.TopicID, *api.Topic]
	subscriptions *sortedmap.Map[api.SubscriptionID, *api.Subscription]

	alarms alarms

	relocations      *sortedmap.Map[api.QueueID, *api.Relocation] // in progress; this field and the next exist from featureRelocation on
	endedRelocations []*api.Relocation                            // the most recent, oldest first

	sites         api.Sites // this group of fields exists from featureSites on
	globalSync    GlobalSyncState
	adoptions     uint64
	localKeys     []string                           // see IsLocalKey
	ownerChanges  []ownerChange                      // oldest first
	conflictNotes []string                           // see ConflictNotes
	gaps          *sortedmap.Map[api.QueueID, []Gap] // by id range

	revocations revocationState // from featureRevocationRecords on

	signingKey         *api.SigningKey // nil until it is first needed; this field and the next exist from featureSNS on
	formerCertificates []string        // of replaced signing keys, newest first

	decoding bool // set only while DecodeState runs; see addID

	// Indexes that are derived from the fields above. They are not encoded.
	names   *sortedmap.Map[string, api.QueueID]         // see nameKey
	owned   *sortedmap.Map[string, *idSet[api.QueueID]] // by owner; id order is creation order
	sources *sortedmap.Map[api.QueueID, []api.QueueID]  // by dead-letter queue: the queues bound to it, ordered by id; see sourcesKey
	load    *sortedmap.Map[api.SetID, int]              // by set: the number of topics and shards, including shards still to be dropped

	queuesByName *sortedmap.Map[string, api.QueueID] // see exactNameKey
	topicsByName *sortedmap.Map[string, api.TopicID] // see exactNameKey
	split        *idSet[api.QueueID]                 // the queues that have several shards
	pushed       *idSet[api.SubscriptionID]          // the subscriptions whose endpoint is not a queue
	byAgent      *idSet[api.SubscriptionID]          // the subscriptions that an agent delivers
	unconfirmed  *idSet[api.SubscriptionID]          // the subscriptions that are not confirmed

	topicNames        *sortedmap.Map[string, api.TopicID]                     // see nameKey
	topicsOf          *sortedmap.Map[string, *idSet[api.TopicID]]             // by owner
	subscriptionNames *sortedmap.Map[string, api.SubscriptionID]              // see subscriptionKey
	subscribed        *sortedmap.Map[api.TopicID, *idSet[api.SubscriptionID]] // by topic
	deadLetterUsers   *sortedmap.Map[api.QueueID, *idSet[api.SubscriptionID]] // by dead-letter queue: the subscriptions that use it
	filterPolicies    *sortedmap.Map[string, filterPolicyUsage]               // by owner
	userNames         *sortedmap.Map[string, string]                          // user numbers, by nameKey
}

func newTables() tables {
	return tables{
		level:          api.FirstLevel,
		nextQueue:      1,
		relocations:    &sortedmap.Map[api.QueueID, *api.Relocation]{},
		alarms:         newAlarms(),
		gaps:           &sortedmap.Map[api.QueueID, []Gap]{},
		nodes:          &sortedmap.Map[api.NodeID, *api.Node]{},
		sets:           &sortedmap.Map[api.SetID, *api.Set]{},
		queues:         &sortedmap.Map[api.QueueID, *api.Queue]{},
		keys:           &sortedmap.Map[string, *api.AccessKey]{},
		tasks:          &sortedmap.Map[api.ShardID, task]{},
		tombstones:     &sortedmap.Map[api.QueueID, *Tombstone]{},
		quotas:         &sortedmap.Map[api.NodeID, *Quotas]{},
		histories:      &sortedmap.Map[string, *KeyHistory]{},
		encryptionKeys: &sortedmap.Map[api.NodeID, []string]{},
		states:         &sortedmap.Map[api.NodeID, *NodeState]{},
		idRanges:       &sortedmap.Map[api.QueueID, idRange]{},
		accounts:       &sortedmap.Map[string, *api.Account]{},
		users:          &sortedmap.Map[string, *api.User]{},
		policies:       &sortedmap.Map[string, *api.Policy]{},
		shares:         &sortedmap.Map[string, *api.Sharing]{},
		formerNames:    &sortedmap.Map[string, *formerName]{},
		userNames:      &sortedmap.Map[string, string]{},
		names:          &sortedmap.Map[string, api.QueueID]{},
		owned:          &sortedmap.Map[string, *idSet[api.QueueID]]{},
		sources:        &sortedmap.Map[api.QueueID, []api.QueueID]{},
		load:           &sortedmap.Map[api.SetID, int]{},
		queuesByName:   &sortedmap.Map[string, api.QueueID]{},
		topicsByName:   &sortedmap.Map[string, api.TopicID]{},
		split:          &idSet[api.QueueID]{},
		pushed:         &idSet[api.SubscriptionID]{},
		byAgent:        &idSet[api.SubscriptionID]{},
		unconfirmed:    &idSet[api.SubscriptionID]{},

		topics:            &sortedmap.Map[api.TopicID, *api.Topic]{},
		subscriptions:     &sortedmap.Map[api.SubscriptionID, *api.Subscription]{},
		topicNames:        &sortedmap.Map[string, api.TopicID]{},
		topicsOf:          &sortedmap.Map[string, *idSet[api.TopicID]]{},
		subscriptionNames: &sortedmap.Map[string, api.SubscriptionID]{},
		subscribed:        &sortedmap.Map[api.TopicID, *idSet[api.SubscriptionID]]{},
		deadLetterUsers:   &sortedmap.Map[api.QueueID, *idSet[api.SubscriptionID]]{},
		filterPolicies:    &sortedmap.Map[string, filterPolicyUsage]{},
	}
}

// snapshot returns a copy that is unaffected by later changes of t. It takes O(1).
func (t *tables) snapshot() tables {
	c := *t
	c.alarms = t.alarms.snapshot()
	c.relocations = sortedmap.Copy(t.relocations)
	c.gaps = sortedmap.Copy(t.gaps)
	c.nodes = sortedmap.Copy(t.nodes)
	c.sets = sortedmap.Copy(t.sets)
	c.queues = sortedmap.Copy(t.queues)
	c.keys = sortedmap.Copy(t.keys)
	c.tasks = sortedmap.Copy(t.tasks)
	c.tombstones = sortedmap.Copy(t.tombstones)
	c.quotas = sortedmap.Copy(t.quotas)
	c.histories = sortedmap.Copy(t.histories)
	c.encryptionKeys = sortedmap.Copy(t.encryptionKeys)
	c.states = sortedmap.Copy(t.states)
	c.idRanges = sortedmap.Copy(t.idRanges)
	c.accounts = sortedmap.Copy(t.accounts)
	c.users = sortedmap.Copy(t.users)
	c.policies = sortedmap.Copy(t.policies)
	c.shares = sortedmap.Copy(t.shares)
	c.formerNames = sortedmap.Copy(t.formerNames)
	c.userNames = sortedmap.Copy(t.userNames)
	c.names = sortedmap.Copy(t.names)
	c.owned = sortedmap.Copy(t.owned)
	c.sources = sortedmap.Copy(t.sources)
	c.load = sortedmap.Copy(t.load)
	c.queuesByName = sortedmap.Copy(t.queuesByName)
	c.topicsByName = sortedmap.Copy(t.topicsByName)
	c.split = sortedmap.Copy(t.split)
	c.pushed = sortedmap.Copy(t.pushed)
	c.byAgent = sortedmap.Copy(t.byAgent)
	c.unconfirmed = sortedmap.Copy(t.unconfirmed)
	c.topics = sortedmap.Copy(t.topics)
	c.subscriptions = sortedmap.Copy(t.subscriptions)
	c.topicNames = sortedmap.Copy(t.topicNames)
	c.topicsOf = sortedmap.Copy(t.topicsOf)
	c.subscriptionNames = sortedmap.Copy(t.subscriptionNames)
	c.subscribed = sortedmap.Copy(t.subscribed)
	c.deadLetterUsers = sortedmap.Copy(t.deadLetterUsers)
	c.filterPolicies = sortedmap.Copy(t.filterPolicies)
	return c
}

// New returns the state of a cluster that has not been bootstrapped.
func New() *State { return &State{tables: newTables()} }

// Result is the result of one command.
type Result struct {
	Err *api.Error // a refusal; the state is unchanged, except as documented for AdoptRecords
	// Queue is the queue after the command. For DeleteQueue it is the deleted queue, with the version of the tasks that drop its
	// shards. It is nil for commands that do not concern a queue.
	Queue *api.Queue
	// Topic is the topic after the command. For DeleteTopic it is the deleted topic, and for a subscription command it is the
	// subscription's topic.
	Topic *api.Topic
	// Subscription is the subscription after the command. For Unsubscribe it is the deleted subscription, with the version of the
	// task that drops its shard.
	Subscription *api.Subscription
}

// ApplyBatch applies the commands of one entry and returns one result for each.
func (s *State) ApplyBatch(b *Batch) []Result {
	s.now = max(s.now, b.Time)
	results := make([]Result, len(b.Commands))
	for i, c := range b.Commands {
		results[i] = s.Apply(c, b.Time)
		s.addToSum(&results[i])
	}
	return results
}

// addToSum mixes the result of a command into the running hash.
func (s *State) addToSum(r *Result) {
	add := func(v uint64) {
		hi, lo := bits.Mul64(s.sum^v^0xD1B54A32D192ED03, 0x9E3779B97F4A7C15)
		s.sum = hi ^ lo
	}
	add(s.version)
	add(uint64(s.now))
	add(uint64(s.nextQueue))
	if r.Err != nil {
		add(uint64(r.Err.Module))
	}
	if r.Queue != nil {
		add(uint64(r.Queue.ID))
	}
	if r.Topic != nil {
		add(uint64(r.Topic.ID))
	}
	if r.Subscription != nil {
		add(uint64(r.Subscription.ID))
	}
}

// Sum returns a running hash of the results of all commands that ApplyBatch has applied. It is equal on replicas that have applied
// the same commands with the same results. Unlike Digest, it costs nothing to compute.
func (s *State) Sum() uint64 { return s.sum }

// Freeze returns an immutable copy of the current state, which any goroutine may encode as a snapshot. It takes O(1).
func (s *State) Freeze() *Table { return &Table{tables: s.snapshot()} }

// Apply applies one command. now is the time of its batch in Unix milliseconds; the state's time never decreases, even if now does.
// The result, including a refusal, is the same on every replica.
func (s *State) Apply(c Command, now int64) Result {
	s.now = max(s.now, now)
	before, isGlobal := s.version, s.ChangesGlobalMetadata(c)
	if isGlobal && s.IsMetadataFollower() {
		return Result{Err: api.ErrOtherSite}
	}
	disabled := s.disabledKeysBefore(c)
	old := s.auditedResource(c)
	r := s.executeAndRecord(c)
	if s.version == before {
		return r
	}
	s.endSessionsOfEnabled(disabled)
	s.noteSequenceNumbers()
	s.audit(c, old)
	if isGlobal {
		s.recordOwnerChange(c, &r)
	}
	return r
}

// execute changes the state as the command says, unless the active feature level is too low for the command.
func (s *State) execute(c Command) Result {
	if err := cmp.Or(s.checkLevel(c), s.checkOldSharedLevel(c)); err != nil {
		return Result{Err: err}
	}
	return c.execute(s)
}

// Version returns a number that increases with every change.
func (s *State) Version() uint64 { return s.version }

// Time returns the time of the latest batch in Unix milliseconds, or 0 before the first batch.
func (s *State) Time() int64 { return s.now }

// Level returns the active feature level. It determines the format of batches and snapshots, and the rules by which commands are
// applied.
func (s *State) Level() api.ClusterLevel { return s.level }

// Bootstrapped reports whether a Bootstrap command has created the cluster.
func (s *State) Bootstrapped() bool { return s.cluster != 0 }

// Table returns an immutable snapshot. It takes O(1), and returns the previous snapshot if the version has not changed.
func (s *State) Table() *Table {
	if s.published == nil || s.published.version != s.version {
		s.published = &Table{tables: s.snapshot()}
	}
	return s.published
}

func (s *State) changed() { s.version++ }

func (c *Bootstrap) execute(s *State) Result {
	if s.cluster != 0 {
		return Result{}
	}
	if !c.valid() {
		return Result{Err: api.ErrParameters}
	}
	limits := api.DefaultLimits()
	s.cluster = c.Cluster
	s.maxQueues = cmp.Or(c.MaxQueues, limits.QueuesPerOwner)
	s.maxSources = cmp.Or(c.MaxSources, limits.SourcesPerDeadLetterQueue)
	s.maxTopics = cmp.Or(c.MaxTopics, limits.TopicsPerOwner)
	s.maxSubscriptions = cmp.Or(c.MaxSubscriptions, limits.SubscriptionsPerTopic)
	for _, n := range c.Nodes {
		sortedmap.Set(s.nodes, n.ID, &n)
	}
	for _, set := range c.Sets {
		sortedmap.Set(s.sets, set.ID, &set)
	}
	if c.Key.ID != "" {
		key := c.Key
		sortedmap.Set(s.keys, key.ID, &key)
	}
	s.changed()
	return Result{}
}

// execute activates a feature level. It is refused before the cluster is bootstrapped, because the first leader may still run an older
// release.
func (c *RaiseLevel) execute(s *State) Result {
	if s.cluster == 0 {
		return Result{Err: api.ErrParameters}
	}
	if c.Level > s.level {
		wereLong := s.LongSequenceNumbers()
		s.level = c.Level
		s.keepLongNumbers(wereLong)
		s.saltIDsOfNewCluster()
		s.adoptBootstrapFactor()
		s.changed()
	}
	return Result{}
}

// valid reports whether ids are set and unique, and every replica is on one of the nodes.
func (c *Bootstrap) valid() bool {
	nodes := map[api.NodeID]bool{}
	for i := range c.Nodes {
		if c.Nodes[i].ID == 0 || nodes[c.Nodes[i].ID] {
			return false
		}
		nodes[c.Nodes[i].ID] = true
	}
	sets := map[api.SetID]bool{}
	for i := range c.Sets {
		if sets[c.Sets[i].ID] || len(c.Sets[i].Replicas) == 0 {
			return false
		}
		sets[c.Sets[i].ID] = true
		for _, id := range c.Sets[i].Replicas {
			if !nodes[id] {
				return false
			}
		}
	}
	key := c.Key == (api.AccessKey{}) || validKey(&c.Key)
	limits := c.MaxQueues >= 0 && c.MaxSources >= 0 && c.MaxTopics >= 0 && c.MaxSubscriptions >= 0
	return c.Cluster != 0 && limits && key
}

// RecoverReplicas sets the nodes that hold the given sets. It is not a command, because cmq recover calls it offline, when no other
// replica of this state is left.
func (s *State) RecoverReplicas(holders []api.Set) {
	for i := range holders {
		id := holders[i].ID
		set := api.Set{ID: id}
		if old, ok := sortedmap.Get(s.sets, id); ok { // otherwise this state predates the set; adding the set keeps its number from being reused
			set = *old
		}
		set.Replicas, set.Wanted, set.Former, set.Index = holders[i].Replicas, nil, union(set.Former, set.Replicas), 0
		sortedmap.Set(s.sets, id, &set)
	}
	s.pendingSet = PendingSet{}
	s.changed()
}

// ResetToSingleNode makes node the only node of the cluster, with a replica of every set. It is used to restore a backup,
// independently of the nodes that existed when the backup was taken. It is not a command, because it runs offline, like
// RecoverReplicas. It also creates the tasks that bring the restored shards up to date with the metadata.
func (s *State) ResetToSingleNode(node api.NodeID) {
	if !s.sites.Linked() { // a linked cluster serves nothing until the unlink, which creates these tasks; see onLinkChange
		s.repeatTasks()
	}
	s.nodes, s.encryptionKeys, s.states = &sortedmap.Map[api.NodeID, *api.Node]{}, &sortedmap.Map[api.NodeID, []string]{}, &sortedmap.Map[api.NodeID, *NodeState]{}
	sortedmap.Set(s.nodes, node, &api.Node{ID: node})
	s.backups = s.backups.afterRestore(s.nowTime())
	for _, old := range sortedmap.Values(s.sets) {
		set := api.Set{ID: old.ID, Replicas: []api.NodeID{node}}
		sortedmap.Set(s.sets, set.ID, &set)
	}
	s.changed()
}

func (c *PutNode) execute(s *State) Result {
	if c.Node.ID == 0 {
		return Result{Err: api.ErrParameters}
	}
	if s.StateOf(c.Node.ID).Removed {
		return Result{Err: api.ErrNodeRemoved}
	}
	if old, ok := sortedmap.Get(s.nodes, c.Node.ID); ok && *old == c.Node {
		return Result{}
	}
	node := c.Node
	sortedmap.Set(s.nodes, node.ID, &node)
	s.changed()
	return Result{}
}
