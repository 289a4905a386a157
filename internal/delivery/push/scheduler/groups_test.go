package scheduler

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/pacing"
)

func fifo(s *api.Subscription) { s.Push.FIFO = true }

// failInGroup makes attempt n fail for a message that has a group of its own, and was published at the start.
func (c *Scheduler) failInGroup(now time.Time, id api.MsgID, n int, o Outcome) Verdict {
	m := api.Message{ID: id, DequeueCount: n, Enqueued: start, NextVisible: now.Add(LockTime)}
	m.Attributes = m.Attributes.WithKeys(api.MessageKeys{GroupID: fmt.Sprint(id)})
	try := c.received(now, []api.Message{m})[0]
	verdict := try.OnOutcome(now, o)
	try.OnWriteReply(now, done, nil)
	return verdict
}

func TestOnlyManyFailingGroupsDelayTheOthers(t *testing.T) {
	for _, setting := range []func(*api.Subscription){fifo, func(s *api.Subscription) { s.Push.MaxInFlightPerGroup = 2 }} {
		for _, cause := range []pacing.Result{pacing.Unavailable, pacing.Overloaded} {
			c := begun(t, subscription(setting))
			for id := range api.MsgID(20) {
				c.failInGroup(start, id%(pacing.OpenAfter-1), 1, Outcome{Cause: cause})
			}
			require.Equal(t, &api.Receive{Max: pacing.BaseConcurrency, Lock: LockTime, Wait: PollTime}, c.Next(start).Ask.Call)
			for id := range api.MsgID(20) {
				c.failInGroup(start, id, 1, Outcome{Cause: cause})
			}
			require.Equal(t, 1, c.flow.window.Limit())
			require.Equal(t, cause == pacing.Unavailable, c.Next(start).Ask.Call == nil)
		}
	}
}

func TestOneFailingGroupLowersAGrownConcurrency(t *testing.T) {
	c := begun(t, subscription(fifo, func(s *api.Subscription) { s.Protocol = api.ProtocolHTTP }))
	w := c.flow.window
	for range 8 * 48 {
		w.Record(w.Begin(w.Limit()), pacing.Outcome{Result: pacing.Succeeded}, time.Millisecond)
	}
	require.Equal(t, 64, w.Limit())
	for range 10 {
		c.failInGroup(start, 1, 1, Outcome{Cause: pacing.Overloaded})
	}
	require.Equal(t, pacing.BaseConcurrency, w.Limit())
}

func TestOpenCircuitAddsNoAttempts(t *testing.T) {
	c := begun(t, subscription(fifo, func(s *api.Subscription) { s.Strategy = api.BackoffRetry }))
	for id := range api.MsgID(pacing.OpenAfter) {
		c.failInGroup(start, id, 1, Outcome{})
	}
	for id := range api.MsgID(pacing.OpenAfter) {
		require.Equal(t, Dropped, c.failInGroup(start, id, 4, Outcome{}).Disposition)
	}
}

func TestBlockingMessageIsGivenUpBeforeTheRetentionEnds(t *testing.T) {
	for _, row := range []struct {
		name      string
		setting   func(*api.Subscription)
		retention time.Duration
		after     time.Duration // that the endpoint requests
		attempts  int
	}{
		{"FIFO", fifo, time.Minute, 0, 6},
		{"the retry would leave only a second", fifo, 64 * time.Second, 0, 6},
		{"ordered", func(s *api.Subscription) { s.Push.Ordered = true }, time.Minute, 0, 6},
		{"a limit for each group", func(s *api.Subscription) { s.Push.MaxInFlightPerGroup = 1 }, time.Minute, 0, 6},
		{"the endpoint asks for an hour", fifo, time.Minute, time.Hour, 2},
		{"a day has room for all retries", fifo, 24 * time.Hour, 0, 177},
	} {
		t.Run(row.name, func(t *testing.T) {
			c := New(&api.Topic{MsgRetention: row.retention}, subscription(row.setting))
			now, n := start, 1
			for ; ; n++ {
				v := c.failInGroup(now, 1, n, Outcome{After: row.after})
				if v.Disposition != Retry {
					break
				}
				now = now.Add(v.Wait)
			}
			require.Equal(t, row.attempts, n)
			require.Less(t, now.Sub(start), row.retention-5*time.Second)
		})
	}
}

// If the shard keeps the message locked, it dead-letters the message by its age when the lock ends.
func TestLockOfAMessageGivenUpEndsWithTheRetention(t *testing.T) {
	s := subscription(func(s *api.Subscription) { s.Push.Ordered, s.Push.DeadLetter = true, 9 })
	v := New(&api.Topic{MsgRetention: time.Minute}, s).failInGroup(start.Add(55*time.Second), 1, 1, Outcome{})
	require.Equal(t, Dead, v.Disposition)
	require.Equal(t, 5*time.Second, v.Write.Call.(*api.ChangeVisibility).Lock)
}

func TestDayOfRetriesBeginsAfterAPause(t *testing.T) {
	const pause, day = 63 * time.Hour, 24 * time.Hour
	s := subscription(func(s *api.Subscription) { s.Push.DeadLetter = 9 })
	failAt := func(age time.Duration) Verdict {
		now := start.Add(age)
		m := &api.Message{Enqueued: start, FirstDequeue: start.Add(pause), NextVisible: now.Add(LockTime), DequeueCount: 1}
		attempt := Attempt{scheduler: New(&api.Topic{MsgRetention: 4 * day}, s), Subscription: s, Message: m, received: now}
		return attempt.decide(now, Outcome{})
	}
	require.Equal(t, Retry, failAt(pause).Disposition)
	late := failAt(pause + day).Write.Call.(*api.ChangeVisibility)
	require.True(t, late.DeadLetter, "the shard would deliver the message again at once")
}
