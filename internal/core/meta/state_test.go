package meta

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

const (
	owner = "1001"
	start = int64(1_700_000_000_000)
)

// cluster is a bootstrapped state with three data sets.
func cluster(t testing.TB) *State {
	s := New()
	require.Nil(t, s.Apply(threeNodes(), start).Err)
	return s
}

func threeNodes() *Bootstrap {
	all := []api.NodeID{1, 2, 3}
	return &Bootstrap{
		Cluster: 77,
		Nodes:   []api.Node{{ID: 1, HTTP: "a:1", TCP: "a:2", Peer: "a:3", Admin: "a:4"}, {ID: 2}, {ID: 3}},
		Sets: []api.Set{
			{ID: 0, Replicas: all}, {ID: 1, Replicas: all}, {ID: 2, Replicas: all}, {ID: 3, Replicas: all},
		},
		Key: api.AccessKey{ID: "AKID", Secret: "s", Owner: owner, Enabled: true},
	}
}

//go:fix inline
func ptr[T any](v T) *T { return new(v) }

func create(t testing.TB, s *State, name string, settings api.QueueSettings) *api.Queue {
	r := s.Apply(&CreateQueue{Owner: owner, Name: name, Settings: settings, Shards: 1}, start)
	require.Nil(t, r.Err)
	return r.Queue
}

func deadLetter(queue string) api.QueueSettings {
	return api.QueueSettings{DeadLetter: &api.DeadLetterSettings{Queue: queue, MaxReceiveCount: 3}}
}

func byAge(queue string, seconds int64) api.QueueSettings {
	return api.QueueSettings{DeadLetter: &api.DeadLetterSettings{Queue: queue, Policy: api.PolicyAge, MaxTimeToLive: seconds}}
}

func TestOnlyFirstBootstrapApplies(t *testing.T) {
	s := cluster(t)
	before := s.Encode()
	other := threeNodes()
	other.Cluster = 78
	require.Nil(t, s.Apply(other, start).Err)
	require.Equal(t, before, s.Encode())
	table := s.Table()
	require.Equal(t, uint64(77), table.Cluster())
	require.Equal(t, "a:3", table.Node(1).Peer)
	require.Equal(t, "s", table.Key("AKID").Secret)
	require.Len(t, table.Sets(), 4)
	require.Len(t, table.Nodes(), 3)
	require.Len(t, table.Keys(), 1)
	require.Nil(t, table.Set(9))
	require.Nil(t, table.Node(9))
	require.Nil(t, table.Key("none"))
}

func TestLevelIsRaisedAndStays(t *testing.T) {
	s := New()
	require.Equal(t, api.ErrParameters, s.Apply(&RaiseLevel{api.Level2}, start).Err, "a cluster that is not made")
	s = cluster(t)
	first, version := s.Encode(), s.Table().Version()
	require.Equal(t, api.ClusterLevel(api.FirstLevel), s.Table().Level())
	require.Nil(t, s.Apply(&RaiseLevel{api.FirstLevel}, start).Err)
	require.Equal(t, first, s.Encode())
	require.Nil(t, s.Apply(&RaiseLevel{api.Level2}, start).Err)
	require.Equal(t, api.ClusterLevel(api.Level2), s.Table().Level())
	require.Greater(t, s.Table().Version(), version)
	require.Nil(t, s.Apply(&RaiseLevel{api.FirstLevel}, start).Err)
	restored, err := DecodeState(s.Encode())
	require.NoError(t, err)
	require.Equal(t, api.ClusterLevel(api.Level2), restored.Level())
	require.Equal(t, s.Encode(), restored.Encode())
}

func TestUnknownLevelsAreRefusedByName(t *testing.T) {
	_, err := Decode(Encode(&RaiseLevel{api.NewestLevel + 1}))
	require.ErrorIs(t, err, ErrFormat)
	require.ErrorContains(t, err, "install a newer version of cmq")
	s := cluster(t)
	s.level = api.NewestLevel + 1
	_, err = DecodeState(s.Encode())
	require.ErrorContains(t, err, "install a newer version of cmq")
}

