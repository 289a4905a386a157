package meta

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/support/property"
)

// model is the simplest possible reference implementation of the metadata: lists with linear search.
type model struct {
	queues   []*modelQueue
	topics   []*modelTopic
	created  int         // queues, topics and subscriptions, which share one id counter
	dropping []api.Shard // Epoch holds the version of the task
	limit    int
	newest   bool // level 3 or a later level is active
	level    api.ClusterLevel
	by       string // the user of account 1 who issues all commands; empty if there is no actor

	accounts       bool // the second account exists, so topics can be shared
	createdByOther int  // like created, for that account
}

// newID allocates an id. The second account has its own range once it exists.
func (m *model) newID(owner string) api.QueueID {
	if owner == "12" && m.accounts {
		m.createdByOther++
		return api.QueueID(xxhash.Sum64String(owner)%lastRange+1)<<countBits + api.QueueID(m.createdByOther)
	}
	m.created++
	return api.QueueID(m.created)
}

// creator returns the user to record as the creator of a new resource, if creators are recorded.
func (m *model) creator(owner string) string {
	if m.newest && m.by != owner && owner == "1" {
		return m.by
	}
	return ""
}

type modelQueue struct {
	id          api.QueueID
	owner, name string
	creator     string
	retention   int64
	rewind      int64
	lock        int64
	inFlight    int64
	dlq         *modelQueue
	policy      int
	count, age  int64
	created     int64
	version     uint64
	sets        []api.SetID
	reported    []uint64 // version each shard's set is known to have
	want        uint64   // version each shard's set must have
	transaction bool
	awaited     api.AwaitedDeadLetter
}

func (m *model) find(owner, name string) *modelQueue {
	for _, q := range m.queues {
		if q.owner == owner && strings.EqualFold(q.name, name) {
			return q
		}
	}
	return nil
}

func (m *model) sources(dlq *modelQueue) (list []*modelQueue) {
	for _, q := range m.queues {
		if q.dlq == dlq {
			list = append(list, q)
		}
	}
	return list
}

// chainHas reports whether q is first or one of the dead-letter queues that follow it.
func (m *model) chainHas(first, q *modelQueue) bool {
	return first != nil && (first == q || m.chainHas(first.dlq, q))
}

// apply validates the settings and merges them into a copy of q.
func (m *model) apply(q modelQueue, self *modelQueue, s *api.QueueSettings) (modelQueue, *api.Error) {
	if s.SQS.UnrestrictedDeadLetter && !m.newest {
		return q, api.ErrUpgradePending
	}
	if d := s.DeadLetter; s.SQS.AwaitDeadLetter {
		switch {
		case m.level < api.ClusterLevel(featureAwaitedDeadLetter):
			return q, api.ErrUpgradePending
		case strings.EqualFold(d.Queue, q.name):
			return q, api.ErrDeadLetterNest
		}
		bound, err := m.apply(q, self, &api.QueueSettings{DeadLetter: d, SQS: api.SQSSettings{UnrestrictedDeadLetter: true}})
		if err == nil {
			q = bound
		} else {
			q.dlq, q.policy, q.count, q.age = nil, 0, 0, 0
			q.awaited = api.AwaitedDeadLetter{Queue: d.Queue, MaxReceiveCount: int(d.MaxReceiveCount)}
		}
	} else if d != nil {
		target := m.find(q.owner, d.Queue)
		switch {
		case target == nil:
			return q, api.ErrDeadLetterNotExist
		case target == q.dlq && m.newest:
		case s.SQS.UnrestrictedDeadLetter && m.chainHas(target, self):
			return q, api.ErrDeadLetterNest
		case !s.SQS.UnrestrictedDeadLetter && (target == self || target.dlq != nil || self != nil && m.isDead(self)):
			return q, api.ErrDeadLetterNest
		case target.transaction:
			return q, api.ErrDeadLetterParams
		}
		bound := m.sources(target)
		if !slices.Contains(bound, self) && len(bound) >= 6 && !s.SQS.UnrestrictedDeadLetter {
			return q, api.ErrDeadLetterBinds
		}
		q.dlq, q.policy, q.count, q.age = target, d.Policy, 0, 0
		q.awaited = api.AwaitedDeadLetter{}
		if d.Policy == api.PolicyAge {
			q.age = d.MaxTimeToLive
		} else {
			q.count = d.MaxReceiveCount
		}
	}
	if s.MsgRetentionSeconds != nil {
		q.retention = *s.MsgRetentionSeconds
	}
	if s.RewindSeconds != nil {
		q.rewind = *s.RewindSeconds
	}
	if s.VisibilityTimeout != nil {
		q.lock = *s.VisibilityTimeout
	}
	if s.MaxInFlight != nil {
		q.inFlight = *s.MaxInFlight
	}
	if s.Transaction != nil {
		q.transaction = *s.Transaction
	}
	switch {
	case q.rewind > q.retention:
		return q, api.ErrRewindRetention
	case q.dlq != nil && q.policy == api.PolicyAge && q.age >= q.retention:
		return q, api.ErrDeadLetterParams
	case q.transaction && self != nil && m.isDead(self):
		return q, api.ErrNotAllowed
	}
	return q, nil
}

