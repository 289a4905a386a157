package controller

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/liveness"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/raft/set"
)

// model simulates a cluster for the planner, with the real metadata. Each set stores up to 100 of the messages offered to its shards
// per second, and reports its load every five seconds. An offered rate is therefore also a percentage of one set's capacity.
type model struct {
	t *testing.T
	QueueBalancer
	state  *meta.State
	second int
	offers map[string]int64 // messages per second, by queue or topic name
	work   map[api.SetID]map[api.ShardID]api.Work

	// feeds has, by queue and topic, the percentage of the queue's offer that the topic sends; see model.subscribe.
	feeds map[[2]string]int64
	// converted is how many messages of each topic a raw subscription must convert in a second.
	converted int64

	takes   int                           // duration of a relocation in seconds
	outcome api.RelocationStage           // the stage in which relocations end
	silent  api.SetID                     // a set that has no leader
	tweak   func(api.SetID, *api.SetLoad) // modifies the load reports; may be nil
	done    []string                      // the steps that were taken
	doneAt  []int                         // the second in which each step was taken
}

func newModel(t *testing.T, nodes int) *model {
	m := &model{t: t, state: meta.New(), offers: map[string]int64{}, takes: 1, outcome: api.Finished}
	m.QueueBalancer = QueueBalancer{ClusterView: newClusterView(nodes, nodes), ByLoad: true, MergeAfter: 10 * time.Minute}
	boot := plan()
	boot.Nodes, boot.Sets = nil, m.Sets
	for _, p := range m.Nodes {
		boot.Nodes = append(boot.Nodes, api.Node{ID: p.Node, Peer: fmt.Sprint(p.Node)})
	}
	m.apply(boot)
	m.apply(&meta.RaiseLevel{Level: api.NewestLevel})
	return m
}

func (m *model) apply(c meta.Command) {
	require.Nil(m.t, m.state.Apply(c, m.Now).Err, "%#v", c)
	for _, task := range m.state.Freeze().Tasks() {
		m.state.Apply(&meta.CompleteTask{Shard: task.Shard, Version: task.Version}, m.Now)
	}
	m.Table = m.state.Freeze()
}

// nameOf returns the subject for a name. A name that starts with "t" denotes a topic.
func nameOf(name string) meta.Subject {
	return meta.Subject{Owner: owner, Name: name, Topic: name[0] == 't'}
}

func (m *model) layout(name string) *api.Queue {
	q, err := m.Table.Layout(nameOf(name))
	require.Nil(m.t, err)
	return q
}

// create adds a queue or topic to a set, as if it had been there for a long time.
func (m *model) create(name string, on api.SetID, offer int64, settings api.QueueSettings) {
	if nameOf(name).Topic {
		m.apply(&meta.CreateTopic{Owner: owner, Name: name})
	} else {
		m.apply(&meta.CreateQueue{Owner: owner, Name: name, Settings: settings, Shards: 1})
	}
	m.offers[name] = offer
	if m.layout(name).Shards[0].Set != on {
		m.byHand(name, api.Copying, on)
		m.end(api.Finished, 0)
		m.Now += time.Hour.Milliseconds()
	}
}

func (m *model) byHand(name string, way api.RelocationMethod, sets ...api.SetID) {
	m.apply(&meta.Relocate{Subject: nameOf(name), Epoch: m.layout(name).Placement.Epoch(), Way: way, Sets: sets})
}

// end ends the relocations that have been running for the given number of seconds.
func (m *model) end(stage api.RelocationStage, seconds int) {
	for _, r := range m.Table.Relocations() {
		if r.Stage == api.Cancelling {
			m.apply(&meta.ReportRelocation{Of: r.QueueID, Epoch: r.Epoch, Stage: api.Aborted})
		} else if m.Now-r.Began >= 1000*int64(seconds) {
			if r.Method == api.Sealing && stage == api.Finished && m.layout(r.Name).SplitsByAssignment() {
				m.apply(&meta.AssignShards{Queue: r.QueueID, From: api.Ordinals(r.From), To: api.Ordinals(r.To), Home: 1})
			}
			m.apply(&meta.ReportRelocation{Of: r.QueueID, Epoch: r.Epoch, Stage: stage})
		}
	}
}