func TestBootstrapRefusesInvalidInput(t *testing.T) {
	rows := map[string]func(*Bootstrap){
		"no cluster id":          func(b *Bootstrap) { b.Cluster = 0 },
		"node without id":        func(b *Bootstrap) { b.Nodes[1].ID = 0 },
		"node twice":             func(b *Bootstrap) { b.Nodes[1].ID = 1 },
		"set twice":              func(b *Bootstrap) { b.Sets[1].ID = 2 },
		"set without replicas":   func(b *Bootstrap) { b.Sets[1].Replicas = nil },
		"replica on unknown one": func(b *Bootstrap) { b.Sets[1].Replicas = []api.NodeID{4} },
		"key without secret":     func(b *Bootstrap) { b.Key.Secret = "" },
		"negative limit":         func(b *Bootstrap) { b.MaxQueues = -1 },
	}
	for name, corruptQueue := range rows {
		t.Run(name, func(t *testing.T) {
			s, b := New(), threeNodes()
			corruptQueue(b)
			require.Equal(t, api.ErrParameters, s.Apply(b, start).Err)
			require.False(t, s.Bootstrapped())
		})
	}
}

func TestCreatePlacesOnTheEmptiestSet(t *testing.T) {
	s := cluster(t)
	var sets []api.SetID
	for _, name := range []string{"a", "b", "c", "d"} {
		sets = append(sets, create(t, s, name, api.QueueSettings{}).Shards[0].Set)
	}
	require.Equal(t, []api.SetID{1, 2, 3, 1}, sets)

	wide := s.Apply(&CreateQueue{Owner: owner, Name: "wide", Shards: 5}, start).Queue
	sets = nil
	for i, shard := range wide.Shards {
		require.Equal(t, wide.ID.Shard(uint8(i)), shard.ID)
		sets = append(sets, shard.Set)
	}
	require.Equal(t, []api.SetID{2, 3, 1, 2, 3}, sets)
}

func TestCreateRefusals(t *testing.T) {
	s := cluster(t)
	create(t, s, "Orders", api.QueueSettings{})
	create(t, s, "dead", api.QueueSettings{})
	create(t, s, "source", deadLetter("dead"))
	rows := []struct {
		name    string
		command CreateQueue
		err     *api.Error
	}{
		{"same name in other case", CreateQueue{Name: "oRDERS"}, api.ErrQueueExists},
		{"bad name", CreateQueue{Name: "1a"}, api.ErrQueueName},
		{"no shards", CreateQueue{Name: "x", Shards: -1}, api.ErrParameters},
		{"too many shards", CreateQueue{Name: "x", Shards: 129}, api.ErrParameters},
		{"rewind beyond default retention", CreateQueue{Name: "x", Settings: api.QueueSettings{RewindSeconds: new(int64(345601))}}, api.ErrRewindRetention},
		{"retention overflows", CreateQueue{Name: "x", Settings: api.QueueSettings{MsgRetentionSeconds: new(int64(1) << 60)}}, api.ErrParameterRange("")},
		{"no such dead-letter queue", CreateQueue{Name: "x", Settings: deadLetter("none")}, api.ErrDeadLetterNotExist},
		{"itself", CreateQueue{Name: "x", Settings: deadLetter("x")}, api.ErrDeadLetterNotExist},
		{"dead-letter queue has a policy", CreateQueue{Name: "x", Settings: deadLetter("source")}, api.ErrDeadLetterNest},
		{"no name of the dead-letter queue", CreateQueue{Name: "x", Settings: deadLetter("")}, api.ErrDeadLetterQueue},
		{"age not below retention", CreateQueue{Name: "x", Settings: byAge("dead", 345600)}, api.ErrDeadLetterParams},
		{"unknown policy", CreateQueue{Name: "x", Settings: api.QueueSettings{DeadLetter: &api.DeadLetterSettings{Queue: "dead", Policy: 2}}}, api.ErrDeadLetterPolicy},
		{"no receive count", CreateQueue{Name: "x", Settings: api.QueueSettings{DeadLetter: &api.DeadLetterSettings{Queue: "dead"}}}, api.ErrDeadLetterParams},
	}
	before := s.Digest()
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			c := row.command
			c.Owner, c.Shards = owner, cmp.Or(c.Shards, 1)
			require.ErrorIs(t, s.Apply(&c, start).Err, row.err)
			require.Equal(t, before, s.Digest(), "a refusal changes nothing")
		})
	}
	require.Equal(t, api.ErrParameters, s.Apply(&CreateQueue{Owner: "a\x00b", Name: "x", Shards: 1}, start).Err)
	require.Equal(t, api.ErrInternal, createWithoutSets())
}

