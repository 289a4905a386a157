package route_test

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/route"
)

// site is one of two clusters that have the same queue. Each serves the queue unless the test makes it the standby.
type site struct {
	*cluster
	router  router
	q       *api.Queue
	other   *site
	standby atomic.Bool
	intrude func(api.SetID, api.Request) *api.Reply // answers instead of the set, unless it returns nil

	downSince time.Time    // of the link; zero: it is up
	loses     atomic.Int32 // how many answers of the other site to lose
	passed    atomic.Int32 // requests forwarded to the other site
}

// twoSites creates two sites, of which the first is the standby.
func twoSites(t *testing.T, shards int) (here, there *site) {
	here, there = new(site), new(site)
	here.other, there.other = there, here
	for i, s := range []*site{here, there} {
		s.cluster, s.q = withQueue(t, shards)
		s.lead(2, 1)
		n := s.nodes[1]
		s.router = newRouter(route.Config{
			Node: 1, Meta: n, Local: s, Remote: remote{n}, Site: api.SiteID(2 - i), OtherSite: siteLink{s}, Logger: slog.New(slog.DiscardHandler),
		})
	}
	here.standby.Store(true)
	return here, there
}

// Start implements route.Local.
func (s *site) Start(set api.SetID, req api.Request, done func(*api.Reply, error)) api.Pending {
	var reply *api.Reply
	if s.intrude != nil {
		reply = s.intrude(set, req)
	}
	if reply == nil && s.standby.Load() && req.Shard != 0 {
		reply = &api.Reply{Err: api.ErrOtherSite}
	}
	if reply == nil {
		return s.nodes[1].Start(set, req, done)
	}
	done(reply, nil)
	return api.Answered{}
}

// siteLink is a site's route.OtherSite.
type siteLink struct{ *site }

func (s siteLink) Down() time.Duration {
	if s.downSince.IsZero() {
		return 0
	}
	return time.Since(s.downSince) + 1
}

func (s siteLink) Start(payload []byte, expires time.Time, done func([]byte, error), late func([]byte)) api.Pending {
	if s.Down() > 0 {
		done(nil, api.ErrSiteDown)
		return api.Answered{}
	}
	s.passed.Add(1)
	p := &remoteCall{done: done, late: late}
	p.at = s.other.router.ServeSite(payload, expires, func(answer []byte, err error) bool {
		if s.loses.Add(-1) >= 0 {
			p.answer(nil, api.ErrUnknownOutcome)
			return false
		}
		wait := time.NewTimer(10 * time.Millisecond)
		<-wait.C
		return p.answer(answer, err)
	})
	return p
}

func (s *site) send(t *testing.T) error {
	_, err := s.router.Send(t.Context(), "me", "q", bodies("x"), 0)
	return err
}

func (s *site) has() [2]int {
	active, locked := s.holds(s.q.Shards[0].ID)
	return [2]int{active, locked}
}

func TestRequestGoesToTheActiveSite(t *testing.T) {
	for _, shards := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			here, there := twoSites(t, shards)
			time.AfterFunc(9*time.Second, func() { require.NoError(t, here.send(t)) })
			got, err := here.router.Receive(t.Context(), "me", "q", 1, new(20*time.Second), 0)
			require.NoError(t, err)
			require.Len(t, got, 1)
			errs, err := there.router.Delete(t.Context(), "me", "q", handles(got))
			require.NoError(t, err)
			require.Nil(t, errs[0])
			require.NoError(t, idle(t.Context(), time.Minute))
		})
	}
}

func TestRequestWaitsForASwitchover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := twoSites(t, 1)
		there.standby.Store(true)
		began := time.Now()
		err := here.send(t)
		require.ErrorIs(t, err, api.ErrNoContact)
		require.NotErrorIs(t, err, api.ErrOtherSite)
		require.InDelta(t, 8, time.Since(began).Seconds(), 0.1)
		require.Zero(t, there.passed.Load(), "nothing is passed back")

		began = time.Now()
		time.AfterFunc(time.Second, func() { here.standby.Store(false) })
		got, err := here.router.Receive(t.Context(), "me", "q", 1, new(5*time.Second), 0)
		require.NoError(t, err)
		require.Empty(t, got)
		require.InDelta(t, 5, time.Since(began).Seconds(), 0.1, "a poll keeps its deadline")
	})
}

func TestLinkIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, _ := twoSites(t, 1)
		here.downSince = time.Now()
		for range 2 { // only the first waits
			require.ErrorIs(t, here.send(t), api.ErrSiteDown)
			require.InDelta(t, 2, time.Since(here.downSince).Seconds(), 0.1)
		}
	})
}

func TestAnswerOfTheOtherSiteIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := twoSites(t, 1)
		here.loses.Store(1)
		require.ErrorIs(t, here.send(t), api.ErrUnknownOutcome)
		require.Equal(t, [2]int{1, 0}, there.has(), "a send is not repeated")

		here.loses.Store(1)
		got, err := here.router.Receive(t.Context(), "me", "q", 1, new(time.Second), 0)
		require.NoError(t, err)
		require.Equal(t, 1, got[0].DequeueCount, "the first delivery was given back")

		here.loses.Store(1)
		_, err = here.router.Delete(t.Context(), "me", "q", handles(got))
		require.ErrorIs(t, err, api.ErrUnknownOutcome, "the repetition finds the handle invalid")

		here.loses.Store(1)
		there.intrude = func(api.SetID, api.Request) *api.Reply {
			here.downSince = time.Now()
			return nil
		}
		_, err = here.router.Delete(t.Context(), "me", "q", handles(got))
		require.ErrorIs(t, err, api.ErrUnknownOutcome)
		require.NotErrorIs(t, err, api.ErrSiteDown, "that would say that nothing was done")
	})
}

func TestUnclaimedDeliveryFromOtherSiteIsReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := twoSites(t, 1)
		require.NoError(t, there.send(t))
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Millisecond)
		defer cancel()
		_, err := here.router.Receive(ctx, "me", "q", 1, nil, 0)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, [2]int{0, 1}, there.has())
		require.NoError(t, idle(t.Context(), time.Second))
		require.Equal(t, [2]int{1, 0}, there.has())
	})
}

func TestSetWithoutALeaderDoesNotHideTheOtherSite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := twoSites(t, 1)
		here.standby.Store(false)
		here.lead(here.q.Shards[0].Set, 0)
		require.NoError(t, here.send(t))
		require.Equal(t, [2]int{1, 0}, there.has())
		there.standby.Store(true)
		require.ErrorIs(t, here.send(t), api.ErrNoContact)
		require.EqualValues(t, 2, here.passed.Load())
	})
}

func TestWorkOfALeaderStaysAtItsSite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, _ := twoSites(t, 1)
		shard := here.q.Shards[0]
		for _, call := range []api.Call{&api.MirrorControl{Step: api.MirrorGetStatus}, &api.TransferList{}, &api.Forget{}, &api.Move{}, &api.Handover{}} {
			reply, err := here.router.Do(t.Context(), shard.Set, api.Request{Shard: shard.ID, Call: call})
			require.NoError(t, err)
			require.ErrorIs(t, reply.Err, api.ErrOtherSite)
		}
		reply, err := here.router.DoHere(t.Context(), shard.Set, api.Request{Shard: shard.ID, Call: &api.Receive{Max: 1}})
		require.NoError(t, err)
		require.ErrorIs(t, reply.Err, api.ErrOtherSite)
		require.Zero(t, here.passed.Load())
	})
}

func TestSharesGoToTheSetsOfTheOtherSite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := twoSites(t, 2)
		first, second := there.q.Shards[0], there.q.Shards[1]
		here.intrude = func(api.SetID, api.Request) *api.Reply {
			return &api.Reply{NextTransfers: []uint64{0, 5, 0, 0}, Errors: []*api.Error{api.ErrOtherSite, nil, api.ErrOtherSite, api.ErrOtherSite}}
		}
		var got sync.Map
		there.intrude = func(set api.SetID, req api.Request) *api.Reply {
			got.Store(set, req.Call)
			return &api.Reply{NextTransfers: []uint64{100 + uint64(set)}, Errors: []*api.Error{nil}}
		}
		spread := &api.Spread{IDs: []api.MsgID{1, 2, 3}, Bodies: bodies("a", "b", "c"), Shares: []api.Share{
			{Shard: first.ID, Indexes: []uint16{0, 2}}, {Shard: 7 << 7, Indexes: []uint16{1}}, {Shard: second.ID, Number: 9, Indexes: []uint16{2}}, {Shard: 8 << 7, Indexes: []uint16{0}},
		}}
		reply, err := here.router.Do(t.Context(), 1, api.Request{Call: spread})
		require.NoError(t, err)
		require.Equal(t, []uint64{100 + uint64(first.Set), 5, 100 + uint64(second.Set), 0}, reply.NextTransfers)
		require.Equal(t, []*api.Error{nil, nil, nil, api.ErrQueueNotExist}, reply.Errors)
		part, _ := got.Load(first.Set)
		require.Equal(t, &api.Spread{IDs: []api.MsgID{1, 3}, Bodies: bodies("a", "c"), Shares: []api.Share{{Shard: first.ID, Indexes: []uint16{0, 1}}}}, part)
		part, _ = got.Load(second.Set)
		require.Equal(t, &api.Spread{IDs: []api.MsgID{3}, Bodies: bodies("c"), Shares: []api.Share{{Shard: second.ID, Number: 9, Indexes: []uint16{0}}}}, part)
	})
}