func (m *model) run(seconds int) {
	for range seconds {
		m.second, m.Now = m.second+1, m.Now+1000
		m.carry()
		if m.second%5 == 0 {
			m.report()
		}
		m.end(m.outcome, m.takes)
		for _, step := range m.Steps() {
			m.take(step)
		}
	}
}

// carry simulates the work of one second.
func (m *model) carry() {
	offered, total := map[api.Shard]int64{}, map[api.SetID]int64{}
	for name, offer := range m.offers {
		active := m.layout(name).ActiveShards()
		for _, shard := range active {
			offered[shard] = offer / int64(len(active))
			total[shard.Set] += offered[shard]
		}
	}
	if m.work == nil {
		m.work = map[api.SetID]map[api.ShardID]api.Work{}
	}
	for shard, n := range offered {
		if m.work[shard.Set] == nil {
			m.work[shard.Set] = map[api.ShardID]api.Work{}
		}
		n = n * 100 / max(100, total[shard.Set])
		w := api.Work{Requests: n, Stored: n, Bytes: n << 10}
		if subjectOf(m.Table, shard.ID.Queue()).topic {
			w.Unchanged = max(0, n-m.converted)
		}
		m.work[shard.Set][shard.ID] = m.work[shard.Set][shard.ID].Plus(w)
	}
}

func (m *model) report() {
	var reports []api.Usage
	for _, s := range m.Sets[1:] {
		measured := Measurement{Set: s.ID, Strain: set.Utilization{Span: 5 * time.Second}, Work: m.work[s.ID], MaxRate: 100}
		measured.Forwarded = m.forwarded(m.work[s.ID])
		load := measured.Load(m.Table)
		for i := range load.Shards {
			shard := load.Shards[i].Shard
			found, _ := subjectOf(m.Table, shard.Queue()).FindShard(shard.Ordinal())
			load.Shards[i].Drained = found.Sealed
		}
		if m.tweak != nil {
			m.tweak(s.ID, load)
		}
		if s.ID != m.silent {
			reports = append(reports, api.Usage{Node: s.Replicas[0], Sets: []api.SetUsage{{Set: s.ID, Leads: true, Load: load}}})
		}
	}
	m.Loads, m.work = m.Loads.With(m.Now, m.Table, reports), nil
}

func (m *model) take(step Step) {
	require.NotEmpty(m.t, step.Why)
	if step.Waits != "" {
		return
	}
	verb := step.Verb
	if step.Relocate == nil {
		m.apply(&meta.CancelRelocation{Subject: step.Subject})
	} else {
		m.apply(step.Relocate)
		if step.Relocate.Way == api.Copying {
			verb = "copy"
		}
	}
	m.done, m.doneAt = append(m.done, fmt.Sprint(verb, " ", step.Name, " ", step.From, step.To)), append(m.doneAt, m.second)
}

// waiting returns the steps that the plan shows.
func (m *model) waiting() (list []string) {
	for _, step := range m.Steps() {
		list = append(list, fmt.Sprintf("%s %s: %s", step.Verb, step.Name, step.Waits))
	}
	return list
}

var (
	plain   = api.QueueSettings{}
	ordered = api.QueueSettings{MaxInFlight: new(int64(1))}
)

func TestHotQueueIsSpreadAndMergedWhenQuiet(t *testing.T) {
	m := newModel(t, 5)
	m.create("q", 1, 130, plain)
	m.run(5)
	require.Equal(t, []string{"split q: hot for 5 s of the required 10 s"}, m.waiting())
	require.Equal(t, "set 1 is 100 % busy (limit), 100 % by this one with 100 requests, 100 messages and 100 KiB a second", m.Steps()[0].Why)
	m.run(595)
	require.Equal(t, []string{"split q [1] [1 2]"}, m.done, "65 % each is not hot")

	m.offers["q"] = 260
	m.run(600)
	m.offers["q"] = 20
	m.run(65)
	require.Equal(t, []string{"merge q: quiet for 60 s of the required 600 s"}, m.waiting())
	m.run(1200)
	require.Equal(t, []string{
		"split q [1] [1 2]", "split q [1 2] [1 2 3 4]", "merge q [1 2 3 4] [1]", "retire q [2] []", "retire q [3] []", "retire q [4] []",
	}, m.done)
	require.Equal(t, []int{10, 610, 1805, 1810, 1811, 1812}, m.doneAt)
}

