package controller

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// world is a group in which machine 0 leads and accepts requests from many goroutines. sets fakes the data sets.
type world struct {
	*group
	mu    sync.Mutex
	calls atomic.Int32 // to set 0
	sets  func(ctx context.Context, set api.SetID, req api.Request) (*api.Reply, error)
}

func newWorld(machines int) *world {
	w := &world{group: newGroup(machines, nil)}
	w.elect(0)
	w.run(0)
	return w
}

func (w *world) do(ctx context.Context, set api.SetID, req api.Request) (*api.Reply, error) {
	if set != api.ControllerSet {
		return w.sets(ctx, set, req)
	}
	w.calls.Add(1)
	w.mu.Lock()
	defer w.mu.Unlock()
	a := submit(w.machines[0], req.Call.(*api.Meta).Payload)
	w.run(0)
	return a.reply, a.err
}

func (w *world) meta(i int) *Meta {
	return NewMeta(MetaConfig{MetadataCache: w.machines[i].cfg.MetadataCache, Do: w.do, Replica: func() bool { return true }})
}

//go:fix inline
func ptr[T any](v T) *T { return new(v) }

func TestMetaOnANodeWithReplica(t *testing.T) {
	w := newWorld(3)
	checkMeta(t, w.meta(1))
}

func TestMetaOnANodeWithoutReplica(t *testing.T) {
	w := newWorld(3)
	m := NewMeta(MetaConfig{MetadataCache: NewMetadataCache(), Do: w.do})
	require.Zero(t, m.Table().Cluster())
	require.NoError(t, m.Sync(t.Context()))
	checkMeta(t, m)
	table := m.Table()
	require.NoError(t, m.Sync(t.Context()))
	require.Same(t, table, m.Table(), "nothing is fetched that is there")
	w.same(t, m)
}

// same checks that the table which a node has fetched equals the leader's table.
func (w *world) same(t *testing.T, m *Meta) {
	t.Helper()
	ours, theirs := m.Table(), w.machines[0].state.Table()
	require.Equal(t, theirs.Version(), ours.Version())
	require.True(t, reflect.DeepEqual(theirs.Queues(owner), ours.Queues(owner)))
	require.True(t, reflect.DeepEqual(theirs.Tasks(), ours.Tasks()))
}

// TestOnlyChangesAreFetched checks that a node without a replica fetches only the changes, however many queues exist, unless it is
// too far behind.
func TestOnlyChangesAreFetched(t *testing.T) {
	w, fetched := newWorld(3), 0
	m := NewMeta(MetaConfig{MetadataCache: NewMetadataCache(), Do: func(ctx context.Context, set api.SetID, req api.Request) (*api.Reply, error) {
		reply, err := w.do(ctx, set, req)
		if err == nil {
			fetched += len(reply.Payload)
		}
		return reply, err
	}})
	late := NewMeta(MetaConfig{MetadataCache: NewMetadataCache(), Do: w.do})
	require.NoError(t, late.Sync(t.Context()))
	costs := func(queues int) int {
		for len(m.Table().Queues(owner)) < queues {
			_, err := m.CreateQueue(t.Context(), owner, fmt.Sprint("q", len(m.Table().Queues(owner))), api.QueueSettings{})
			require.NoError(t, err)
		}
		before := fetched
		_, err := m.CreateQueue(t.Context(), owner, "one-more", api.QueueSettings{})
		require.NoError(t, err)
		_, err = m.ChangeQueue(t.Context(), &meta.DeleteQueue{Owner: owner, Name: "one-more"})
		require.NoError(t, err)
		return fetched - before
	}
	few := costs(10)
	require.Less(t, costs(900), few+few/2)
	settings := api.QueueSettings{}
	for w.machines[0].recent.since == 0 {
		_, err := m.SetQueue(t.Context(), owner, "q1", settings)
		require.NoError(t, err)
	}
	require.NoError(t, late.Sync(t.Context()))
	w.same(t, m)
	w.same(t, late)
}