// createWithoutSets tries to create a queue where there is no data set.
func createWithoutSets() *api.Error {
	s := New()
	s.maxQueues = 1
	return s.Apply(&CreateQueue{Owner: owner, Name: "x", Shards: 1}, start).Err
}

func TestLimitOfQueues(t *testing.T) {
	s, b := New(), threeNodes()
	b.MaxQueues = 2
	require.Nil(t, s.Apply(b, start).Err)
	create(t, s, "a", api.QueueSettings{})
	create(t, s, "b", api.QueueSettings{})
	third := &CreateQueue{Owner: owner, Name: "c", Shards: 1}
	require.Equal(t, api.ErrQueueLimit, s.Apply(third, start).Err)
	require.Nil(t, s.Apply(&CreateQueue{Owner: "other", Name: "c", Shards: 1}, start).Err)
	require.Nil(t, s.Apply(&DeleteQueue{Owner: owner, Name: "a"}, start).Err)
	require.Nil(t, s.Apply(third, start).Err)
}

func TestDeadLetterRules(t *testing.T) {
	s := cluster(t)
	dead := create(t, s, "dead", api.QueueSettings{})
	for _, name := range []string{"s1", "s2", "s3", "s4", "s5", "s6"} {
		create(t, s, name, deadLetter("DEAD"))
	}
	create(t, s, "free", api.QueueSettings{})
	create(t, s, "dead2", api.QueueSettings{})
	set := func(name string, settings api.QueueSettings) *api.Error {
		return s.Apply(&SetQueue{owner, name, settings}, start).Err
	}
	require.Equal(t, api.ErrDeadLetterBinds, set("free", deadLetter("dead")))
	require.Nil(t, set("s6", byAge("dead", 300)), "a queue that is bound already may change its policy")
	require.Equal(t, api.ErrDeadLetterParams, set("s6", api.QueueSettings{MsgRetentionSeconds: new(int64(300))}))
	require.Equal(t, api.ErrDeadLetterNest, set("dead", deadLetter("free")), "is somebody's dead-letter queue")
	require.Equal(t, api.ErrDeadLetterNest, set("free", deadLetter("s1")), "names a queue with a policy")
	require.Equal(t, api.ErrDeadLetterNest, set("free", deadLetter("free")), "itself")
	require.Equal(t, api.ErrDeadLetterInUse, s.Apply(&DeleteQueue{Owner: owner, Name: "dead"}, start).Err)
	require.Len(t, s.Table().Sources(dead.ID), 6)

	require.Nil(t, set("s1", deadLetter("dead2")), "to another one")
	require.Nil(t, set("free", deadLetter("dead")), "a place became free")
	r := s.Apply(&UnbindDeadLetter{owner, "free"}, start)
	require.Nil(t, r.Err)
	require.Zero(t, r.Queue.Attributes.DeadLetter)
	require.Equal(t, api.ErrDeadLetterNotExist, s.Apply(&UnbindDeadLetter{owner, "free"}, start).Err)
	require.Equal(t, api.ErrQueueNotExist, s.Apply(&UnbindDeadLetter{owner, "none"}, start).Err)
	for _, name := range []string{"s2", "s3", "s4", "s5", "s6"} {
		require.Nil(t, s.Apply(&DeleteQueue{Owner: owner, Name: name}, start).Err)
	}
	require.Empty(t, s.Table().Sources(dead.ID))
	require.Nil(t, s.Apply(&DeleteQueue{Owner: owner, Name: "dead"}, start).Err)
}

