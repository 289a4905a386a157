package route_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/frontend/frontendtest"
	"github.com/opencmq/cmq/internal/route"
	"github.com/opencmq/cmq/internal/route/search"
)

func bodies(texts ...string) (list [][]byte) {
	for _, s := range texts {
		list = append(list, []byte(s))
	}
	return list
}

func texts(messages []api.Message) (list []string) {
	for _, m := range messages {
		list = append(list, string(m.Body))
	}
	return list
}

func handles(messages []api.Message) (list []api.Handle) {
	for _, m := range messages {
		list = append(list, m.Handle)
	}
	return list
}

//go:fix inline
func ptr[T any](v T) *T { return new(v) }

// withQueue creates a cluster with the opened queue "q", which has the given number of shards.
func withQueue(t *testing.T, shards int) (*cluster, *api.Queue) {
	c := newCluster()
	q, err := c.create("me", "q", shards, api.QueueSettings{})
	require.NoError(t, err)
	for _, s := range q.Shards {
		reply, err := c.nodes[1].router.Do(t.Context(), s.Set, api.Request{Shard: s.ID, Call: &api.OpenShard{Version: 1, Attributes: q.Attributes.ShardAttributes}})
		require.NoError(t, err)
		require.Nil(t, reply.Err)
		require.NoError(t, c.nodes[1].Done(t.Context(), s.ID, 1))
	}
	c.asked = nil
	return c, q
}

// router is a node's Router, with methods for requests about messages.
type router struct {
	*route.Router
	frontendtest.Caller
}

func newRouter(cfg route.Config) router {
	r := route.New(cfg)
	return router{r, frontendtest.Caller{Put: r.Start}}
}

// AgentCall is the blocking form of StartForAgent.
func (r router) AgentCall(ctx context.Context, owner, agent string, id api.SubscriptionID, req api.Call) (*api.Reply, error) {
	return api.Await(ctx, func(done func(*api.Reply, error)) api.Pending {
		return r.StartForAgent("", owner, agent, id, req, done)
	})
}

func (c *cluster) router(id api.NodeID) router { return c.nodes[id].router }

func TestAnyNodeTakesAnyAction(t *testing.T) {
	for _, id := range members {
		c := newCluster()
		r := c.router(id)
		ctx := t.Context()
		qid, err := r.CreateQueue(ctx, "me", "Orders", api.QueueSettings{RewindSeconds: ptr[int64](60)})
		require.NoError(t, err)
		require.Empty(t, c.metadataCache.Table().Tasks())
		_, err = r.CreateQueue(ctx, "me", "orders", api.QueueSettings{})
		require.ErrorIs(t, err, api.ErrQueueExists)

		ids, err := r.Send(ctx, "me", "orders", bodies("a", "b"), 0)
		require.NoError(t, err)
		require.Len(t, ids, 2)
		got, err := r.Receive(ctx, "me", "orders", 16, nil, 0)
		require.NoError(t, err)
		require.Equal(t, []string{"a", "b"}, texts(got))
		require.Equal(t, ids[0], got[0].ID)
		errs, err := r.Release(ctx, "me", "orders", handles(got[1:]))
		require.NoError(t, err)
		require.Equal(t, []*api.Error{nil}, errs)
		errs, err = r.Delete(ctx, "me", "orders", []api.Handle{got[0].Handle, got[1].Handle})
		require.NoError(t, err)
		require.Nil(t, errs[0])
		require.ErrorIs(t, errs[1], api.ErrHandleInvalid, "it was released")

		q, status, err := r.QueueAttributes(ctx, "me", "orders")
		require.NoError(t, err)
		require.Equal(t, "Orders", q.Name)
		require.EqualValues(t, 1, status.Active)
		require.NoError(t, r.RewindQueue(ctx, "me", "orders", time.Now().Add(-time.Second)))
		q, err = r.SetQueueAttributes(ctx, "me", "orders", api.QueueSettings{RewindSeconds: ptr[int64](0)})
		require.NoError(t, err)
		require.Zero(t, q.Attributes.Rewind)
		require.Empty(t, c.metadataCache.Table().Tasks())
		require.ErrorIs(t, r.RewindQueue(ctx, "me", "orders", time.Now()), api.ErrNotRewindable)
		require.NoError(t, r.ClearQueue(ctx, "me", "orders"))
		got, err = r.Receive(ctx, "me", "orders", 16, nil, 0)
		require.NoError(t, err)
		require.Empty(t, got)

		require.NoError(t, r.DeleteQueue(ctx, "me", "orders"))
		require.Empty(t, c.metadataCache.Table().Tasks())
		require.Nil(t, c.ask(qid.Shard(0), &api.Status{}))
		require.ErrorIs(t, r.DeleteQueue(ctx, "me", "orders"), api.ErrQueueNotExist)
		_, err = r.Send(ctx, "me", "orders", bodies("late"), 0)
		require.ErrorIs(t, err, api.ErrQueueNotExist)
	}
}

