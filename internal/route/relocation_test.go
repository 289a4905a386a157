package route_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cluster/relocate"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/route"
	"github.com/opencmq/cmq/test/support/tier"
)

// relocator runs a relocation in the cluster.
type relocator struct {
	*cluster
	t *testing.T
	r *api.Relocation
	// hold runs before each step and each report. An error stops the relocator there.
	hold func(step any) error
}

var (
	theQueue = meta.Subject{Owner: "me", Name: "q"}
	theTopic = meta.Subject{Owner: "me", Name: "news", Topic: true}
	errHeld  = errors.New("held")
)

// begin records in the metadata a relocation of shard 0, or of all active shards.
func (c *cluster) begin(t *testing.T, of meta.Subject, way api.RelocationMethod, sets ...api.SetID) *relocator {
	q, refusal := c.metadataCache.Table().Layout(of)
	require.Nil(t, refusal)
	require.NoError(t, c.nodes[1].Change(t.Context(), &meta.Relocate{Subject: of, Epoch: q.Placement.Epoch(), Way: way, Sets: sets}))
	return &relocator{cluster: c, t: t, r: c.metadataCache.Table().Relocation(q.ID)}
}

// finish runs the relocation to its end.
func (c *relocator) finish() {
	c.hold = func(any) error { return nil }
	assert.NoError(c.t, relocate.Run(c.t.Context(), c, c.metadataCache.Table().Relocation(c.r.QueueID)))
}

// upTo runs the relocation up to an api.HandoverStep, or up to the report of an api.RelocationStage.
func (c *relocator) upTo(steps ...any) *relocator {
	c.hold = func(step any) error {
		if slices.Contains(steps, step) {
			return errHeld
		}
		return nil
	}
	require.ErrorIs(c.t, relocate.Run(c.t.Context(), c, c.r), errHeld)
	return c
}

// unreported completes the relocation on the data sets, but leaves set 0 in its state from the start.
func (c *relocator) unreported() *relocator { return c.upTo(api.Switched, api.Finished) }

func (c *relocator) Do(ctx context.Context, set api.SetID, req api.Request) (*api.Reply, error) {
	if h, ok := req.Call.(*api.Handover); ok {
		if err := c.hold(h.Step); err != nil {
			return nil, err
		}
	}
	return c.do(ctx, set, req)
}

func (c *relocator) Table() *meta.Table { return c.metadataCache.Table() }

func (c *relocator) Relocated(ctx context.Context, report *meta.ReportRelocation) error {
	if err := c.hold(report.Stage); err != nil {
		return err
	}
	return c.nodes[1].Change(ctx, report)
}

func (c *relocator) AssignShards(ctx context.Context, command *meta.AssignShards) error {
	return c.nodes[1].AssignShards(ctx, command)
}

func (*relocator) Sleep(context.Context, time.Duration) {}

// ways are relocations of a queue that is on set 1.
var ways = map[string]struct {
	way  api.RelocationMethod
	sets []api.SetID
}{"split": {api.Sealing, []api.SetID{1, 2}}, "seal": {api.Sealing, []api.SetID{2}}, "copy": {api.Copying, []api.SetID{2}}}

// afterRelocations runs a test for each kind of relocation and each kind of stale table. When relocate returns, node 3 does not know
// the outcome.
func afterRelocations(t *testing.T, test func(t *testing.T, c *cluster, relocate func())) {
	for name, w := range ways {
		t.Run(name+", the table is behind", func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, _ := withQueue(t, 1)
				test(t, c, func() {
					c.nodes[3].fallBehind()
					c.begin(t, theQueue, w.way, w.sets...).finish()
				})
			})
		})
		t.Run(name+", set 0 is down", func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, _ := withQueue(t, 1)
				var began time.Time
				test(t, c, func() {
					c.begin(t, theQueue, w.way, w.sets...).unreported()
					c.mu.Lock()
					defer c.mu.Unlock()
					c.noSync, began = true, time.Now()
				})
				require.Less(t, time.Since(began), 10*time.Millisecond, "nothing waits for set 0")
				<-time.After(time.Minute) // lets background refreshes of the table end
			})
		})
	}
}

