package controller

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// shards fakes the data sets. It records the requests that they receive, and fails on demand.
type shards struct {
	mu      sync.Mutex
	reports []string
	fail    map[api.SetID]error
	hang    map[api.SetID]bool

	levels map[api.SetID]uint64 // the active feature level of each set
}

func (s *shards) do(ctx context.Context, set api.SetID, req api.Request) (*api.Reply, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if raise, ok := req.Call.(*api.RaiseLevel); ok && !s.hang[set] && s.fail[set] == nil {
		s.levels[set] = max(s.levels[set], uint64(raise.Level))
		return &api.Reply{Level: api.SetLevel(s.levels[set])}, nil
	}
	line, subscriber := "", (*api.Subscriber)(nil)
	switch call := req.Call.(type) {
	case *api.OpenShard:
		line, subscriber = fmt.Sprintf("open %d/%d v%d", set, req.Shard, call.Version), call.Subscriber
	case *api.SetShard:
		line, subscriber = fmt.Sprintf("set %d/%d v%d", set, req.Shard, call.Version), call.Subscriber
	case *api.DropShard:
		line = fmt.Sprintf("drop %d/%d", set, req.Shard)
	}
	if subscriber != nil {
		line += fmt.Sprintf(" of %d with %v", subscriber.Topic, subscriber.Tags)
	}
	s.reports = append(s.reports, line)
	if s.hang[set] {
		s.mu.Unlock()
		<-ctx.Done()
		s.mu.Lock()
		return nil, ctx.Err()
	}
	var refusal *api.Error
	if err := s.fail[set]; errors.As(err, &refusal) {
		return &api.Reply{Err: refusal}, nil
	} else if err != nil {
		return nil, err
	}
	return &api.Reply{}, nil
}

// setBehavior makes a set hang until the caller gives up, fail with err, or succeed.
func (s *shards) setBehavior(set api.SetID, hang bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hang[set], s.fail[set] = hang, err
}

// take returns the requests received since the last call.
func (s *shards) take() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	reports := s.reports
	s.reports = nil
	return reports
}

// reconcilerFixture is a world with one machine and a Reconciler.
type reconcilerFixture struct {
	*world
	*shards
	m *Meta
}

func (t *reconcilerFixture) do(ctx context.Context, set api.SetID, req api.Request) (*api.Reply, error) {
	return t.world.do(ctx, set, req)
}

func newReconcilerFixture() *reconcilerFixture {
	w := &reconcilerFixture{world: newWorld(1), shards: &shards{fail: map[api.SetID]error{}, hang: map[api.SetID]bool{}, levels: map[api.SetID]uint64{}}}
	w.world.sets = w.shards.do
	w.m = w.meta(0)
	return w
}

// reconcile runs a new Reconciler for the duration of test.
func (w *reconcilerFixture) reconcile(t *testing.T, test func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	r := NewReconciler(ReconcilerConfig{MetadataCache: w.machines[0].cfg.MetadataCache, Meta: w.m, Do: w.do})
	wg.Go(func() { r.Run(ctx) })
	synctest.Wait() // until all sets have the level of the new cluster
	test()
	cancel()
	wg.Wait()
}

func withReconciler(t *testing.T, test func(t *testing.T, w *reconcilerFixture)) {
	synctest.Test(t, func(t *testing.T) {
		w := newReconcilerFixture()
		w.reconcile(t, func() { test(t, w) })
	})
}

func (w *reconcilerFixture) create(t *testing.T, name string) *api.Queue {
	q, err := w.m.CreateQueue(t.Context(), owner, name, api.QueueSettings{})
	require.NoError(t, err)
	return q
}

// pass advances the fake time of the synctest bubble.
func pass(d time.Duration) {
	synctest.Sleep(d)
}

