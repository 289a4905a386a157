package sim

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/sim/check"
)

// knobs are the sizes and rates of one seed. Small values make rare events common: a new segment every few entries, frequent
// snapshots and snapshot transfers, or a queue that is always full.
type knobs struct {
	sets                  int
	secondSiteSets        int
	diskLatency           time.Duration // latency of a fast disk write
	snapshotBytes         int
	snapshotEvery         time.Duration // 0 means the default
	segmentSize           int64
	cacheBytes            int64
	tailBytes             int64 // of references that stay in the snapshot; 0 means the default, which no run fills
	maxBody               int
	thinkTime             time.Duration // average pause of a client between requests
	producers             int           // per queue
	consumers             int
	clears                bool       // queues are cleared occasionally, which hides losses
	deletesMost           bool       // nearly every message is deleted soon, so that the start of the log can be dropped
	headers               bool       // messages have headers
	deadLettersExplicitly bool       // consumers sometimes dead-letter messages themselves
	sqs                   bool       // clients also use the calls of the SQS front end
	trustRules            bool       // the operator also adds and revokes trust rules; see trust_rules.go
	groups                bool       // messages have groups and priorities; see groups.go
	minFoldLanes          int        // engine.Config.MinFoldLanes; no run reaches the default
	turnThreshold         int64      // engine.Config.TurnThreshold; few entries reach the default
	firstVoter            api.NodeID // the only voter with which the sets start; 0 means all nodes
	lateNode              api.NodeID // belongs to no set at first, and to all sets later; 0 means none
	backupPercent         int        // percentage of the seeds that make a backup
	extraSets             int        // number of sets that are added later, if there are nodes for them

	lowMemory          bool             // see machine.SetPeerPressure
	level              api.ClusterLevel // the feature level at which the load starts
	topicBacklogs      bool             // topics get more messages, and their subscriptions deliver late
	relocates          bool             // queues and topics are moved, split and merged
	skewed             bool             // the sets start with cluster times that are hours apart
	pageRanges         int              // ranges on a page of what a mirror or a copy has; 0 means the default, which no run reaches
	exportBytes        int              // bytes of a placement unit sent to its copy at a time; 0 means the default, which no run reaches
	relocationInterval time.Duration    // average pause between two relocations
	metadataLag        time.Duration    // longest delay until a node learns of a metadata change

	operations bool // the two sites run the operations workload
	secondSite int  // the site.number setting of the second site in that workload

	fanOut           bool // see fan_out.go
	fanOutAwaitsLink bool // its first publish waits for the mirrors, whose first seeds may begin one by one
	backlogs         bool // see backlogs.go
	crowdedDisks     bool // see maintenance.go
	releasesForks    bool // a promoted unit stops keeping the messages of its fork point before the old site reports

	reportLacksRoom bool // see report_room.go
}

