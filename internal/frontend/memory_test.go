package frontend

import (
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/support/seed"
)

const mib = 1 << 20

// fill reserves until the sender is refused.
func fill(s *Sender, each int64) (held []Reservation) {
	for {
		r, ok := s.TryReserve(each)
		if !ok {
			return held
		}
		held = append(held, r)
	}
}

func TestOneSenderAndLargeRequestsLeaveMemoryForOthers(t *testing.T) {
	p := NewPool(8 * mib)
	require.Len(t, fill(p.Of("1"), mib), 5)
	require.Len(t, fill(p.Of("1"), 1<<10), 1<<10, "its own small requests")
	require.Len(t, fill(p.OfUnverified("address"), mib), 0)
	require.Len(t, fill(p.Of("2"), mib), 1)
	require.Len(t, fill(p.Of("3"), mib), 0)
	require.Len(t, fill(p.Of("3"), 1<<10), 1<<10)
	require.False(t, p.Exceeded())
}

func TestRequestLargerThanThePoolRunsBesideSmallOnes(t *testing.T) {
	p := NewPool(8 * mib)
	p.Of("1").Count(2 * mib / 32)
	huge, ok := p.Of("1").TryReserve(mib)
	require.True(t, ok)
	require.True(t, huge.Grow(700*mib))
	require.Empty(t, fill(p.Of("2"), 700*mib))
	require.NotEmpty(t, fill(p.Of("2"), 1<<10))
	huge.Free()
	require.Len(t, fill(p.Of("2"), 700*mib), 1)
}

func TestWaitingSendersTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPool(8 * mib)
		held := fill(p.Of("flood"), 5*mib)
		var order []string
		for _, name := range []string{"flood", "flood", "other"} {
			go func() {
				r, ok := p.Of(name).Reserve(5*mib, time.Second)
				assert.True(t, ok)
				order = append(order, name)
				r.Free()
			}()
			synctest.Wait()
		}
		_, ok := p.Of("flood").TryReserve(mib / 4)
		require.False(t, ok, "it would overtake")
		held[0].Free()
		synctest.Wait()
		require.Equal(t, []string{"flood", "other", "flood"}, order)
	})
}

func TestWaitIsBoundedInTimeAndBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPool(8 * mib)
		fill(p.Of("1"), mib)
		waited := make(chan time.Duration, 20)
		for range cap(waited) {
			go func() {
				began := time.Now()
				_, ok := p.Of("1").ReserveUnread(mib, time.Second)
				assert.False(t, ok)
				waited <- time.Since(began)
			}()
		}
		counts := map[time.Duration]int{}
		for range cap(waited) {
			counts[<-waited]++
		}
		require.Equal(t, map[time.Duration]int{0: 4, time.Second: 16}, counts)
		require.Zero(t, p.waiting)
		require.Empty(t, p.turns)
	})
}

// A lost wakeup would end the bubble with a deadlock.
func TestConcurrentRequestsAllEndAndFreeEverything(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPool(mib)
		var running sync.WaitGroup
		for i := range 50 {
			random := rand.New(rand.NewPCG(seed.First(t), uint64(i)))
			running.Go(func() {
				s := p.Of(string(rune('a' + i%3)))
				for range 100 {
					bytes := int64(1) << (10 + random.IntN(12))
					r, ok := s.Reserve(bytes, time.Millisecond)
					if !ok {
						r = s.Await(bytes)
					}
					r.Grow(random.Int64N(bytes))
					synctest.Sleep(time.Duration(random.Int64N(int64(time.Millisecond))))
					r.Free()
				}
			})
		}
		running.Wait()
		require.Zero(t, p.used.Load())
		require.Zero(t, p.large.Load())
	})
}

func TestReservationDoesNotAllocate(t *testing.T) {
	s := NewMemory(0).Copies.Of("1")
	require.Zero(t, testing.AllocsPerRun(100, func() {
		r, _ := s.Reserve(1<<10, time.Second)
		r.Free()
	}))
}

func TestBudgetLimitsConnections(t *testing.T) {
	for container, want := range map[int64][2]int{
		0: {20_000, 20_000}, 256: {1000, 1000}, 512: {2808, 1228}, 1024: {10_298, 4505}, 4096: {20_000, 20_000},
	} {
		budget := container * mib / 10 * 8
		got := [2]int{MaxConns(DefaultMaxConns, budget, false), MaxConns(DefaultMaxConns, budget, true)}
		require.Equal(t, want, got, "%d MiB", container)
	}
	require.Equal(t, 9, MaxConns(9, 1<<30, false))
}