func (m *model) load(set api.SetID) (n int) {
	for _, q := range m.queues {
		for _, s := range q.sets {
			if s == set {
				n++
			}
		}
	}
	for _, topic := range m.topics {
		if topic.set == set {
			n += 1 + len(topic.subs)
		}
	}
	for _, s := range m.dropping {
		if s.Set == set {
			n++
		}
	}
	return n
}

func (m *model) create(c *CreateQueue, now int64) *api.Error {
	count := 0
	for _, q := range m.queues {
		if q.owner == c.Owner {
			count++
		}
	}
	switch {
	case m.find(c.Owner, c.Name) != nil:
		return api.ErrQueueExists
	case count >= m.limit:
		return api.ErrQueueLimit
	}
	q, err := m.apply(modelQueue{owner: c.Owner, name: c.Name, creator: m.creator(c.Owner), retention: 345600, lock: 30, inFlight: api.DefaultMaxInFlight, created: now, version: 1, want: 1}, nil, &c.Settings)
	if err != nil {
		return err
	}
	q.id = m.newID(c.Owner)
	m.queues = append(m.queues, &q)
	for range c.Shards {
		q.sets, q.reported = append(q.sets, m.emptiest()), append(q.reported, 0)
	}
	for _, source := range m.queues {
		if source.owner == q.owner && strings.EqualFold(source.awaited.Queue, q.name) {
			policy := &api.DeadLetterSettings{Queue: q.name, Policy: api.PolicyReceives, MaxReceiveCount: int64(source.awaited.MaxReceiveCount)}
			m.set(source.owner, source.name, &api.QueueSettings{DeadLetter: policy, SQS: api.SQSSettings{UnrestrictedDeadLetter: true}})
		}
	}
	return nil
}

func (m *model) emptiest() api.SetID {
	best := api.SetID(1)
	for set := api.SetID(2); set <= 3; set++ {
		if m.load(set) < m.load(best) {
			best = set
		}
	}
	return best
}

func (m *model) set(owner, name string, s *api.QueueSettings) *api.Error {
	q := m.find(owner, name)
	if q == nil {
		return api.ErrQueueNotExist
	}
	changed, err := m.apply(*q, q, s)
	if err != nil {
		return err
	}
	m.replace(q, changed)
	return nil
}

func (m *model) replace(q *modelQueue, changed modelQueue) {
	same := q.retention == changed.retention && q.rewind == changed.rewind && q.lock == changed.lock && q.inFlight == changed.inFlight && q.transaction == changed.transaction &&
		q.dlq == changed.dlq && q.policy == changed.policy && q.count == changed.count && q.age == changed.age
	if !same || q.awaited != changed.awaited {
		changed.version++
	}
	if !same {
		changed.want = changed.version
	}
	*q = changed
}

