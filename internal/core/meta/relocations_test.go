package meta

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

var (
	theQueue = Subject{Owner: owner, Name: "q"}
	theTopic = Subject{Owner: owner, Name: "t", Topic: true}
)

// relocationFixture is a state that supports relocation, with queue q on set 1 and topic t on set 2. After each command it checks
// that the state can be restored from its snapshot.
type relocationFixture struct {
	*State
	t testing.TB
}

func newRelocationFixture(t testing.TB) relocationFixture {
	m := relocationFixture{cluster(t), t}
	m.must(&RaiseLevel{featureRelocation})
	m.must(&CreateQueue{Owner: owner, Name: "q", Shards: 1})
	m.must(&CreateTopic{Owner: owner, Name: "t"})
	m.finishTasks()
	return m
}

func (m relocationFixture) must(c Command) Result {
	m.t.Helper()
	r := m.Apply(c, m.now)
	require.Nil(m.t, r.Err)
	requireRestorable(m.t, m.State)
	return r
}

// ignores checks that the command changes nothing, and returns its refusal.
func (m relocationFixture) ignores(c Command) *api.Error {
	m.t.Helper()
	before := m.Digest()
	err := m.Apply(c, m.now).Err
	require.Equal(m.t, before, m.Digest())
	return err
}

// later advances the time, including the time of the published table.
func (m relocationFixture) later(ms int64) {
	m.now += ms
	m.changed()
}

func (m relocationFixture) finishTasks() {
	for _, task := range m.Table().Tasks() {
		m.must(&CompleteTask{task.Shard, task.Version})
	}
}

func (m relocationFixture) layout(s Subject) *api.Queue {
	m.t.Helper()
	q, err := m.Layout(s)
	require.Nil(m.t, err)
	return q
}

func (m relocationFixture) request(s Subject, way api.RelocationMethod, ordinal uint8, sets ...api.SetID) *Relocate {
	return &Relocate{Subject: s, Epoch: m.layout(s).Placement.Epoch(), Way: way, Ordinal: ordinal, Sets: sets, Why: "asked for"}
}

func (m relocationFixture) begin(s Subject, way api.RelocationMethod, ordinal uint8, sets ...api.SetID) *api.Relocation {
	m.t.Helper()
	c := m.request(s, way, ordinal, sets...)
	preview, err := m.Table().Preview(c)
	require.Nil(m.t, err)
	m.must(c)
	r := m.Table().Relocation(m.layout(s).ID)
	require.Equal(m.t, preview, r)
	return r
}

func report(r *api.Relocation, stage api.RelocationStage) *ReportRelocation {
	return &ReportRelocation{Of: r.QueueID, Epoch: r.Epoch, Stage: stage}
}

// seal relocates q by sealing, so that the given sets accept its new messages.
func (m relocationFixture) seal(sets ...api.SetID) *api.Relocation {
	m.t.Helper()
	r := m.begin(theQueue, api.Sealing, 0, sets...)
	m.must(report(r, api.Finished))
	return r
}

func (m relocationFixture) retire(ordinal uint8, floor uint64) {
	m.t.Helper()
	finished := report(m.begin(theQueue, api.Retiring, ordinal), api.Finished)
	finished.Floor = floor
	m.must(finished)
}

func (m relocationFixture) where(s Subject) string { return describeShards(m.layout(s).Shards) }

// describeShards formats each shard as ordinal@set/epoch, and puts sealed shards in brackets.
func describeShards(shards []api.Shard) string {
	var list []string
	for _, s := range shards {
		one := fmt.Sprintf("%d@%d/%d", s.ID.Ordinal(), s.Set, s.Epoch)
		if s.Sealed {
			one = "[" + one + "]"
		}
		list = append(list, one)
	}
	return strings.Join(list, " ")
}

// pending formats the tasks as "kind number.ordinal@set vVersion".
func (m relocationFixture) pending() (list []string) {
	for _, task := range m.Table().Tasks() {
		list = append(list, fmt.Sprintf("%v %d.%d@%d v%d", task.Kind, task.Shard.Queue(), task.Shard.Ordinal(), task.Set, task.Version))
	}
	return list
}

// loads returns the loads of sets 1 to 3.
func loads(s *State) (list [3]int) {
	for i := range list {
		list[i], _ = sortedmap.Get(s.load, api.SetID(i+1))
	}
	return list
}

