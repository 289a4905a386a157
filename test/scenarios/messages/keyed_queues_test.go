package messages

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// These tests cover queues that are FIFO, deduplicate or have a limit per group, in a cluster. The body of a message is "GROUP/N",
// where N counts the messages of the group. The body is also the message's deduplication id.

const testGroups = 8

// fifoSettings returns the settings of a FIFO queue that deduplicates per group.
func fifoSettings(shards int) api.QueueSettings {
	return api.QueueSettings{Shards: shards, DedupWindowSeconds: new(int64(3600)), Groups: api.GroupSettings{FIFO: new(true), DedupPerGroup: new(true)}}
}

// withOneAndThreeShards runs a test twice, each time on a new cluster.
func withOneAndThreeShards(t *testing.T, test func(m threeSetCluster, shards int)) {
	t.Parallel()
	for _, shards := range []int{1, 3} {
		t.Run(fmt.Sprint(shards, " shards"), func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) { test(startThreeSetCluster(t), shards) })
		})
	}
}

// groupBodies returns the messages [lo, hi) of each group. Consecutive messages belong to different groups.
func groupBodies(lo, hi int) (bodies []string) {
	for n := lo; n < hi; n++ {
		for group := range testGroups {
			bodies = append(bodies, fmt.Sprintf("g%d/%d", group, n))
		}
	}
	return bodies
}

func groupOf(body string) string { return body[:strings.IndexByte(body, '/')] }

func keyedSend(bodies ...string) *api.Send {
	send := new(api.Send)
	for _, body := range bodies {
		send.Bodies = append(send.Bodies, []byte(body))
		send.Attributes = append(send.Attributes, api.PackedAttributes{}.WithKeys(api.MessageKeys{GroupID: groupOf(body), DedupID: body}))
	}
	return send
}

func mustAsk(t testing.TB, n *nodetest.Node, name string, call api.Call) *api.Reply {
	t.Helper()
	reply, err := frontend.Ask(nodetest.Context(t), n.Router, "1", name, call)
	require.NoError(t, err)
	return reply
}

// requireGroups receives the messages of a queue, and passes each reply to finish. It checks that the queue delivers exactly the
// wanted messages, each with its group id, and each group in the wanted order.
func requireGroups(t testing.TB, n *nodetest.Node, queue string, want []string, finish func([]api.Handle) api.Call) {
	t.Helper()
	var got []string
	for {
		wait := 20 * time.Second
		if len(got) >= len(want) {
			wait = time.Second
		}
		messages := mustAsk(t, n, queue, &api.Receive{Max: 5, Wait: wait}).Messages
		if len(messages) == 0 {
			break
		}
		for _, msg := range messages {
			got = append(got, string(msg.Body))
			require.Equal(t, groupOf(string(msg.Body)), msg.Attributes.Keys().GroupID)
		}
		require.Equal(t, make([]*api.Error, len(messages)), mustAsk(t, n, queue, finish(api.HandlesOf(messages))).Errors)
	}
	byGroup := func(a, b string) int { return strings.Compare(groupOf(a), groupOf(b)) }
	require.Equal(t, slices.SortedStableFunc(slices.Values(want), byGroup), slices.SortedStableFunc(slices.Values(got), byGroup))
}

func deleteAll(handles []api.Handle) api.Call     { return &api.Delete{Handles: handles} }
func deadLetterAll(handles []api.Handle) api.Call { return &api.DeadLetterNow{Handles: handles} }

// restartOthers restarts nodes 2 and 3, one after the other. Every set that they lead gets a new leader.
func (m threeSetCluster) restartOthers() {
	for _, id := range []api.NodeID{2, 3} {
		m.Stop(id)
		m.StartNode(id, []api.NodeID{1, 2, 3})
		m.AwaitReady()
	}
}

// requireGroupsInTheirShards checks that each message that a queue has is in the shard of its group.
func (m threeSetCluster) requireGroupsInTheirShards(queue string) {
	m.T.Helper()
	q := m.layout(queueNamed(queue))
	for _, shard := range q.Shards {
		reply, err := m.Node(1).Router.Follow(m.Context(), api.Request{Shard: shard.ID, Call: &api.Peek{Max: 16, State: api.StateAll}})
		require.NoError(m.T, err)
		require.NotEmpty(m.T, reply.Messages)
		for _, msg := range reply.Messages {
			require.Equal(m.T, shard, q.ShardForGroup(msg.Attributes.Hashes().Group), string(msg.Body))
		}
	}
}