func newKnobs(cfg Config) knobs {
	s := newStream(cfg.Seed, "knobs")
	k := knobs{
		sets:          1 + s.IntN(2),
		diskLatency:   pick(s, []time.Duration{50 * time.Microsecond, 300 * time.Microsecond, 2 * time.Millisecond}),
		snapshotBytes: pick(s, []int{1 << 10, 4 << 10, 16 << 10, 1 << 20}),
		segmentSize:   pick(s, []int64{4 << 10, 16 << 10, 64 << 10}),
		cacheBytes:    pick(s, []int64{1, 4 << 10, 1 << 20}),
		maxBody:       pick(s, []int{16, 300, 3000}),
		thinkTime:     pick(s, []time.Duration{60 * time.Millisecond, 150 * time.Millisecond, 400 * time.Millisecond}),
		producers:     1 + s.IntN(2),
		consumers:     1 + s.IntN(3),
		clears:        s.chance(25),
		deletesMost:   s.chance(50),
		backupPercent: 12,
	}
	k.tailBytes = pick(s, []int64{0, 1})
	k.minFoldLanes = pick(newStream(cfg.Seed, "folds"), []int{2, 5})
	k.turnThreshold = pick(newStream(cfg.Seed, "turns"), []int64{1, 1, 0})
	k.releasesForks = cfg.Seed%5 == 0
	k.reportLacksRoom = reportLacksRoom(cfg.Seed)
	k.headers = newStream(cfg.Seed, "headers").chance(50)
	k.sqs = newStream(cfg.Seed, "sqs").chance(70)
	k.deadLettersExplicitly = newStream(cfg.Seed, "given up").chance(50)
	if s := newStream(cfg.Seed, "founder"); cfg.Nodes == replicationFactor && s.chance(33) {
		k.firstVoter = api.NodeID(1 + s.IntN(cfg.Nodes))
		k.snapshotBytes, k.snapshotEvery = 1<<20, 24*time.Hour // keeps the initial snapshots for a while
	}
	if s := newStream(cfg.Seed, "late"); cfg.Nodes == replicationFactor && k.firstVoter == 0 && s.chance(30) && changesMembers(&cfg) {
		k.lateNode = api.NodeID(1 + s.IntN(cfg.Nodes))
	}
	if cfg.Nodes > replicationFactor {
		k.extraSets = newStream(cfg.Seed, "more sets").IntN(3)
	}
	if !cfg.Sites && k.firstVoter == 0 && newStream(cfg.Seed, "backlogs").chance(10) {
		k.forBacklogs()
		k.maybeCrowdDisks(cfg)
	}
	k.trustRules = newStream(cfg.Seed, "trust rules").chance(50)
	k.lowMemory = newStream(cfg.Seed, "low memory").chance(20)
	k.level = pick(newStream(cfg.Seed, "first level"), []api.ClusterLevel{api.FloorLevel, api.NewestLevel})
	if s := newStream(cfg.Seed, "relocation knobs"); k.sets > 1 && s.chance(75) {
		k.relocates, k.skewed = true, s.chance(50)
		k.relocationInterval = pick(s, []time.Duration{40 * time.Millisecond, 100 * time.Millisecond, 300 * time.Millisecond})
		k.metadataLag = pick(s, []time.Duration{2 * time.Millisecond, 50 * time.Millisecond, 500 * time.Millisecond})
		k.exportBytes = pick(s, []int{0, 0, 300 + 2*k.maxBody, 1000 + 10*k.maxBody})
		if s.chance(30) {
			k.sets++
		}
	}
	if cfg.Sites {
		k.forSites(cfg.Seed)
	}
	if cfg.Sites && cfg.Mode == Safety && newStream(cfg.Seed, "workload").chance(50) {
		k.forOperations(cfg.Seed)
	}
	k.pageRanges = pick(newStream(cfg.Seed, "pages"), []int{0, 1, 3})
	if s := newStream(cfg.Seed, "topic backlogs"); (k.relocates || cfg.Sites) && !k.operations && s.chance(35) {
		k.topicBacklogs = true
	}
	k.fanOut = cfg.Sites && !k.operations && newStream(cfg.Seed, "fan-out").chance(20)
	k.fanOutAwaitsLink = newStream(cfg.Seed, "fan-out awaits link").chance(70)
	k.groups = !k.operations && newStream(cfg.Seed, "groups").chance(50)
	if k.deletesMost {
		k.snapshotBytes, k.segmentSize = min(k.snapshotBytes, 4<<10), min(k.segmentSize, 16<<10)
	}
	if k.deletesMost && !cfg.Sites {
		k.thinkTime = min(k.thinkTime, 150*time.Millisecond)
	}
	return k
}

// forSites disables the features that are not simulated with two sites, and chooses the knobs for two sites.
func (k *knobs) forSites(seed uint64) {
	s := newStream(seed, "site knobs")
	k.firstVoter, k.lateNode, k.backupPercent = 0, 0, 0
	k.sets, k.secondSiteSets = 1+s.IntN(2), 1+s.IntN(2)
	k.relocates, k.skewed = k.sets+k.secondSiteSets > 2 && s.chance(50), s.chance(70)
	k.relocationInterval = pick(s, []time.Duration{200 * time.Millisecond, time.Second})
	k.metadataLag = pick(s, []time.Duration{2 * time.Millisecond, 50 * time.Millisecond, 500 * time.Millisecond})
	k.exportBytes = pick(s, []int{0, 300 + 2*k.maxBody, 1000 + 10*k.maxBody})
	// less load, so that a run lasts long enough for leases to expire
	k.thinkTime, k.producers, k.consumers = max(2*k.thinkTime, 300*time.Millisecond), 1, min(k.consumers, 2)
}