// requireRestorable checks that a replica restored from the snapshot equals s, including the loads, which decoding recomputes.
func requireRestorable(t require.TestingT, s *State) {
	snapshot := s.Encode()
	restored, err := DecodeState(snapshot)
	require.NoError(t, err)
	require.Equal(t, snapshot, restored.Encode())
	require.Equal(t, loads(restored), loads(s))
	require.Equal(t, s.Table().AllQueues(), restored.Table().AllQueues())
	require.Equal(t, s.Table().AllTopics(), restored.Table().AllTopics())
	require.Equal(t, s.Table().Relocations(), restored.Table().Relocations())
	require.Equal(t, s.Table().EndedRelocations(), restored.Table().EndedRelocations())
}

func TestRelocationRefusals(t *testing.T) {
	m := newRelocationFixture(t)
	m.must(&CreateQueue{Owner: owner, Name: "ordered", Shards: 1, Settings: api.QueueSettings{MaxInFlight: new(int64(1))}})
	m.must(&CreateQueue{Owner: owner, Name: "busy", Shards: 1})
	m.finishTasks()
	m.must(&CreateQueue{Owner: owner, Name: "new", Shards: 1})
	named := func(name string) Subject { return Subject{Owner: owner, Name: name} }
	m.begin(named("busy"), api.Copying, 0, 3)
	because := api.ErrRelocation
	const oneShard = "it keeps the order of its messages (maxInFlight is 1), so it must have a single shard, and can be moved only by copying"
	rows := []struct {
		name    string
		command *Relocate
		err     *api.Error
	}{
		{"no such queue", &Relocate{Subject: named("t")}, api.ErrQueueNotExist},
		{"no such topic", &Relocate{Subject: Subject{owner, "q", true}}, api.ErrTopicNotExist},
		{"queue of another owner", &Relocate{Owner: "2", Name: "q"}, api.ErrQueueNotExist},
		{"plan for another layout", &Relocate{Subject: theQueue, Epoch: 2, Way: api.Copying, Sets: []api.SetID{2}}, api.ErrRelocating},
		{"one is under way", m.request(named("busy"), api.Copying, 0, 2), api.ErrRelocating},
		{"no way", m.request(theQueue, 0, 0, 2), api.ErrParameters},
		{"unknown way", m.request(theQueue, api.Retiring+1, 0, 2), api.ErrParameters},
		{"unknown set", m.request(theQueue, api.Sealing, 0, 2, 4), because("there is no set 4 for messages")},
		{"the controller's set", m.request(theQueue, api.Copying, 0, 0), because("there is no set 0 for messages")},
		{"a set twice", m.request(theQueue, api.Sealing, 0, 2, 3, 2), because("set 2 is named twice")},
		{"not opened", m.request(named("new"), api.Copying, 0, 3), because("set 2 has not opened it yet; try again in a moment")},
		{"copy of no shard", m.request(theQueue, api.Copying, 1, 2), because("it has no shard 1")},
		{"copy to nowhere", m.request(theQueue, api.Copying, 0), because("a move by copying needs exactly one destination set")},
		{"copy to two sets", m.request(theQueue, api.Copying, 0, 2, 3), because("a move by copying needs exactly one destination set")},
		{"copy to where it is", m.request(theQueue, api.Copying, 0, 1), because("it is on set 1 already")},
		{"topic to where it is", m.request(theTopic, api.Copying, 0, 2), because("it is on set 2 already")},
		{"topic sealed", m.request(theTopic, api.Sealing, 0, 1), because("a topic is stored on a single set, and can be moved only by copying")},
		{"topic retired", m.request(theTopic, api.Retiring, 0), because("a topic is stored on a single set, and can be moved only by copying")},
		{"no child shards", m.request(theQueue, api.Sealing, 0), because("a queue can have 1 to 32 active shards, each on its own set")},
		{"its own child", m.request(theQueue, api.Sealing, 0, 1), because("it is already on these sets")},
		{"ordered queue sealed", m.request(named("ordered"), api.Sealing, 0, 1), because(oneShard)},
		{"ordered queue split", m.request(named("ordered"), api.Sealing, 0, 1, 2), because(oneShard)},
		{"active shard retired", m.request(theQueue, api.Retiring, 0), because("it has no sealed shard 0")},
		{"no shard retired", m.request(theQueue, api.Retiring, 5), because("it has no sealed shard 5")},
	}
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			_, previewed := m.Table().Preview(row.command)
			require.EqualError(t, previewed, row.err.Error())
			require.EqualError(t, relocationFixture{m.State, t}.ignores(row.command), row.err.Error())
		})
	}
}