func TestQueueBalancerDecisions(t *testing.T) {
	bound := func(by api.Bottleneck, processors float64) func(api.SetID, *api.SetLoad) {
		return func(_ api.SetID, load *api.SetLoad) { load.Bottleneck, load.Processors = by, processors }
	}
	holds := func(n int64) func(api.SetID, *api.SetLoad) {
		return func(_ api.SetID, load *api.SetLoad) {
			for i := range load.Shards {
				load.Shards[i].Backlog = n
			}
		}
	}
	hotQueue := func(m *model) { m.create("q", 1, 120, plain) }
	spread := func(m *model, offer int64) {
		m.create("q", 1, offer, plain)
		m.byHand("q", api.Sealing, 1, 2)
		m.end(api.Finished, 0)
	}
	link := func(m *model) {
		m.apply(&meta.PutSites{Sites: api.Sites{Other: api.Site{Number: 2}, MetadataOwner: 1, PeerLevel: api.FloorLevel}})
	}
	pin := func(m *model) { m.apply(&meta.Pin{Subject: nameOf("q"), Pinned: true}) }
	for _, c := range []struct {
		what  string
		begin func(*model)
		done  []string
		waits string // a substring of the final plan; empty if that plan has no steps
	}{
		{what: "a warm queue", begin: func(m *model) { m.create("q", 1, 69, plain) }},
		{what: "the least busy set gets a shard", done: []string{"split q [1] [1 3]"},
			begin: func(m *model) { m.create("b", 2, 20, plain); hotQueue(m) }},
		{what: "rather a set that another node leads", done: []string{"split q [1] [1 3]"},
			begin: func(m *model) { m.Sets[2].Replicas = nodeIDs(1, 2, 3); m.create("b", 3, 5, plain); hotQueue(m) }},
		{what: "two hot queues and one free set", done: []string{"split q [1] [1 3]"}, waits: "stay b: no other set can take any of the load: set 1 is 60 % busy",
			begin: func(m *model) { m.create("b", 2, 80, plain); hotQueue(m); m.takes = 60 }},
		{what: "switched off", begin: func(m *model) { hotQueue(m); m.ByLoad = false }},
		{what: "pinned", waits: "stay q: it is pinned", begin: func(m *model) { hotQueue(m); pin(m) }},
		{what: "a full disk", waits: "the disk of node 3 of set 2 is full", begin: func(m *model) { hotQueue(m); m.Nodes[2].Full = true }},
		{what: "a node that does not answer", waits: "node 3 of set 2 does not answer", begin: func(m *model) { hotQueue(m); m.Nodes[2].Up = false }},
		{what: "a slow disk", done: []string{"split q [1] [1 3]"}, begin: func(m *model) {
			hotQueue(m)
			m.tweak = func(s api.SetID, load *api.SetLoad) { load.Sync = map[api.SetID]time.Duration{2: time.Second}[s] }
		}},
		{what: "a set without a leader", done: []string{"split q [1] [1 3]"}, begin: func(m *model) { hotQueue(m); m.silent = 2 }},
		{what: "a busy loop and idle processors", done: []string{"split q [1] [1 2]"}, begin: func(m *model) { hotQueue(m); m.tweak = bound(api.ByLoop, 0.3) }},
		{what: "a busy loop and no idle processor", waits: "the processors of node 2, which leads set 2, are 97 % busy",
			begin: func(m *model) { hotQueue(m); m.tweak = bound(api.ByLoop, 0.97) }},
		{what: "the limit and no idle processor", done: []string{"split q [1] [1 2]"}, begin: func(m *model) { hotQueue(m); m.tweak = bound(api.ByLimit, 0.97) }},
		{what: "a disk that all sets write to", waits: "set 2 writes to the same disk, that of node 1",
			begin: func(m *model) { hotQueue(m); m.tweak = bound(api.ByDisk, 0) }},
		{what: "a lowered maxInFlight", waits: "its maxInFlight of 50 would apply to each shard separately",
			begin: func(m *model) { m.create("q", 1, 120, api.QueueSettings{MaxInFlight: new(int64(50))}) }},
		{what: "near its maxMsgHeapNum", waits: "would be divided among 2 shards", begin: func(m *model) { hotQueue(m); m.tweak = holds(30_000_000) }},
		{what: "an ordered queue alone", waits: "so it cannot be split; no move would lower the highest load", begin: func(m *model) { m.create("q", 1, 120, ordered) }},
		{what: "a topic alone", waits: "a topic cannot be split", begin: func(m *model) { m.create("t", 1, 120, plain) }},
		{what: "the neighbour of a hot ordered queue goes", done: []string{"move b [1] [2]", "retire b [1] []"}, waits: "stay q",
			begin: func(m *model) { m.create("q", 1, 75, ordered); m.create("b", 1, 20, plain) }},
		{what: "of warm queues the one goes that levels best", done: []string{"move b [1] [2]", "retire b [1] []"},
			begin: func(m *model) { m.create("a", 1, 25, plain); m.create("b", 1, 35, plain); m.create("c", 1, 20, plain) }},
		{what: "an ordered queue is copied", done: []string{"copy b [1] [2]"},
			begin: func(m *model) {
				m.create("a", 1, 25, plain)
				m.create("b", 1, 35, ordered)
				m.create("c", 1, 20, plain)
			}},
		{what: "a topic is copied", done: []string{"copy t [1] [2]"},
			begin: func(m *model) { m.create("a", 1, 25, plain); m.create("t", 1, 35, plain); m.create("c", 1, 20, plain) }},
		{what: "no room for a copy", waits: "no move would lower", begin: func(m *model) {
			m.create("a", 1, 40, ordered)
			m.create("b", 1, 40, ordered)
			m.Nodes[0].Stored, m.tweak = map[api.SetID]uint64{1: 5000}, holds(10)
		}},
		{what: "a long copy counts as done", done: []string{"copy b [1] [2]"}, begin: func(m *model) {
			m.create("a", 1, 25, ordered)
			m.create("b", 1, 35, ordered)
			m.create("c", 1, 20, ordered)
			m.takes = 10_000
		}},
		{what: "a set that is relieved may be as busy afterwards", done: []string{"copy a [1] [3]"}, waits: "stay", begin: func(m *model) {
			m.create("a", 1, 240, ordered)
			m.create("b", 1, 120, ordered)
			m.create("c", 2, 25, ordered)
			m.create("d", 2, 50, ordered)
		}},
		{what: "a move would make another set hot", waits: "no move would lower", begin: func(m *model) {
			m.create("a", 1, 45, ordered)
			m.create("b", 1, 45, ordered)
			m.create("c", 2, 30, plain)
			m.create("d", 3, 30, plain)
		}},
		{what: "a linked queue alone", done: []string{"split q [1] [1 2]"}, begin: func(m *model) { hotQueue(m); link(m) }},
		{what: "a linked queue is copied", done: []string{"copy b [1] [2]"},
			begin: func(m *model) {
				m.create("a", 1, 25, plain)
				m.create("b", 1, 35, plain)
				m.create("c", 1, 20, plain)
				link(m)
			}},
		{what: "linked and quiet", begin: func(m *model) { spread(m, 0); link(m) }},
		{what: "spread and not quiet", begin: func(m *model) { spread(m, 30) }},
		{what: "quiet and pinned", begin: func(m *model) { spread(m, 0); pin(m) }},
		{what: "merged where least is to do", done: []string{"merge q [1 2] [2]", "retire q [1] []"},
			begin: func(m *model) { m.create("b", 1, 10, plain); spread(m, 10) }},
		{what: "not merged into a busy set", waits: "merge q: set 1 would be 65 % busy then",
			begin: func(m *model) { m.create("b", 1, 45, plain); m.create("c", 2, 50, plain); spread(m, 20) }},
		{what: "what has become ordered is merged and retired, pinned and switched off", done: []string{"merge q [1 2] [1]", "retire q [2] []"}, begin: func(m *model) {
			spread(m, 60)
			pin(m)
			m.ByLoad = false
			m.apply(&meta.SetQueue{Owner: owner, Name: "q", Settings: ordered})
			require.Equal(m.t, []string{"merge q: "}, m.waiting(), "before anything is measured")
		}},
	} {
		t.Run(c.what, func(t *testing.T) {
			m := newModel(t, 3)
			c.begin(m)
			m.run(700)
			require.Equal(t, c.done, m.done)
			if c.waits == "" {
				require.Empty(t, m.waiting())
			} else {
				require.Contains(t, fmt.Sprint(m.waiting()), c.waits)
			}
		})
	}
}