func (m *model) unbind(owner, name string) *api.Error {
	q := m.find(owner, name)
	switch {
	case q == nil:
		return api.ErrQueueNotExist
	case q.dlq == nil && q.awaited.Queue == "":
		return api.ErrDeadLetterNotExist
	}
	changed := *q
	changed.dlq, changed.policy, changed.count, changed.age = nil, 0, 0, 0
	changed.awaited = api.AwaitedDeadLetter{}
	m.replace(q, changed)
	return nil
}

// forceDelete first unbinds the queues and subscriptions whose dead letters go to the queue.
func (m *model) forceDelete(owner, name string, now int64) *api.Error {
	if !m.newest {
		return api.ErrUpgradePending
	}
	if q := m.find(owner, name); q != nil {
		for _, topic := range m.topics {
			for _, sub := range topic.subs {
				if sub.dlq == q {
					sub.dlq, sub.version, sub.want, sub.modified = nil, sub.version+1, sub.version+1, now
				}
			}
		}
		for _, source := range m.sources(q) {
			policy, count := source.policy, source.count
			m.unbind(source.owner, source.name)
			if policy == api.PolicyReceives && m.level >= api.ClusterLevel(featureAwaitedDeadLetter) {
				source.awaited = api.AwaitedDeadLetter{Queue: q.name, MaxReceiveCount: int(count)}
			}
		}
	}
	return m.delete(owner, name)
}

func (m *model) delete(owner, name string) *api.Error {
	q := m.find(owner, name)
	switch {
	case q == nil:
		return api.ErrQueueNotExist
	case m.isDead(q):
		return api.ErrDeadLetterInUse
	}
	m.queues = slices.DeleteFunc(m.queues, func(o *modelQueue) bool { return o == q })
	for i, set := range q.sets {
		m.dropping = append(m.dropping, api.Shard{ID: q.id.Shard(uint8(i)), Set: set, Epoch: q.version + 1})
	}
	return nil
}

func (m *model) done(shard api.ShardID, version uint64) {
	m.dropping = slices.DeleteFunc(m.dropping, func(s api.Shard) bool { return s.ID == shard && version >= s.Epoch })
	for _, q := range m.queues {
		if i := int(shard.Ordinal()); q.id == shard.Queue() && i < len(q.reported) {
			q.reported[i] = max(q.reported[i], version)
		}
	}
	for _, topic := range m.topics {
		for _, sub := range topic.subs {
			if sub.id.Shard() == shard {
				sub.reported = max(sub.reported, version)
			}
		}
	}
}

// tasks describes the pending tasks as text.
func (m *model) tasks() (list []string) {
	for _, s := range m.dropping {
		list = append(list, fmt.Sprintf("drop %d of set %d, version %d", s.ID, s.Set, s.Epoch))
	}
	for _, q := range m.queues {
		for i, reported := range q.reported {
			kind := "set"
			if reported == 0 {
				kind = "open"
			}
			if reported < q.want {
				list = append(list, fmt.Sprintf("%s %d of set %d, version %d", kind, q.id.Shard(uint8(i)), q.sets[i], q.want))
			}
		}
	}
	for _, topic := range m.topics {
		for _, sub := range topic.subs {
			kind := "set"
			if sub.reported == 0 {
				kind = "open"
			}
			if sub.reported < sub.want {
				list = append(list, fmt.Sprintf("%s %d of set %d, version %d, retention %d, %v", kind, sub.id.Shard(), topic.set, sub.want, sub.keeps(topic), sub.filter()))
			}
		}
	}
	slices.Sort(list)
	return list
}

// describe returns the visible state of the owner's queues as text, in listing order.
func (m *model) describe(owner string) (list []string) {
	queues := slices.Clone(m.queues)
	slices.SortFunc(queues, func(a, b *modelQueue) int {
		if a.created != b.created {
			return int(a.created - b.created)
		}
		return strings.Compare(strings.ToLower(a.name), strings.ToLower(b.name))
	})
	for _, q := range queues {
		if q.owner != owner {
			continue
		}
		dlq := api.QueueID(0)
		if q.dlq != nil {
			dlq = q.dlq.id
		}
		list = append(list, fmt.Sprint(q.name, q.creator, q.id, q.version, q.retention, q.rewind, q.lock, q.inFlight, dlq, q.policy, q.count, q.age, len(m.sources(q)), q.sets, q.transaction, q.awaited))
	}
	return list
}