func TestSubscriptionIsOpenedAndDroppedAtTheActiveSite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := twoSites(t, 1)
		ctx, settings := t.Context(), api.SubscriptionSettings{Protocol: new(api.ProtocolQueue), Endpoint: new("q")}
		for _, s := range []*site{here, there} {
			_, err := s.router.CreateTopic(ctx, "me", "t", api.TopicSettings{})
			require.NoError(t, err)
		}
		time.AfterFunc(time.Second, func() { // this site learns of the subscription late
			_, _, err := there.nodes[1].Subscribe(ctx, "me", "t", "s", settings)
			require.NoError(t, err)
		})
		id, err := here.router.Subscribe(ctx, "me", "t", "s", settings)
		require.NoError(t, err)
		require.NotNil(t, there.ask(id.Shard(), &api.Status{}))

		_, _, err = there.nodes[1].ChangeTopic(ctx, &meta.Unsubscribe{Owner: "me", Topic: "t", Name: "s"}) // and of its deletion early
		require.NoError(t, err)
		require.NoError(t, here.router.Unsubscribe(ctx, "me", "t", "s"))
		require.Nil(t, there.ask(id.Shard(), &api.Status{}))
	})
}

func TestNodesOfBothSitesAreDistinguished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := twoSites(t, 1)
		var origins []api.NodeID
		there.intrude = func(_ api.SetID, req api.Request) *api.Reply {
			origins = append(origins, req.Call.(*api.Prepare).Origin.Node)
			return &api.Reply{}
		}
		for _, s := range []*site{here, there} {
			s.queues(func(q api.Queue) *api.Queue {
				q.Attributes.Transaction.On = true
				return &q
			})
			_, err := s.router.Prepare(t.Context(), "me", "q", bodies("x"), 0, 1)
			require.NoError(t, err)
		}
		require.Equal(t, []api.NodeID{2_000_001, 1}, origins)
	})
}

// withSubscription creates the same subscription at both sites.
func withSubscription(t *testing.T) (here, there *site, shard api.ShardID) {
	here, there = twoSites(t, 1)
	here.standby.Store(false)
	for _, s := range []*site{here, there} {
		_, err := s.router.CreateTopic(t.Context(), "me", "t", api.TopicSettings{})
		require.NoError(t, err)
		id, err := s.router.Subscribe(t.Context(), "me", "t", "s", api.SubscriptionSettings{Protocol: new(api.ProtocolQueue), Endpoint: new("q")})
		require.NoError(t, err)
		shard = id.Shard()
	}
	here.standby.Store(true)
	return here, there, shard
}

// A site that was superseded by a forced failover still has pending tasks for metadata changes that are no longer valid.
func TestOtherSiteCannotDropAShardThatExistsHere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there, shard := withSubscription(t)
		require.Error(t, here.router.Unsubscribe(t.Context(), "me", "t", "s"))
		require.NotNil(t, there.ask(shard, &api.Status{}))
	})
}

// While the link is paused, the deletion of a subscription is not replicated back to its mirror.
func TestUnsubscribeDoesNotWaitForAMirrorThatIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there, shard := withSubscription(t)
		_, _, err := there.nodes[1].ChangeTopic(t.Context(), &meta.Unsubscribe{Owner: "me", Topic: "t", Name: "s"})
		require.NoError(t, err)
		began := time.Now()
		require.NoError(t, here.router.Unsubscribe(t.Context(), "me", "t", "s"))
		require.Less(t, time.Since(began), 2*time.Second)
		require.Nil(t, there.ask(shard, &api.Status{}))
		_, owed := here.nodes[1].Table().TaskSet(shard)
		require.True(t, owed, "the controller finishes the deletion")
	})
}

// homeAtSite1 is a table whose topics have their home at site 1.
type homeAtSite1 struct{ route.Table }

func (t homeAtSite1) Topic(owner, name string) *api.Topic {
	topic := *t.Table.Topic(owner, name)
	topic.Site.Home = 1
	return &topic
}

func TestUnmatchedPublishBeforeTheFirstSubscriptionIsReplicated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, home := twoSites(t, 1)
		here.standby.Store(false)
		_, err := here.cluster.router(1).CreateTopic(t.Context(), "me", "news", api.TopicSettings{})
		require.NoError(t, err)
		s := topicWith(t, home.cluster, "news")
		here.table = func(table route.Table) route.Table { return homeAtSite1{table} }
		publish := func() (*api.Reply, error) {
			return api.Await(t.Context(), func(done func(*api.Reply, error)) api.Pending {
				return here.router.Start("", "me", "news", &api.Publish{Bodies: bodies("x"), AllowUnmatched: true}, done)
			})
		}
		reply, err := publish()
		require.NoError(t, err)
		require.Equal(t, reply.IDs, home.published(s))

		here.downSince = time.Now()
		_, err = publish()
		require.ErrorIs(t, err, api.ErrSiteDown)
	})
}