func TestOrderAndDeduplicationSurviveLeaderChangesAndMoves(t *testing.T) {
	withOneAndThreeShards(t, func(m threeSetCluster, shards int) {
		t, q := m.T, m.create("q", fifoSettings(shards))
		require.Len(t, m.layout(q).Shards, shards)
		first := mustAsk(t, m.Node(1), "q", keyedSend(groupBodies(0, 2)...))
		for group := range testGroups {
			require.Less(t, first.Positions[group], first.Positions[testGroups+group])
		}
		locked := m.take("q")
		restartAll := func() { m.stopAll(); m.startAll() }
		for i, disturb := range []func(){m.restartOthers, func() { m.relocate(q, api.Copying, 1) }, restartAll} {
			disturb()
			again := mustAsk(t, m.Node(2), "q", keyedSend(groupBodies(0, 3+i)...))
			require.Equal(t, first.IDs, again.IDs[:len(first.IDs)])
			require.Equal(t, first.Positions, again.Positions[:len(first.Positions)])
		}
		m.requireGroupsInTheirShards("q")
		mustAsk(t, m.Node(1), "q", &api.Release{Handles: locked})
		requireGroups(t, m.Node(3), "q", groupBodies(0, 5), deleteAll)
	})
}

func TestDeadLettersAndRedriveKeepTheOrderOfGroups(t *testing.T) {
	withOneAndThreeShards(t, func(m threeSetCluster, shards int) {
		t, n, settings := m.T, m.Node(1), fifoSettings(shards)
		dead := m.create("dead", fifoSettings(2))
		settings.DeadLetter = &api.DeadLetterSettings{Queue: "dead", Policy: api.PolicyReceives, MaxReceiveCount: 9}
		work := m.create("work", settings)
		bodies := groupBodies(0, 6)
		mustAsk(t, n, "work", keyedSend(bodies...))
		m.begin(dead, api.Copying, 1)
		requireGroups(t, n, "work", bodies, deadLetterAll)
		require.Eventually(t, func() bool { return m.counts("dead").Active == int64(len(bodies)) }, nodetest.StepTimeout, 10*time.Millisecond)
		m.requireGroupsInTheirShards("dead")

		askJob(t, n, "dead", &api.Job{ID: 1, Spec: &api.JobSpec{Rate: 40}})
		m.begin(work, api.Copying, 1)
		m.restartOthers()
		m.awaitJob("dead", nil)
		m.requireGroupsInTheirShards("work")
		requireGroups(t, n, "work", bodies, deleteAll)
		require.Zero(t, m.counts("dead").Active)
	})
}

// The queue is so small that its shards refuse parts of the transfers.
func TestTopicForwardsEachGroupInOrder(t *testing.T) {
	withOneAndThreeShards(t, func(m threeSetCluster, shards int) {
		t, n, settings := m.T, m.Node(1), fifoSettings(shards)
		settings.MaxMsgHeapNum = new(int64(7))
		q := m.create("q", settings)
		m.topicForwardingTo("q")
		bodies := groupBodies(0, 10)
		send := keyedSend(bodies...)
		mustAsk(t, n, "news", &api.Publish{Bodies: send.Bodies, Attributes: withoutDedupIDs(send.Attributes)})
		m.restartOthers()
		m.relocate(q, api.Copying, 1)
		m.requireGroupsInTheirShards("q")
		requireGroups(t, n, "q", bodies, deleteAll)
	})
}

func withoutDedupIDs(headers []api.PackedAttributes) (list []api.PackedAttributes) {
	for _, stored := range headers {
		list = append(list, api.PackedAttributes{}.WithKeys(api.MessageKeys{GroupID: stored.Keys().GroupID}))
	}
	return list
}

// topicForwardingTo creates the topic "news" with a subscription for each of the queues.
func (m threeSetCluster) topicForwardingTo(queues ...string) {
	calls := m.Node(1).Calls()
	_, err := calls.CreateTopic(m.Context(), "1", "news", api.TopicSettings{})
	require.NoError(m.T, err)
	for i, queue := range queues {
		_, err := calls.Subscribe(m.Context(), "1", "news", fmt.Sprint("s", i), toQueue(queue))
		require.NoError(m.T, err)
	}
}