func TestLeftoverTasksAreExecuted(t *testing.T) {
	withReconciler(t, func(t *testing.T, w *reconcilerFixture) {
		q := w.create(t, "q")
		shard := q.Shards[0]
		pass(gracePeriod / 2)
		require.Empty(t, w.take(), "route has its chance first")
		pass(gracePeriod)
		require.Equal(t, []string{fmt.Sprintf("open %d/%d v1", shard.Set, shard.ID)}, w.take())
		require.Empty(t, w.m.Table().Tasks())

		_, err := w.m.SetQueue(t.Context(), owner, "q", api.QueueSettings{VisibilityTimeout: new(int64(5))})
		require.NoError(t, err)
		pass(2 * gracePeriod)
		require.Equal(t, []string{fmt.Sprintf("set %d/%d v2", shard.Set, shard.ID)}, w.take())
		_, err = w.m.ChangeQueue(t.Context(), &meta.DeleteQueue{Owner: owner, Name: "q"})
		require.NoError(t, err)
		pass(2 * gracePeriod)
		require.Equal(t, []string{fmt.Sprintf("drop %d/%d", shard.Set, shard.ID)}, w.take())
		require.Empty(t, w.m.Table().Tasks())
		require.Empty(t, w.m.Table().Tombstones())
	})
}

func TestSubscriptionShardsReceiveTheirFilters(t *testing.T) {
	withReconciler(t, func(t *testing.T, w *reconcilerFixture) {
		topic, err := w.m.CreateTopic(t.Context(), owner, "news", api.TopicSettings{})
		require.NoError(t, err)
		settings := api.SubscriptionSettings{Protocol: ptr(api.ProtocolHTTP), Endpoint: new("http://e"), Tags: new([]string{"a", "b"})}
		_, sub, err := w.m.Subscribe(t.Context(), owner, "news", "reader", settings)
		require.NoError(t, err)
		place := fmt.Sprintf("%d/%d", topic.Set, sub.ID.Shard())
		pass(2 * gracePeriod)
		require.Equal(t, []string{fmt.Sprintf("open %s v1 of %d with [a b]", place, topic.ID.Shard())}, w.take())
		_, _, err = w.m.SetSubscription(t.Context(), owner, "news", "reader", api.SubscriptionSettings{Tags: new([]string(nil))})
		require.NoError(t, err)
		_, err = w.m.SetTopic(t.Context(), owner, "news", api.TopicSettings{MsgRetentionSeconds: new(int64(60))})
		require.NoError(t, err)
		pass(2 * gracePeriod)
		require.Equal(t, []string{fmt.Sprintf("set %s v3 of %d with []", place, topic.ID.Shard())}, w.take())
		_, _, err = w.m.ChangeTopic(t.Context(), &meta.Unsubscribe{Owner: owner, Topic: "news", Name: "reader"})
		require.NoError(t, err)
		pass(2 * gracePeriod)
		require.Equal(t, []string{"drop " + place}, w.take())
		require.Empty(t, w.m.Table().Tasks())
		require.Empty(t, w.m.Table().Tombstones())
	})
}

func TestDoneInTimeLeavesNothingToDo(t *testing.T) {
	withReconciler(t, func(t *testing.T, w *reconcilerFixture) {
		q := w.create(t, "q")
		require.NoError(t, w.m.Done(t.Context(), q.Shards[0].ID, q.Version))
		pass(time.Hour)
		require.Empty(t, w.take())
	})
}

func TestOpenOfNewerVersionAlsoSetsAttributes(t *testing.T) {
	withReconciler(t, func(t *testing.T, w *reconcilerFixture) {
		q := w.create(t, "q")
		_, err := w.m.SetQueue(t.Context(), owner, "q", api.QueueSettings{VisibilityTimeout: new(int64(5))})
		require.NoError(t, err)
		pass(2 * gracePeriod)
		at := fmt.Sprintf("%d/%d v2", q.Shards[0].Set, q.Shards[0].ID)
		require.Equal(t, []string{"open " + at, "set " + at}, w.take())
	})
}

func TestFailingSetDoesNotHoldUpOthers(t *testing.T) {
	withReconciler(t, func(t *testing.T, w *reconcilerFixture) {
		a, b := w.create(t, "a"), w.create(t, "b")
		require.NotEqual(t, a.Shards[0].Set, b.Shards[0].Set)
		w.setBehavior(a.Shards[0].Set, true, nil)
		pass(2 * gracePeriod)
		require.Len(t, w.take(), 2)
		tasks := w.m.Table().Tasks()
		require.Len(t, tasks, 1)
		require.Equal(t, a.Shards[0].ID, tasks[0].Shard)

		// The attempt times out. Further attempts follow with increasing backoff.
		w.setBehavior(a.Shards[0].Set, false, errors.New("no leader"))
		pass(attemptTimeout)
		pass(time.Minute)
		tries := len(w.take())
		require.Greater(t, tries, 5)
		require.Less(t, tries, 20)
		w.setBehavior(a.Shards[0].Set, false, nil)
		pass(maxBackoff + gracePeriod)
		require.Empty(t, w.m.Table().Tasks())
	})
}