func TestBurstsAreNotSpread(t *testing.T) {
	m := newModel(t, 3)
	m.create("q", 1, 0, plain)
	for i := range 40 {
		m.offers["q"] = 300 * int64(i%2)
		m.run(5)
	}
	require.Empty(t, m.done)
}

func TestAbortedRelocationHasCooldown(t *testing.T) {
	m := newModel(t, 3)
	m.create("q", 1, 120, plain)
	m.outcome = api.Aborted
	m.run(71)
	require.Equal(t, []string{"split q: its last relocation was aborted 60 s ago, and the cooldown is 300 s"}, m.waiting())
	m.run(300)
	require.Equal(t, []int{10, 311}, m.doneAt)
}

func TestAbortedRetirementWaitsForNewReport(t *testing.T) {
	m := newModel(t, 3)
	m.create("q", 1, 0, plain)
	m.byHand("q", api.Sealing, 2)
	m.end(api.Finished, 0)
	m.outcome = api.Aborted
	m.run(14)
	require.Equal(t, []int{5, 10}, m.doneAt)
}

func TestSplitIsListedOnce(t *testing.T) {
	m := newModel(t, 5)
	m.create("q", 1, 260, plain)
	m.byHand("q", api.Sealing, 1, 2)
	m.end(api.Finished, 0)
	m.run(5)
	require.Equal(t, []string{"split q: hot for 5 s of the required 10 s"}, m.waiting())
}