func TestUnknownQueueIsLookedForOnce(t *testing.T) {
	c := newCluster()
	_, err := c.router(1).Send(t.Context(), "me", "nothing", bodies("x"), 0)
	require.ErrorIs(t, err, api.ErrQueueNotExist)
	require.Equal(t, 1, c.nodes[1].syncs)
	require.Empty(t, c.asked)
}

func TestMessageOverTheQueuesSize(t *testing.T) {
	c, _ := withQueue(t, 1)
	_, err := c.router(1).Send(t.Context(), "me", "q", [][]byte{make([]byte, 65536), make([]byte, 65537)}, 0)
	require.ErrorIs(t, err, api.ErrMsgSize)
	require.Empty(t, c.asked)
	_, err = c.router(1).Send(t.Context(), "me", "q", [][]byte{make([]byte, 65536)}, 0)
	require.NoError(t, err)
}

func TestLeaderIsRemembered(t *testing.T) {
	c, _ := withQueue(t, 1)
	r := c.router(3)
	for range 3 {
		_, err := r.Send(t.Context(), "me", "q", bodies("x"), 0)
		require.NoError(t, err)
	}
	require.Equal(t, []string{"3:1", "1:1", "1:1", "1:1"}, c.asked, "own replica, its hint, then straight to the leader")
	c.lead(1, 2)
	c.asked = nil
	_, err := r.Send(t.Context(), "me", "q", bodies("x"), 0)
	require.NoError(t, err)
	require.Equal(t, []string{"1:1", "2:1"}, c.asked)
}

func TestTableOfAnotherNodeIsStale(t *testing.T) {
	c, q := withQueue(t, 1)
	n := c.nodes[3]
	n.fallBehind()
	old := n.behind

	t.Run("queue made elsewhere", func(t *testing.T) {
		_, err := c.router(1).CreateQueue(t.Context(), "me", "new", api.QueueSettings{})
		require.NoError(t, err)
		_, err = n.router.Send(t.Context(), "me", "new", bodies("x"), 0)
		require.NoError(t, err)
	})
	t.Run("queue deleted and made again elsewhere", func(t *testing.T) {
		require.NoError(t, c.router(1).DeleteQueue(t.Context(), "me", "q"))
		_, err := c.router(1).CreateQueue(t.Context(), "me", "q", api.QueueSettings{})
		require.NoError(t, err)
		n.behind = old
		ids, err := n.router.Send(t.Context(), "me", "q", bodies("x"), 0)
		require.NoError(t, err)
		require.Len(t, ids, 1)
		require.Nil(t, c.ask(q.Shards[0].ID, &api.Status{}), "the old incarnation stays dead")
	})
	t.Run("queue deleted elsewhere", func(t *testing.T) {
		require.NoError(t, c.router(1).DeleteQueue(t.Context(), "me", "q"))
		n.behind = old
		_, err := n.router.Receive(t.Context(), "me", "q", 1, nil, 0)
		require.ErrorIs(t, err, api.ErrQueueNotExist)
	})
}

// The node that created the queue crashed after changing the metadata and before opening the shard.
func TestShardNotOpenedYet(t *testing.T) {
	c := newCluster()
	q, err := c.create("me", "q", 1, api.QueueSettings{VisibilityTimeout: ptr[int64](77)})
	require.NoError(t, err)
	_, err = c.router(2).Send(t.Context(), "me", "q", bodies("x"), 0)
	require.NoError(t, err)
	require.Equal(t, 77*time.Second, c.notified[q.Shards[0].ID].Attributes.VisibilityTimeout)

	_, err = c.create("me", "q2", 1, api.QueueSettings{})
	require.NoError(t, err)
	_, err = c.router(2).SetQueueAttributes(t.Context(), "me", "q2", api.QueueSettings{VisibilityTimeout: ptr[int64](5)})
	require.NoError(t, err)
}

