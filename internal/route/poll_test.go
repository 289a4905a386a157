package route_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cmq"
	"github.com/opencmq/cmq/internal/route"
)

func TestQueuesOwnWaitIsTheDefault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := withQueue(t, 1)
		c.change(t, cmq.QueueSettings{PollingWaitSeconds: ptr[int64](20)})
		began := time.Now()
		_, err := c.router(1).Receive(t.Context(), "me", "q", 1, nil, 0)
		require.NoError(t, err)
		require.InDelta(t, 20, time.Since(began).Seconds(), 0.05)
		_, err = c.router(1).Receive(t.Context(), "me", "q", 1, ptr(time.Duration(0)), 0)
		require.NoError(t, err)
		require.InDelta(t, 20, time.Since(began).Seconds(), 0.05)
	})
}

// TestLeaderChangesDuringAPoll: the poll goes on at the new leader, for the rest of its time.
func TestLeaderChangesDuringAPoll(t *testing.T) {
	for name, change := range map[string]func(c *cluster){
		"hand-over":             func(c *cluster) { c.lead(1, 2) },
		"election":              func(c *cluster) { c.lead(1, 0); time.AfterFunc(time.Second, func() { c.lead(1, 2) }) },
		"leader dies":           func(c *cluster) { c.kill(1); time.AfterFunc(time.Second, func() { c.lead(1, 2) }) },
		"twice":                 func(c *cluster) { c.lead(1, 3); time.AfterFunc(time.Second, func() { c.lead(1, 2) }) },
		"the asking node leads": func(c *cluster) { c.lead(1, 3) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, _ := withQueue(t, 1)
				began := time.Now()
				time.AfterFunc(10*time.Second, func() { change(c) })
				time.AfterFunc(20*time.Second, func() { c.router(2).Send(context.Background(), "me", "q", bodies("x"), 0) })
				got, err := c.router(3).Receive(t.Context(), "me", "q", 1, ptr(30*time.Second), 0)
				require.NoError(t, err)
				require.Equal(t, []string{"x"}, texts(got))
				require.Equal(t, 20*time.Second, time.Since(began))
			})
		})
	}
}

// TestPollsAreNotShort: the leader is asked to wait a little longer, for a clock that is fast; not at all if nobody waits.
func TestPollsAreNotShort(t *testing.T) {
	for _, wait := range []time.Duration{time.Second, 3 * time.Second, 30 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c, _ := withQueue(t, 1)
			began := time.Now()
			got, err := c.router(1).Receive(t.Context(), "me", "q", 1, &wait, 0)
			require.NoError(t, err)
			require.Empty(t, got)
			require.GreaterOrEqual(t, time.Since(began), wait+wait/1000+time.Millisecond)
			require.Less(t, time.Since(began), wait+50*time.Millisecond)
			began = time.Now()
			_, err = c.router(1).Receive(t.Context(), "me", "q", 1, ptr(time.Duration(0)), 0)
			require.NoError(t, err)
			require.Zero(t, time.Since(began))
		})
	}
}

func TestShardsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, q := withQueue(t, 3)
		c.change(t, cmq.QueueSettings{RewindSeconds: ptr[int64](3600)})
		r := c.router(3)
		began := time.Now()
		for _, delay := range []time.Duration{0, time.Hour} {
			for range 9 {
				_, err := r.Send(t.Context(), "me", "q", bodies("x"), delay)
				require.NoError(t, err)
				<-time.After(time.Second)
			}
		}
		for _, s := range q.Shards {
			active, _ := c.holds(s.ID)
			require.Positive(t, active, "shard %d", s.ID.Ordinal())
		}
		var all []cmq.Message
		for range 3 {
			got, err := r.Receive(t.Context(), "me", "q", 9, nil, 0)
			require.NoError(t, err)
			all = append(all, got...)
		}
		require.Len(t, all, 9)
		alien := []cmq.Handle{cmq.NewHandle(100, 1), 1 << 63}
		errs, err := r.Delete(t.Context(), "me", "q", append(handles(all[2:]), alien...))
		require.NoError(t, err)
		require.Equal(t, append(make([]*cmq.Error, 7), cmq.ErrHandleInvalid, cmq.ErrHandleInvalid), errs)
		_, status, err := r.QueueAttributes(t.Context(), "me", "q")
		require.NoError(t, err)
		first := all[0].Enqueued
		if all[1].Enqueued.Before(first) {
			first = all[1].Enqueued
		}
		require.Equal(t, cmq.ShardStatus{Inactive: 2, Delayed: 9, Rewindable: 7, MinMsgTime: first, Now: time.Now()}, status)
		require.Equal(t, 18*time.Second, time.Since(began))
	})
}