func TestMessagesFollowTheQueue(t *testing.T) {
	afterRelocations(t, func(t *testing.T, c *cluster, relocate func()) {
		r, ctx := c.router(3), t.Context()
		_, err := r.Send(ctx, "me", "q", bodies("held", "old"), 0)
		require.NoError(t, err)
		held := <-c.poll(t, 3, 0)
		relocate()
		for range 2 {
			_, err = r.Send(ctx, "me", "q", bodies("new"), 0)
			require.NoError(t, err)
		}
		for range 3 {
			held = append(held, <-c.poll(t, 3, 0)...)
		}
		require.ElementsMatch(t, []string{"held", "old", "new", "new"}, texts(held))
		require.Empty(t, <-c.poll(t, 3, 0))
		errs, err := r.Delete(ctx, "me", "q", handles(held))
		require.NoError(t, err)
		require.Equal(t, make([]*api.Error, 4), errs)
	})
}

func TestOrderThatIsAskedForLateHoldsOverSealedShards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := withQueue(t, 1)
		r, ctx := c.router(3), t.Context()
		for set, texts := range [][]string{{"a1", "a2"}, {"b1", "b2"}} {
			_, err := r.Send(ctx, "me", "q", bodies(texts...), 0)
			require.NoError(t, err)
			c.begin(t, theQueue, api.Sealing, api.SetID(2-set)).finish()
			<-time.After(time.Second)
		}
		_, err := r.SetQueueAttributes(ctx, "me", "q", api.QueueSettings{MaxInFlight: new(int64(1))})
		require.NoError(t, err)
		_, err = r.Send(ctx, "me", "q", bodies("c1"), 0)
		require.NoError(t, err)
		for _, want := range []string{"a1", "a2", "b1", "b2", "c1"} {
			got := <-c.poll(t, 3, time.Second)
			require.Equal(t, []string{want}, texts(got))
			more, _ := r.Receive(ctx, "me", "q", 1, nil, 0)
			require.Empty(t, more, "while %s is locked", want)
			_, err = r.Delete(ctx, "me", "q", handles(got))
			require.NoError(t, err)
		}
		waiting := c.poll(t, 3, time.Minute)
		<-time.After(time.Second)
		_, err = r.Send(ctx, "me", "q", bodies("late"), 0)
		require.NoError(t, err)
		require.Equal(t, []string{"late"}, texts(<-waiting))
	})
}

// The first request at a node with a stale table concerns a shard that the node does not know.
func TestNodeWithStaleTableFindsNewShard(t *testing.T) {
	for name, first := range map[string]func(*testing.T, *cluster){
		"receive": func(t *testing.T, c *cluster) {
			require.Len(t, append(<-c.poll(t, 3, 0), <-c.poll(t, 3, 0)...), 2)
		},
		"delete": func(t *testing.T, c *cluster) {
			errs, err := c.router(3).Delete(t.Context(), "me", "q", handles(append(<-c.poll(t, 2, 0), <-c.poll(t, 2, 0)...)))
			require.NoError(t, err)
			require.Equal(t, make([]*api.Error, 2), errs)
		},
		"clear": func(t *testing.T, c *cluster) { require.NoError(t, c.router(3).ClearQueue(t.Context(), "me", "q")) },
	} {
		t.Run(name, func(t *testing.T) {
			afterRelocations(t, func(t *testing.T, c *cluster, relocate func()) {
				relocate()
				for session := range uint64(2) { // one for each shard
					epoch, err := c.router(2).OpenSession(t.Context(), "me", "q", session+1)
					require.NoError(t, err)
					_, err = c.router(2).SendOnce(t.Context(), "me", "q", bodies("x"), 0, api.Session{ID: session + 1, Epoch: epoch, Number: 1})
					require.NoError(t, err)
				}
				first(t, c)
				require.Empty(t, <-c.poll(t, 2, 0))
			})
		})
	}
}