// An empty table must not cause the loss of a message.
func TestMissingMetadataDeletesNothing(t *testing.T) {
	c, q := withQueue(t, 1)
	_, err := c.router(1).Send(t.Context(), "me", "q", bodies("x"), 0)
	require.NoError(t, err)
	c.queues(none)
	_, err = c.router(1).Receive(t.Context(), "me", "q", 1, nil, 0)
	require.ErrorIs(t, err, api.ErrQueueNotExist)
	require.ErrorIs(t, c.router(1).ClearQueue(t.Context(), "me", "q"), api.ErrQueueNotExist)
	c.table = nil
	got, err := c.router(1).Receive(t.Context(), "me", "q", 1, nil, 0)
	require.NoError(t, err)
	require.Equal(t, []string{"x"}, texts(got))
	require.NotNil(t, c.ask(q.Shards[0].ID, &api.Status{}))
}

// The leader executes the request, but the answer is lost.
func TestUnknownOutcome(t *testing.T) {
	rows := map[string]struct {
		do       func(c *cluster, r router) error
		repeated bool
	}{
		"send": {func(c *cluster, r router) error {
			_, err := r.Send(context.Background(), "me", "q", bodies("x"), 0)
			return err
		}, false},
		"clear": {func(c *cluster, r router) error { return r.ClearQueue(context.Background(), "me", "q") }, false},
		"rewind": {func(c *cluster, r router) error {
			return r.RewindQueue(context.Background(), "me", "q", time.Now())
		}, false},
		"receive": {func(c *cluster, r router) error {
			_, err := r.Receive(context.Background(), "me", "q", 1, nil, 0)
			return err
		}, true},
		"status": {func(c *cluster, r router) error {
			_, _, err := r.QueueAttributes(context.Background(), "me", "q")
			return err
		}, true},
		"release": {func(c *cluster, r router) error {
			_, err := r.Release(context.Background(), "me", "q", []api.Handle{1})
			require.ErrorContains(t, err, "the request was retried", "the first attempt may have made the handle invalid")
			return nil
		}, true},
		"set": {func(c *cluster, r router) error {
			_, err := r.SetQueueAttributes(context.Background(), "me", "q", api.QueueSettings{})
			return err
		}, true},
		"delete queue": {func(c *cluster, r router) error { return r.DeleteQueue(context.Background(), "me", "q") }, true},
		"meta": {func(c *cluster, r router) error {
			_, err := r.Do(context.Background(), 1, api.Request{Shard: c.metadataCache.Table().AllQueues()[0].Shards[0].ID, Call: &api.Meta{}})
			return err
		}, false},
	}
	for name, row := range rows {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, _ := withQueue(t, 1)
				c.change(t, api.QueueSettings{RewindSeconds: ptr[int64](3600)})
				lost := 0
				c.after = func(_ api.NodeID, req api.Request) error {
					if name == "rewind" && req.Call.Kind() == api.KindStatus { // the router first reads the shard's time
						return nil
					}
					lost++
					if lost == 1 {
						return api.ErrUnknownOutcome
					}
					return nil
				}
				err := row.do(c, c.router(3))
				if row.repeated {
					require.NoError(t, err)
					require.GreaterOrEqual(t, lost, 2)
					return
				}
				require.ErrorIs(t, err, api.ErrUnknownOutcome)
				require.Equal(t, 1, lost)
			})
		})
	}
}

func TestBusyAndFailuresAreReportedAtOnce(t *testing.T) {
	c, _ := withQueue(t, 1)
	broken := errors.New("disk of set 1 failed")
	for _, want := range []error{api.ErrBusy, broken} {
		c.before = func(api.NodeID, api.Request) error { return want }
		c.asked = nil
		_, err := c.router(1).Send(t.Context(), "me", "q", bodies("x"), 0)
		require.ErrorIs(t, err, want)
		require.Len(t, c.asked, 1)
		_, err = c.router(2).Send(t.Context(), "me", "q", bodies("x"), 0)
		require.ErrorContains(t, err, want.Error())
	}
	c.before = nil
	c.router(2).Serve(1, []byte("garbage"), time.Time{}, func(_ []byte, err error) bool {
		require.Error(t, err)
		return true
	})
}

func TestLeaderOfOwnReplicaComesFirst(t *testing.T) {
	c, _ := withQueue(t, 1)
	r := newRouter(route.Config{Node: 3, Meta: c.nodes[3], Local: c.nodes[3], Remote: remote{c.nodes[3]},
		Leader: func(api.SetID) api.NodeID { return 1 }})
	_, err := r.Send(t.Context(), "me", "q", bodies("x"), 0)
	require.NoError(t, err)
	require.Equal(t, []string{"1:1"}, c.asked)
}

// noSets is the table of a node that does not know any set yet.
type noSets struct{ route.Table }

