package route_test

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend/frontendtest"
	"github.com/opencmq/cmq/internal/route"
)

// messages offers the message operations that front ends use.
type messages = frontendtest.Caller

// For each fault, the test checks how a request ends, how long it takes, and what the shards hold afterwards.
func TestRequestOutcomesUnderFaults(t *testing.T) {
	send := func(m messages) string {
		ids, err := m.Send(context.Background(), "me", "q", bodies("x", "y"), 0)
		return fmt.Sprintf("%d ids, %v", len(ids), err)
	}
	receive := func(m messages) string {
		got, err := m.Receive(context.Background(), "me", "q", 2, ptr(30*time.Second), 0)
		return fmt.Sprintf("%v, %v", texts(got), err)
	}
	for name, way := range map[string]struct {
		shards  int
		prepare func(c *cluster, q *api.Queue)
		do      func(m messages) string
		want    string
	}{
		"nothing": {1, func(*cluster, *api.Queue) {}, send,
			"2 ids, <nil> after 0 s; 2 active, 0 locked"},
		"another node": {1, func(c *cluster, _ *api.Queue) { c.lead(1, 2) }, send,
			"2 ids, <nil> after 0 s; 2 active, 0 locked"},
		"no shards": {1, func(c *cluster, _ *api.Queue) { c.queues(func(q api.Queue) *api.Queue { q.Shards = nil; return &q }) }, send,
			"0 ids, queue q has no shards after 0 s; 0 active, 0 locked"},
		"shard dropped": {1, func(c *cluster, q *api.Queue) { c.ask(q.Shards[0].ID, &api.DropShard{}) }, send,
			"0 ids, (10100)queue is not existed, or deleted after 0 s"},
		"one shard is full": {2, func(c *cluster, q *api.Queue) { c.limit(q.Shards[1].ID) }, send,
			"2 ids, <nil> after 0 s; 2 active, 0 locked; 0 active, 0 locked"},
		"all are full": {2, func(c *cluster, q *api.Queue) {
			for _, s := range q.Shards {
				c.limit(s.ID)
			}
		}, send,
			"0 ids, (10240)reach maximum retention number of message after 0 s; 0 active, 0 locked; 0 active, 0 locked"},
		"election": {1, func(c *cluster, _ *api.Queue) { c.lead(1, 0); time.AfterFunc(time.Second, func() { c.lead(1, 2) }) }, send,
			"2 ids, <nil> after 1 s; 2 active, 0 locked"},
		"no leader": {1, func(c *cluster, _ *api.Queue) { c.lead(1, 0) }, send,
			"0 ids, set 1: no leader found: set 1: this node is not the leader, and knows no leader after 8 s; 0 active, 0 locked"},
		"dead leader": {1, func(c *cluster, _ *api.Queue) { c.kill(1); time.AfterFunc(time.Second, func() { c.lead(1, 2) }) }, send,
			"2 ids, <nil> after 1 s; 2 active, 0 locked"},
		"no replicas": {1, func(c *cluster, _ *api.Queue) { c.table = withoutSets }, send,
			"0 ids, set 1: no leader found: set 1: this node is not the leader, and knows no leader after 8 s; 0 active, 0 locked"},
		"busy": {1, func(c *cluster, _ *api.Queue) { c.before = once(api.ErrBusy) }, send,
			"0 ids, the replica set has too many pending requests after 0 s; 0 active, 0 locked"},
		"failure": {1, func(c *cluster, _ *api.Queue) { c.before = once(errors.New("disk of set 1 failed")) }, send,
			"0 ids, disk of set 1 failed after 0 s; 0 active, 0 locked"},
		"dropped": {1, func(c *cluster, _ *api.Queue) { c.before = once(api.ErrDropped) }, send,
			"2 ids, <nil> after 0 s; 2 active, 0 locked"},
		"answer lost": {1, func(c *cluster, _ *api.Queue) { c.after = once(api.ErrUnknownOutcome) }, send,
			"0 ids, the connection or the leader was lost; the request may or may not have been carried out after 0 s; 2 active, 0 locked"},
		"receive": {1, func(c *cluster, _ *api.Queue) { send(c.router(2).Caller) }, receive,
			"[x y], <nil> after 0 s; 0 active, 2 locked"},
		"receive later": {1, func(c *cluster, _ *api.Queue) { time.AfterFunc(7*time.Second, func() { send(c.router(2).Caller) }) }, receive,
			"[x y], <nil> after 7 s; 0 active, 2 locked"},
		"receive none": {1, func(*cluster, *api.Queue) {}, receive,
			"[], <nil> after 30 s; 0 active, 0 locked"},
		"receive none, leader changes": {1, func(c *cluster, _ *api.Queue) { time.AfterFunc(10*time.Second, func() { c.lead(1, 2) }) }, receive,
			"[], <nil> after 30 s; 0 active, 0 locked"},
		"receive of two": {2, func(c *cluster, _ *api.Queue) { time.AfterFunc(7*time.Second, func() { send(c.router(2).Caller) }) }, receive,
			"[x y], <nil> after 7 s; 0 active, 0 locked; 0 active, 2 locked"},
		"receive, leader hangs": {1, func(c *cluster, _ *api.Queue) {
			time.AfterFunc(3*time.Second, func() {
				c.mu.Lock()
				c.hung = 1
				c.mu.Unlock()
				c.lead(1, 2)
				c.router(3).LeaderChanged(1, 0)
				c.router(3).LeaderChanged(1, 2)
			})
			time.AfterFunc(7*time.Second, func() { send(c.router(2).Caller) })
		}, receive,
			"[x y], <nil> after 7 s; 0 active, 2 locked"},
		"receive, queue deleted": {1, func(c *cluster, _ *api.Queue) {
			time.AfterFunc(3*time.Second, func() { c.router(1).DeleteQueue(context.Background(), "me", "q") })
		}, receive,
			"[], (10100)queue is not existed, or deleted after 3 s"},
		"delete": {1, func(*cluster, *api.Queue) {}, deletes(0),
			"[<nil> <nil>] <nil> [<nil> <nil>] <nil> after 0 s; 0 active, 0 locked"},
		"delete of two": {2, func(*cluster, *api.Queue) {}, deletes(0),
			"[<nil> <nil>] <nil> [<nil> <nil>] <nil> after 0 s; 0 active, 0 locked; 0 active, 0 locked"},
		"delete what is not": {1, func(*cluster, *api.Queue) {}, deletes(api.NewHandle(100, 1)),
			"[<nil> <nil> (10260)receipt handle is invalid] <nil> [<nil> <nil> (10260)receipt handle is invalid] <nil> after 0 s; 0 active, 0 locked"},
		"delete nothing": {1, func(c *cluster, _ *api.Queue) {
			c.queues(func(q api.Queue) *api.Queue { q.Attributes.MaxMsgSize = 0; return &q })
		}, deletes(0),
			"[] <nil> [] <nil> after 0 s; 0 active, 0 locked"},
		"delete, lost answer": {1, func(c *cluster, _ *api.Queue) { c.after = onceOf(api.KindDelete, api.ErrUnknownOutcome) }, deletes(0),
			"[<nil> <nil>] <nil> [] the request was retried, and an earlier attempt may have succeeded: the connection or the leader was lost; the request may or may not have been carried out after 0 s; 0 active, 0 locked"},
		"delete, lost on its way": {1, func(c *cluster, _ *api.Queue) { c.before = onceOf(api.KindDelete, api.ErrUnknownOutcome) }, deletes(0),
			"[<nil> <nil>] <nil> [<nil> <nil>] <nil> after 0 s; 0 active, 0 locked"},
		"delete, unknown queue": {1, func(c *cluster, _ *api.Queue) { c.queues(none) }, deletes(7),
			"[] (10100)queue is not existed, or deleted [] (10100)queue is not existed, or deleted after 0 s; 0 active, 0 locked"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, q := withQueue(t, way.shards)
				way.prepare(c, q)
				began := time.Now()
				got := fmt.Sprintf("%s after %d s", way.do(c.router(3).Caller), time.Since(began)/time.Second)
				synctest.Wait()
				for _, s := range q.Shards {
					if active, locked := c.holds(s.ID); active >= 0 {
						got += fmt.Sprintf("; %d active, %d locked", active, locked)
					}
				}
				require.Equal(t, way.want, got)
			})
		})
	}
}

