package push

import (
	"context"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

const serviceTime = 200 * time.Millisecond

// sustain keeps a small backlog for some seconds, and returns the deliveries per second.
func (r *rig) sustain(id api.SubscriptionID, seconds int) int {
	r.Update(r.outlets)
	r.pass(0) // the worker's first receive writes to the shard
	s := r.shard(id)
	before := len(s.deleted)
	for range 10 * seconds {
		for len(s.messages) < 600 {
			r.sets.publish(id, strconv.Itoa(len(s.messages)+len(s.deleted)))
			r.pass(0)
		}
		r.pass(100 * time.Millisecond)
	}
	return (len(s.deleted) - before) / seconds
}

func TestConcurrencyGrowsForAHealthyEndpoint(t *testing.T) {
	for _, spread := range []float64{0, 0.5} {
		bubble(t, func(t *testing.T, r *rig) {
			id, _ := r.subscribe(api.ExponentialRetry, func(_ context.Context, body string, _ int) error {
				n, _ := strconv.ParseUint(body, 10, 64)
				after(time.Duration(float64(serviceTime) * (1 - spread + spread*rand.New(rand.NewPCG(n, 1)).ExpFloat64())))
				// If all attempts ended in the same nanosecond, the order of the goroutines would decide the growth.
				after(time.Duration(n))
				return nil
			})
			r.sustain(id, 7)
			rate := r.sustain(id, 1)
			t.Logf("latency that varies by %v: %d deliveries a second", spread, rate)
			require.Greater(t, rate, 1000)
		})
	}
}

func TestEndpointWithFourWorkersIsNotOverloaded(t *testing.T) {
	bubble(t, func(t *testing.T, r *rig) {
		var mu sync.Mutex
		var latencies []time.Duration
		workers := make(chan struct{}, 4)
		id, e := r.subscribe(api.ExponentialRetry, func(context.Context, string, int) error {
			arrived := time.Now()
			workers <- struct{}{}
			after(serviceTime)
			<-workers
			mu.Lock()
			defer mu.Unlock()
			latencies = append(latencies, time.Since(arrived))
			return nil
		})
		rate := r.sustain(id, 180)
		mu.Lock()
		defer mu.Unlock()
		slices.Sort(latencies)
		median, longest := latencies[len(latencies)/2], slices.Max(latencies)
		t.Logf("%d deliveries a second; median latency %v, maximum %v; %d at once", rate, median, longest, e.maxInFlight)
		require.GreaterOrEqual(t, rate, 19)
		require.LessOrEqual(t, median, 6*serviceTime, "half as long again as with a fixed concurrency of 16")
		require.Less(t, longest, 2*time.Second)
	})
}

func TestBurstAfterATrickleDoesNotOverloadFourWorkers(t *testing.T) {
	for trickle := 32; trickle < 48; trickle += 3 { // the burst begins anywhere in a round
		bubble(t, func(t *testing.T, r *rig) {
			workers := make(chan struct{}, 4)
			id, e := r.subscribe(api.ExponentialRetry, func(context.Context, string, int) error {
				workers <- struct{}{}
				after(serviceTime)
				<-workers
				return nil
			})
			r.Update(r.outlets)
			for _, body := range bodies("single", trickle) {
				r.sets.publish(id, body)
				r.pass(2 * serviceTime)
			}
			r.sets.publish(id, bodies("m", 100)...)
			r.pass(10 * time.Second)
			require.LessOrEqual(t, e.maxInFlight, 24, "after %d single messages", trickle)
		})
	}
}

func TestConcurrencyFallsOnErrors(t *testing.T) {
	for _, row := range []struct{ status, workers int }{{429, 4}, {429, 40}, {500, 40}} {
		bubble(t, func(t *testing.T, r *rig) {
			workers := make(chan struct{}, row.workers)
			id, _ := r.subscribe(api.ExponentialRetry, func(context.Context, string, int) error {
				select {
				case workers <- struct{}{}:
					after(serviceTime)
					<-workers
					return nil
				default:
					after(10 * time.Millisecond)
					return &Failure{Reason: Answered, Status: row.status}
				}
			})
			rate := r.sustain(id, 30)
			delivered, failed := r.Stats().Delivered.Load(), r.Stats().Failed.Load()
			t.Logf("%+v: %d deliveries a second; %d delivered, %d refused", row, rate, delivered, failed)
			require.Less(t, failed, delivered/10)
			require.Greater(t, rate, 2*row.workers, "each worker can take 5 a second")
		})
	}
}

// oneWorker is an endpoint that also processes the requests that have timed out, as gunicorn does.
func oneWorker(each func() time.Duration) func(context.Context, string, int) error {
	var mu sync.Mutex
	free := time.Now()
	return func(ctx context.Context, body string, try int) error {
		mu.Lock()
		latency := max(time.Until(free), 0) + each()
		free = time.Now().Add(latency)
		mu.Unlock()
		if latency >= 15*time.Second {
			return hang(ctx, body, try)
		}
		after(latency)
		return nil
	}
}

func TestEndpointWithOneWorkerFinishes(t *testing.T) {
	const slow = 1200 * time.Millisecond
	for name, row := range map[string]struct {
		trickle, burst time.Duration // the time for a message; 0: there is no trickle before the burst
		duplicates     int
	}{
		"a very slow worker":      {0, 5 * time.Second, 0},
		"a burst after a trickle": {slow, slow, 0},
		"the worker becomes slow": {time.Millisecond, slow, 30},
	} {
		bubble(t, func(t *testing.T, r *rig) {
			var each atomic.Int64
			id, _ := r.subscribe(api.ExponentialRetry, oneWorker(func() time.Duration { return time.Duration(each.Load()) }))
			r.Update(r.outlets)
			each.Store(int64(row.trickle))
			for i := 0; i < 30 && row.trickle > 0; i++ {
				r.sets.publish(id, "single")
				r.pass(2 * row.trickle)
			}
			each.Store(int64(row.burst))
			r.sets.publish(id, bodies("m", 150)...)
			r.pass(time.Duration(151+row.duplicates) * row.burst)
			t.Logf("%s: %d duplicates", name, r.Stats().Failed.Load())
			require.Empty(t, r.shard(id).messages, name)
			require.LessOrEqual(t, int(r.Stats().Failed.Load()), row.duplicates, name)
		})
	}
}

func TestConcurrencyGrowsForASlowEndpointWithManyWorkers(t *testing.T) {
	for _, latency := range []time.Duration{3 * time.Second, 6 * time.Second, 14 * time.Second} {
		bubble(t, func(t *testing.T, r *rig) {
			id, e := r.subscribe(api.ExponentialRetry, func(context.Context, string, int) error { after(latency); return nil })
			r.Update(r.outlets)
			r.sets.publish(id, bodies("m", 200)...)
			r.pass(16 * latency)
			require.GreaterOrEqual(t, e.maxInFlight, 16, latency)
		})
	}
}

func TestFixedConcurrencyDoesNotFall(t *testing.T) {
	bubble(t, func(t *testing.T, r *rig) {
		id, e := r.subscribe(api.ExponentialRetry, hang, func(s *api.Subscription) { s.Push.Concurrency = 8 })
		r.Update(r.outlets)
		r.sets.publish(id, bodies("m", 100)...)
		r.pass(100 * time.Second)
		require.Equal(t, 8, e.now)
	})
}
