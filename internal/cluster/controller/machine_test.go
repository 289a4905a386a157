package controller

import (
	"bytes"
	"errors"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

const owner = "1001"

func plan() *meta.Bootstrap {
	limits := api.DefaultLimits()
	key := api.AccessKey{ID: "AKID", Secret: "s", Owner: owner, Enabled: true}
	return Plan(77, []api.Node{{ID: 1, Peer: "a"}, {ID: 2, Peer: "b"}, {ID: 3, Peer: "c"}}, key, &limits)
}

// group drives the machines of one set without Raft: an entry is committed as soon as the leader proposes it, and every machine
// applies it immediately.
type group struct {
	machines []*Machine
	log      []logged
	term     uint64
	now      int64
}

type logged struct {
	term uint64
	data []byte
}

func newGroup(n int, tweak func(i int, cfg *MachineConfig)) *group {
	g := &group{now: 1_700_000_000_000}
	for i := range n {
		cfg := MachineConfig{Node: api.NodeID(i + 1), MetadataCache: NewMetadataCache(), Bootstrap: plan()}
		if tweak != nil {
			tweak(i, &cfg)
		}
		g.machines = append(g.machines, NewMachine(cfg))
	}
	return g
}

// elect makes machine i the leader of a new term.
func (g *group) elect(i int) {
	for j, m := range g.machines {
		if j != i && m.leading {
			m.Follow()
		}
	}
	g.term++
	g.commit(g.term, nil)
	g.machines[i].Lead(g.term)
}

func (g *group) commit(term uint64, data []byte) {
	g.log = append(g.log, logged{term, data})
	for _, m := range g.machines {
		m.Apply(uint64(len(g.log)), term, data)
	}
}

// run commits all requests that wait at machine i.
func (g *group) run(i int) {
	for g.machines[i].Waiting() > 0 {
		g.now++
		g.commit(g.term, g.machines[i].NextEntry(g.now, 1<<20))
	}
}

// answer records the reply to a request.
type answer struct {
	reply *api.Reply
	err   error
	count int
}

func submit(m *Machine, payload []byte) *answer {
	a := &answer{}
	m.Submit(api.Request{Call: &api.Meta{Payload: payload}}, func(r *api.Reply, err error) {
		a.reply, a.err = r, err
		a.count++
	})
	return a
}

func createPayload(name string) []byte {
	return meta.Encode(&meta.CreateQueue{Owner: owner, Name: name, Shards: 1})
}

func TestFirstLeaderBootstraps(t *testing.T) {
	g := newGroup(3, nil)
	g.elect(0)
	require.Positive(t, g.machines[0].Waiting())
	g.run(0)
	for _, m := range g.machines {
		table := m.cfg.MetadataCache.Table()
		require.Equal(t, uint64(77), table.Cluster())
		require.Len(t, table.Sets(), 4)
		require.Equal(t, []api.NodeID{1, 2, 3}, table.Set(0).Replicas)
		require.Equal(t, []api.NodeID{2, 3, 1}, table.Set(2).Replicas)
		require.Equal(t, "s", table.Key("AKID").Secret)
		require.Equal(t, api.ClusterLevel(api.NewestLevel), table.Level())
	}
	g.elect(1)
	require.Zero(t, g.machines[1].Waiting(), "the cluster is there")
}

func TestPlanBySize(t *testing.T) {
	limits := api.DefaultLimits()
	for nodes, data := range map[int]int{1: 1, 2: 2, 3: 3, 5: 5} {
		var list []api.Node
		for i := range nodes {
			list = append(list, api.Node{ID: api.NodeID(i + 1)})
		}
		b := Plan(1, list, api.AccessKey{}, &limits)
		require.Len(t, b.Sets, data+1)
		require.Len(t, b.Sets[0].Replicas, nodes)
		for _, s := range b.Sets[1:] {
			require.Len(t, s.Replicas, min(3, nodes))
		}
		require.Nil(t, meta.New().Apply(b, 1).Err)
	}
}

func TestWaitingRequestsShareOneEntry(t *testing.T) {
	g := newGroup(3, nil)
	g.elect(0)
	g.run(0)
	entries := len(g.log)
	first, second, twice := submit(g.machines[0], createPayload("a")), submit(g.machines[0], createPayload("b")), submit(g.machines[0], createPayload("A"))
	sync := submit(g.machines[0], query{kind: querySync}.encode())
	require.Zero(t, first.count)
	g.run(0)
	require.Len(t, g.log, entries+1)
	for _, a := range []*answer{first, second, twice, sync} {
		require.NoError(t, a.err)
		require.Equal(t, 1, a.count)
	}
	q, err := meta.DecodeQueue(first.reply.Payload)
	require.NoError(t, err)
	require.Equal(t, q.ID, first.reply.ChangedQueue)
	require.Equal(t, q, g.machines[2].cfg.MetadataCache.Table().Queue(owner, "a"))
	require.Equal(t, g.now, q.Created.UnixMilli(), "the batch's time")
	require.Equal(t, first.reply.MetadataVersion, second.reply.MetadataVersion, "both are shown by one table")
	require.Equal(t, api.ErrQueueExists, twice.reply.Err)
	require.Equal(t, second.reply.MetadataVersion, sync.reply.MetadataVersion)
	require.Equal(t, g.machines[0].Digest(), g.machines[1].Digest())
	require.Equal(t, g.machines[0].Digest(), g.machines[2].Digest())
	require.Equal(t, g.now, g.machines[1].Time())
	require.Zero(t, g.machines[0].Wake())
}

func TestOnlyCommandsThatChangeTheMetadataAreCostly(t *testing.T) {
	g := newGroup(3, nil)
	g.elect(0)
	g.run(0)
	before := g.machines[1].CostlyChanges()
	for _, name := range []string{"a", "b", "a"} {
		submit(g.machines[0], createPayload(name))
	}
	g.run(0)
	require.Equal(t, before+2, g.machines[1].CostlyChanges())
}

func TestNextEntryRespectsSizeLimit(t *testing.T) {
	g := newGroup(1, nil)
	g.elect(0)
	g.run(0)
	m := g.machines[0]
	for _, name := range []string{"a", "b", "c"} {
		submit(m, createPayload(name))
	}
	size := len(createPayload("a")) + 8
	require.Equal(t, 3*size, m.Waiting())
	g.commit(g.term, m.NextEntry(g.now, 2*size))
	require.Len(t, m.cfg.MetadataCache.Table().Queues(owner), 2)
	require.Equal(t, size, m.Waiting())
	g.commit(g.term, m.NextEntry(g.now, 1)) // an entry always takes at least one request
	require.Len(t, m.cfg.MetadataCache.Table().Queues(owner), 3)
	require.Nil(t, m.NextEntry(g.now, 1<<20))
}

func TestFollowerRefusesRequests(t *testing.T) {
	g := newGroup(1, func(_ int, cfg *MachineConfig) { cfg.Leader = func() api.NodeID { return 3 } })
	m := g.machines[0]
	a := submit(m, createPayload("a"))
	var no *api.NotLeaderError
	require.ErrorAs(t, a.err, &no)
	require.Equal(t, api.NodeID(3), no.Leader)

	g.elect(0)
	g.run(0)
	a = submit(m, createPayload("a"))
	m.Follow()
	require.ErrorAs(t, a.err, &no, "it was not proposed yet")
	require.Zero(t, m.Waiting())
	require.False(t, m.cfg.MetadataCache.Leading())
}

func TestLogDecidesOutcomeOfProposedRequests(t *testing.T) {
	g := newGroup(3, nil)
	g.elect(0)
	g.run(0)
	old := g.machines[0]
	kept, lost := submit(old, createPayload("kept")), &answer{}
	keptEntry, oldTerm := old.NextEntry(g.now, 1<<20), g.term
	lost = submit(old, createPayload("lost"))
	old.NextEntry(g.now, 1<<20)
	old.Follow()
	require.Zero(t, kept.count+lost.count, "nobody can tell yet")

	g.commit(oldTerm, keptEntry)
	require.NoError(t, kept.err)
	require.Equal(t, 1, kept.count)
	require.Zero(t, lost.count)
	g.elect(1)
	require.Equal(t, api.ErrDropped, lost.err)
	require.Equal(t, 1, lost.count)
}

func TestEntryLostWithinATermIsDropped(t *testing.T) {
	g := newGroup(1, nil)
	g.elect(0)
	g.run(0)
	m := g.machines[0]
	lost := submit(m, createPayload("lost"))
	m.NextEntry(g.now, 1<<20)
	kept := submit(m, createPayload("kept"))
	g.run(0)
	require.Equal(t, api.ErrDropped, lost.err)
	require.NoError(t, kept.err)
	require.Equal(t, 1, kept.count)
}

func TestEntriesOfOtherProposersAnswerNoRequests(t *testing.T) {
	g := newGroup(2, nil)
	g.elect(0)
	g.run(0)
	a := submit(g.machines[0], createPayload("a"))
	waiters := g.machines[0].NextEntry(g.now, 1<<20)
	batch, err := meta.ParseBatch(waiters)
	require.NoError(t, err)
	g.commit(g.term, meta.EncodeBatch(api.FirstLevel, 2, batch.Number, g.now, [][]byte{createPayload("b")}))
	require.Zero(t, a.count)
	g.commit(g.term, waiters)
	require.Equal(t, 1, a.count)
}

func TestSnapshotLeavesOutcomesUnknown(t *testing.T) {
	g := newGroup(3, nil)
	g.elect(0)
	g.run(0)
	behind := NewMachine(MachineConfig{Node: 1, MetadataCache: NewMetadataCache()})
	behind.Lead(9)
	a := submit(behind, createPayload("x"))
	behind.NextEntry(g.now, 1<<20)
	b := submit(behind, createPayload("y"))
	require.NoError(t, behind.Restore(7, snapshot(t, g.machines[1]), nil))
	require.Equal(t, api.ErrUnknownOutcome, a.err)
	require.Equal(t, g.machines[1].Digest(), behind.Digest())
	require.Equal(t, uint64(77), behind.cfg.MetadataCache.Table().Cluster())
	behind.Close()
	var no *api.NotLeaderError
	require.ErrorAs(t, b.err, &no)

	damaged := snapshot(t, g.machines[1])
	damaged[len(damaged)/2] ^= 1
	require.ErrorIs(t, behind.Restore(8, damaged, nil), meta.ErrFormat)
	require.Equal(t, g.machines[1].Digest(), behind.Digest(), "a bad snapshot changes nothing")
	require.NoError(t, behind.Restore(9, nil, nil))
	require.False(t, behind.state.Bootstrapped(), "empty data is the snapshot of an empty set")
}

// snapshot takes a snapshot of the machine, with the same calls that package set makes.
func snapshot(t *testing.T, m *Machine) []byte {
	m.StartSnapshot()
	require.True(t, m.StepSnapshot(1))
	parts, files, live, err := m.TakeSnapshot().Run(nil)
	require.NoError(t, err)
	require.Empty(t, files)
	require.Nil(t, live)
	return bytes.Join(parts, nil)
}

func TestSnapshotHasStateAtItsStart(t *testing.T) {
	g := newGroup(1, nil)
	g.elect(0)
	g.run(0)
	m := g.machines[0]
	want := m.state.Encode()
	m.StartSnapshot()
	submit(m, createPayload("a"))
	g.run(0)
	parts, _, _, err := m.TakeSnapshot().Run(nil)
	require.NoError(t, err)
	require.Equal(t, want, bytes.Join(parts, nil))
	require.NotEqual(t, want, m.state.Encode())
}

func TestCloseAnswersAllRequests(t *testing.T) {
	g := newGroup(1, nil)
	g.elect(0)
	g.run(0)
	m := g.machines[0]
	proposed := submit(m, createPayload("a"))
	m.NextEntry(g.now, 1<<20)
	waiting := submit(m, createPayload("b"))
	m.Close()
	require.Equal(t, api.ErrUnknownOutcome, proposed.err)
	require.Error(t, waiting.err)
}

func TestBadPayloadsDoNotGetIntoTheLog(t *testing.T) {
	g := newGroup(1, nil)
	g.elect(0)
	g.run(0)
	m := g.machines[0]
	version := createPayload("a")[0]
	for name, payload := range map[string][]byte{
		"nothing":               nil,
		"newer command":         {version + 1, 7, 0, 0},
		"unknown command":       {version, 77},
		"unknown query":         {1, 0xff},
		"sync with more":        {1, querySync, 0},
		"table without number":  {1, queryTable},
		"table with more":       {1, queryTable, 1, 1},
		"changes since nothing": {1, queryChanges},
	} {
		a := submit(m, payload)
		require.ErrorIs(t, a.err, meta.ErrFormat, name)
		require.Equal(t, 1, a.count, name)
	}
	var err error
	m.Submit(api.Request{Call: &api.Send{}}, func(_ *api.Reply, e error) { err = e })
	require.ErrorIs(t, err, meta.ErrFormat)
	require.Zero(t, m.Waiting())
}

func TestTooManyWaiting(t *testing.T) {
	g := newGroup(1, nil)
	g.elect(0)
	for range maxWaiting - 1 { // the bootstrap is waiting too
		submit(g.machines[0], createPayload("a"))
	}
	require.Equal(t, api.ErrBusy, submit(g.machines[0], createPayload("a")).err)
}

func TestUnreadableEntryStopsTheReplica(t *testing.T) {
	g := newGroup(1, nil)
	require.Panics(t, func() { g.machines[0].Apply(1, 1, []byte("no batch")) })
}

func TestQueriesUseReadIndex(t *testing.T) {
	var pending []func(error)
	g := newGroup(1, func(_ int, cfg *MachineConfig) {
		cfg.Read = func(done func(error)) { pending = append(pending, done) }
	})
	g.elect(0)
	g.run(0)
	m := g.machines[0]
	version := m.state.Version()
	sync := submit(m, query{kind: querySync}.encode())
	same := submit(m, query{kind: queryTable, have: version}.encode())
	table := submit(m, query{kind: queryTable, have: version - 1}.encode())
	failed := submit(m, query{kind: querySync}.encode())
	require.Zero(t, m.Waiting(), "no entry is needed")
	require.Len(t, pending, 4)
	for _, done := range pending[:3] {
		done(nil)
	}
	lost := errors.New("gone")
	pending[3](lost)
	require.Equal(t, version, sync.reply.MetadataVersion)
	require.Empty(t, same.reply.Payload)
	require.Equal(t, m.state.Encode(), table.reply.Payload)
	require.Equal(t, lost, failed.err)
}

func TestRefusedBootstrapIsLogged(t *testing.T) {
	var log bytes.Buffer
	g := newGroup(1, func(_ int, cfg *MachineConfig) {
		cfg.Bootstrap.Cluster = 0
		cfg.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	})
	g.elect(0)
	g.run(0)
	require.Zero(t, g.machines[0].cfg.MetadataCache.Table().Version())
	require.Contains(t, log.String(), "bootstrap was refused")
	g.elect(0)
	g.machines[0].Follow()
	require.Contains(t, log.String(), "bootstrap is left to the next leader")
}