func TestRelocationToALostSetIsCancelled(t *testing.T) {
	m := newModel(t, 3)
	m.create("q", 1, 0, plain)
	m.run(10)
	m.byHand("q", api.Copying, 2)
	m.takes, m.silent = 10_000, 2
	for lasts := time.Second; lasts <= 200*time.Second; lasts += time.Second {
		m.Liveness.Sets = map[api.SetID]liveness.Set{2: {LeaderlessFor: lasts}}
		m.run(1)
	}
	require.Equal(t, []string{"cancel q [1] [2]"}, m.done)
	require.Equal(t, []int{70}, m.doneAt)
}

// TestQueueBalancingDoesNotOscillate checks that relocations stop under any constant demand, even if saturated sets hide the true
// demand, and that no queue returns to an earlier layout.
func TestQueueBalancingDoesNotOscillate(t *testing.T) {
	for seed := range uint64(16) {
		m := randomModel(t, rand.New(rand.NewPCG(seed, 0)))
		been := map[string][]string{}
		for rested := 0; rested < 400; rested += 5 {
			for name := range m.offers {
				at, before := fmt.Sprint(slices.Sorted(slices.Values(setsOf(m.layout(name).ActiveShards())))), been[name]
				if len(before) == 0 || before[len(before)-1] != at {
					require.NotContains(t, before, at, "seed %d: %s of %v after %q", seed, name, m.offers, m.done)
					been[name], rested = append(before, at), 0
				}
			}
			m.run(5)
		}
	}
}

// randomModel returns a model with quiet, warm and hot queues, half of them ordered.
func randomModel(t *testing.T, r *rand.Rand) *model {
	nodes := 2 + r.IntN(5)
	m := newModel(t, nodes)
	m.takes, m.MergeAfter = 1+r.IntN(40), time.Minute
	for i := range 1 + r.IntN(8) {
		offer := r.Int64N([]int64{30, 80, 400}[r.IntN(3)])
		m.create(fmt.Sprint("q", i), api.SetID(1+r.IntN(nodes)), offer, []api.QueueSettings{plain, ordered}[r.IntN(2)])
	}
	return m
}

func TestKeyedQueueKeepsItsShards(t *testing.T) {
	fifo := api.QueueSettings{Groups: api.GroupSettings{FIFO: new(true)}}
	m := newModel(t, 3)
	m.create("q", 1, 120, fifo)
	m.run(60)
	require.Equal(t, []string{"stay q: the queue is FIFO, deduplicates or has maxInFlightPerGroup, so it cannot be split; no move would lower the highest load"}, m.waiting())

	m.offers["q"] = 45
	m.create("b", 1, 45, fifo)
	m.apply(&meta.CreateQueue{Owner: owner, Name: "quiet", Settings: fifo, Shards: 2})
	m.run(1800)
	require.Len(t, m.done, 1)
	require.Regexp(t, "^copy [qb] ", m.done[0])
	require.Empty(t, m.waiting(), "no merge is planned for the quiet queue")
}
