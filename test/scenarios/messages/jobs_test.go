package messages

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// askJob starts, controls or reads the job of a queue.
func askJob(t testing.TB, n *nodetest.Node, queue string, call *api.Job) api.JobStatus {
	t.Helper()
	reply, err := frontend.Ask(nodetest.Context(t), n.Router, "1", queue, call)
	require.NoError(t, err)
	job, err := api.ReadPayload[api.JobStatus](reply.Payload)
	require.NoError(t, err)
	return job
}

// awaitJob waits until the job of a queue has ended and its messages have arrived. It calls meanwhile, unless that is nil, before each check.
func (m threeSetCluster) awaitJob(queue string, meanwhile func()) api.JobStatus {
	m.T.Helper()
	for ctx := m.Context(); ctx.Err() == nil; <-time.After(100 * time.Millisecond) {
		if meanwhile != nil {
			meanwhile()
		}
		if job := askJob(m.T, m.Node(1), queue, &api.Job{}); job.State.Over() && job.Leaving == 0 {
			return job
		}
	}
	require.FailNow(m.T, "the job does not end", queue)
	return api.JobStatus{}
}

// peekAll returns all messages of a queue that match a filter, in any state.
func (m threeSetCluster) peekAll(queue string, filter api.Peek) (all []api.Message) {
	m.T.Helper()
	for filter.Max, filter.State = 16, api.StateAll; ; {
		reply, err := frontend.Ask(m.Context(), m.Node(1).Router, "1", queue, &filter)
		require.NoError(m.T, err)
		page, err := api.ReadPayload[api.PeekResult](reply.Payload)
		require.NoError(m.T, err)
		all, filter.From = append(all, reply.Messages...), page.Next
		if page.Next == nil {
			return all
		}
	}
}

func (m threeSetCluster) counts(queue string) api.ShardStatus {
	m.T.Helper()
	_, status, err := m.Node(1).Router.QueueAttributes(m.Context(), "1", queue)
	require.NoError(m.T, err)
	return status
}

// arrive stores a message as a transfer from another queue does. The id determines the shard.
func (m threeSetCluster) arrive(queue string, id api.MsgID, body, headers string, source api.Source) {
	m.T.Helper()
	from := api.QueueID(1000 + id).Shard(0)
	home := m.Node(1).Meta.Table().Queue("1", queue).ShardForKey(from.DedupKey())
	call := &api.Transfer{From: from, IDs: []api.MsgID{id}, Sources: []api.Source{source}, Bodies: [][]byte{[]byte(body)}}
	if headers != "" {
		call.Attributes = []api.PackedAttributes{api.PackedFrom([]byte(headers))}
	}
	reply, err := m.Node(1).Router.Do(m.Context(), home.Set, api.Request{Shard: home.ID, Call: call})
	require.NoError(m.T, err)
	require.Nil(m.T, reply.Err)
}