// TestUnreadableChanges checks that a node fetches a full snapshot if it cannot decode the changes.
func TestUnreadableChanges(t *testing.T) {
	w, broken := newWorld(1), []byte(nil)
	m := NewMeta(MetaConfig{MetadataCache: NewMetadataCache(), Do: func(ctx context.Context, set api.SetID, req api.Request) (*api.Reply, error) {
		reply, err := w.do(ctx, set, req)
		if err == nil && len(reply.Payload) > 0 && reply.Payload[0] == replyChanges && req.Call.(*api.Meta).Payload[1] == queryChanges {
			reply = &api.Reply{MetadataVersion: reply.MetadataVersion, Payload: broken}
		}
		return reply, err
	}})
	require.NoError(t, m.Sync(t.Context()))
	for i, b := range [][]byte{{replyChanges}, {replyChanges, 9, 1}, {replyChanges, 2, 1, 1}} {
		broken = b
		_, err := m.CreateQueue(t.Context(), owner, fmt.Sprint("q", i), api.QueueSettings{})
		require.NoError(t, err)
		w.same(t, m)
	}
}

// checkMeta calls each method once, and checks that each change is visible immediately.
func checkMeta(t *testing.T, m *Meta) {
	ctx := t.Context()
	dead, err := m.CreateQueue(ctx, owner, "dead", api.QueueSettings{})
	require.NoError(t, err)
	require.Equal(t, dead, m.Table().Queue(owner, "DEAD"))
	settings := api.QueueSettings{DeadLetter: &api.DeadLetterSettings{Queue: "dead", MaxReceiveCount: 3}}
	q, err := m.CreateQueue(ctx, owner, "q", settings)
	require.NoError(t, err)
	require.Equal(t, dead.ID, q.Attributes.DeadLetter.Queue)
	_, err = m.CreateQueue(ctx, owner, "Q", api.QueueSettings{})
	require.Equal(t, api.ErrQueueExists, err)

	changed, err := m.SetQueue(ctx, owner, "q", api.QueueSettings{RewindSeconds: new(int64(60))})
	require.NoError(t, err)
	require.Equal(t, changed, m.Table().Queue(owner, "q"))
	require.NoError(t, m.Done(ctx, q.Shards[0].ID, changed.Version))
	require.NoError(t, m.Sync(ctx))
	require.Len(t, m.Table().Tasks(), 1, "that of the dead-letter queue")

	_, err = m.ChangeQueue(ctx, &meta.DeleteQueue{Owner: owner, Name: "dead"})
	require.Equal(t, api.ErrDeadLetterInUse, err)
	free, err := m.ChangeQueue(ctx, &meta.UnbindDeadLetter{Owner: owner, Name: "q"})
	require.NoError(t, err)
	require.Zero(t, free.Attributes.DeadLetter)
	deleted, err := m.ChangeQueue(ctx, &meta.DeleteQueue{Owner: owner, Name: "dead"})
	require.NoError(t, err)
	require.Equal(t, dead.Shards, deleted.Shards)
	require.Nil(t, m.Table().Queue(owner, "dead"))

	checkTopics(t, m)

	require.NoError(t, m.Change(ctx, &meta.PutKey{Key: api.AccessKey{ID: "k", Secret: "s", Owner: "o"}}))
	require.Equal(t, "s", m.Table().Key("k").Secret)
	require.NoError(t, m.Change(ctx, &meta.DeleteKey{ID: "k"}))
	require.Nil(t, m.Table().Key("k"))
	require.Equal(t, api.ErrKeyUnknown, m.Change(ctx, &meta.DeleteKey{ID: "k"}))
	require.NoError(t, m.Change(ctx, &meta.PutNode{Node: api.Node{ID: 3, Peer: "new"}}))
	require.Equal(t, "new", m.Table().Node(3).Peer)
}