func TestSetQueueMergesSettingsAndRaisesVersion(t *testing.T) {
	s := cluster(t)
	q := create(t, s, "q", api.QueueSettings{RewindSeconds: new(int64(100))})
	r := s.Apply(&SetQueue{owner, "Q", api.QueueSettings{PollingWaitSeconds: new(int64(9))}}, start+5000)
	require.Nil(t, r.Err)
	require.Equal(t, 9*time.Second, r.Queue.Attributes.PollingWait)
	require.Equal(t, 100*time.Second, r.Queue.Attributes.Rewind)
	require.Equal(t, q.Version+1, r.Queue.Version)
	require.Equal(t, time.UnixMilli(start).UTC(), r.Queue.Created)
	require.Equal(t, time.UnixMilli(start+5000).UTC(), r.Queue.Modified)
	require.Equal(t, api.ErrRewindRetention,
		s.Apply(&SetQueue{owner, "q", api.QueueSettings{MsgRetentionSeconds: new(int64(99))}}, start).Err)
	require.Equal(t, api.ErrQueueNotExist, s.Apply(&SetQueue{owner, "none", api.QueueSettings{}}, start).Err)

	same := s.Apply(&SetQueue{owner, "q", api.QueueSettings{PollingWaitSeconds: new(int64(9))}}, start+6000)
	require.Equal(t, r.Queue.Version, same.Queue.Version)
	require.Equal(t, time.UnixMilli(start+6000).UTC(), same.Queue.Modified)
}

// TestTasksSurviveUntilDone takes a queue's only shard through all kinds of tasks. The comments say what the shard's set reports.
func TestTasksSurviveUntilDone(t *testing.T) {
	s := cluster(t)
	q := create(t, s, "q", api.QueueSettings{})
	shard := q.Shards[0].ID
	lock := func(seconds int64) *api.Queue {
		return s.Apply(&SetQueue{owner, "q", api.QueueSettings{VisibilityTimeout: &seconds}}, start).Queue
	}
	task := func(kind TaskKind, version uint64) {
		t.Helper()
		tasks := s.Table().Tasks()
		require.Len(t, tasks, 1)
		require.Equal(t, kind, tasks[0].Kind)
		require.Equal(t, version, tasks[0].Version)
		require.Equal(t, shard, tasks[0].Shard)
		require.Equal(t, q.Shards[0].Set, tasks[0].Set)
	}
	done := func(version uint64) { require.Nil(t, s.Apply(&CompleteTask{shard, version}, start).Err) }

	task(OpenShard, 1)
	lock(40)
	task(OpenShard, 2)
	require.Equal(t, 40*time.Second, specOf(s.Table(), s.Table().Tasks()[0]).Attributes.VisibilityTimeout)
	done(1) // opened with version 1, which is outdated by now
	task(SetShard, 2)
	done(1)
	task(SetShard, 2)
	lock(50)
	done(2)
	task(SetShard, 3)
	done(3)
	require.Empty(t, s.Table().Tasks())
	s.Apply(&SetQueue{owner, "q", api.QueueSettings{PollingWaitSeconds: new(int64(5))}}, start)
	require.Empty(t, s.Table().Tasks(), "the shards do not care how long a poll waits")

	deleted := s.Apply(&DeleteQueue{Owner: owner, Name: "q"}, start).Queue
	task(DropShard, deleted.Version)
	require.Len(t, s.Table().Tombstones(), 1)
	done(deleted.Version - 1) // a late report for an earlier change
	task(DropShard, deleted.Version)
	done(deleted.Version)
	require.Empty(t, s.Table().Tasks())
	require.Empty(t, s.Table().Tombstones())
	done(deleted.Version)
}

// A new queue with the name of a deleted queue shares nothing with it, and the deleted queue's shards are dropped by id, not by
// name.
func TestRecreatedQueueGetsNewID(t *testing.T) {
	s := cluster(t)
	old := create(t, s, "q", api.QueueSettings{})
	require.Nil(t, s.Apply(&DeleteQueue{Owner: owner, Name: "Q"}, start).Err)
	require.Equal(t, api.ErrQueueNotExist, s.Apply(&DeleteQueue{Owner: owner, Name: "q"}, start).Err)
	renewed := create(t, s, "q", api.QueueSettings{})
	require.NotEqual(t, old.ID, renewed.ID)
	tasks := s.Table().Tasks()
	require.Equal(t, []api.ShardID{old.Shards[0].ID, renewed.Shards[0].ID}, []api.ShardID{tasks[0].Shard, tasks[1].Shard})
	require.Equal(t, []TaskKind{DropShard, OpenShard}, []TaskKind{tasks[0].Kind, tasks[1].Kind})
	require.Nil(t, s.Apply(&CompleteTask{old.Shards[0].ID, tasks[0].Version}, start).Err)
	require.Equal(t, renewed, s.Table().Queue(owner, "q"))
}

