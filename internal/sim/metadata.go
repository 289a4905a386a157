package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/site/failover"
)

// metadata simulates set 0. It runs the real meta.State, but as a single copy that no fault touches, because the data sets already
// test replication. Faults decide which nodes can reach it, and nodes learn of its changes with a delay.
type metadata struct {
	w        *world
	site     *site
	rng      stream
	state    *meta.State
	number   uint64                 // of the last applied entry
	recent   []*meta.Table          // the latest tables, oldest first
	inFlight map[api.ShardID]bool   // shards for which a task is being sent to the set
	onDone   map[api.ShardID]func() // called when the shard's set has completed all tasks for the shard
}

const (
	// owner is the account that owns all queues and topics.
	owner = api.FirstAccount
	// recentTables limits how many versions a node's table can go back at a restart, until the node has replayed its log.
	recentTables = 8
	// controllerClientID is the network address from which the metadata's tasks are sent to the sets.
	controllerClientID = 97
)

func newMetadata(s *site) *metadata {
	w := s.w
	m := &metadata{w: w, site: s, rng: s.stream("metadata"), state: meta.New(), inFlight: map[api.ShardID]bool{}, onDone: map[api.ShardID]func(){}}
	var nodes []api.Node
	for _, n := range s.nodes {
		nodes = append(nodes, api.Node{ID: n.id})
	}
	var key api.AccessKey
	if w.knobs.operations {
		key = accessKey(configuredKey)
	}
	plan := controller.Plan(s.cluster, nodes, key, &api.Limits{})
	sets := s.firstSets()
	for len(plan.Sets) <= len(sets) {
		plan.Sets = append(plan.Sets, api.Set{Replicas: s.nodeIDs()})
	}
	plan.Sets = plan.Sets[:1+len(sets)]
	for i, id := range sets {
		plan.Sets[1+i].ID = id
	}
	m.must(plan)
	m.must(&meta.RaiseLevel{Level: s.w.knobs.level})
	return m
}

// table returns the newest metadata table.
func (m *metadata) table() *meta.Table { return m.state.Table() }

func (m *metadata) now() int64 { return epoch + m.w.now.Milliseconds() }

// do applies a command to the metadata.
func (m *metadata) do(command meta.Command) meta.Result {
	m.number++
	result := m.state.ApplyBatch(&meta.Batch{Level: m.state.Level(), Proposer: 1, Number: m.number, Time: m.now(), Commands: []meta.Command{command}})[0]
	if m.site.relocator != nil && !slices.Contains(m.recent, m.table()) {
		m.publish()
	}
	if p := m.w.pair; p != nil && p.operations == nil && m == m.w.metadata {
		p.scheduleAdoption()
	}
	return result
}

// must is do for a command that cannot be rejected. It panics otherwise.
func (m *metadata) must(command meta.Command) meta.Result {
	result := m.do(command)
	if result.Err != nil {
		panic(fmt.Sprintf("BUG: %+v is refused: %v", command, result.Err))
	}
	return result
}

// publish makes each node learn of a change, after a separate random delay.
func (m *metadata) publish() {
	m.recent = append(m.recent[max(0, len(m.recent)+1-recentTables):], m.table())
	for _, n := range m.site.nodes {
		if !n.refreshPending {
			n.refreshPending = true
			m.w.after(m.rng.skewedLow(0, m.w.knobs.metadataLag), n.refreshTable)
		}
	}
}

// refreshTable gives the node the newest table, as soon as the node reaches set 0.
func (n *node) refreshTable() {
	m := n.site.metadata
	n.refreshPending = !m.reachableFrom(n)
	if n.refreshPending {
		n.w.after(controllerPoll, n.refreshTable)
		return
	}
	n.table = m.table()
	n.exec(n.applyTable)
}

// revertTable may set a starting node back to an older table, and schedules a refresh.
func (n *node) revertTable() {
	m := n.site.metadata
	if len(m.recent) == 0 {
		return
	}
	if old := pick(m.rng, m.recent); old.Version() < n.table.Version() {
		n.table = old
	}
	if !n.refreshPending {
		n.refreshPending = true
		n.w.after(m.rng.skewedLow(0, time.Second), n.refreshTable)
	}
}

// knownTable returns the node's own, possibly stale, metadata table. In runs without relocations and sites staleness does not
// matter, and it returns the newest table.
func (n *node) knownTable() *meta.Table {
	if n.table == nil {
		return n.site.metadata.table()
	}
	return n.table
}

// applyTable starts and stops the node's work that depends on the metadata: switches, pushers and relocation runners.
func (n *node) applyTable() {
	if sites := n.knownTable().Sites(); sites.Revision > n.fence.Sites().Revision || failover.HasUrgentWork(sites) {
		n.fence.Observe(sites)
		n.driveSite()
	}
	for _, p := range n.replicas {
		p.updatePushers()
	}
	n.updateRelocationRunners()
}

// reachableFrom reports whether the node can reach set 0, which is the case if it is connected to a majority of its site's nodes.
func (m *metadata) reachableFrom(n *node) bool {
	reachable := 0
	for _, o := range m.site.nodes {
		if o.up && !o.paused && m.w.net.silence(n.id, o.id) == 0 {
			reachable++
		}
	}
	return n.up && !n.paused && n.member && 2*reachable > len(m.site.nodes)
}