// checkTopics calls each method for topics and subscriptions once.
func checkTopics(t *testing.T, m *Meta) {
	ctx := t.Context()
	topic, err := m.CreateTopic(ctx, owner, "news", api.TopicSettings{Trace: new(true)})
	require.NoError(t, err)
	require.Equal(t, topic, m.Table().Topic(owner, "NEWS"))
	_, err = m.CreateTopic(ctx, owner, "news", api.TopicSettings{})
	require.Equal(t, api.ErrTopicExists, err)
	asked := api.SubscriptionSettings{Protocol: ptr(api.ProtocolHTTP), Endpoint: new("http://e"), Tags: new([]string{"a"})}
	of, sub, err := m.Subscribe(ctx, owner, "news", "reader", asked)
	require.NoError(t, err)
	require.Equal(t, topic, of)
	require.Equal(t, sub, m.Table().Subscription(topic.ID, "READER"))
	_, _, err = m.Subscribe(ctx, owner, "news", "reader", asked)
	require.Equal(t, api.ErrSubscriptionExists, err)

	topic, err = m.SetTopic(ctx, owner, "news", api.TopicSettings{MsgRetentionSeconds: new(int64(60))})
	require.NoError(t, err)
	require.Equal(t, topic, m.Table().Topic(owner, "news"))
	of, sub, err = m.SetSubscription(ctx, owner, "news", "reader", api.SubscriptionSettings{Tags: new([]string{})})
	require.NoError(t, err)
	require.Equal(t, topic, of)
	require.Empty(t, sub.Tags)
	require.Equal(t, sub, m.Table().SubscriptionByShard(sub.ID.Shard()))
	require.Equal(t, api.ErrTopicInUse, m.Change(ctx, &meta.DeleteTopic{Owner: owner, Name: "news"}))

	of, deleted, err := m.ChangeTopic(ctx, &meta.Unsubscribe{Owner: owner, Topic: "news", Name: "reader"})
	require.NoError(t, err)
	require.Equal(t, topic, of)
	require.Equal(t, sub.Version+1, deleted.Version)
	require.NoError(t, m.Done(ctx, deleted.ID.Shard(), deleted.Version))
	require.NoError(t, m.Change(ctx, &meta.DeleteTopic{Owner: owner, Name: "news"}))
	require.Nil(t, m.Table().Topic(owner, "news"))
	_, err = m.SetTopic(ctx, owner, "news", api.TopicSettings{})
	require.Equal(t, api.ErrTopicNotExist, err)
}

func TestMetaPassesFailuresOn(t *testing.T) {
	failure := errors.New("no leader")
	m := NewMeta(MetaConfig{MetadataCache: NewMetadataCache(), Do: func(context.Context, api.SetID, api.Request) (*api.Reply, error) {
		return nil, failure
	}})
	require.Equal(t, failure, m.Sync(t.Context()))
	_, err := m.CreateQueue(t.Context(), owner, "q", api.QueueSettings{})
	require.Equal(t, failure, err)

	m = NewMeta(MetaConfig{MetadataCache: NewMetadataCache(), Do: func(context.Context, api.SetID, api.Request) (*api.Reply, error) {
		return &api.Reply{MetadataVersion: 1, Payload: []byte("no snapshot, no queue")}, nil
	}})
	require.ErrorIs(t, m.Sync(t.Context()), meta.ErrFormat)
	_, err = m.CreateQueue(t.Context(), owner, "q", api.QueueSettings{})
	require.ErrorIs(t, err, meta.ErrFormat)
	_, err = m.CreateTopic(t.Context(), owner, "t", api.TopicSettings{})
	require.ErrorIs(t, err, meta.ErrFormat)
}

func TestPollOfALargeTablePrefersTheLocalReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{group: newGroup(1, func(_ int, cfg *MachineConfig) { cfg.Bootstrap.MaxQueues = 3000 })}
		w.elect(0)
		w.run(0)
		leader, cache := w.meta(0), NewMetadataCache()
		change := func(name string) *meta.Table {
			_, err := leader.CreateQueue(t.Context(), owner, name, api.QueueSettings{})
			require.NoError(t, err)
			return leader.Table()
		}
		for i := range 2000 {
			cache.put(change(fmt.Sprint("q", i)))
		}
		m := NewMeta(MetaConfig{MetadataCache: cache, Do: w.do, Replica: func() bool { return true }})

		first, second := change("first"), change("second")
		time.AfterFunc(15*time.Millisecond, func() { cache.put(first) })
		time.AfterFunc(30*time.Millisecond, func() { cache.put(second) })
		require.NoError(t, m.Poll(t.Context()))
		require.Same(t, second, m.Table())
		require.Zero(t, m.fetched.state.Version(), "a replica that makes progress needs no fetch")

		for _, want := range []time.Duration{20 * time.Millisecond, 0} { // the replica is stuck; only the full fetch waits for it
			newest, began := change(fmt.Sprint("stuck", want)), time.Now()
			require.NoError(t, m.Poll(t.Context()))
			require.Equal(t, newest.Version(), m.Table().Version())
			require.Equal(t, want, time.Since(began).Truncate(time.Millisecond))
		}
		m.ReleaseFetched()
		require.NotZero(t, m.fetched.state.Version(), "the copy is in use")
		cache.put(change("last"))
		m.ReleaseFetched()
		require.Zero(t, m.fetched.state.Version())
	})
}

func TestSyncWaitsForTheLocalReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		metadataCache := NewMetadataCache()
		state := meta.New()
		state.Apply(plan(), 1)
		m := NewMeta(MetaConfig{MetadataCache: metadataCache, Replica: func() bool { return true }, Do: func(context.Context, api.SetID, api.Request) (*api.Reply, error) {
			return &api.Reply{MetadataVersion: 1}, nil
		}})
		result := make(chan error, 1)
		go func() { result <- m.Sync(t.Context()) }()
		synctest.Wait()
		require.Empty(t, result)
		metadataCache.put(state.Table())
		require.NoError(t, <-result)

		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			_, err := metadataCache.Wait(ctx, 2)
			result <- err
		}()
		synctest.Wait()
		cancel()
		require.Equal(t, context.Canceled, <-result)
	})
}

// blockingLeader is a fake leader whose replies the test releases one at a time.
type blockingLeader struct {
	asked atomic.Int32
	open  chan struct{}
}

func (g *blockingLeader) do(ctx context.Context, _ api.SetID, _ api.Request) (*api.Reply, error) {
	g.asked.Add(1)
	select {
	case <-g.open:
		return &api.Reply{}, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func TestConcurrentSyncsShareQueries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &blockingLeader{open: make(chan struct{})}
		m := NewMeta(MetaConfig{MetadataCache: NewMetadataCache(), Do: g.do, Replica: func() bool { return true }})
		var finished atomic.Int32
		var wg sync.WaitGroup
		ask := func(ctx context.Context) {
			wg.Go(func() {
				if m.Sync(ctx) == nil {
					finished.Add(1)
				}
			})
			synctest.Wait()
		}
		ask(t.Context())
		for range 50 {
			ask(t.Context())
		}
		require.Equal(t, int32(1), g.asked.Load(), "those who came later wait for the next question")
		g.open <- struct{}{}
		synctest.Wait()
		require.Equal(t, int32(1), finished.Load(), "the first answer may be too old for the others")
		require.Equal(t, int32(2), g.asked.Load())
		g.open <- struct{}{}
		wg.Wait()
		require.Equal(t, int32(51), finished.Load())
		require.Equal(t, int32(2), g.asked.Load())
	})
}

func TestSyncRetriesWhenSharedQueryIsCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &blockingLeader{open: make(chan struct{})}
		m := NewMeta(MetaConfig{MetadataCache: NewMetadataCache(), Do: g.do, Replica: func() bool { return true }})
		cancellable, cancel := context.WithCancel(t.Context())
		results := make([]error, 4)
		var wg sync.WaitGroup
		ask := func(i int, ctx context.Context) {
			wg.Go(func() { results[i] = m.Sync(ctx) })
			synctest.Wait()
		}
		ask(0, t.Context()) // sends the first query
		ask(1, cancellable) // will send the next query
		ask(2, t.Context()) // shares that query
		ask(3, cancellable) // shares that query too
		cancel()
		synctest.Wait()
		g.open <- struct{}{}
		g.open <- struct{}{}
		wg.Wait()
		require.NoError(t, results[0])
		require.Equal(t, context.Canceled, results[1])
		require.NoError(t, results[2])
		require.Equal(t, context.Canceled, results[3])
	})
}

func TestSyncSurvivesCancellationOfARunningQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &blockingLeader{open: make(chan struct{})}
		m := NewMeta(MetaConfig{MetadataCache: NewMetadataCache(), Do: g.do, Replica: func() bool { return true }})
		cancellable, cancel := context.WithCancel(t.Context())
		results := make([]error, 3)
		var wg sync.WaitGroup
		for i, ctx := range []context.Context{t.Context(), cancellable, t.Context()} {
			wg.Go(func() { results[i] = m.Sync(ctx) })
			synctest.Wait()
		}
		g.open <- struct{}{}
		synctest.Wait() // the second caller has sent a query, which the third shares
		cancel()
		synctest.Wait()
		close(g.open)
		wg.Wait()
		require.Equal(t, []error{nil, context.Canceled, nil}, results)
		require.Equal(t, int32(3), g.asked.Load(), "the third caller sends its own query")
	})
}

func TestMetadataCacheKeepsTheNewest(t *testing.T) {
	state := meta.New()
	old := state.Table()
	state.Apply(plan(), 1)
	b := NewMetadataCache()
	changed := b.Changed()
	b.put(state.Table())
	<-changed
	changed = b.Changed()
	b.put(old)
	b.put(state.Table())
	b.setLeading(false)
	select {
	case <-changed:
		t.Fatal("there was no news")
	default:
	}
	require.Same(t, state.Table(), b.Table())
	b.setLeading(true)
	<-changed
	require.True(t, b.Leading())
}