func TestSessionsAndTransactionsFollowTheQueue(t *testing.T) {
	afterRelocations(t, func(t *testing.T, c *cluster, relocate func()) {
		r, ctx := c.router(3), t.Context()
		epoch, err := r.OpenSession(ctx, "me", "q", 7)
		require.NoError(t, err)
		session := api.Session{ID: 7, Epoch: epoch, Number: 1}
		sent, err := r.SendOnce(ctx, "me", "q", bodies("once"), 0, session)
		require.NoError(t, err)
		relocate()
		again, err := r.SendOnce(ctx, "me", "q", bodies("once"), 0, session)
		require.NoError(t, err)
		require.Equal(t, sent, again)
	})
	afterRelocations(t, func(t *testing.T, c *cluster, relocate func()) {
		r, ctx := c.router(3), t.Context()
		c.change(t, api.QueueSettings{Transaction: new(true)})
		before, err := r.Prepare(ctx, "me", "q", bodies("before"), 0, 1)
		require.NoError(t, err)
		relocate()
		after, err := r.Prepare(ctx, "me", "q", bodies("after"), 0, 1)
		require.NoError(t, err)
		list, err := r.Prepared(ctx, "me", "q", false, 0, 10)
		require.NoError(t, err)
		require.Len(t, list, 2)
		errs, err := r.Confirm(ctx, "me", "q", []api.Decision{{ID: before[0], Commit: true}, {ID: after[0]}, {ID: 1}})
		require.NoError(t, err)
		require.Equal(t, []*api.Error{nil, nil, api.ErrNotPrepared}, errs)
		require.Equal(t, []string{"before"}, texts(<-c.poll(t, 3, 0)))
	})
}

func TestParkedPollFollowsTheQueue(t *testing.T) {
	afterRelocations(t, func(t *testing.T, c *cluster, relocate func()) {
		polls := []<-chan []api.Message{c.poll(t, 3, time.Minute), c.poll(t, 3, time.Minute)}
		synctest.Wait()
		relocate()
		for range polls {
			_, err := c.router(2).Send(t.Context(), "me", "q", bodies("x"), 0)
			require.NoError(t, err)
		}
		for _, poll := range polls {
			require.Len(t, <-poll, 1)
		}
	})
}

// A send waits for the child shard not much longer than the shard takes to open, and not for ever.
func TestSendWaitsForTheChildShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := withQueue(t, 1)
		carrier := c.begin(t, theQueue, api.Sealing, 2).upTo(api.StepInherit)
		began := time.Now()
		_, err := c.router(3).Send(t.Context(), "me", "q", bodies("x"), 0)
		require.ErrorIs(t, err, api.ErrNoContact)
		require.NotErrorAs(t, err, new(*api.Error))
		require.InDelta(t, 8, time.Since(began).Seconds(), 0.1)

		began = time.Now()
		time.AfterFunc(5*time.Millisecond, carrier.finish)
		_, err = c.router(3).Send(t.Context(), "me", "q", bodies("x"), 0)
		require.NoError(t, err)
		require.Equal(t, 7*time.Millisecond, time.Since(began))
	})
}

// The relocation in the table was aborted, and a later relocation has moved the queue.
func TestWrongGuess(t *testing.T) {
	for name, w := range ways {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, _ := withQueue(t, 1)
				first := c.begin(t, theQueue, w.way, w.sets...)
				c.nodes[3].fallBehind()
				require.NoError(t, c.nodes[1].Change(t.Context(), &meta.CancelRelocation{Subject: theQueue}))
				first.finish()
				c.begin(t, theQueue, api.Sealing, 2).finish()
				c.begin(t, theQueue, api.Copying, 2).finish()
				_, err := c.router(3).Send(t.Context(), "me", "q", bodies("x"), 0)
				require.NoError(t, err)
				require.Len(t, <-c.poll(t, 1, 0), 1)
			})
		})
	}
}