func TestRefusedTaskDoesNotHoldUpItsSet(t *testing.T) {
	withReconciler(t, func(t *testing.T, w *reconcilerFixture) {
		w.setBehavior(1, false, api.ErrQueueNotExist)
		var refused []string
		for i := range 6 {
			if s := w.create(t, fmt.Sprintf("q%d", i)).Shards[0]; s.Set == 1 {
				refused = append(refused, fmt.Sprintf("open 1/%d v1", s.ID))
			}
		}
		require.Len(t, refused, 2)
		pass(3 * gracePeriod)
		reports := w.take()
		for _, attempt := range refused {
			require.Contains(t, reports, attempt)
		}
		require.Len(t, w.m.Table().Tasks(), 2, "those of other sets are done")
	})
}

func TestFeatureLevelReachesAllSets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, newest := newReconcilerFixture(), uint64(api.NewestLevel)
		w.setBehavior(2, false, errors.New("no leader"))
		w.setBehavior(3, false, api.ErrParameters)
		w.reconcile(t, func() {
			require.Equal(t, map[api.SetID]uint64{1: newest}, w.levels)
			w.create(t, "a")
			w.setBehavior(3, false, nil)
			pass(maxBackoff)
			require.Equal(t, map[api.SetID]uint64{1: newest, 3: newest}, w.levels)
		})
		w.setBehavior(2, false, nil)
		w.reconcile(t, func() { // a new leader of set 0 does not know which sets were already raised
			require.Equal(t, map[api.SetID]uint64{1: newest, 2: newest, 3: newest}, w.levels)
		})
	})
}

// The set has a tombstone. Another node deletes the subscription during one of the calls, and this node's table learns of it only in Sync.
func TestDroppedSubscriptionIsReopenedOnlyIfItExists(t *testing.T) {
	for deletedDuring, want := range map[string][]string{"": {"open", "reopen"}, "open": {"open"}, "reopen": {"open", "reopen", "drop"}} {
		synctest.Test(t, func(t *testing.T) {
			w := newReconcilerFixture()
			other := w.m
			w.m = NewMeta(MetaConfig{MetadataCache: NewMetadataCache(), Do: w.do})
			var calls []string
			w.world.sets = func(ctx context.Context, set api.SetID, req api.Request) (*api.Reply, error) {
				name, reply := "drop", new(api.Reply)
				switch call := req.Call.(type) {
				case *api.RaiseLevel:
					return w.shards.do(ctx, set, req)
				case *api.OpenShard:
					name = "reopen"
					if !call.Reopen {
						name, reply.Err = "open", api.ErrQueueNotExist
					}
				}
				calls = append(calls, name)
				if name != deletedDuring {
					return reply, nil
				}
				if _, _, err := other.ChangeTopic(ctx, &meta.Unsubscribe{Owner: owner, Topic: "news", Name: "reader"}); err != nil {
					return nil, err
				}
				return reply, other.Done(ctx, req.Shard, math.MaxInt32) // that node has dropped the shard itself
			}
			w.reconcile(t, func() {
				_, err := w.m.CreateTopic(t.Context(), owner, "news", api.TopicSettings{})
				require.NoError(t, err)
				_, _, err = w.m.Subscribe(t.Context(), owner, "news", "reader", api.SubscriptionSettings{Protocol: ptr(api.ProtocolHTTP), Endpoint: new("http://e")})
				require.NoError(t, err)
				pass(maxBackoff)
				require.Empty(t, other.Table().Tasks())
				require.Equal(t, want, calls, "deleted during %q", deletedDuring)
			})
		})
	}
}

func TestDropOfAnUnknownShardIsDone(t *testing.T) {
	withReconciler(t, func(t *testing.T, w *reconcilerFixture) {
		q := w.create(t, "q")
		_, err := w.m.ChangeQueue(t.Context(), &meta.DeleteQueue{Owner: owner, Name: "q"})
		require.NoError(t, err)
		w.setBehavior(q.Shards[0].Set, false, api.ErrQueueNotExist)
		pass(2 * gracePeriod)
		require.Empty(t, w.m.Table().Tasks())
	})
}