// One of the three queues is on the topic's own set. Each has two subscriptions, so it gets each message twice.
func TestLimitPerGroupAppliesToForwardedMessages(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m, queues := startThreeSetCluster(t), []string{"a", "b", "c"}
		var sets []api.SetID
		for _, name := range queues {
			sets = append(sets, m.layout(m.create(name, api.QueueSettings{MaxInFlightPerGroup: new(int64(1))})).Shards[0].Set)
		}
		m.topicForwardingTo(slices.Concat(queues, queues)...)
		require.Contains(t, sets, m.layout(meta.Subject{Owner: "1", Name: "news", Topic: true}).Shards[0].Set)
		send := keyedSend("x/0", "x/1", "y/0")
		mustAsk(t, m.Node(1), "news", &api.Publish{Bodies: send.Bodies, Attributes: withoutDedupIDs(send.Attributes)})
		for _, name := range queues {
			require.Eventually(t, func() bool { return m.counts(name).Active == 6 }, nodetest.StepTimeout, 10*time.Millisecond)
			require.ElementsMatch(t, []string{"x/0", "y/0"}, m.drain(name))
		}
	})
}

func TestRewindKeepsTheOrderOfGroups(t *testing.T) {
	withOneAndThreeShards(t, func(m threeSetCluster, shards int) {
		t, n, settings := m.T, m.Node(1), fifoSettings(shards)
		settings.RewindSeconds = new(int64(3600))
		q := m.create("q", settings)
		mustAsk(t, n, "q", keyedSend(groupBodies(0, 2)...))
		<-time.After(2 * time.Second)
		between := time.Now()
		<-time.After(2 * time.Second)
		mustAsk(t, n, "q", keyedSend(groupBodies(2, 5)...))
		requireGroups(t, n, "q", groupBodies(0, 5), deleteAll)
		m.relocate(q, api.Copying, 1)
		mustAsk(t, n, "q", &api.Rewind{Time: between})
		mustAsk(t, n, "q", keyedSend(groupBodies(0, 6)...))
		requireGroups(t, n, "q", groupBodies(2, 6), deleteAll)
	})
}

func TestOrderAndDeduplicationSurviveBackupAndRestore(t *testing.T) {
	withOneAndThreeShards(t, func(m threeSetCluster, shards int) {
		t, q := m.T, m.create("q", fifoSettings(shards))
		mustAsk(t, m.Node(1), "q", keyedSend(groupBodies(0, 1)...))
		requireGroups(t, m.Node(1), "q", groupBodies(0, 1), deleteAll)
		m.relocate(q, api.Copying, 1)
		ids := mustAsk(t, m.Node(1), "q", keyedSend(groupBodies(0, 3)...)).IDs
		place := backup.Dir(t.TempDir())
		_, err := backup.Create(m.Context(), fixture.BackupSource(m.Node(1), func() {}), place, backup.Options{})
		require.NoError(t, err)
		m.stopAll()
		require.Len(t, backedUp(t, place, "q"), 2*testGroups)
		m.restore(place)
		require.Equal(t, ids, mustAsk(t, m.Node(1), "q", keyedSend(groupBodies(0, 4)...)).IDs[:len(ids)])
		requireGroups(t, m.Node(1), "q", groupBodies(1, 4), deleteAll)
	})
}

func TestOrderAndDeduplicationSurviveAPlannedSiteSwitch(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		a, b := nodetest.StartSite(t, 1, 1).Node(1), nodetest.StartSite(t, 2, 1).Node(1)
		ids := map[string][]api.MsgID{}
		create := func(name string) {
			nodetest.Await(t, func() bool { return a.Meta.Table().SharedLevel() >= api.FloorLevel })
			_, err := a.Router.CreateQueue(nodetest.Context(t), "1", name, fifoSettings(3))
			require.NoError(t, err)
			ids[name] = mustAsk(t, a, name, keyedSend(groupBodies(0, 2)...)).IDs
		}
		create("seeded")
		nodetest.LinkSites(t, a, b)
		create("mirrored")
		b.MustSwitch(t, adminapi.SwitchChange{To: "site-2"}, a)
		for name, before := range ids {
			require.Equal(t, before, mustAsk(t, b, name, keyedSend(groupBodies(0, 3)...)).IDs[:len(before)])
			mustAsk(t, a, name, keyedSend(groupBodies(2, 4)...)) // the standby site forwards each part
			requireGroups(t, b, name, groupBodies(0, 4), deleteAll)
		}
	})
}