// newName returns a name for the metadata record of a queue, topic or subscription. The names in the history cannot be used, because
// they contain spaces.
func (m *metadata) newName() string { return sprint("n", m.number) }

// createQueue creates the metadata record of a queue, which patchRecord completes.
func (m *metadata) createQueue(name string) *queue {
	q := m.must(&meta.CreateQueue{Owner: owner, Name: m.newName(), Shards: 1}).Queue
	m.must(&meta.CompleteTask{Shard: q.Shards[0].ID, Version: q.Version}) // a client opens the shard instead of a task
	return &queue{
		w: m.w, name: name, id: q.ID, unit: q.ID, shard: q.ID.Shard(0), subject: meta.Subject{Owner: owner, Name: q.Name}, attrs: defaultAttributes(), hasProducers: true, version: q.Version,
	}
}

// patchRecord writes directly into the newest record of a queue what no command can express: its initial set, and durations of less
// than a second.
func (m *metadata) patchRecord(q *queue) {
	record := m.table().QueueByID(q.id)
	q.attrs.SpareFloor = record.Attributes.SpareFloor
	record.Attributes.ShardAttributes = q.attrs
	if !q.open {
		record.Shards[0].Set = q.set
	}
}

// addSecondShard writes a second shard into the record of a queue that is not open yet, as if it had been created with two.
func (m *metadata) addSecondShard(q *queue) {
	record := m.table().QueueByID(q.id)
	second := record.Shards[0]
	second.ID, second.Set = q.id.Shard(1), q.secondSet
	record.Shards = append(record.Shards, second)
	m.w.stats.hit("queues sharded by key")
}

// change gives the queue's record a new version, with the attributes in q.attrs.
func (m *metadata) change(q *queue) {
	other := int64(api.DefaultQueueAttributes().VisibilityTimeout / time.Second) // differs from every value that a run uses
	settings := api.QueueSettings{VisibilityTimeout: &other}
	if window := q.attrs.Dedup.Window; window > 0 && window < time.Second { // a restored record has whole seconds
		settings.DedupWindowSeconds = new(int64(1))
	}
	q.version = m.must(&meta.SetQueue{Owner: owner, Name: q.subject.Name, Settings: settings}).Queue.Version
	m.patchRecord(q)
}

// createTopic creates the metadata record of a topic on a set.
func (m *metadata) createTopic(name string, set api.SetID) *topic {
	t := m.must(&meta.CreateTopic{Owner: owner, Name: m.newName()}).Topic
	t.Set = set
	return &topic{w: m.w, id: t.ID, asQueue: &queue{
		w: m.w, name: name, set: set, unit: api.QueueID(t.ID), shard: t.ID.Shard(), subject: meta.Subject{Owner: owner, Name: t.Name, Topic: true},
	}}
}

// subscribe creates the metadata record of a subscription. Only its existence, its version and its SNS identity matter.
func (m *metadata) subscribe(t *topic) api.SubscriptionID {
	settings := api.SubscriptionSettings{Protocol: new(api.ProtocolHTTP), Endpoint: new("http://nowhere")}
	// A lagging site can open a transient subscription from this record after the workload has forgotten its filter.
	settings.Tags = &[]string{"never published"}
	settings.SNS.Identity = &api.SNSIdentity{UUID: m.newName(), BaseURL: "http://first"}
	id := m.must(&meta.Subscribe{Owner: owner, Topic: t.asQueue.subject.Name, Name: m.newName(), Settings: settings}).Subscription.ID
	m.w.topicOf[id.Shard()] = t
	return id
}

// resubscribe gives a subscription a new version. It also moves its SNS links, as the removal of a node does.
// The other site must adopt that change.
func (m *metadata) resubscribe(t *topic, id api.SubscriptionID) {
	sub := m.table().SubscriptionByShard(id.Shard())
	settings, identity := api.SubscriptionSettings{Tags: &[]string{m.newName()}}, sub.SNS.SNSIdentity
	if identity.UUID != "" {
		identity.BaseURL = "http://" + m.newName()
		settings.SNS.Identity = &identity
		m.w.stats.hit("SNS links moved")
	}
	changed := m.must(&meta.SetSubscription{Owner: owner, Topic: t.asQueue.subject.Name, Name: sub.Name, Settings: settings}).Subscription
	if changed.SNS.SNSIdentity != identity {
		m.w.violation("SNS links", "subscription %d has the identity %+v, and should have %+v", id, changed.SNS.SNSIdentity, identity)
	}
}

func (m *metadata) unsubscribe(t *topic, id api.SubscriptionID) {
	m.must(&meta.Unsubscribe{Owner: owner, Topic: t.asQueue.subject.Name, Name: m.table().SubscriptionByShard(id.Shard()).Name})
}

// unfinished describes the relocations, tasks and two-site work that are not complete. It returns "" if there are none.
func (w *world) unfinished() (pending string) {
	for _, s := range w.sites {
		if !s.lost {
			pending += s.metadata.unfinished()
		}
	}
	return pending + w.differences() + w.pair.pendingWork()
}

func (m *metadata) unfinished() (s string) {
	for _, r := range m.table().Relocations() {
		s += fmt.Sprintf("%s is %s; ", m.w.describe(r), r.Stage)
	}
	for _, t := range m.table().Tasks() {
		s += fmt.Sprintf("set %d has yet to %s shard %d; ", t.Set, t.Kind, t.Shard)
	}
	return s
}