func TestRelocationsRequireFeatureLevel(t *testing.T) {
	m := relocationFixture{cluster(t), t}
	m.must(&CreateQueue{Owner: owner, Name: "q", Shards: 1})
	m.finishTasks()
	require.Equal(t, api.ErrUpgradePending, m.ignores(m.request(theQueue, api.Copying, 0, 2)))
	require.Equal(t, api.ErrUpgradePending, m.ignores(&Pin{theQueue, true}))
	require.Nil(t, m.ignores(&CancelRelocation{theQueue}))
	require.Nil(t, m.ignores(&ReportRelocation{Of: 1, Epoch: 2, Stage: api.Finished}))
}

func TestLimitOfRelocations(t *testing.T) {
	m := newRelocationFixture(t)
	var last *api.Relocation
	for i := range MaxRelocations {
		q := m.must(&CreateQueue{Owner: owner, Name: fmt.Sprint("q", i), Shards: 1}).Queue
		m.finishTasks()
		last = m.begin(Subject{Owner: owner, Name: q.Name}, api.Sealing, 0, 1, 2)
	}
	require.Len(t, m.Table().Relocations(), MaxRelocations)
	require.ErrorContains(t, m.ignores(m.request(theQueue, api.Copying, 0, 2)), "16 relocations are in progress")
	m.must(report(last, api.Aborted))
	m.begin(theQueue, api.Copying, 0, 2)
}

func TestLimitsOfShards(t *testing.T) {
	m := newRelocationFixture(t)
	m.must(&CreateQueue{Owner: owner, Name: "wide", Shards: api.MaxShards})
	m.finishTasks()
	var sets []api.SetID
	for len(sets) <= api.MaxActiveShards {
		sets = append(sets, m.NextSet())
		m.must(&CreateSet{[]NodeIncarnation{{1, 10}}})
		m.must(&ReportReplicaCreated{m.pendingSet.Set, NodeIncarnation{1, 10}})
	}
	require.ErrorContains(t, m.ignores(m.request(theQueue, api.Sealing, 0, sets...)), "1 to 32 active shards")
	require.Len(t, m.seal(sets[1:]...).To, api.MaxActiveShards)
	wide := Subject{Owner: owner, Name: "wide"}
	require.ErrorContains(t, m.ignores(m.request(wide, api.Sealing, 0, sets[0])), "it has 128 shards, which is the limit")
	m.begin(wide, api.Sealing, 0, 1)
}

func TestSealingMovesSplitsAndMerges(t *testing.T) {
	m := newRelocationFixture(t)
	for i, row := range []struct {
		sets        []api.SetID
		verb, where string
		loads       [3]int // with the topic on set 2
	}{
		{[]api.SetID{3}, "move", "[0@1/1] 1@3/2", [3]int{1, 1, 1}},
		{[]api.SetID{2, 3}, "split", "[0@1/1] 1@3/2 2@2/3", [3]int{1, 2, 1}},
		{[]api.SetID{3, 2, 1}, "split", "0@1/1 1@3/2 2@2/3", [3]int{1, 2, 1}},
		{[]api.SetID{2}, "merge", "[0@1/1] [1@3/2] 2@2/3", [3]int{1, 2, 1}},
		{[]api.SetID{1}, "move", "0@1/1 [1@3/2] [2@2/3]", [3]int{1, 2, 1}},
	} {
		before := m.layout(theQueue)
		r := m.begin(theQueue, api.Sealing, 0, row.sets...)
		require.Equal(t, row.verb, r.Verb())
		require.Equal(t, before.ActiveShards(), r.From)
		require.Same(t, before, m.layout(theQueue), "nothing has changed yet")
		m.must(report(r, api.Finished))
		after := m.layout(theQueue)
		require.Equal(t, row.where, m.where(theQueue))
		require.Equal(t, r.To, after.ActiveShards(), "the parts of the keys are given out in this order")
		require.Equal(t, before.AfterRelocation(r).Shards, after.Shards, "a router may go by either")
		require.EqualValues(t, i+2, after.Placement.Epoch())
		require.Equal(t, row.loads, loads(m.State))
		require.Empty(t, m.Table().Relocations())
		require.Empty(t, m.pending())
	}
}