func once(err error) func(api.NodeID, api.Request) error { return onceOf(api.KindSend, err) }

// onceOf fails the first request of the kind.
func onceOf(kind api.Kind, err error) func(api.NodeID, api.Request) error {
	var failed bool
	return func(_ api.NodeID, req api.Request) error {
		if failed || req.Call.Kind() != kind {
			return nil
		}
		failed = true
		return err
	}
}

// deletes sends, receives and deletes a message. If more is not zero, the delete includes that handle too.
func deletes(more api.Handle) func(m messages) string {
	return func(m messages) string {
		ctx := context.Background()
		m.Send(ctx, "me", "q", bodies("a"), 0)
		m.Send(ctx, "me", "q", bodies("b"), 0)
		var list []api.Handle
		for range 2 {
			got, _ := m.Receive(ctx, "me", "q", 16, ptr(time.Duration(0)), 0)
			list = append(list, handles(got)...)
		}
		if more != 0 {
			list = append(list, more)
		}
		lockChanged, err := m.ChangeVisibility(ctx, "me", "q", list, time.Minute)
		errs, err2 := m.Delete(ctx, "me", "q", list)
		return fmt.Sprint(lockChanged, err, errs, err2)
	}
}

// A request without faults needs one attempt and no goroutine of the router.
func TestStartedRequestWithoutTrouble(t *testing.T) {
	c, _ := withQueue(t, 1)
	for range 3 {
		_, err := c.router(1).Send(t.Context(), "me", "q", bodies("x"), 0)
		require.NoError(t, err)
	}
	require.Equal(t, []string{"1:1", "1:1", "1:1"}, c.asked)
}

