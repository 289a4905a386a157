package route_test

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/expiry"
	"github.com/opencmq/cmq/internal/core/liveness"
	"github.com/opencmq/cmq/internal/route"
)

// stall holds back the first call of a connection. The caller loses the call after 10 ms, and deliver passes it on nevertheless.
type stall struct {
	used    atomic.Bool
	deliver func()
}

func (s *stall) start(done func([]byte, error), send func(done func([]byte, error)) api.Pending) api.Pending {
	if s.used.Swap(true) {
		return send(done)
	}
	s.deliver = func() { send(func([]byte, error) {}) }
	p := &remoteCall{done: done, at: api.Answered{}}
	time.AfterFunc(10*time.Millisecond, func() { p.answer(nil, api.ErrUnknownOutcome) })
	return p
}

type stalledRemote struct {
	remote
	*stall
}

func (r stalledRemote) StartExpiring(to api.NodeID, payload []byte, expires time.Time, done func([]byte, error), _ func([]byte)) api.Pending {
	return r.start(done, func(done func([]byte, error)) api.Pending {
		return r.remote.StartExpiring(to, payload, expires, done, func([]byte) {})
	})
}

type stalledLink struct {
	siteLink
	*stall
}

func (l stalledLink) Start(payload []byte, expires time.Time, done func([]byte, error), _ func([]byte)) api.Pending {
	return l.start(done, func(done func([]byte, error)) api.Pending {
		return l.siteLink.Start(payload, expires, done, func([]byte) {})
	})
}

// reconfigure gives a node a new router.
func (c *cluster) reconfigure(id api.NodeID, change func(*route.Config)) router {
	n := c.nodes[id]
	cfg := route.Config{Node: id, Meta: n, Local: n, Remote: remote{n}, Peer: n.peer, Logger: slog.New(slog.DiscardHandler)}
	change(&cfg)
	n.router = newRouter(cfg)
	return n.router
}

func (c *cluster) stallAt(id api.NodeID, s *stall) router {
	return c.reconfigure(id, func(cfg *route.Config) {
		cfg.Remote, cfg.Leader = stalledRemote{remote{c.nodes[id]}, s}, func(set api.SetID) api.NodeID { return c.leader[set] }
	})
}

// stalledPaths are the ways to the leader of the queue "q", each with one stalled connection. They return the caller's router.
var stalledPaths = map[string]func(t *testing.T, s *stall) router{
	"to the leader": func(t *testing.T, s *stall) router {
		c, _ := withQueue(t, 1)
		return c.stallAt(3, s)
	},
	"from a relay to the leader": func(t *testing.T, s *stall) router {
		c, _ := withQueue(t, 1)
		c.partitioned = [2]api.NodeID{3, 1}
		c.stallAt(2, s)
		return c.router(3)
	},
	"to the other site": func(t *testing.T, s *stall) router {
		here, _ := twoSites(t, 1)
		return here.reconfigure(1, func(cfg *route.Config) { cfg.Local, cfg.OtherSite = here, stalledLink{siteLink{here}, s} })
	},
}

func TestAbandonedPurgeIsNotExecuted(t *testing.T) {
	for name, path := range stalledPaths {
		for _, timeout := range []time.Duration{time.Millisecond, time.Minute} { // the caller cancels, or the connection is lost
			t.Run(name+", timeout "+timeout.String(), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := new(stall)
					r := path(t, s)
					ctx, cancel := context.WithTimeout(t.Context(), timeout)
					defer cancel()
					require.Error(t, r.ClearQueue(ctx, "me", "q"))
					_, err := r.Send(t.Context(), "me", "q", bodies("new"), 0)
					require.NoError(t, err)
					s.deliver()
					require.NoError(t, idle(t.Context(), time.Second))
					got, err := r.Receive(t.Context(), "me", "q", 1, new(time.Duration), 0)
					require.NoError(t, err)
					require.Equal(t, []string{"new"}, texts(got))
				})
			})
		}
	}
}