// TestJobsAndFiltersOnEveryLayout runs each job with each filter on a separate queue. All these queues have the same messages.
func TestJobsAndFiltersOnEveryLayout(t *testing.T) {
	bodies := map[string]string{
		"locked": `{"n":1,"to":"Zoë"}`, "delayed": `{"n":2}`, "sent": `{"n":3,"to":"ZO\u00cb"}`, // sent to the queue itself
		"dead": `{"n":4,"to":"zo\u00eb"}`, "old": `{"n":5}`, // dead letters of orders; an earlier job has moved "old"
		"bill": `{"n":6}`, "orphan": `{"n":7,"to":"x"}`, // dead letters of bills, and of a queue that was deleted
	}
	named := func(messages []api.Message) (names []string) {
		for name, body := range bodies {
			for _, msg := range messages {
				if string(msg.Body) == body {
					names = append(names, name)
				}
			}
		}
		return names
	}
	all := slices.Collect(maps.Keys(bodies))
	without := func(gone ...string) []string {
		return slices.DeleteFunc(slices.Clone(all), func(name string) bool { return slices.Contains(gone, name) })
	}
	const deadID, oldID, billID, orphanID = 1, 2, 3, 4

	for _, layout := range []struct {
		name    string
		way     api.RelocationMethod
		sets    []api.SetID
		restore bool
	}{
		{name: "plain"},
		{name: "split", way: api.Sealing, sets: []api.SetID{0, 1, 2}},
		{name: "moved by sealing", way: api.Sealing, sets: []api.SetID{1}},
		{name: "moved by copying", way: api.Copying, sets: []api.SetID{1}},
		{name: "restored", restore: true},
	} {
		t.Run(layout.name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				m, now := startThreeSetCluster(t), time.Now()
				moment := now.Add(-30 * time.Minute).UnixMilli()
				filters := []struct {
					name    string
					order   api.JobSpec
					matches []string
				}{
					{"all", api.JobSpec{}, all},
					{"word", api.JobSpec{Filter: api.Peek{Word: []byte("zoë")}}, []string{"locked", "sent", "dead"}},
					{"path", api.JobSpec{Filter: api.Peek{JSON: "to"}}, []string{"locked", "sent", "dead", "orphan"}},
					{"header", api.JobSpec{Filter: api.Peek{Header: "kind", HeaderValue: new("a")}}, []string{"dead", "bill"}},
					{"id", api.JobSpec{Filter: api.Peek{ID: billID}}, []string{"bill"}},
					{"since", api.JobSpec{Filter: api.Peek{Since: moment}}, without("old")},
					{"until", api.JobSpec{Filter: api.Peek{Until: moment}}, []string{"old"}},
					{"source", api.JobSpec{Source: "orders"}, []string{"dead", "old", "orphan"}}, // the deleted queue had that name, too
				}
				jobs := []string{"redrive", "move", "delete"}
				id := func(queue string) api.QueueID { return m.layout(m.create(queue, api.QueueSettings{})).ID }
				deleted := id("orders")
				require.NoError(t, m.Node(1).Router.DeleteQueue(m.Context(), "1", "orders"))
				orders, bills := id("orders"), id("bills")
				id("shelf")

				for _, filter := range filters {
					for _, job := range jobs {
						queue, calls := job+"-"+filter.name, m.Node(1).Calls()
						m.create(queue, api.QueueSettings{})
						m.put(queue, bodies["locked"])
						_, err := calls.Receive(m.Context(), "1", queue, 1, new(time.Duration), time.Hour)
						require.NoError(t, err)
						_, err = calls.Send(m.Context(), "1", queue, [][]byte{[]byte(bodies["delayed"])}, time.Hour)
						require.NoError(t, err)
						m.arrive(queue, deadID, bodies["dead"], `{"kind":"a"}`, api.Source{Queue: orders, Enqueued: now})
						m.arrive(queue, oldID, bodies["old"], "", api.Source{Queue: orders, Enqueued: now.Add(-2 * time.Hour), Since: now.Add(-time.Hour)})
						if layout.sets != nil {
							m.relocate(queueNamed(queue), layout.way, layout.sets...)
						}
						m.put(queue, bodies["sent"])
						m.arrive(queue, billID, bodies["bill"], `{"kind":"a"}`, api.Source{Queue: bills, Enqueued: now})
						m.arrive(queue, orphanID, bodies["orphan"], "", api.Source{Queue: deleted, Enqueued: now})
					}
				}
				if layout.restore {
					place := backup.Dir(t.TempDir())
					_, err := backup.Create(m.Context(), fixture.BackupSource(m.Node(1), func() {}), place, backup.Options{})
					require.NoError(t, err)
					m.stopAll()
					m.restore(place)
				}

				for _, filter := range filters {
					for _, job := range jobs {
						queue, order := job+"-"+filter.name, filter.order
						if order.Source == "" {
							require.ElementsMatch(t, filter.matches, named(m.peekAll(queue, order.Filter)), "peek at %s", queue)
						}
						order.Delete = job == "delete"
						if job == "move" {
							order.Target = "shelf"
						}
						askJob(t, m.Node(1), queue, &api.Job{ID: 1, Spec: &order})
					}
				}
				arrived := map[string]int64{}
				for _, filter := range filters {
					for _, job := range jobs {
						var taken []string
						var skipped api.Skipped
						for _, name := range filter.matches {
							switch {
							case job == "redrive" && slices.Contains([]string{"locked", "delayed", "sent"}, name):
								skipped.NotDead++
							case name == "locked":
								skipped.Locked++
							case name == "delayed":
								skipped.Delayed++
							case name == "orphan" && (job == "redrive" || filter.name == "source"):
								skipped.SourceGone++
							default:
								taken = append(taken, name)
								arrived[job]++
							}
						}
						queue := job + "-" + filter.name
						status, counts := m.awaitJob(queue, nil), m.counts(queue)
						require.Equal(t, []any{api.JobDone, uint64(len(taken)), skipped}, []any{status.State, status.Processed, status.Skipped}, queue)
						require.ElementsMatch(t, without(taken...), named(m.peekAll(queue, api.Peek{})), queue)
						require.Equal(t, []int64{int64(5 - len(taken)), 1, 1}, []int64{counts.Active, counts.Inactive, counts.Delayed}, queue)
					}
				}
				require.Equal(t, arrived["move"], m.counts("shelf").Active)
				require.Equal(t, arrived["redrive"], m.counts("orders").Active+m.counts("bills").Active)
			})
		})
	}
}