func TestCancellationAfterTheCommitPointLosesNothing(t *testing.T) {
	for name, w := range ways {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, _ := withQueue(t, 1)
				interrupted := c.begin(t, theQueue, w.way, w.sets...).unreported()
				_, err := c.router(3).Send(t.Context(), "me", "q", bodies("x"), 0)
				require.NoError(t, err)
				_, err = c.nodes[1].Commit(t.Context(), &meta.CancelRelocation{Subject: theQueue})
				require.NoError(t, err)
				interrupted.finish()
				require.Equal(t, api.Finished, interrupted.Table().EndedRelocations()[0].Stage)
				require.Equal(t, []string{"x"}, texts(<-c.poll(t, 1, 0)))
			})
		})
	}
}

func TestSendWithUnknownOutcomeGoesToNoOtherShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := withQueue(t, 2)
		c.after = once(api.ErrUnknownOutcome)
		_, err := c.router(3).Send(t.Context(), "me", "q", bodies("x"), 0)
		require.ErrorIs(t, err, api.ErrUnknownOutcome)
		require.Len(t, append(<-c.poll(t, 3, 0), <-c.poll(t, 3, 0)...), 1)
	})
}

// loseAnswer loses the first answer to a request of the kind, and relocates the queue before the request is repeated.
func (c *cluster) loseAnswer(kind api.Kind, carrier *relocator) {
	lose := onceOf(kind, api.ErrUnknownOutcome)
	c.after = func(n api.NodeID, req api.Request) error {
		err := lose(n, req)
		if err != nil {
			go carrier.finish()
		}
		return err
	}
}

func TestLostAnswerBeforeARelocation(t *testing.T) {
	t.Run("a delete is not refused because of itself", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c, q := withQueue(t, 1)
			c.ask(q.Shards[0].ID, &api.Send{Bodies: bodies("x")})
			held := <-c.poll(t, 3, 0)
			c.loseAnswer(api.KindDelete, c.begin(t, theQueue, api.Copying, 2))
			_, err := c.router(1).Delete(t.Context(), "me", "q", handles(held))
			require.ErrorIs(t, err, api.ErrUnknownOutcome)
			require.NotErrorAs(t, err, new(*api.Error))
		})
	})
	t.Run("the queue is deleted before the next attempt", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c, q := withQueue(t, 1)
			c.ask(q.Shards[0].ID, &api.Send{Bodies: bodies("x")})
			held := <-c.poll(t, 3, 0)
			c.loseAnswer(api.KindDelete, c.begin(t, theQueue, api.Copying, 2))
			c.before = func(_ api.NodeID, req api.Request) error {
				if req.Call.Kind() == api.KindDelete {
					c.table = func(t route.Table) route.Table { return otherQueues{t, none} }
				}
				return nil
			}
			_, err := c.router(1).Delete(t.Context(), "me", "q", handles(held))
			require.ErrorIs(t, err, api.ErrUnknownOutcome)
			require.NotErrorAs(t, err, new(*api.Error))
		})
	})
	for name, w := range ways {
		t.Run("the send of a session is stored once, "+name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, _ := withQueue(t, 1)
				epoch, err := c.router(1).OpenSession(t.Context(), "me", "q", 7)
				require.NoError(t, err)
				c.loseAnswer(api.KindSend, c.begin(t, theQueue, w.way, w.sets...))
				ids, err := c.router(1).SendOnce(t.Context(), "me", "q", bodies("x"), 0, api.Session{ID: 7, Epoch: epoch, Number: 1})
				require.NoError(t, err)
				require.Equal(t, ids[0], (<-c.poll(t, 3, 0))[0].ID)
				require.Empty(t, <-c.poll(t, 3, 0))
			})
		})
	}
}

func TestRetiredShardIsSkipped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, q := withQueue(t, 1)
		c.ask(q.Shards[0].ID, &api.Send{Bodies: bodies("x")})
		old := handles(<-c.poll(t, 3, 0))
		c.ask(q.Shards[0].ID, &api.Delete{Handles: old})
		c.begin(t, theQueue, api.Sealing, 2).finish()
		c.begin(t, theQueue, api.Retiring).unreported()
		errs, err := c.router(3).Delete(t.Context(), "me", "q", old)
		require.NoError(t, err)
		require.Equal(t, []*api.Error{api.ErrHandleInvalid}, errs)
		require.Empty(t, <-c.poll(t, 3, 0))
		require.Empty(t, <-c.poll(t, 3, time.Second))
		_, _, err = c.router(3).QueueAttributes(t.Context(), "me", "q")
		require.NoError(t, err)
		addresses, err := c.router(3).QueueRoute(t.Context(), "me", "q")
		require.NoError(t, err)
		require.Equal(t, "node2:7671", addresses[0])
	})
}