// forOperations selects the operations workload and chooses its knobs.
func (k *knobs) forOperations(seed uint64) {
	s := newStream(seed, "operation knobs")
	k.operations, k.relocates, k.secondSite = true, false, 2+s.IntN(2)
}

// Limits of the locks and delays that clients request. The end of a run waits at least this long.
const (
	maxLock  = 1500 * time.Millisecond
	maxDelay = 1500 * time.Millisecond
	maxPause = 1200 * time.Millisecond // of a backoff
	minLock  = 100 * time.Millisecond
)

// queue is one queue of the run. A push subscription and a topic are represented by a queue too.
type queue struct {
	w               *world
	name            string
	id              api.QueueID
	unit            api.QueueID  // its placement unit: the queue itself, or the topic of a subscription
	subject         meta.Subject // the name under which the metadata records that unit's location
	shard           api.ShardID  // its initial shard
	set             api.SetID    // the set of its initial shard
	secondSet       api.SetID    // the initial set of the second shard of a queue that is sharded by key; 0 for any other queue
	attrs           api.ShardAttributes
	version         uint64
	deadLetterQueue *queue // or the target of its jobs, if movedByJobs is set
	delays          bool   // half of its messages are delayed
	ordered         bool   // it always delivers one message at a time
	hasProducers    bool
	fed             bool              // a subscription delivers to it
	topicWindow     time.Duration     // the deduplication window of that topic; 0 if it has none
	backlog         bool              // see backlogs.go
	noConsumers     bool              // no client receives its messages before the final drain
	job             uint64            // id of the newest job
	movedByJobs     bool              // jobs move its messages to deadLetterQueue; it has no dead letters
	envelopes       bool              // see hasEnvelopes
	push            *pushSubscription // set if this is the shard of a push subscription
	open            bool
	leftWaitPolicy  bool // its site policy has been something weaker than wait
	idle            bool // for a push subscription: nothing is left to deliver

	dedupIDs    []api.MessageKeys          // the keys of recent messages with a deduplication id, for producers that use an id again
	handles     []api.Handle               // recently issued, for clients that use stale handles
	receipts    map[api.Handle]api.Receipt // of the deliveries by SQS's rules
	sendTimes   map[api.MsgID]int64        // of the messages that were received from it, in Unix milliseconds
	clockOffset time.Duration              // how far its cluster time was last seen ahead of true time
	drained     bool

	prepared     []api.MsgID // prepared messages that the final drain still has to commit
	decidedAtEnd []api.MsgID // prepared messages for which the final drain has sent a commit
	decided      bool        // the final drain has dealt with all prepared messages

	lastDelivery api.Receipt // see chooseByPosition
}

// defaultAttributes returns the attributes with which every queue starts.
func defaultAttributes() api.ShardAttributes {
	return api.ShardAttributes{
		MaxMsgHeapNum: 1_000_000, VisibilityTimeout: time.Second, MsgRetention: time.Hour, MaxInFlight: api.DefaultMaxInFlight,
	}
}