func TestJobRateCountsForAllShards(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		const total, rate = 30, 10
		m := startThreeSetCluster(t)
		m.create("work", api.QueueSettings{})
		m.relocate(m.create("backlog", api.QueueSettings{}), api.Sealing, 0, 1, 2)
		for id := range api.MsgID(total) {
			m.arrive("backlog", 1+id, "m", "", api.Source{Enqueued: time.Now()})
		}
		began := time.Now()
		askJob(t, m.Node(1), "backlog", &api.Job{ID: 1, Spec: &api.JobSpec{Target: "work", Rate: rate}})
		job := m.awaitJob("backlog", func() {
			require.LessOrEqual(t, float64(m.counts("work").Active), 1+rate*time.Since(began).Seconds())
		})
		require.EqualValues(t, total, job.Processed)
		require.Less(t, time.Since(began), 2*total/rate*time.Second)
	})
}

// TestJobStopsWhenMessagesDieAgain covers messages that are dead-lettered again during a job, and return to a different shard than
// the job took them from.
func TestJobStopsWhenMessagesDieAgain(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m := startThreeSetCluster(t)
		for i, row := range []struct {
			name           string
			before, during []api.SetID // the sets to which the dead-letter queue is relocated
			elsewhere      bool        // the messages were first dead-lettered by another queue, and the job moves them
		}{
			{name: "moved before", before: []api.SetID{1}},
			{name: "split before", before: []api.SetID{1, 2}},
			{name: "moved meanwhile", during: []api.SetID{1}},
			{name: "died in another queue before", elsewhere: true},
		} {
			const total = 64
			dead, work, calls := fmt.Sprint("dead", i), fmt.Sprint("work", i), m.Node(1).Calls()
			m.create(dead, api.QueueSettings{})
			policy := api.QueueSettings{DeadLetter: &api.DeadLetterSettings{Queue: dead, Policy: api.PolicyReceives, MaxReceiveCount: 1}}
			m.create(work, policy)
			giveUp := func() {
				got, err := calls.Receive(m.Context(), "1", work, total, new(time.Duration), 0)
				require.NoError(t, err)
				if len(got) > 0 {
					_, err = calls.DeadLetterNow(m.Context(), "1", work, api.HandlesOf(got), "")
					require.NoError(t, err)
				}
			}
			_, err := calls.Send(m.Context(), "1", work, slices.Repeat([][]byte{[]byte("m")}, total), 0)
			require.NoError(t, err)
			giveUp()
			require.Eventually(t, func() bool { return m.counts(dead).Active == total }, nodetest.StepTimeout, 10*time.Millisecond)

			order := &api.JobSpec{Rate: 40}
			if row.elsewhere {
				work, order.Target = "other", "other"
				m.create(work, policy)
			}
			if row.before != nil {
				m.relocate(queueNamed(dead), api.Sealing, row.before...)
			}
			askJob(t, m.Node(1), dead, &api.Job{ID: 1, Spec: order})
			if row.during != nil {
				m.relocate(queueNamed(dead), api.Sealing, row.during...)
			}
			job := m.awaitJob(dead, giveUp)
			require.Equal(t, api.JobStopped, job.State, row.name)
			require.Less(t, job.Processed, uint64(total), row.name)
		}
	})
}

func TestJobsAreListedAndControlledAtEitherSite(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		ctx := nodetest.Context(t)
		north, south := nodetest.StartSite(t, 1, 1), nodetest.StartSite(t, 2, 1)
		a, b := north.Node(1), south.Node(1)
		nodetest.LinkSites(t, a, b)
		_, err := a.Router.CreateQueue(ctx, "1", "orders", api.QueueSettings{})
		require.NoError(t, err)
		_, err = a.Calls().Send(ctx, "1", "orders", slices.Repeat([][]byte{[]byte("m")}, 500), 0)
		require.NoError(t, err)
		nodetest.Await(t, func() bool { return b.MirrorOf(ctx, "orders").Position.Messages == 500 })
		listed := func(want api.JobState, at ...*nodetest.Node) {
			t.Helper()
			for _, n := range at {
				jobs, err := n.Router.Jobs(ctx, "1")
				require.NoError(t, err)
				require.Len(t, jobs, 1)
				require.Equal(t, []any{"orders", want}, []any{jobs[0].Queue, jobs[0].State})
			}
		}

		a.MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Pause}) // the standby site's mirror does not get the job
		askJob(t, b, "orders", &api.Job{ID: 1, Spec: &api.JobSpec{Delete: true, Rate: 1}})
		listed(api.JobRunning, a, b)
		a.MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Resume})

		b.MustSwitch(t, adminapi.SwitchChange{To: "site-2"}, a)
		listed(api.JobRunning, a, b)
		askJob(t, a, "orders", &api.Job{ID: 1, State: api.JobPaused})
		listed(api.JobPaused, a, b)

		nodetest.Await(t, func() bool { return a.MirrorOf(ctx, "orders").Position == b.MirrorOf(ctx, "orders").Position })
		south.Stop(1)
		listed(api.JobPaused, a) // the state that the mirror has
	})
}