func TestRewindOfManyShardsOutlastsTheStartOfTheWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, q := withQueue(t, 2)
		c.change(t, api.QueueSettings{RewindSeconds: ptr[int64](60)})
		r := c.router(3)
		c.ask(q.Shards[1].ID, &api.Send{Bodies: bodies("stays")})
		<-time.After(10 * time.Second)
		c.ask(q.Shards[0].ID, &api.Send{Bodies: bodies("deleted")})
		c.ask(q.Shards[0].ID, &api.Delete{Handles: handles(c.ask(q.Shards[0].ID, &api.Receive{Max: 1}).Messages)})
		active, _ := c.holds(q.Shards[0].ID)
		require.Zero(t, active)

		// Rewind to the earliest valid time, which is no longer valid when the first shard rewinds.
		c.after = func(_ api.NodeID, req api.Request) error {
			if req.Call.Kind() == api.KindStatus && req.Shard == q.Shards[1].ID {
				c.leader[1] = 0
				time.AfterFunc(2*time.Second, func() { c.lead(1, 1) })
			}
			return nil
		}
		require.NoError(t, r.RewindQueue(t.Context(), "me", "q", time.Now().Add(-time.Minute)))
		active, _ = c.holds(q.Shards[0].ID)
		require.Equal(t, 1, active)
	})
}

func TestJobThatIsOlderThanAShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := withQueue(t, 1)
		job := func(call *api.Job) (api.JobStatus, error) {
			reply, err := api.Await(t.Context(), func(done func(*api.Reply, error)) api.Pending { return c.router(3).Start("", "me", "q", call, done) })
			if err != nil {
				return api.JobStatus{}, err
			}
			return api.ReadPayload[api.JobStatus](reply.Payload)
		}
		c.begin(t, theQueue, api.Sealing, 2).finish()
		c.begin(t, theQueue, api.Retiring).finish()
		_, err := job(&api.Job{ID: 1, Spec: &api.JobSpec{Delete: true}})
		require.NoError(t, err)
		c.begin(t, theQueue, api.Sealing, 1, 2).finish() // the new one has ordinal 0
		_, err = job(&api.Job{ID: 2, Spec: &api.JobSpec{Delete: true}})
		require.ErrorIs(t, err, api.ErrJobRunning)
		status, err := job(&api.Job{})
		require.NoError(t, err)
		require.Equal(t, []any{uint64(1), api.JobRunning}, []any{status.ID, status.State})
		list, err := c.router(3).Jobs(t.Context(), "me")
		require.NoError(t, err)
		require.Equal(t, []api.QueueJob{{Queue: "q", JobStatus: status}}, list)
	})
}

// A change of the metadata goes to the set that the metadata lists for the shard, and waits until the metadata is current.
func TestChangeWaitsForTheTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, q := withQueue(t, 1)
		c.ask(q.Shards[0].ID, &api.Send{Bodies: bodies("x")})
		carrier := c.begin(t, theQueue, api.Copying, 2).unreported()
		loads, err := c.router(3).QueueLoads(t.Context(), "me", api.LoadQuery{Limit: 1})
		require.NoError(t, err)
		require.EqualValues(t, 1, loads.Sum.Messages())

		time.AfterFunc(time.Second, carrier.finish)
		c.change(t, api.QueueSettings{VisibilityTimeout: ptr[int64](77)})
		got := <-c.poll(t, 3, 0)
		require.Equal(t, 77*time.Second, time.Until(got[0].NextVisible).Round(time.Second))

		carrier = c.begin(t, theQueue, api.Copying, 1).unreported()
		require.NoError(t, c.router(3).DeleteQueue(t.Context(), "me", "q"))
		carrier.finish()
	})
}