func TestDeduplicationAcrossGroupsAndShards(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m := startThreeSetCluster(t)
		q := m.create("q", api.QueueSettings{Shards: 3, DedupWindowSeconds: new(int64(60)), Groups: api.GroupSettings{DedupByContent: new(true)}})
		bodies := groupBodies(0, 2)
		ids := mustAsk(t, m.Node(1), "q", &api.Send{Bodies: keyedSend(bodies...).Bodies}).IDs
		for _, shard := range m.layout(q).Shards {
			require.True(t, slices.ContainsFunc(ids, func(id api.MsgID) bool { return id.Set() == shard.Set }), "every shard is used")
		}
		for i, body := range bodies {
			again := &api.Send{Bodies: [][]byte{[]byte(body)}, Attributes: []api.PackedAttributes{api.PackedAttributes{}.WithKeys(api.MessageKeys{GroupID: "another"})}}
			require.Equal(t, ids[i:i+1], mustAsk(t, m.Node(2), "q", again).IDs)
		}
		require.ElementsMatch(t, bodies, m.drain("q"))
	})
}

func TestFullShardRefusesItsGroups(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m, settings := startThreeSetCluster(t), fifoSettings(3)
		settings.MaxMsgHeapNum = new(int64(testGroups))
		m.create("q", settings)
		n := m.Node(1)
		for i := range testGroups {
			mustAsk(t, n, "q", keyedSend(fmt.Sprint("g0/", i)))
		}
		_, err := frontend.Ask(m.Context(), n.Router, "1", "q", keyedSend("g0/100"))
		require.ErrorIs(t, err, api.ErrHeapFull)
		_, err = frontend.Ask(m.Context(), n.Router, "1", "q", keyedSend(groupBodies(100, 101)...))
		require.ErrorIs(t, err, api.ErrUnknownOutcome, "the other shards have stored their messages")
		require.NotErrorIs(t, err, api.ErrHeapFull)
		m.requireGroupsInTheirShards("q")
	})
}

func TestOnlyAKeyedQueueWithOneShardHasSessions(t *testing.T) {
	withOneAndThreeShards(t, func(m threeSetCluster, shards int) {
		m.create("q", fifoSettings(shards))
		calls := m.Node(1).Calls()
		epoch, openErr := calls.OpenSession(m.Context(), "1", "q", 7)
		_, sendErr := calls.SendOnce(m.Context(), "1", "q", [][]byte{[]byte("m")}, 0, api.Session{ID: 7, Epoch: epoch, Number: 1})
		for _, err := range []error{openErr, sendErr} {
			if shards == 1 {
				require.NoError(m.T, err)
			} else {
				require.ErrorIs(m.T, err, api.ErrUnsupported(""))
			}
		}
	})
}

func TestRepeatedReceiveFindsItsShard(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m := startThreeSetCluster(t)
		m.create("q", fifoSettings(3))
		mustAsk(t, m.Node(1), "q", keyedSend(groupBodies(0, 3)...))
		for attempt := range 4 {
			receive := func(n *nodetest.Node) []api.Handle {
				call := &api.Receive{Max: 2, ReceiveOptions: api.AllReceiveOptions, Attempt: api.NewDedupHash(fmt.Sprint(attempt))}
				return api.HandlesOf(mustAsk(t, n, "q", call).Messages)
			}
			first := receive(m.Node(1))
			require.Len(t, first, 2)
			for _, n := range m.Nodes() {
				require.Equal(t, first, receive(n))
			}
		}
		require.EqualValues(t, 4*2, m.counts("q").Inactive)
	})
}

func TestOperatorMovesAKeyedQueueOnlyByCopying(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m := startThreeSetCluster(t)
		q := m.create("q", fifoSettings(2))
		shards := m.layout(q).Shards
		free := []api.SetID{1 + 2 + 3 - shards[0].Set - shards[1].Set}
		change := func(c adminapi.PlacementChange) error {
			c.Subject = adminapi.Subject{Name: "q"}
			_, err := adminapi.ChangePlacement.Call(m.Context(), m.Node(1).AdminClient(), &c)
			return err
		}
		require.ErrorContains(t, change(adminapi.PlacementChange{Do: "split", Shards: 3}), "keeps the number of shards")
		require.ErrorContains(t, change(adminapi.PlacementChange{Do: "merge"}), "keeps the number of shards")
		require.ErrorContains(t, change(adminapi.PlacementChange{Do: "move", To: free}), "--from")
		require.ErrorContains(t, change(adminapi.PlacementChange{Do: "move", From: shards[1].Set, To: free, Method: "sealing"}), "only by copying")
		require.NoError(t, change(adminapi.PlacementChange{Do: "move", From: shards[1].Set, To: free}))
		require.Equal(t, []api.Shard{shards[0], {ID: shards[1].ID, Set: free[0], Epoch: 2}}, m.layout(q).Shards)
	})
}