func TestSealingPrefersTheActiveShardOfASet(t *testing.T) {
	m := newRelocationFixture(t)
	m.seal(2)
	m.must(report(m.begin(theQueue, api.Copying, 0, 2), api.Finished))
	require.Equal(t, "[0@2/3] 1@2/2", m.where(theQueue), "a sealed shard is copied as such")
	m.seal(2, 3)
	require.Equal(t, "[0@2/3] 1@2/2 2@3/4", m.where(theQueue))
}

func TestOrderedQueueCanOnlyLoseShards(t *testing.T) {
	m := newRelocationFixture(t)
	m.seal(1, 2)
	m.must(&SetQueue{owner, "q", api.QueueSettings{MaxInFlight: new(int64(1))}})
	require.ErrorContains(t, m.ignores(m.request(theQueue, api.Sealing, 0, 1, 3)), "it keeps the order")
	require.Equal(t, "merge", m.seal(2).Verb())
}

func TestReusedOrdinalStartsAboveTheFloor(t *testing.T) {
	m := newRelocationFixture(t)
	m.seal(2, 3)
	m.seal(3)
	since := m.layout(theQueue).Placement.Since
	m.later(1000)
	m.retire(1, 700)
	m.retire(0, 500)
	require.Equal(t, "2@3/2", m.where(theQueue))
	require.Equal(t, api.Placement{Relocations: 4, CounterFloor: 700, Since: since}, m.layout(theQueue).Placement, "the floor never sinks, and retiring is no move")
	require.Equal(t, [3]int{0, 1, 1}, loads(m.State))
	require.Len(t, m.Table().EndedRelocations(), 2, "operators are not told of retirements")
	m.seal(2, 1)
	require.Equal(t, "0@2/6 1@1/6 [2@3/2]", m.where(theQueue))
}

func TestCopyingSwitchesAndThenEnds(t *testing.T) {
	for _, subject := range []Subject{theQueue, theTopic} {
		m := newRelocationFixture(t)
		before := m.layout(subject)
		r := m.begin(subject, api.Copying, 0, 3)
		require.Equal(t, &api.Relocation{
			QueueID: before.ID, Topic: subject.Topic, Owner: owner, Name: subject.Name, Epoch: 2, Method: api.Copying, Stage: api.Begun,
			From: before.Shards, To: []api.Shard{{ID: before.ID.Shard(0), Set: 3, Epoch: 2}}, Version: before.Version, Reason: "asked for", Began: start,
		}, r)
		begun := m.Table()
		snapshot := begun.Encode()

		m.must(report(r, api.Switched))
		require.Equal(t, "0@3/2", m.where(subject))
		require.Equal(t, api.Switched, m.Table().Relocation(r.QueueID).Stage)
		require.Equal(t, api.ErrRelocating, m.ignores(m.request(subject, api.Copying, 0, 1)), "the old set has its copy still")

		m.later(250)
		m.must(report(r, api.Finished))
		require.Equal(t, "0@3/2", m.where(subject))
		require.Equal(t, api.Placement{Relocations: 1, Since: start + 250}, m.layout(subject).Placement)
		require.Nil(t, m.Table().Relocation(r.QueueID))
		over := *r
		over.Stage, over.Ended = api.Finished, start+250
		require.Equal(t, []*api.Relocation{&over}, m.Table().EndedRelocations())
		require.Equal(t, snapshot, begun.Encode(), "published tables do not change")
	}
}

func TestAbortedRelocationKeepsTheLayout(t *testing.T) {
	m := newRelocationFixture(t)
	m.seal(2)
	for _, way := range []api.RelocationMethod{api.Sealing, api.Copying, api.Retiring} {
		c := m.request(theQueue, way, 0, 3)
		m.must(c)
		m.must(&ReportRelocation{Of: 1, Epoch: c.Epoch + 1, Stage: api.Aborted, Why: "set 3 is full"})
		require.Equal(t, "[0@1/1] 1@2/2", m.where(theQueue))
		require.Equal(t, api.ErrRelocating, m.ignores(c), "its epoch is used up")
	}
	last := m.Table().EndedRelocations()[2]
	require.Equal(t, []any{api.Copying, api.Aborted, "set 3 is full"}, []any{last.Method, last.Stage, last.Reason})
}

