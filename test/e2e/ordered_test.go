//go:build integration

package e2e

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/access/adminapi"
	"github.com/opencmq/cmq/internal/cmq"
	"github.com/opencmq/cmq/test/cluster"
)

// An ordered queue is moved from set to set, while a producer with a session and a consumer work as fast as they are answered. They repeat nothing,
// and end at the first error. Every message comes once and in its turn, with the id that its producer was told. make ordered-moves does 50 moves.
func TestOrderedQueueMoves(t *testing.T) {
	moves := cluster.Size(t, "CMQ_E2E_ORDERED_MOVES", 3)
	c := cluster.Start(t, cluster.Options{Binary: binary})
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
	s := &stream{t: t}
	var clients sync.WaitGroup
	defer clients.Wait()
	defer cancel()
	_, err := c.SDK(false).CreateQueue(ctx, "ordered", client.Settings{MaxInFlight: new(1)})
	require.NoError(t, err)
	producer, consumer := c.SDKFrom("tcp", 0, client.WithRetries(0)), c.SDKFrom("http", 1, client.WithRetries(0))
	clients.Go(func() { assert.NoError(t, s.produce(ctx, producer.Queue("ordered")), "producer") })
	clients.Go(func() { assert.NoError(t, s.consume(ctx, consumer.Queue("ordered")), "consumer") })

	var moving, resting []period
	s.flows()
	for range moves {
		moving = append(moving, timed(func() { moveOn(t, operator{c}, "ordered"); s.flows() }))
		last := moving[len(moving)-1]
		resting = append(resting, timed(func() { <-time.After(last.to.Sub(last.from)) }))
	}
	s.stop.Store(true)
	clients.Wait()

	require.Equal(t, s.sends.ids, s.receives.ids)
	left, err := consumer.Queue("ordered").Attributes(ctx)
	require.NoError(t, err)
	require.Zero(t, left.ActiveMsgNum+left.InactiveMsgNum)
	sets := slices.CompactFunc(slices.Clone(s.sends.ids), func(a, b string) bool { return cluster.SetOf(t, a) == cluster.SetOf(t, b) })
	require.Len(t, sets, moves+1, "ids say where messages were first stored")
	t.Logf("%d moves; %d messages, each once and in order; no client had an error", moves, len(s.sends.ids))
	t.Logf("gap of sends at a move:    %s; for as long without one: %s", s.sends.gaps(moving), s.sends.gaps(resting))
	t.Logf("gap of receives at a move: %s; for as long without one: %s", s.receives.gaps(moving), s.receives.gaps(resting))
}

// moveOn moves a queue of one shard to some other set.
func moveOn(t *testing.T, o operator, queue string) {
	l, err := o.layout(adminapi.Subject{Name: queue})
	require.NoError(t, err)
	to := slices.DeleteFunc(l.Sets, func(set cmq.SetID) bool { return set == l.Shards[0].Set })
	change := &adminapi.PlacementChange{Subject: l.Subject, Do: "move", To: []cmq.SetID{to[rand.IntN(len(to))]}, Pin: true}
	require.NoError(t, o.ask(adminapi.PlacementPath, change, &l))
	require.NotNil(t, l.Relocation)
	ended, err := o.await(l.Relocation)
	require.NoError(t, err)
	require.Equal(t, cmq.Finished.String(), ended.Stage, ended.Why)
}

// stream is numbered messages on their way through a queue.
type stream struct {
	t               *testing.T
	sends, receives pulse
	stop            atomic.Bool // the producer is to end
	total           atomic.Int64
}

func numbered(n int) string { return cluster.Body(fmt.Sprint(n), 1024) }

func (s *stream) produce(ctx context.Context, q *client.Queue) error {
	defer func() { s.total.Store(int64(s.sends.count())) }()
	session, err := q.OpenSession(ctx)
	for n := 1; err == nil && !s.stop.Load(); n++ {
		var ids []string
		if ids, err = q.SendNumbered(ctx, session, uint64(n), []string{numbered(n)}, 0); err == nil {
			s.sends.beat(ids[0])
		}
	}
	return err
}

func (s *stream) consume(ctx context.Context, q *client.Queue) error {
	for n := 1; s.total.Load() == 0 || int64(n) <= s.total.Load(); {
		m, err := q.Receive(ctx, time.Second)
		switch {
		case errors.Is(err, client.ErrNoMessage):
			continue
		case err != nil:
			return err
		case m.Body != numbered(n) || m.DequeueCount != 1:
			return fmt.Errorf("message %d is next, and %.12q came, with dequeue count %d", n, m.Body, m.DequeueCount)
		}
		s.receives.beat(m.ID)
		if err := q.Delete(ctx, m.Handle); err != nil {
			return err
		}
		n++
	}
	return nil
}

// flows waits until both clients have got on.
func (s *stream) flows() {
	const some = 20
	sent, received := s.sends.count(), s.receives.count()
	require.NoError(s.t, cluster.Eventually(time.Minute, func() error {
		if s.t.Failed() {
			return cluster.Final(errors.New("a client has ended"))
		}
		if s.sends.count() < sent+some || s.receives.count() < received+some {
			return errors.New("messages do not flow")
		}
		return nil
	}))
}

// pulse is which messages a client has got done, and when.
type pulse struct {
	mu    sync.Mutex
	ids   []string
	times []time.Time
}

func (p *pulse) beat(id string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ids, p.times = append(p.ids, id), append(p.times, time.Now())
}

func (p *pulse) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.ids)
}

// gaps takes the longest time without a message that ends in each period, and gives the median and the longest of these.
func (p *pulse) gaps(periods []period) string {
	longest := make([]time.Duration, len(periods))
	for k, during := range periods {
		i, _ := slices.BinarySearchFunc(p.times, during.from, time.Time.Compare)
		for ; i < len(p.times) && p.times[i].Before(during.to); i++ {
			longest[k] = max(longest[k], p.times[i].Sub(p.times[i-1]).Round(100*time.Microsecond))
		}
	}
	slices.Sort(longest)
	return fmt.Sprintf("median %v, longest %v", longest[len(longest)/2], longest[len(longest)-1])
}

type period struct{ from, to time.Time }

func timed(f func()) period {
	from := time.Now()
	f()
	return period{from, time.Now()}
}