func TestQueuesAreListedByCreationThenName(t *testing.T) {
	s := cluster(t)
	at := map[string]int64{"zeta": 0, "beta": 1, "Alpha": 1, "omega": 2}
	for _, name := range []string{"zeta", "beta", "Alpha", "omega"} {
		require.Nil(t, s.Apply(&CreateQueue{Owner: owner, Name: name, Shards: 1}, start+at[name]).Err)
	}
	// The state's time does not decrease when the time of a batch does.
	require.Nil(t, s.Apply(&CreateQueue{Owner: owner, Name: "last", Shards: 1}, start-5).Err)
	require.Nil(t, s.Apply(&CreateQueue{Owner: owner + "1", Name: "foreign", Shards: 1}, start).Err)
	var names []string
	for _, q := range s.Table().Queues(owner) {
		names = append(names, q.Name)
	}
	require.Equal(t, []string{"zeta", "Alpha", "beta", "last", "omega"}, names)
	require.Empty(t, s.Table().Queues("nobody"))
}

func TestKeysAndNodes(t *testing.T) {
	s := cluster(t)
	key := api.AccessKey{ID: "second", Secret: "x", Owner: "2", Enabled: true}
	require.Nil(t, s.Apply(&PutKey{key}, start).Err)
	version := s.Version()
	require.Nil(t, s.Apply(&PutKey{key}, start).Err)
	require.Equal(t, version, s.Version(), "nothing changed")
	key.Enabled = false
	require.Nil(t, s.Apply(&PutKey{key}, start).Err)
	require.False(t, s.Table().Key("second").Enabled)
	require.Equal(t, api.ErrParameters, s.Apply(&PutKey{api.AccessKey{ID: "x"}}, start).Err)
	require.Nil(t, s.Apply(&DeleteKey{"second"}, start).Err)
	require.Equal(t, api.ErrKeyUnknown, s.Apply(&DeleteKey{"second"}, start).Err)

	node := api.Node{ID: 4, Peer: "d:3"}
	require.Nil(t, s.Apply(&PutNode{node}, start).Err)
	version = s.Version()
	require.Nil(t, s.Apply(&PutNode{node}, start).Err)
	require.Equal(t, version, s.Version())
	require.Equal(t, "d:3", s.Table().Node(4).Peer)
	require.Equal(t, api.ErrParameters, s.Apply(&PutNode{}, start).Err)
}

func TestPublishedTablesDoNotChange(t *testing.T) {
	s := cluster(t)
	create(t, s, "q", api.QueueSettings{})
	table := s.Table()
	require.Same(t, table, s.Table())
	before := table.Encode()
	s.Apply(&SetQueue{owner, "q", api.QueueSettings{VisibilityTimeout: new(int64(5))}}, start+1)
	create(t, s, "r", deadLetter("q"))
	s.Apply(&PutNode{api.Node{ID: 9}}, start)
	s.Apply(&DeleteKey{"AKID"}, start)
	s.Apply(&DeleteQueue{Owner: owner, Name: "r"}, start)
	require.Equal(t, before, table.Encode())
	require.NotSame(t, table, s.Table())
	require.Empty(t, table.Sources(table.Queue(owner, "q").ID))
}

func TestUnknownCommandPanics(t *testing.T) {
	require.PanicsWithValue(t, "BUG: command <nil> has no row in commandTable", func() { New().Apply(nil, 0) })
}

func TestTaskKindNames(t *testing.T) {
	names := []string{OpenShard.String(), SetShard.String(), DropShard.String(), TaskKind(9).String()}
	require.Equal(t, "open set drop unknown", strings.Join(names, " "))
}

// specOf returns what a task must give its shard. It is zero for a deleted shard.
func specOf(t *Table, task Task) api.OpenShard {
	if spec, _ := t.WantedShards(task.Shard.Queue()); spec != nil {
		return *spec
	}
	return api.OpenShard{}
}