// makeQueues chooses the queues of the seed: always a plain queue, and each other kind in some of the seeds. The names appear in the
// history: "sold" is transactional, "worn" dead-letters by receive count, "aged" dead-letters by age, and "short" has a short
// retention.
func (w *world) makeQueues() {
	s := newStream(w.cfg.Seed, "queues")
	add := func(name string) *queue {
		return w.addQueue(name, api.SetID(1+s.IntN(w.knobs.sets)))
	}
	deadFor := func(q *queue) {
		q.deadLetterQueue = add(q.name + " dead")
		q.deadLetterQueue.hasProducers = false
		q.attrs.DeadLetter.Queue = q.deadLetterQueue.id
	}
	q := add("plain")
	if s.chance(30) {
		q.attrs.MaxInFlight = 3
	}
	if s.chance(30) {
		q.attrs.MaxMsgHeapNum = 20
	}
	if s.chance(50) {
		add("delayed").delays = true
	}
	if s.chance(50) {
		q := add("rewound")
		q.attrs.Rewind = pick(s, []time.Duration{2 * time.Second, time.Hour})
		if w.knobs.deletesMost {
			q.attrs.Rewind = time.Second
		}
		q.delays = s.chance(75)
	}
	if s.chance(50) {
		q := add("sold")
		q.attrs.Transaction = api.TransactionPolicy{
			On: true, FirstQueryInterval: s.between(50*time.Millisecond, time.Second).Truncate(time.Millisecond), MaxQueryCount: 1 + s.IntN(4),
		}
		if s.chance(30) {
			q.attrs.Rewind = time.Hour
		}
	}
	if s.chance(50) {
		q := add("worn")
		deadFor(q)
		q.attrs.DeadLetter.Policy, q.attrs.DeadLetter.MaxReceiveCount = api.PolicyReceives, 1+s.IntN(3)
	}
	if s.chance(30) {
		q := add("aged")
		deadFor(q)
		q.attrs.DeadLetter.Policy, q.attrs.DeadLetter.MaxTimeToLive = api.PolicyAge, s.between(time.Second, 3*time.Second)
	}
	if s.chance(30) {
		q := add("short")
		q.attrs.MsgRetention = s.between(2*time.Second, 5*time.Second)
	}
	if s.chance(50) {
		w.makeTopics(s, func(name string) *queue {
			q := add(name)
			q.hasProducers, q.fed = false, true
			return q
		})
	}
	w.makeFanOut()
	w.makePushes(add)
	w.shareDeadLetters()
	w.makeMoves(add)
	if w.knobs.relocates && s.chance(50) {
		q := add("ordered")
		q.ordered, q.attrs.MaxInFlight = true, 1
	}
	w.chooseGroupPolicies()
	w.makeBacklogs()
	for _, q := range w.queues {
		if q.push == nil {
			w.metadata.patchRecord(q)
		}
	}
}

// addQueue creates a plain queue whose shard starts on the given set.
func (w *world) addQueue(name string, set api.SetID) *queue {
	q := w.metadata.createQueue(name)
	q.set = set
	w.metadata.patchRecord(q)
	w.queues = append(w.queues, q)
	return q
}

func (w *world) queueByID(id api.QueueID) *queue {
	for _, q := range w.queues {
		if q.id == id {
			return q
		}
	}
	return nil
}

// settings returns the queue's attributes in the form that the checker needs.
func (q *queue) settings() *check.Settings {
	s := &check.Settings{Retention: q.attrs.MsgRetention, Rewind: q.attrs.Rewind, Fed: q.fed, Ordered: q.ordered}
	s.FIFO, s.MaxInFlightPerGroup = q.attrs.Groups.FIFO, q.attrs.Groups.MaxInFlight
	s.DedupWindow, s.DedupPerGroup = q.attrs.Dedup.Window, q.attrs.Dedup.PerGroup
	if q.topicWindow > 0 {
		s.DedupWindow = q.topicWindow
	}
	s.RetryDelay, s.MaxRetryDelay = q.attrs.Backoff.Delay, q.attrs.Backoff.MaxDelay
	if q.push != nil {
		s.Schedule = q.push.schedule()
	}
	if q.deadLetterQueue == nil {
		return s
	}
	s.DeadLetter, s.Moves = q.deadLetterQueue.name, q.movedByJobs
	s.PassesOnInOrder = s.FIFO && q.w.pair == nil
	s.GivesUpInOrder = s.PassesOnInOrder
	if q.attrs.DeadLetter.Policy != api.PolicyReceives {
		s.MaxAge = q.attrs.DeadLetter.MaxTimeToLive
	}
	if q.attrs.DeadLetter.Policy != api.PolicyAge {
		s.MaxReceives = q.attrs.DeadLetter.MaxReceiveCount
	}
	return s
}