func TestRepeatedAndLateReportsChangeNothing(t *testing.T) {
	m := newRelocationFixture(t)
	first := m.begin(theQueue, api.Copying, 0, 2)
	for _, stage := range []api.RelocationStage{0, api.Begun, api.Cancelling, api.Aborted + 1} {
		require.Equal(t, api.ErrParameters, m.ignores(report(first, stage)))
	}
	require.Nil(t, m.ignores(&ReportRelocation{Of: first.QueueID, Epoch: first.Epoch + 1, Stage: api.Finished}))
	m.must(report(first, api.Switched))
	require.Nil(t, m.ignores(report(first, api.Switched)))
	require.Nil(t, m.ignores(report(first, api.Aborted)), "there is no way back")
	m.must(report(first, api.Finished))
	late := func() {
		for _, stage := range []api.RelocationStage{api.Switched, api.Finished, api.Aborted} {
			require.Nil(t, m.ignores(&ReportRelocation{Of: first.QueueID, Epoch: first.Epoch, Stage: stage, Floor: 9}))
		}
	}
	late()
	m.begin(theQueue, api.Copying, 0, 1)
	late()
}

func TestCancelOnlyRequestsAbort(t *testing.T) {
	m := newRelocationFixture(t)
	cancel := &CancelRelocation{theQueue}
	require.Nil(t, m.ignores(cancel), "none is under way")
	require.Equal(t, api.ErrTopicNotExist, m.ignores(&CancelRelocation{Subject{owner, "q", true}}))

	r := m.begin(theQueue, api.Copying, 0, 2)
	m.must(cancel)
	require.Equal(t, api.Cancelling, m.Table().Relocation(r.QueueID).Stage)
	require.Equal(t, api.Begun, r.Stage, "what was published stays")
	require.Nil(t, m.ignores(cancel))
	m.must(report(r, api.Aborted))
	require.Equal(t, "0@1/1", m.where(theQueue))

	r = m.begin(theQueue, api.Copying, 0, 2)
	m.must(cancel)
	m.must(report(r, api.Switched))
	require.Equal(t, "0@2/3", m.where(theQueue), "the shard was already handed over")
	require.Nil(t, m.ignores(cancel))
}

func TestPinAllowsManualRelocation(t *testing.T) {
	m := newRelocationFixture(t)
	require.Equal(t, api.ErrQueueNotExist, m.ignores(&Pin{Subject{Owner: owner, Name: "none"}, true}))
	for _, subject := range []Subject{theQueue, theTopic} {
		require.Nil(t, m.ignores(&Pin{subject, false}))
		m.must(&Pin{subject, true})
		require.Nil(t, m.ignores(&Pin{subject, true}))
		r := m.begin(subject, api.Copying, 0, 3)
		m.must(report(r, api.Switched))
		require.True(t, m.layout(subject).Placement.Pinned)
		m.must(&Pin{subject, false})
		m.must(report(r, api.Finished))
		require.Equal(t, api.Placement{Relocations: 1, Since: start}, m.layout(subject).Placement)
	}
}

func TestAttributeChangeReachesRelocatedShards(t *testing.T) {
	change := &SetQueue{owner, "q", api.QueueSettings{VisibilityTimeout: new(int64(5))}}
	t.Run("pending before a copy", func(t *testing.T) {
		m := newRelocationFixture(t)
		m.must(change)
		m.must(report(m.begin(theQueue, api.Copying, 0, 3), api.Switched))
		require.Equal(t, []string{"set 1.0@3 v2"}, m.pending())
	})
	t.Run("made after the child shards were opened", func(t *testing.T) {
		m := newRelocationFixture(t)
		r := m.begin(theQueue, api.Sealing, 0, 1, 3)
		m.must(change)
		m.finishTasks()
		m.must(report(r, api.Finished))
		require.Equal(t, []string{"set 1.1@3 v2"}, m.pending())
	})
	t.Run("sealed shards hear of it until they are retired", func(t *testing.T) {
		m := newRelocationFixture(t)
		m.seal(3)
		m.must(change)
		require.Equal(t, []string{"set 1.0@1 v2", "set 1.1@3 v2"}, m.pending())
		m.retire(0, 1)
		require.Equal(t, []string{"set 1.1@3 v2"}, m.pending())
	})
}