// TestPollOfManyShards: wherever the message comes, it ends the poll at once, and nothing stays locked.
func TestPollOfManyShards(t *testing.T) {
	for ordinal := range 3 {
		synctest.Test(t, func(t *testing.T) {
			c, q := withQueue(t, 3)
			began := time.Now()
			shard := q.Shards[ordinal]
			time.AfterFunc(2*time.Second, func() {
				c.router(1).Do(context.Background(), shard.Set, cmq.Request{Shard: shard.ID, Call: &cmq.Send{Bodies: bodies("x")}})
			})
			got, err := c.router(3).Receive(t.Context(), "me", "q", 1, ptr(5*time.Second), 0)
			require.NoError(t, err)
			require.Equal(t, []string{"x"}, texts(got))
			require.Equal(t, 2*time.Second, time.Since(began))
			got, err = c.router(3).Receive(t.Context(), "me", "q", 1, ptr(5*time.Second), 0)
			require.NoError(t, err)
			require.Empty(t, got)
		})
	}
}

// deliversAll is a Local at which two messages arrive for each poll when all have begun, and nobody can take a poll back.
type deliversAll struct {
	*node
	polls sync.WaitGroup
}

func (l *deliversAll) Start(set cmq.SetID, req cmq.Request, done func(*cmq.Reply, error)) cmq.Pending {
	if req.Call.Kind() != cmq.KindReceive || req.Wait() <= 0 {
		return l.node.Start(set, req, done)
	}
	l.polls.Done()
	go func() {
		l.polls.Wait()
		l.c.ask(req.Shard, &cmq.Send{Bodies: bodies("x", "y")})
		l.node.Start(set, req, done)
	}()
	return cmq.Answered{}
}

// TestSurplusIsPutBack: messages arrive at all shards in the same moment, fewer were asked for.
func TestSurplusIsPutBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, q := withQueue(t, 3)
		c.lead(1, 3)
		c.lead(2, 3)
		local := &deliversAll{node: c.nodes[3]}
		local.polls.Add(3)
		r := newRouter(route.Config{Node: 3, Meta: c.nodes[3], Local: local, Remote: remote{c.nodes[3]}})
		got, err := r.Receive(t.Context(), "me", "q", 3, ptr(5*time.Second), 0)
		require.NoError(t, err)
		require.Len(t, got, 3)
		synctest.Wait()
		active, locked := 0, 0
		for _, s := range q.Shards {
			a, l := c.holds(s.ID)
			active, locked = active+a, locked+l
		}
		require.Equal(t, 3, active)
		require.Equal(t, 3, locked)
	})
}

// TestPollOfTheLeaderStays: news of the leader it waits at takes nothing back.
func TestPollOfTheLeaderStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := withQueue(t, 1)
		r := c.router(3)
		time.AfterFunc(time.Second, func() { r.LeaderChanged(1, 1); r.LeaderChanged(2, 3) })
		_, err := r.Receive(t.Context(), "me", "q", 1, ptr(5*time.Second), 0)
		require.NoError(t, err)
		require.Equal(t, []string{"3:2", "1:2"}, c.asked)
	})
}