// A cancelled receive leaves no message locked, at whatever stage it is cancelled.
func TestCancelledStartLocksNothing(t *testing.T) {
	for name, at := range map[string]struct {
		shards  int
		prepare func(c *cluster)
	}{
		"here":             {1, func(c *cluster) { c.lead(1, 3) }},
		"elsewhere":        {1, func(*cluster) {}},
		"looking":          {1, func(c *cluster) { c.lead(1, 0); time.AfterFunc(3*time.Second, func() { c.lead(1, 2) }) }},
		"at the new one":   {1, func(c *cluster) { time.AfterFunc(500*time.Millisecond, func() { c.lead(1, 2) }) }},
		"at several nodes": {3, func(*cluster) {}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, q := withQueue(t, at.shards)
				at.prepare(c)
				ctx, cancel := context.WithCancel(t.Context())
				time.AfterFunc(time.Second, cancel)
				began := time.Now()
				_, err := c.router(3).Receive(ctx, "me", "q", 1, ptr(30*time.Second), 0)
				require.ErrorIs(t, err, context.Canceled)
				require.Equal(t, time.Second, time.Since(began), "cancelled means at once")
				<-time.After(5 * time.Second)
				_, err = c.router(3).Send(t.Context(), "me", "q", bodies("x"), 0)
				require.NoError(t, err)
				synctest.Wait()
				for _, s := range q.Shards {
					_, locked := c.holds(s.ID)
					require.Zero(t, locked)
				}
			})
		})
	}
}

// held is a Remote that holds answers back until the test releases them.
type held struct {
	remote
	mu      sync.Mutex
	answers []func()
}

func (h *held) StartExpiring(to api.NodeID, payload []byte, expires time.Time, done func([]byte, error), late func([]byte)) api.Pending {
	return h.remote.StartExpiring(to, payload, expires, func(reply []byte, err error) {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.answers = append(h.answers, func() { done(reply, err) })
	}, late)
}

// An answer that races with the cancellation is passed on once. The cancelling caller must expect it, and handles its messages.
func TestAnswerThatCrossesTheCancellation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := withQueue(t, 1)
		h := &held{remote: remote{c.nodes[3]}}
		r := route.New(route.Config{Node: 3, Meta: c.nodes[3], Local: c.nodes[3], Remote: h, Leader: func(api.SetID) api.NodeID { return 1 }})
		_, err := c.router(1).Send(t.Context(), "me", "q", bodies("x"), 0)
		require.NoError(t, err)
		var answers []*api.Reply
		p := r.Start("", "me", "q", &api.Receive{Max: 1, Wait: time.Minute}, func(reply *api.Reply, err error) {
			require.NoError(t, err)
			answers = append(answers, reply)
		})
		synctest.Wait()
		p.Cancel()
		require.Empty(t, answers)
		h.answers[0]()
		p.Cancel()
		require.Len(t, answers, 1)
		require.Len(t, answers[0].Messages, 1)
	})
}

func TestRelease(t *testing.T) {
	for _, shards := range []int{1, 2} {
		synctest.Test(t, func(t *testing.T) {
			c, q := withQueue(t, shards)
			r := c.router(3)
			var list []api.Handle
			for range shards {
				_, err := r.Send(t.Context(), "me", "q", bodies("x"), 0)
				require.NoError(t, err)
			}
			for range shards {
				got, err := r.Receive(t.Context(), "me", "q", 16, nil, 0)
				require.NoError(t, err)
				list = append(list, handles(got)...)
			}
			c.lead(1, 0)
			time.AfterFunc(time.Second, func() { c.lead(1, 2) })
			_, err := r.Release(t.Context(), "me", "q", list)
			require.NoError(t, err)
			_, err = r.Release(t.Context(), "me", "nothing", list)
			require.ErrorIs(t, err, api.ErrQueueNotExist)
			for _, s := range q.Shards {
				active, _ := c.holds(s.ID)
				require.Equal(t, 1, active)
			}
		})
	}
}