func TestTasksOfSubscriptionsFollowTheirTopic(t *testing.T) {
	m := newRelocationFixture(t)
	for _, name := range []string{"settled", "changed", "gone"} {
		m.must(&Subscribe{owner, "t", name, toURL()})
	}
	m.must(&CreateTopic{Owner: owner, Name: "other"})
	m.finishTasks()
	r := m.begin(theTopic, api.Copying, 0, 1)
	m.must(&SetSubscription{owner, "t", "changed", api.SubscriptionSettings{Tags: new([]string{"a"})}})
	gone := m.must(&Unsubscribe{Owner: owner, Topic: "t", Name: "gone"}).Subscription
	m.must(&Subscribe{owner, "t", "new", toURL()})
	m.must(&Subscribe{owner, "other", "foreign", toURL()})
	m.must(report(r, api.Switched))
	require.Equal(t, []string{"set 4.0@1 v2", "drop 5.0@1 v3", "open 7.0@1 v1", "open 8.0@3 v1"}, m.pending())
	require.Equal(t, [3]int{6, 0, 2}, loads(m.State))
	require.Nil(t, m.ignores(&CompleteTask{gone.ID.Shard(), gone.Version}), "that is the old set's answer")
	m.finishTasks()
	require.Empty(t, m.Table().Tombstones())
	require.Equal(t, [3]int{5, 0, 2}, loads(m.State))
}

// The relocation record outlives the deletion, because the relocation's driver must drop shards that the metadata does not list.
func TestDeleteDuringRelocation(t *testing.T) {
	deleteQueue, deleteTopic := &DeleteQueue{Owner: owner, Name: "q"}, &DeleteTopic{Owner: owner, Name: "t"}
	for _, row := range []struct {
		name     string
		subject  Subject
		way      api.RelocationMethod
		switched bool
		delete   Command
		drops    []string
	}{
		{"queue that is sealed", theQueue, api.Sealing, false, deleteQueue, []string{"drop 1.0@1 v2"}},
		{"queue that is copied", theQueue, api.Copying, false, deleteQueue, []string{"drop 1.0@1 v2"}},
		{"queue that has arrived", theQueue, api.Copying, true, deleteQueue, []string{"drop 1.0@3 v2"}},
		{"topic that is copied", theTopic, api.Copying, false, deleteTopic, nil},
		{"topic that has arrived", theTopic, api.Copying, true, deleteTopic, []string{"drop 2.0@3 v1"}},
	} {
		t.Run(row.name, func(t *testing.T) {
			m := newRelocationFixture(t)
			r := m.begin(row.subject, row.way, 0, 3)
			if row.switched {
				m.must(report(r, api.Switched))
			}
			m.must(row.delete)
			require.Equal(t, row.drops, m.pending())
			require.NotNil(t, m.Table().Relocation(r.QueueID))
			m.finishTasks()
			require.Empty(t, m.Table().Tombstones())

			m.Apply(&CreateQueue{Owner: owner, Name: "q", Shards: 1}, start)
			m.Apply(&CreateTopic{Owner: owner, Name: "t"}, start)
			sameName := m.layout(row.subject)
			require.Nil(t, m.ignores(&CancelRelocation{row.subject}))
			m.must(report(r, api.Finished))
			require.Empty(t, m.Table().Relocations())
			require.Equal(t, sameName, m.layout(row.subject))
		})
	}
}

func TestDeletingDropsSealedShardsToo(t *testing.T) {
	m := newRelocationFixture(t)
	m.seal(2, 3)
	m.must(&DeleteQueue{Owner: owner, Name: "q"})
	require.Equal(t, []string{"drop 1.0@1 v2", "drop 1.1@2 v2", "drop 1.2@3 v2"}, m.pending())
	m.finishTasks()
	require.Equal(t, [3]int{0, 1, 0}, loads(m.State))
}

func TestOnlyTheLastRelocationsAreKept(t *testing.T) {
	m := newRelocationFixture(t)
	for i := range maxEndedRelocations + 2 {
		m.seal(api.SetID(2 + i%2))
	}
	kept := m.Table().EndedRelocations()
	require.Len(t, kept, maxEndedRelocations)
	require.EqualValues(t, 4, kept[0].Epoch)
	require.Equal(t, m.layout(theQueue).Placement.Epoch(), kept[len(kept)-1].Epoch)
}

