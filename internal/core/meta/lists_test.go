package meta

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestPagesAreRangesOfTheWholeList(t *testing.T) {
	s, rng, nodes := New(), rand.New(rand.NewPCG(1, 2)), []api.NodeID{1}
	require.Nil(t, s.Apply(&Bootstrap{Cluster: 7, Nodes: []api.Node{{ID: 1}}, Sets: []api.Set{{Replicas: nodes}, {ID: 1, Replicas: nodes}}}, 1).Err)
	for i, n := range rng.Perm(60) { // several in each millisecond
		name := fmt.Sprint([]string{"a", "B", "c"}[n%3], n)
		require.Nil(t, s.Apply(&CreateQueue{Owner: []string{"1", "1", "10"}[i%3], Name: name, Shards: 1 + n%2}, int64(1+i/7)).Err)
	}
	require.Nil(t, s.Apply(&DeleteQueue{Owner: "1", Name: s.Table().Queues("1")[5].Name}, 100).Err)
	table := s.Table()
	for _, search := range []string{"", "b", "A1", "none"} {
		all := slices.DeleteFunc(table.Queues("1"), func(q *api.Queue) bool { return !strings.Contains(api.FoldName(q.Name), api.FoldName(search)) })
		for offset := range len(all) + 2 {
			for _, limit := range []int{0, 1, 4, 1 << 62} {
				total, page := table.QueuePage("1", search, offset, limit)
				want := all[min(offset, len(all)):min(offset+limit, len(all))]
				require.Equal(t, len(all), total)
				require.True(t, slices.Equal(want, page), "%q from %d, %d", search, offset, limit)
			}
		}
	}
	var names []string
	for _, q := range table.Queues("1") {
		names = append(names, q.Name)
	}
	slices.Sort(names)
	require.Equal(t, names[3:], slices.Collect(func(yield func(string) bool) { table.QueueNames("1", names[3], yield) }))
	require.Equal(t, slices.DeleteFunc(table.AllQueues(), func(q *api.Queue) bool { return len(q.Shards) == 1 }), table.SplitQueues())
}

func TestRevisionsChangeOnlyWithTheirPart(t *testing.T) {
	s, _ := clusterWithTopic(t)
	parts := map[string]func(*Table) Revision{
		"global": (*Table).GlobalRevision, "keys": (*Table).KeysRevision, "alarms": (*Table).AlarmsRevision,
	}
	for _, row := range []struct {
		command Command
		changes string
	}{
		{&PutKey{api.AccessKey{ID: "k", Secret: "s", Owner: owner}}, "global keys"},
		{&RecordKeyUse{[]string{"k"}}, ""},
		{&ReencryptSecret{Key: "k", Old: "s", New: "t"}, "global keys"},
		{&CreateUser{api.User{Number: "77", Account: api.FirstAccount, Name: "u"}}, "global keys"},
		{&CreateQueue{Owner: owner, Name: "q", Shards: 1}, "global"},
		{&Subscribe{owner, "news", "web", toURL()}, "global"},
		{&Unsubscribe{Owner: owner, Topic: "news", Name: "web"}, "global"},
		{&RaiseLevel{api.NewestLevel}, "global keys alarms"},
	} {
		before := s.Table()
		require.Nil(t, s.Apply(row.command, start).Err)
		require.NotEqual(t, before.Version(), s.Version())
		for name, of := range parts {
			require.Equal(t, strings.Contains(row.changes, name), of(before) != of(s.Table()), "%T and %s", row.command, name)
		}
	}
}

func TestIndexOfAgentSubscriptionsFollowsChanges(t *testing.T) {
	s, _ := clusterWithTopic(t)
	subscribe(t, s, "news", "web", toURL())
	for _, agent := range []string{"edge", "", "edge"} {
		require.Nil(t, s.Apply(&SetSubscription{owner, "news", "web", api.SubscriptionSettings{Agent: &agent}}, start).Err)
		require.Len(t, s.Table().AgentSubscriptions(), min(len(agent), 1))
	}
	require.Nil(t, s.Apply(&Unsubscribe{Owner: owner, Topic: "news", Name: "web"}, start).Err)
	require.Empty(t, s.Table().AgentSubscriptions())
}

func TestChangedResourcesIncludeTheSubscriptionsOfAChangedTopic(t *testing.T) {
	s, _ := clusterWithTopic(t)
	subscribe(t, s, "news", "web", toURL())
	first := s.Table()
	topic := first.Topic(owner, "news").ID
	both := []api.QueueID{api.QueueID(topic), api.QueueID(first.Subscription(topic, "web").ID)}
	require.Equal(t, both, first.ChangedResources(nil))

	queue := s.Apply(&CreateQueue{Owner: owner, Name: "q", Shards: 1}, start).Queue.ID
	second := s.Table()
	require.Equal(t, []api.QueueID{queue}, second.ChangedResources(first))

	require.Nil(t, s.Apply(&SetTopic{Owner: owner, Name: "news", Settings: api.TopicSettings{MaxMsgSize: new(int64(2048))}}, start).Err)
	require.Equal(t, both, s.Table().ChangedResources(second))
	require.Equal(t, append(both, queue), s.Table().ChangedResources(first))
}
