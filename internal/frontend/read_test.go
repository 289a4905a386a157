package frontend

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// endlessQueue answers each receive with a full batch of messages of 1 MiB, except at the queue "empty".
type endlessQueue struct {
	Unguarded
	body     []byte
	locked   atomic.Int64
	released atomic.Bool
	queue    api.Queue
	memory   *ReplyMemory
}

func newEndlessQueue(nodeMemory int64) *endlessQueue {
	limits := ReplyLimits{NodeMemory: nodeMemory, MaxMessage: 1 << 20}
	return &endlessQueue{body: make([]byte, 1<<20), memory: NewReplyMemory(limits, nil)}
}

func (q *endlessQueue) batch(n int) (*api.Reply, error) {
	reply, until := new(api.Reply), time.Now().Add(q.queue.Attributes.VisibilityTimeout)
	for range n {
		reply.Messages = append(reply.Messages, api.Message{Handle: 1, Body: q.body, NextVisible: until})
	}
	return reply, nil
}

func (q *endlessQueue) Start(_ api.Caller, _, name string, call api.Call, done func(*api.Reply, error)) api.Pending {
	switch call := call.(type) {
	case *api.Watch:
		time.AfterFunc(call.Wait, func() { done(new(api.Reply), nil) })
	case *api.Receive:
		if name == "empty" {
			done(new(api.Reply), nil)
			break
		}
		if call.Wait > 0 { // as if the poll had come before the messages
			return api.Background(func(ctx context.Context) (*api.Reply, error) {
				<-ctx.Done()
				return nil, ctx.Err()
			}, done)
		}
		q.locked.Add(int64(call.Max))
		done(q.batch(call.Max))
	case *api.Release:
		q.released.Store(true)
		q.locked.Add(-int64(len(call.Handles)))
		done(new(api.Reply), nil)
	}
	return api.Answered{}
}

type receiverFunc func(*api.Reply, error)

func (f receiverFunc) Received(reply *api.Reply, err error) { f(reply, err) }

func (q *endlessQueue) KnownQueue(_, _ string) *api.Queue { return &q.queue }

// consume asks for ten messages, takes the given time to read them, and returns how many it got.
func (q *endlessQueue) consume(ctx context.Context, name string, reader *Reader, reading time.Duration) int {
	r := &Read{Memory: q.memory, Reader: reader, Text: true}
	defer r.Free()
	from := Target{caller: &Caller{Principal: testPrincipal}, name: name}
	reply, _ := api.Await(ctx, func(done func(*api.Reply, error)) api.Pending {
		call := &api.Receive{Max: 10, AllowNoLock: true}
		return r.Receive(NewBackend(q), from, call, receiverFunc(done))
	})
	select {
	case <-ctx.Done():
	case <-time.After(reading):
	}
	n := len(reply.Deliveries())
	q.locked.Add(-int64(n))
	return n
}

func TestStalledConsumersNeitherExhaustMemoryNorStarveOthers(t *testing.T) {
	const writeTimeout = 25 * time.Second
	for _, lock := range []time.Duration{0, time.Second, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			q := newEndlessQueue(0)
			q.queue.Attributes.VisibilityTimeout, q.queue.Attributes.DeadLetter.Queue = lock, 1
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			var known Reader
			require.Equal(t, 10, q.consume(ctx, "q", &known, 0))
			var stalled sync.WaitGroup
			for range 1000 {
				stalled.Go(func() { q.consume(ctx, "q", new(Reader), writeTimeout) })
			}
			servedWithin := func(limit time.Duration, name string, reader *Reader) {
				synctest.Sleep(7300 * time.Millisecond)
				require.LessOrEqual(t, q.locked.Load(), int64(80))
				require.GreaterOrEqual(t, q.memory.Unread(), q.locked.Load()<<20)
				began := time.Now()
				require.Positive(t, q.consume(ctx, name, reader, 0))
				require.LessOrEqual(t, time.Since(began), limit)
			}
			for range 3 {
				servedWithin(0, "q", &known)
				servedWithin(readTime, "other", new(Reader))
				servedWithin(readTime, "q", new(Reader))
			}
			stop()
			stalled.Wait()
			require.Zero(t, q.locked.Load())
			require.Equal(t, lock == time.Minute, q.released.Load(), "only a long lock leaves time for a release")
			require.Zero(t, q.memory.Unread())
			require.Equal(t, 10, q.consume(t.Context(), "q", new(Reader), 0))
		})
	}
}

func TestSlowConsumersGetFullBatchesFromANodeWithAmpleMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newEndlessQueue(32 << 30)
		for range 100 {
			go q.consume(t.Context(), "q", new(Reader), time.Hour)
		}
		synctest.Wait()
		require.EqualValues(t, 1000, q.locked.Load())
	})
}

func TestReplyWithoutRoomRecallsThePollsOfItsQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newEndlessQueue(0)
		q.queue.Attributes.VisibilityTimeout = time.Minute
		sizes := make(chan int, 3)
		for _, name := range []string{"q", "other", "q"} {
			r := &Read{Memory: q.memory, Reader: new(Reader)}
			from := Target{caller: &Caller{Principal: testPrincipal}, name: name}
			to := receiverFunc(func(reply *api.Reply, _ error) { sizes <- len(reply.Deliveries()) })
			defer r.Receive(NewBackend(q), from, &api.Receive{Max: 1, Wait: time.Hour}, to).Cancel()
		}
		for range 4 {
			require.Empty(t, sizes)
			go q.consume(t.Context(), "q", new(Reader), time.Hour)
			synctest.Wait()
		}
		require.Len(t, sizes, 2)
		require.Equal(t, 2, <-sizes+<-sizes)
	})
}

func TestIdlePollEndsOnTimeBesideStalledConsumers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, outcome := newEndlessQueue(100<<20), make(chan error, 1)
		r := &Read{Memory: q.memory, Reader: new(Reader), Text: true}
		from := Target{caller: &Caller{Principal: testPrincipal}, name: "empty"}
		call := &api.Receive{Max: 1, Wait: 20 * time.Second, NoLock: true}
		defer r.Receive(NewBackend(q), from, call, receiverFunc(func(_ *api.Reply, err error) { outcome <- err })).Cancel()
		for range 20 {
			go q.consume(t.Context(), "q", new(Reader), time.Hour)
		}
		synctest.Sleep(20 * time.Second)
		require.Len(t, outcome, 1)
		require.NoError(t, <-outcome)
	})
}

func TestPeeksShrinkAndThenAreThrottled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, sizes := newEndlessQueue(0), map[int]int{}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		for range 100 {
			r := &Read{Memory: q.memory, Reader: new(Reader)}
			reply, err := r.Peek(ctx, Target{}, 16, q.batch)
			if err != nil {
				require.ErrorIs(t, err, api.ErrThrottled)
			}
			sizes[len(reply.Deliveries())]++
		}
		require.Equal(t, map[int]int{16: 4, 1: 74, 0: 22}, sizes)
	})
}

func TestResponseCountsWithItsEncodedLength(t *testing.T) {
	q := newEndlessQueue(0)
	r := &Read{Memory: q.memory, Reader: new(Reader), Text: true}
	_, err := r.Peek(t.Context(), Target{}, 1, q.batch)
	require.NoError(t, err)
	r.Encoded(6 << 20)
	require.EqualValues(t, 7<<20+fieldBytes, q.memory.Unread())
	r.Free()
	require.Zero(t, q.memory.Unread())
}