func TestRelocationsAreAuditedExceptHousekeeping(t *testing.T) {
	m := newRelocationFixture(t)
	m.must(&SetQuotas{1, Quotas{Queues: 1, Topics: 1, Subscriptions: 1, Audit: time.Hour}})
	m.seal(2, 3)
	m.retire(0, 1)
	m.begin(theTopic, api.Copying, 0, 1)
	m.must(&CancelRelocation{theTopic})
	m.must(&Pin{theQueue, true})
	m.must(&Pin{theQueue, false})
	var got []string
	_, records := m.Records(api.AuditLedger, 99)
	for _, record := range records[1:] {
		r, err := api.ReadPayload[api.Audited](record.Body)
		require.NoError(t, err)
		got = append(got, r.Action+" "+r.On)
	}
	require.Equal(t, []string{
		"Relocate queue 1001/q by sealing to sets [2 3]", "Relocate topic 1001/t by copying to sets [1]", "CancelRelocation topic 1001/t",
		"Pin queue 1001/q", "Unpin queue 1001/q",
	}, got)
}

// relocated returns a state with everything that relocations add to a snapshot: sealed and retired shards, a counter floor, pins,
// and relocation records in each stage.
func relocated(t testing.TB) *State {
	m := newRelocationFixture(t)
	m.seal(2, 3)
	m.seal(3)
	m.retire(0, 77)
	m.must(&Pin{theQueue, true})
	m.must(report(m.begin(theQueue, api.Copying, 1, 1), api.Aborted))
	m.begin(theQueue, api.Sealing, 0, 1, 2)
	m.must(&CancelRelocation{theQueue})
	m.must(&Pin{theTopic, true})
	m.must(report(m.begin(theTopic, api.Copying, 0, 3), api.Switched))
	return m.State
}

func TestPlacementIsEncodedWithQueueAndTopic(t *testing.T) {
	table := relocated(t).Table()
	q, topic := table.Queue(owner, "q"), table.Topic(owner, "t")
	gotQueue, err := DecodeQueue(EncodeQueue(q))
	require.NoError(t, err)
	require.Equal(t, q, gotQueue)
	gotTopic, _, err := DecodeTopic(EncodeTopic(topic, nil))
	require.NoError(t, err)
	require.Equal(t, topic, gotTopic)
}

func TestSnapshotOfRelocationsMustBeConsistent(t *testing.T) {
	record := func(change func(*api.Relocation)) func(*State) {
		return func(s *State) {
			r := *s.Table().Relocation(1)
			change(&r)
			sortedmap.Set(s.relocations, r.QueueID, &r)
		}
	}
	for name, change := range map[string]func(*State){
		"from nowhere": record(func(r *api.Relocation) { r.From = nil }),
		"to nowhere":   record(func(r *api.Relocation) { r.To = nil }),
		"no active shard": func(s *State) {
			corruptQueue(s, func(q *api.Queue) { q.Shards = slices.Clone(q.Shards[:1]) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := relocated(t)
			change(s)
			_, err := DecodeState(s.Encode())
			require.ErrorIs(t, err, ErrFormat)
		})
	}
}

func TestDiscardsOfRetiredShardsAreAddedOnce(t *testing.T) {
	m := newRelocationFixture(t)
	m.must(&RaiseLevel{featureRetiredDiscards})
	m.seal(2, 3)
	m.seal(3)
	each := api.Discards{Counts: api.RemovalCounts{api.DiscardExpired: 2}, LastLoss: m.nowTime().UTC()}
	for ordinal := range uint8(2) {
		m.must(m.request(theQueue, api.Retiring, ordinal))
		finished := report(m.Table().Relocation(m.layout(theQueue).ID), api.Finished)
		finished.Discards = &each
		decoded, err := Decode(Encode(finished))
		require.NoError(t, err)
		m.must(decoded)
		require.Nil(t, m.ignores(decoded))
	}
	restored, err := DecodeState(m.Table().Encode())
	require.NoError(t, err)
	each.Counts[api.DiscardExpired] = 4
	require.Equal(t, &each, restored.Table().Queue(owner, "q").Placement.Discards)
}