func describeTable(t *Table, owner string) (list []string) {
	for _, q := range t.Queues(owner) {
		a := &q.Attributes
		var sets []api.SetID
		for _, s := range q.Shards {
			sets = append(sets, s.Set)
		}
		d := &a.DeadLetter
		list = append(list, fmt.Sprint(q.Name, q.Creator, q.ID, q.Version, int64(a.MsgRetention/time.Second), int64(a.Rewind/time.Second),
			int64(a.VisibilityTimeout/time.Second), a.MaxInFlight, d.Queue, d.Policy, d.MaxReceiveCount, int64(d.MaxTimeToLive/time.Second),
			len(t.Sources(q.ID)), sets, a.Transaction.On, a.SQS.Awaited))
	}
	return list
}

func describeTasks(t *Table) (list []string) {
	for _, task := range t.Tasks() {
		line := fmt.Sprintf("%v %d of set %d, version %d", task.Kind, task.Shard, task.Set, task.Version)
		if s := specOf(t, task).Subscriber; s != nil {
			line += fmt.Sprintf(", retention %d, %v", int64(specOf(t, task).Attributes.MsgRetention/time.Second), []any{s.Tags, s.Keys, s.Forward, s.Policy.Text})
		}
		list = append(list, line)
	}
	slices.Sort(list)
	return list
}

func drawSettings(t *rapid.T, names *rapid.Generator[string]) (s api.QueueSettings) {
	maybe := func(label string, values ...int64) *int64 {
		if !rapid.Bool().Draw(t, label+"?") {
			return nil
		}
		return new(rapid.SampledFrom(values).Draw(t, label))
	}
	s.MsgRetentionSeconds = maybe("retention", 60, 400, 1000)
	s.RewindSeconds = maybe("rewind", 0, 60, 500)
	s.VisibilityTimeout = maybe("lock", 30, 31)
	s.MaxInFlight = maybe("in flight", 1, 10_000_000)
	if rapid.IntRange(0, 3).Draw(t, "transaction?") == 0 {
		s.Transaction = new(rapid.Bool().Draw(t, "transaction"))
	}
	if rapid.Bool().Draw(t, "dead letter?") {
		s.DeadLetter = &api.DeadLetterSettings{
			Queue:           names.Draw(t, "dead letter"),
			Policy:          rapid.IntRange(0, 1).Draw(t, "policy"),
			MaxReceiveCount: rapid.Int64Range(1, 2).Draw(t, "count"),
			MaxTimeToLive:   rapid.SampledFrom([]int64{300, 400}).Draw(t, "age"),
		}
		s.SQS.UnrestrictedDeadLetter = rapid.Bool().Draw(t, "unrestricted")
		s.SQS.AwaitDeadLetter = s.DeadLetter.Policy == api.PolicyReceives && api.ValidQueueName(s.DeadLetter.Queue) && rapid.IntRange(0, 3).Draw(t, "await") == 3
	}
	return s
}