func TestChangeReachesTheShardsOfARelocationInProgress(t *testing.T) {
	for name, step := range map[string]any{"not open": api.StepOpen, "open": api.StepSeal, "active": api.Finished} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, _ := withQueue(t, 1)
				carrier := c.begin(t, theQueue, api.Sealing, 2).upTo(step)
				if step == api.StepOpen {
					time.AfterFunc(time.Second, func() { carrier.unreported() })
				}
				c.change(t, api.QueueSettings{VisibilityTimeout: ptr[int64](77)})
				synctest.Wait()
				carrier.unreported()
				_, err := c.router(3).Send(t.Context(), "me", "q", bodies("x"), 0)
				require.NoError(t, err)
				got := <-c.poll(t, 3, 0)
				require.Len(t, got, 1)
				require.Equal(t, 77*time.Second, time.Until(got[0].NextVisible).Round(time.Second))
				<-time.After(time.Minute) // lets background refreshes of the table end
			})
		})
	}
}

func TestTopicIsFollowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := newCluster(), t.Context()
		r := c.router(3)
		_, err := r.CreateTopic(ctx, "me", "news", api.TopicSettings{})
		require.NoError(t, err)
		subscribe := func(name string) (api.SubscriptionID, error) {
			return r.Subscribe(ctx, "me", "news", name, api.SubscriptionSettings{Protocol: ptr(api.ProtocolHTTP), Endpoint: new("http://" + name), Agent: new("office")})
		}
		publish := func() {
			_, err := r.Publish(ctx, "me", "news", bodies("x"), api.Publication{})
			require.NoError(t, err)
		}
		first, err := subscribe("first")
		require.NoError(t, err)
		publish()
		held, err := r.AgentCall(ctx, "me", "office", first, &api.Receive{Max: 1, Lock: time.Minute})
		require.NoError(t, err)

		carrier := c.begin(t, theTopic, api.Copying, 2).unreported()
		publish()
		deleted, err := r.AgentCall(ctx, "me", "office", first, &api.Delete{Handles: handles(held.Messages)})
		require.NoError(t, err)
		require.Equal(t, []*api.Error{nil}, deleted.Errors)
		time.AfterFunc(time.Second, carrier.finish)
		_, err = subscribe("second")
		require.NoError(t, err)

		c.nodes[3].fallBehind()
		c.begin(t, theTopic, api.Copying, 1).finish()
		publish()
		_, backlog, err := r.TopicAttributes(ctx, "me", "news")
		require.NoError(t, err)
		require.EqualValues(t, 2+1, backlog)
	})
}

// A subscription that is deleted while its topic moves is not opened at the new set.
func TestSubscriptionThatEndsWhileItsTopicMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := newCluster(), t.Context()
		_, err := c.router(3).CreateTopic(ctx, "me", "news", api.TopicSettings{})
		require.NoError(t, err)
		carrier := c.begin(t, theTopic, api.Copying, 2).unreported()
		time.AfterFunc(time.Second, func() {
			_, _, err := c.nodes[1].ChangeTopic(ctx, &meta.Unsubscribe{Owner: "me", Topic: "news", Name: "brief"})
			assert.NoError(t, err)
			carrier.finish()
		})
		_, err = c.router(3).Subscribe(ctx, "me", "news", "brief", api.SubscriptionSettings{Protocol: ptr(api.ProtocolQueue), Endpoint: new("q")})
		require.ErrorIs(t, err, api.ErrSubscriptionNotExist)
		<-time.After(time.Second)
		_, err = c.router(3).Publish(ctx, "me", "news", bodies("x"), api.Publication{})
		require.ErrorIs(t, err, api.ErrNoSubscription)
	})
}