func TestOnlyLeaderNodeExecutesTasks(t *testing.T) {
	withReconciler(t, func(t *testing.T, w *reconcilerFixture) {
		w.create(t, "q")
		metadataCache := w.machines[0].cfg.MetadataCache
		metadataCache.setLeading(false)
		pass(time.Hour)
		require.Empty(t, w.take())
		metadataCache.setLeading(true)
		pass(2 * gracePeriod)
		require.Len(t, w.take(), 1)
	})
}

func TestReconcilerStopsInTheMiddleOfAnAttempt(t *testing.T) {
	withReconciler(t, func(t *testing.T, w *reconcilerFixture) {
		q := w.create(t, "q")
		w.setBehavior(q.Shards[0].Set, true, nil)
		pass(2 * gracePeriod)
		require.Len(t, w.take(), 1)
	})
}

// force records a forced failover to this site.
func (w *reconcilerFixture) force(t *testing.T, s api.Switch) {
	sites := *w.m.Table().Sites()
	sites.Other, sites.MetadataOwner, sites.Failover = api.Site{Number: 2}, api.FirstSite, &s
	_, err := w.m.Commit(t.Context(), &meta.PutSites{Sites: sites})
	require.NoError(t, err)
}

func TestForcedFailoverEndsTheBackoff(t *testing.T) {
	withReconciler(t, func(t *testing.T, w *reconcilerFixture) {
		q := w.create(t, "q")
		shard, set := q.Shards[0].ID, q.Shards[0].Set
		w.force(t, api.Switch{SwitchID: 17, Forced: true})
		w.setBehavior(set, false, api.ErrSiteDown)
		pass(time.Minute)
		require.NotZero(t, w.m.Table().Task(shard).Kind)

		w.setBehavior(set, false, nil)
		w.force(t, api.Switch{SwitchID: 17, Forced: true, Ended: 1})
		pass(minScanInterval)
		require.Zero(t, w.m.Table().Task(shard).Kind)
	})
}

func TestTaskThatOverlapsForcedFailoverIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newReconcilerFixture()
		shard, opens := w.create(t, "q").Shards[0].ID, 0
		w.world.sets = func(ctx context.Context, set api.SetID, req api.Request) (*api.Reply, error) {
			if req.Shard == shard && req.Call.Kind() == api.KindOpenShard {
				opens++
				w.force(t, api.Switch{SwitchID: 17, Forced: true, Ended: 1})
			}
			return w.shards.do(ctx, set, req)
		}
		w.force(t, api.Switch{SwitchID: 17, Forced: true})
		w.reconcile(t, func() { pass(maxBackoff) })
		require.Equal(t, 2, opens, "the old site may have answered the first")
		require.Empty(t, w.m.Table().Tasks())
	})
}

// peerAt is another site that only reports the version of its metadata.
type peerAt struct {
	OtherSite
	version meta.MetadataVersion
}

func (p peerAt) PeerVersion(context.Context) meta.MetadataVersion { return p.version }

func TestDropWaitsWhileAFailoverMayHaveUndoneTheDeletion(t *testing.T) {
	silent, newOwner, follower := meta.MetadataVersion{}, meta.MetadataVersion{OwnerSince: 18, Number: 1}, meta.MetadataVersion{Number: 1}
	for peer, drops := range map[meta.MetadataVersion]int{silent: 0, newOwner: 0, follower: 1} {
		synctest.Test(t, func(t *testing.T) {
			w := newReconcilerFixture()
			w.m.cfg.Other = peerAt{version: peer}
			settings := api.SubscriptionSettings{Protocol: ptr(api.ProtocolHTTP), Endpoint: new("http://e")}
			sites := api.Sites{Other: api.Site{Number: 2}, MetadataOwner: api.FirstSite, PeerFailover: &api.Switch{SwitchID: 18}}
			for _, c := range []meta.Command{
				&meta.CreateTopic{Owner: owner, Name: "news"},
				&meta.Subscribe{Owner: owner, Topic: "news", Name: "reader", Settings: settings},
				&meta.PutSites{Sites: sites},
				&meta.Unsubscribe{Owner: owner, Topic: "news", Name: "reader"},
			} {
				_, err := w.m.Commit(t.Context(), c)
				require.NoError(t, err)
			}
			w.reconcile(t, func() { pass(maxBackoff) })
			require.Len(t, w.take(), drops, "the other site has %+v", peer)
		})
	}
}
