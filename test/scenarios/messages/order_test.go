package messages

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/test/support/nodetest"
)

func (m threeSetCluster) mustAsk(queue string, call api.Call) *api.Reply {
	m.T.Helper()
	reply, err := frontend.Ask(m.Context(), m.Node(1).Router, "1", queue, call)
	require.NoError(m.T, err)
	return reply
}

func (m threeSetCluster) putKeyed(queue, body string, keys api.MessageKeys) api.MsgID {
	send := new(api.Send)
	send.Add(api.Content{Body: []byte(body), MessageKeys: keys})
	return m.mustAsk(queue, send).IDs[0]
}

// peekPages returns the bodies on all pages of a peek.
func (m threeSetCluster) peekPages(queue string, ask api.Peek) (bodies []string) {
	for {
		reply := m.mustAsk(queue, new(ask))
		require.LessOrEqual(m.T, len(reply.Messages), ask.Max)
		for _, message := range reply.Messages {
			bodies = append(bodies, string(message.Body))
		}
		page, err := api.ReadPayload[api.PeekResult](reply.Payload)
		require.NoError(m.T, err)
		if page.Next == nil {
			return bodies
		}
		ask.From = page.Next
	}
}

func (m threeSetCluster) awaitReady(queue string, n int) {
	m.T.Helper()
	require.Eventually(m.T, func() bool { return m.counts(queue).Active == int64(n) }, time.Minute, 20*time.Millisecond)
}

func (m threeSetCluster) createFIFOOrders() {
	m.create("orders", api.QueueSettings{
		Groups: api.GroupSettings{FIFO: new(true)}, DeadLetter: &api.DeadLetterSettings{Queue: "failed", MaxReceiveCount: 5},
	})
}

func TestOnlyAConsumersDeadLetterWaitsForEarlierMessagesOfItsGroup(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m := startThreeSetCluster(t)
		m.create("failed", api.QueueSettings{})
		m.createFIFOOrders()
		var last api.MsgID
		for _, body := range []string{"1", "2", "3"} {
			last = m.putKeyed("orders", body, api.MessageKeys{GroupID: "g"})
		}
		receive := &api.Receive{Max: 2, Lock: time.Hour, ReceiveOptions: api.AllReceiveOptions}
		handles := api.HandlesOf(m.mustAsk("orders", receive).Messages)
		m.change(frontend.MessageChange{ID: last, Change: api.ChangeDeadLetter, Reason: "by id"})
		m.awaitReady("failed", 1)
		m.mustAsk("orders", &api.DeadLetterNow{Handles: handles[1:]})
		m.stopAll()
		m.startAll()
		waiting := m.peekPages("orders", api.Peek{Max: 16, State: api.StateDead})
		m.mustAsk("orders", &api.DeadLetterNow{Handles: handles[:1]})
		m.awaitReady("failed", 3)
		require.Equal(t, []string{"3", "1", "2"}, m.peekPages("failed", api.Peek{Max: 16}))
		require.Equal(t, []string{"2"}, waiting)
		require.Equal(t, "by id", m.mustAsk("failed", &api.Peek{Max: 1, ID: last}).Messages[0].Source.Why)
	})
}

func TestPurgeSparesAWaitingDeadLetter(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m := startThreeSetCluster(t)
		m.create("failed", api.QueueSettings{})
		m.createFIFOOrders()
		junk := m.putKeyed("orders", "junk", api.MessageKeys{GroupID: "g"})
		payment := m.putKeyed("orders", "payment", api.MessageKeys{GroupID: "g"})
		receive := &api.Receive{Max: 2, Lock: time.Hour, ReceiveOptions: api.AllReceiveOptions}
		m.mustAsk("orders", &api.DeadLetterNow{Handles: api.HandlesOf(m.mustAsk("orders", receive).Messages[1:])})
		m.mustAsk("orders", new(api.Clear))
		m.awaitReady("failed", 1)
		require.Equal(t, []string{"payment"}, m.peekPages("failed", api.Peek{Max: 16}))
		require.Empty(t, m.peekPages("orders", api.Peek{Max: 16}))
		for id, want := range map[api.MsgID]bool{junk: true, payment: false} {
			trace, err := m.Node(1).Router.Trace(m.Context(), "1", id)
			require.NoError(t, err)
			require.Equal(t, want, slices.ContainsFunc(trace.Steps, func(s api.Step) bool { return s.Kind == api.StepCleared }))
		}
	})
}