// A queue that is deleted during its relocation leaves nothing on either set, although the metadata knows only the old set.
func TestQueueDeletedDuringRelocation(t *testing.T) {
	for name, w := range ways {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, _ := withQueue(t, 1)
				_, err := c.router(3).Send(t.Context(), "me", "q", bodies("x"), 0)
				require.NoError(t, err)
				carrier := c.begin(t, theQueue, w.way, w.sets...).unreported()
				require.NoError(t, c.router(3).DeleteQueue(t.Context(), "me", "q"))
				carrier.finish()
				require.Empty(t, c.metadataCache.Table().Relocations())
				for _, shard := range slices.Concat(carrier.r.From, carrier.r.To) {
					reply, err := c.do(t.Context(), shard.Set, api.Request{Shard: shard.ID, Call: &api.Status{}})
					require.NoError(t, err)
					require.Equal(t, api.ErrQueueNotExist, reply.Err)
				}
			})
		})
	}
}

func TestOnlyAShardOfTheFirstEpochIsOpened(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := withQueue(t, 1)
		carrier := c.begin(t, theQueue, api.Copying, 2)
		require.NoError(t, c.nodes[1].Change(t.Context(), &meta.ReportRelocation{Of: carrier.r.QueueID, Epoch: carrier.r.Epoch, Stage: api.Finished})) // set 2 has nothing
		opened := c.count(api.KindOpenShard)
		_, err := c.router(3).Send(t.Context(), "me", "q", bodies("x"), 0)
		require.ErrorIs(t, err, api.ErrNoContact)
		require.Zero(t, opened.Load())
	})
}

func TestQueriesFollowTheQueue(t *testing.T) {
	for name, w := range ways {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := withTransactions(t, 1)
				prepared := make(chan []api.MsgID, 1)
				time.AfterFunc(time.Second, func() {
					c.begin(t, theQueue, w.way, w.sets...).finish()
					ids, err := c.router(3).Prepare(t.Context(), "me", "q", bodies("x"), time.Second, 1)
					assert.NoError(t, err)
					prepared <- ids
				})
				queries, err := c.router(3).Queries(t.Context(), "me", "q", 1, 20*time.Second)
				require.NoError(t, err)
				require.Len(t, queries, 1)
				require.Equal(t, (<-prepared)[0], queries[0].ID)
			})
		})
	}
}

// The answer to a receive arrives after its caller has gone and the queue has moved.
func TestUnclaimedMessagesFollowTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, q := withQueue(t, 1)
		c.ask(q.Shards[0].ID, &api.Send{Bodies: bodies("x")})
		c.nodes[1].router = newRouter(route.Config{Node: 1, Meta: c.nodes[1], Local: slow{c.nodes[1]}, Remote: remote{c.nodes[1]}})
		c.router(3).LeaderChanged(1, 1)
		c.router(3).Start("", "me", "q", &api.Receive{Max: 1}, func(*api.Reply, error) {}).Cancel()
		c.begin(t, theQueue, api.Copying, 2).finish()
		require.Empty(t, <-c.poll(t, 3, 0))
		require.Len(t, <-c.poll(t, 3, 2*time.Second), 1)
	})
}

// A poll waits while shards are added, copied and retired, at a node whose table shows none of these changes. The watchers learn of
// the changes in a random order. The order that could leave a new shard without a watcher occurs about once in a hundred runs.
func TestWatchesFollowTheQueue(t *testing.T) {
	for range tier.Size(20, 500) {
		watchesFollowTheQueue(t)
	}
}

func watchesFollowTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := withQueue(t, 1)
		c.begin(t, theQueue, api.Sealing, 2).finish()
		c.nodes[3].fallBehind()
		poll := c.poll(t, 3, time.Minute)
		for _, next := range []func() *relocator{
			func() *relocator { return c.begin(t, theQueue, api.Retiring) },
			func() *relocator { return c.begin(t, theQueue, api.Sealing, 1) },
			func() *relocator { return c.begin(t, theQueue, api.Copying, 2) },
		} {
			synctest.Wait()
			next().finish()
		}
		_, err := c.router(1).Send(t.Context(), "me", "q", bodies("x"), 0)
		require.NoError(t, err)
		sent := time.Now()
		require.Len(t, <-poll, 1)
		require.Less(t, time.Since(sent), 10*time.Millisecond)
	})
}