func TestMovedDeadLetterQueueKeepsAGroupInOrder(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m := startThreeSetCluster(t)
		failed := m.create("failed", api.QueueSettings{})
		policy := &api.DeadLetterSettings{Queue: "failed", MaxReceiveCount: 1}
		m.create("orders", api.QueueSettings{Groups: api.GroupSettings{FIFO: new(true)}, DeadLetter: policy, VisibilityTimeout: new(int64(1))})
		change := func(c adminapi.PlacementChange) error {
			c.Name = "failed"
			_, err := adminapi.ChangePlacement.Call(m.Context(), m.Node(1).AdminClient(), &c)
			return err
		}
		var want []string
		for range 3 {
			for range 2 {
				want = append(want, fmt.Sprint(len(want)))
				m.put("orders", want[len(want)-1])
				m.take("orders")
				require.Eventually(t, func() bool { return m.counts("failed").Active == int64(len(want)) }, time.Minute, 100*time.Millisecond)
			}
			to := m.layout(failed).ActiveShards()[0].Set%3 + 1
			require.NoError(t, change(adminapi.PlacementChange{Do: "move", To: []api.SetID{to}}))
			require.Eventually(t, func() bool { return m.layout(failed).ActiveShards()[0].Set == to }, time.Minute, 100*time.Millisecond)
		}
		require.Len(t, m.layout(failed).Shards, 1)
		require.ErrorContains(t, change(adminapi.PlacementChange{Do: "split", Shards: 2}), "keeps the dead letters of FIFO groups in order")
		askJob(t, m.Node(1), "failed", &api.Job{ID: 1, Spec: new(api.JobSpec)})
		m.awaitJob("failed", nil)
		var got []string
		for _, msg := range m.peekAll("orders", api.Peek{}) {
			got = append(got, string(msg.Body))
		}
		require.Equal(t, want, got)
	})
}

func TestSequenceNumbersRiseThroughAMoveAndARestore(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m := startThreeSetCluster(t)
		queue := m.create("pay", api.QueueSettings{Groups: api.GroupSettings{FIFO: new(true)}})
		_, err := m.Node(1).Calls().CreateTopic(m.Context(), "1", "news", api.TopicSettings{Groups: api.TopicGroupSettings{FIFO: new(true)}})
		require.NoError(t, err)
		var sent, published []uint64
		send := func() {
			reply, err := frontend.Ask(m.Context(), m.Node(1).Router, "1", "pay", &api.Send{Bodies: [][]byte{[]byte("x")}})
			require.NoError(t, err)
			sent = append(sent, reply.Orders...)
			keys := api.PackedAttributes{}.WithKeys(api.MessageKeys{GroupID: "g", DedupID: fmt.Sprint(len(sent))})
			reply, err = frontend.Ask(m.Context(), m.Node(1).Router, "1", "news", &api.Publish{Bodies: [][]byte{[]byte("x")}, Attributes: []api.PackedAttributes{keys}, AllowUnmatched: true})
			require.NoError(t, err)
			published = append(published, reply.Sequences...)
		}
		send()
		m.relocate(queue, api.Copying, 1)
		send()
		place := backup.Dir(t.TempDir())
		_, err = backup.Create(m.Context(), fixture.BackupSource(m.Node(1), func() {}), place, backup.Options{})
		require.NoError(t, err)
		send() // the restore loses these messages
		m.stopAll()
		m.restore(place)
		send()
		require.IsIncreasing(t, sent)
		require.IsIncreasing(t, published)
		for _, want := range slices.Delete(sent, 2, 3) {
			got, err := m.Node(1).Calls().Receive(m.Context(), "1", "pay", 1, new(time.Duration), time.Hour)
			require.NoError(t, err)
			require.Equal(t, want, got[0].Order)
			_, err = frontend.Ask(m.Context(), m.Node(1).Router, "1", "pay", &api.Delete{Handles: api.HandlesOf(got)})
			require.NoError(t, err)
		}
	})
}