func (noSets) Set(api.SetID) *api.Set { return nil }

func withoutSets(t route.Table) route.Table { return noSets{t} }

func TestControllersAreAskedBeforeThereIsATable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster()
		q, err := c.create("me", "q", 1, api.QueueSettings{})
		require.NoError(t, err)
		c.table = withoutSets
		r := newRouter(route.Config{Node: 9, Meta: c.nodes[3], Local: c.nodes[3], Remote: remote{c.nodes[3]}, Controllers: []api.NodeID{2, 1}})
		_, err = r.Do(t.Context(), api.ControllerSet, api.Request{Call: &api.AgentHeartbeat{}})
		require.NoError(t, err)
		_, err = r.Do(t.Context(), 1, api.Request{Shard: q.Shards[0].ID, Call: &api.OpenShard{}})
		var none *search.NoLeaderError
		require.ErrorAs(t, err, &none, "nobody knows where set 1 lives")
	})
}

func TestListsAndPages(t *testing.T) {
	c := newCluster()
	r := c.router(2)
	for _, name := range []string{"pay-1", "pay-2", "Pay-3", "ship-1"} {
		_, err := r.CreateQueue(t.Context(), "me", name, api.QueueSettings{})
		require.NoError(t, err)
	}
	_, err := r.CreateQueue(t.Context(), "you", "pay-9", api.QueueSettings{})
	require.NoError(t, err)
	names := func(search string, offset, limit int) (int, []string) {
		total, list, err := r.ListQueues(t.Context(), "me", search, offset, limit)
		require.NoError(t, err)
		var names []string
		for _, q := range list {
			names = append(names, q.Name)
		}
		return total, names
	}
	rows := []struct {
		search        string
		offset, limit int
		total         int
		names         []string
	}{
		{"", 0, 20, 4, []string{"pay-1", "pay-2", "Pay-3", "ship-1"}},
		{"pay", 0, 20, 3, []string{"pay-1", "pay-2", "Pay-3"}},
		{"PAY", 1, 1, 3, []string{"pay-2"}},
		{"y-", 3, 5, 3, nil},
		{".*", 0, 5, 0, nil},
	}
	for _, row := range rows {
		total, got := names(row.search, row.offset, row.limit)
		require.Equal(t, row.total, total)
		require.Equal(t, row.names, got)
	}

	for _, name := range []string{"pay-1", "Pay-3"} {
		_, err := r.SetQueueAttributes(t.Context(), "me", name, api.QueueSettings{DeadLetter: &api.DeadLetterSettings{Queue: "ship-1", MaxReceiveCount: 3}})
		require.NoError(t, err)
	}
	total, list, err := r.DeadLetterSources(t.Context(), "me", "SHIP-1", "", 1, 10)
	require.NoError(t, err)
	require.Equal(t, 2, total)
	require.Equal(t, "Pay-3", list[0].Name)
	require.Equal(t, "ship-1", list[0].DeadLetterName)
	require.Empty(t, c.metadataCache.Table().Queue("me", "pay-1").DeadLetterName, "what is published is not changed")
	require.NoError(t, r.UnbindDeadLetter(t.Context(), "me", "pay-1"))
	total, _, err = r.DeadLetterSources(t.Context(), "me", "ship-1", "", 0, 10)
	require.NoError(t, err)
	require.Equal(t, 1, total)
	_, _, err = r.DeadLetterSources(t.Context(), "me", "none", "", 0, 10)
	require.ErrorIs(t, err, api.ErrQueueNotExist)
}

func TestQueueRouteBeginsWithTheLeader(t *testing.T) {
	c, _ := withQueue(t, 1)
	c.lead(1, 2)
	r := c.router(3)
	_, err := r.Send(t.Context(), "me", "q", bodies("x"), 0)
	require.NoError(t, err)
	addrs, err := r.QueueRoute(t.Context(), "me", "q")
	require.NoError(t, err)
	require.Equal(t, []string{"node2:7671", "node1:7671", "node3:7671"}, addrs)

	require.NoError(t, c.nodes[1].Change(t.Context(), &meta.PutNode{Node: api.Node{ID: 1, Peer: "10.0.0.1:7672", TCP: "127.0.0.1:7671"}}))
	addrs, err = r.QueueRoute(t.Context(), "me", "q")
	require.NoError(t, err)
	require.Equal(t, []string{"node2:7671", "node3:7671"}, addrs, "on another machine that is another server")
	_, addrs = c.router(1).Endpoints()
	require.Contains(t, addrs, "127.0.0.1:7671", "a client of that node can use the address")
}