func TestRedriveKeepsTheOrderOfAGroupWithPriorities(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m := startThreeSetCluster(t)
		m.create("failed", api.QueueSettings{})
		m.create("inbox", api.QueueSettings{})
		m.createFIFOOrders()
		orders, err := m.Node(1).Router.FindQueue(m.Context(), "1", "orders")
		require.NoError(t, err)
		for i, priority := range []api.Priority{api.PriorityLow, api.PriorityHigh, api.PriorityLow} {
			id := m.putKeyed("inbox", fmt.Sprint(i), api.MessageKeys{GroupID: "g", Priority: priority})
			m.runJob("inbox", uint64(i+1), api.JobSpec{To: orders.ID})
			m.change(frontend.MessageChange{ID: id, Change: api.ChangeDeadLetter})
		}
		m.awaitReady("failed", 3)
		m.runJob("failed", 1, api.JobSpec{})
		require.Equal(t, []string{"0", "1", "2"}, m.peekPages("orders", api.Peek{Max: 16}))
	})
}

// runJob starts a job and waits for its end.
func (m threeSetCluster) runJob(queue string, id uint64, spec api.JobSpec) {
	m.mustAsk(queue, &api.Job{ID: id, Spec: &spec})
	require.Eventually(m.T, func() bool {
		status, err := api.ReadPayload[api.JobStatus](m.mustAsk(queue, &api.Job{}).Payload)
		return err == nil && status.State == api.JobDone
	}, time.Minute, 50*time.Millisecond)
}

// splitDeadLetters leaves dead letters of each group in three shards. The first shard has the oldest and the newest, and
// the groups have a different order in each shard. It returns the bodies by group.
func (m threeSetCluster) splitDeadLetters() map[string][]string {
	failed := m.create("failed", api.QueueSettings{})
	m.createFIFOOrders()
	sent, groups := map[string][]string{}, []string{"a", "b", ""}
	for round := range 4 {
		if round > 0 {
			m.relocate(failed, api.Sealing, 1)
			<-time.After(100 * time.Millisecond) // a relocation can take no virtual time
		}
		for i := range 9 {
			group, body := groups[(i+round)%3], fmt.Sprint(round, "-", i)
			sent[group] = append(sent[group], body)
			id := m.putKeyed("orders", body, api.MessageKeys{GroupID: group})
			m.change(frontend.MessageChange{ID: id, Change: api.ChangeDeadLetter})
		}
		m.awaitReady("failed", 9*(round+1))
	}
	return sent
}

func TestRedriveOfASplitQueueKeepsTheOrderOfEachGroup(t *testing.T) {
	for _, rate := range []int{0, 50} {
		t.Run(fmt.Sprint("rate ", rate), func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				m := startThreeSetCluster(t)
				sent := m.splitDeadLetters()
				m.runJob("failed", 1, api.JobSpec{Rate: rate})
				for group, want := range sent {
					require.Equal(t, want, m.peekPages("orders", api.Peek{Max: 16, GroupID: &group}))
				}
			})
		})
	}
}

func TestRedriveStopsAtAMessageInFlightInAnotherShard(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m := startThreeSetCluster(t)
		sent := m.splitDeadLetters()
		held := m.mustAsk("failed", &api.Receive{Max: 1, Lock: time.Hour}).Messages[0]
		m.runJob("failed", 1, api.JobSpec{})
		for group, want := range sent {
			if i := slices.Index(want, string(held.Body)); i >= 0 {
				want = want[:i]
			}
			require.Equal(t, fmt.Sprint(want), fmt.Sprint(m.peekPages("orders", api.Peek{Max: 16, GroupID: &group})))
		}
	})
}

func TestBackwardPeekOfASplitQueueListsTheNewestMessageFirst(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m := startThreeSetCluster(t)
		m.relocate(m.create("orders", api.QueueSettings{}), api.Sealing, 0, 1, 2)
		var want []string
		for i := range 40 {
			want = slices.Insert(want, 0, fmt.Sprint(i))
			m.putKeyed("orders", want[0], api.MessageKeys{GroupID: []string{"", "", "a", "b"}[i%4]})
			<-time.After(10 * time.Millisecond) // gives each message its own time
		}
		for _, size := range []int{1, 7, 16} {
			require.Equal(t, want, m.peekPages("orders", api.Peek{Max: size, Back: true}))
		}
		found := slices.DeleteFunc(slices.Clone(want), func(body string) bool { return !strings.Contains(body, "1") })
		require.Equal(t, found, m.peekPages("orders", api.Peek{Max: 2, Back: true, Word: []byte("1")}))

		for i := range 20 { // several shards get a message in the same millisecond
			want = append(want, fmt.Sprint("burst ", i))
			m.put("orders", want[len(want)-1])
		}
		require.ElementsMatch(t, want, m.peekPages("orders", api.Peek{Max: 3, Back: true}))
	})
}