// TestStateAgainstModel applies random commands. The state must give the same results and listings as the model. A second replica
// must stay equal, even after a restart from a snapshot, and published tables must not change.
func TestStateAgainstModel(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		boot := threeNodes()
		boot.MaxQueues, boot.MaxTopics, boot.MaxSubscriptions = 9, maxModelTopics, maxModelSubscriptions
		state, replica, m := New(), New(), &model{limit: 9}
		state.Apply(boot, start)
		replica.Apply(boot, start)
		names := rapid.SampledFrom([]string{"a", "A", "b", "c", "d", "e", "f", "g", "h", "i", "j"})
		owners := rapid.SampledFrom([]string{"1", "1", "1", "1", "12"})
		now := start
		published := state.Table()
		snapshot := published.Encode()

		step := func(t *rapid.T, c Command, want *api.Error) {
			version := state.Version()
			if m.newest && m.by != "" {
				c = &WithActor{api.Actor{Account: "1", User: m.by}, c}
			}
			got, other := state.Apply(c, now), replica.Apply(c, now)
			if want == errUnsupported { // the model does not repeat the explanations
				require.True(t, got.Err != nil && got.Err.Is(want), "%v", got.Err)
			} else {
				require.Equal(t, want, got.Err)
			}
			require.Equal(t, got, other)
			require.Equal(t, now, state.Time())
			require.False(t, got.Err != nil && state.Version() != version, "a refusal changes nothing")
		}
		actions := map[string]func(*rapid.T){
			"create": func(t *rapid.T) {
				c := &CreateQueue{owners.Draw(t, "owner"), names.Draw(t, "name"), drawSettings(t, names), rapid.IntRange(1, 3).Draw(t, "shards")}
				step(t, c, m.create(c, now))
			},
			"set": func(t *rapid.T) {
				c := &SetQueue{owners.Draw(t, "owner"), names.Draw(t, "name"), drawSettings(t, names)}
				step(t, c, m.set(c.Owner, c.Name, &c.Settings))
			},
			"unbind": func(t *rapid.T) {
				c := &UnbindDeadLetter{owners.Draw(t, "owner"), names.Draw(t, "name")}
				step(t, c, m.unbind(c.Owner, c.Name))
			},
			"delete": func(t *rapid.T) {
				c := &DeleteQueue{Owner: owners.Draw(t, "owner"), Name: names.Draw(t, "name")}
				step(t, c, m.delete(c.Owner, c.Name))
			},
			"force delete": func(t *rapid.T) {
				c := &DeleteQueue{Owner: owners.Draw(t, "owner"), Name: names.Draw(t, "name"), Force: true}
				step(t, c, m.forceDelete(c.Owner, c.Name, now))
			},
			"done": func(t *rapid.T) {
				tasks := state.Table().Tasks()
				if len(tasks) == 0 {
					return
				}
				task := rapid.SampledFrom(tasks).Draw(t, "task")
				version := task.Version
				if task.Kind != DropShard && rapid.Bool().Draw(t, "old") {
					version = rapid.Uint64Range(1, version).Draw(t, "version")
				}
				m.done(task.Shard, version)
				step(t, &CompleteTask{task.Shard, version}, nil)
			},
			"finish the upgrade": func(t *rapid.T) {
				m.level = max(m.level, rapid.SampledFrom([]api.ClusterLevel{api.Level3, api.NewestLevel}).Draw(t, "level"))
				step(t, &RaiseLevel{m.level}, nil)
				m.newest = true
			},
			"somebody else comes": func(t *rapid.T) { m.by = rapid.SampledFrom([]string{"", "1", "7"}).Draw(t, "by") },
			"time passes":         func(t *rapid.T) { now += rapid.Int64Range(0, 1000).Draw(t, "ms") },
			"publish":             func(*rapid.T) { published = state.Table(); snapshot = published.Encode() },
			"replica restarts": func(t *rapid.T) {
				s, err := DecodeState(replica.Encode())
				require.NoError(t, err)
				replica = s
			},
			"": func(t *rapid.T) {
				require.Equal(t, state.Digest(), replica.Digest())
				require.Equal(t, snapshot, published.Encode())
				table := state.Table()
				require.Equal(t, m.describe("1"), describeTable(table, "1"))
				require.Equal(t, m.describe("12"), describeTable(table, "12"))
				require.Equal(t, m.tasks(), describeTasks(table))
				require.Equal(t, m.describeTopics("1"), describeTopics(table, "1"))
				require.Equal(t, m.describeTopics("12"), describeTopics(table, "12"))
				for _, q := range m.queues {
					require.Equal(t, q.id, table.Queue(q.owner, strings.ToUpper(q.name)).ID)
					require.Equal(t, q.name, table.QueueByID(q.id).Name)
				}
			},
		}
		topicActions(actions, m, step, owners, names, &now)
		awaitedActions(actions, m, step, names, &now)
		subscriberActions(actions, m, step, names, &now)
		t.Repeat(actions)
	})
}