func TestReceiveAsksForItsLock(t *testing.T) {
	c, _ := withQueue(t, 1)
	locks := make(chan time.Duration, 1)
	c.before = func(_ api.NodeID, req api.Request) error { locks <- req.Call.(*api.Receive).Lock; return nil }
	_, err := c.router(1).Receive(t.Context(), "me", "q", 1, ptr(time.Duration(0)), 90*time.Second)
	require.NoError(t, err)
	require.Equal(t, 90*time.Second, <-locks)
}

func TestConfirmation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := withQueue(t, 2)
		on := true
		c.change(t, api.QueueSettings{Transaction: &on})
		r := c.router(3)
		ids, err := r.Prepare(t.Context(), "me", "q", bodies("a", "b"), time.Minute, 7)
		require.NoError(t, err)
		confirm := func(queue string, decisions ...api.Decision) ([]*api.Error, error) {
			return r.Confirm(t.Context(), "me", queue, decisions)
		}
		errs, err := confirm("q", api.Decision{ID: ids[0], Commit: true}, api.Decision{ID: ids[1]}, api.Decision{ID: 5})
		require.NoError(t, err)
		require.Equal(t, []*api.Error{nil, nil, api.ErrNotPrepared}, errs)
		got, err := r.Receive(t.Context(), "me", "q", 16, nil, 0)
		require.NoError(t, err)
		require.Equal(t, []string{"a"}, texts(got))
		_, err = confirm("none", api.Decision{ID: ids[0]})
		require.ErrorIs(t, err, api.ErrQueueNotExist)

		c.lead(1, 0)
		c.lead(2, 0)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err = r.Confirm(ctx, "me", "q", []api.Decision{{ID: ids[0]}})
		require.ErrorIs(t, err, context.DeadlineExceeded)
	})
}

// A request gets exactly one answer, whenever it is cancelled.
func TestOneAnswer(t *testing.T) {
	for after := time.Duration(0); after < 20*time.Second; after += 333 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			c, _ := withQueue(t, 1)
			c.lead(1, 0)
			time.AfterFunc(10*time.Second, func() { c.lead(1, 2); c.router(3).LeaderChanged(1, 2) })
			var answers atomic.Int64
			p := c.router(3).Start("", "me", "q", &api.Receive{Max: 1, Wait: 15 * time.Second}, func(*api.Reply, error) { answers.Add(1) })
			<-time.After(after)
			p.Cancel()
			p.Cancel()
			<-time.After(time.Minute)
			require.EqualValues(t, 1, answers.Load())
		})
	}
}

// askConcurrently is a Local that answers at once.
type askConcurrently struct{ reply api.Reply }

func (l *askConcurrently) Start(_ api.SetID, _ api.Request, done func(*api.Reply, error)) api.Pending {
	done(&l.reply, nil)
	return api.Answered{}
}

// BenchmarkSend measures the routing of a send to a queue that this node leads.
func BenchmarkSend(b *testing.B) {
	c := newCluster()
	_, err := c.create("me", "q", 1, api.QueueSettings{})
	require.NoError(b, err)
	r := newRouter(route.Config{Node: 1, Meta: c.nodes[1], Local: &askConcurrently{api.Reply{IDs: []api.MsgID{1}}}, Remote: remote{c.nodes[1]},
		Leader: func(api.SetID) api.NodeID { return 1 }})
	body := bodies("x")
	b.ReportAllocs()
	for range b.N {
		r.Start("", "me", "q", &api.Send{Bodies: body}, func(reply *api.Reply, err error) {
			if err != nil || len(reply.IDs) != 1 {
				b.Fatal(reply, err)
			}
		})
	}
}

// The refusal of the first attempt is passed on unchanged.
func TestRefusalOfAnOverloadedSetCostsNoGoroutine(t *testing.T) {
	for name, way := range map[string]struct {
		prepare func(c *cluster, q *api.Queue)
		want    error
	}{
		"busy": {func(c *cluster, _ *api.Queue) { c.before = once(api.ErrBusy) }, api.ErrBusy},
		"full": {func(c *cluster, q *api.Queue) { c.limit(q.Shards[0].ID) }, api.ErrHeapFull},
	} {
		for leader := range api.NodeID(2) {
			t.Run(fmt.Sprint(name, leader+1), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c, q := withQueue(t, 1)
					c.lead(1, leader+1)
					r := c.router(1)
					_, err := r.Send(t.Context(), "me", "q", bodies("x"), 0) // the router learns the leader
					require.NoError(t, err)
					way.prepare(c, q)
					type outcome struct {
						err   error
						stack string
					}
					ch := make(chan outcome, 1)
					r.Start("", "me", "q", &api.Send{Bodies: bodies("x", "y")},
						func(_ *api.Reply, err error) { ch <- outcome{err, string(debug.Stack())} })
					o := <-ch
					require.ErrorIs(t, o.err, way.want)
					require.NotContains(t, o.stack, "carryOut")
				})
			})
		}
	}
}