func TestAbandonedRequestForTheOtherSiteOnlyIsNotExecuted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := twoSites(t, 1)
		s := new(stall)
		r := here.reconfigure(1, func(cfg *route.Config) { cfg.OtherSite = stalledLink{siteLink{here}, s} })
		req := api.Request{Shard: there.q.Shards[0].ID, Call: &api.Send{Bodies: bodies("x")}}
		_, err := r.There(t.Context(), req)
		require.ErrorIs(t, err, api.ErrUnknownOutcome)
		s.deliver()
		require.NoError(t, idle(t.Context(), time.Second))
		require.Equal(t, [2]int{0, 0}, there.has())

		r = here.reconfigure(1, func(cfg *route.Config) { cfg.OtherSite = &slowLink{siteLink: siteLink{here}} })
		_, err = r.There(t.Context(), req)
		require.NoError(t, err, "an expired attempt is repeated")
		require.Equal(t, [2]int{1, 0}, there.has())
	})
}

// The router repeats a change of visibility by itself. The first attempt must not undo the consumer's next change.
func TestAbandonedAttemptOfARepeatedCallIsNotExecuted(t *testing.T) {
	for name, path := range stalledPaths {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := new(stall)
				r := path(t, s)
				s.used.Store(true)
				_, err := r.Send(t.Context(), "me", "q", bodies("x"), 0)
				require.NoError(t, err)
				got, err := r.Receive(t.Context(), "me", "q", 1, new(time.Duration), time.Minute)
				require.NoError(t, err)
				s.used.Store(false)
				for _, lock := range []time.Duration{10 * time.Second, time.Hour} {
					refusals, err := r.ChangeVisibility(t.Context(), "me", "q", handles(got), lock)
					require.NoError(t, err)
					require.Nil(t, refusals[0])
				}
				s.deliver()
				got, err = r.Receive(t.Context(), "me", "q", 1, new(20*time.Second), 0)
				require.NoError(t, err)
				require.Empty(t, got, "the message is locked for an hour")
			})
		})
	}
}

func TestRequestIsNotHeldForALeaderThatHasExited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := withQueue(t, 1)
		began := time.Now()
		r := c.reconfigure(3, func(cfg *route.Config) {
			cfg.Remote, cfg.Leader = stalledRemote{remote{c.nodes[3]}, new(stall)}, func(api.SetID) api.NodeID { return 1 }
			cfg.Peer = func(api.NodeID) liveness.Peer { return liveness.Peer{Exited: time.Since(began) > 40*time.Millisecond} }
		})
		require.ErrorIs(t, r.ClearQueue(t.Context(), "me", "q"), api.ErrUnknownOutcome)
		require.Equal(t, 50*time.Millisecond, time.Since(began))
	})
}

// slowRemote delays every call by twice the normal validity.
type slowRemote struct {
	remote
	calls atomic.Int32
}

func (r *slowRemote) StartExpiring(to api.NodeID, payload []byte, expires time.Time, done func([]byte, error), late func([]byte)) api.Pending {
	r.calls.Add(1)
	time.AfterFunc(2*expiry.InCluster, func() { r.remote.StartExpiring(to, payload, expires, done, late) })
	return api.Answered{}
}

// slowLink is like slowRemote, for the link to the other site.
type slowLink struct {
	siteLink
	calls atomic.Int32
}

func (l *slowLink) Start(payload []byte, expires time.Time, done func([]byte, error), late func([]byte)) api.Pending {
	l.calls.Add(1)
	time.AfterFunc(2*expiry.BetweenSites, func() { l.siteLink.Start(payload, expires, done, late) })
	return api.Answered{}
}

// slowSends is enough sends on a slow network to outlast the time for which one expiry raises the validity.
const slowSends = 30

func sendSlowly(t *testing.T, r router) {
	for range slowSends {
		_, err := r.Send(t.Context(), "me", "q", bodies("x"), 0)
		require.NoError(t, err)
	}
}

func TestSlowNetworkCostsOneRepetition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, q := withQueue(t, 1)
		network := &slowRemote{remote: remote{c.nodes[3]}}
		sendSlowly(t, c.reconfigure(3, func(cfg *route.Config) { cfg.Remote, cfg.Leader = network, func(api.SetID) api.NodeID { return 1 } }))
		active, _ := c.holds(q.Shards[0].ID)
		require.Equal(t, slowSends, active)
		require.EqualValues(t, slowSends+1, network.calls.Load())
	})
}

func TestSlowLinkCostsOneRepetition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, _ := twoSites(t, 1)
		link := &slowLink{siteLink: siteLink{here}}
		sendSlowly(t, here.reconfigure(1, func(cfg *route.Config) { cfg.Local, cfg.OtherSite = here, link }))
		require.EqualValues(t, slowSends+1, link.calls.Load())
	})
}
