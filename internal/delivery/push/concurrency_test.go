package push

import (
	"context"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

const serviceTime = 200 * time.Millisecond

// sustain keeps a small backlog for some seconds, and returns the deliveries per second.
func (r *rig) sustain(id api.SubscriptionID, seconds int) int {
	r.Update(r.outlets)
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
				return nil
			})
			r.sustain(id, 3)
			rate := r.sustain(id, 3)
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
		require.LessOrEqual(t, median, 4*serviceTime, "as with a fixed concurrency of 16")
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
			require.Less(t, failed, delivered*2/5)
			require.Greater(t, rate, 2*row.workers, "each worker can take 5 a second")
		})
	}
}

func TestSearchUsesNoAttemptsAndEndsWithItsWorker(t *testing.T) {
	bubble(t, func(t *testing.T, r *rig) {
		id, _ := r.subscribe(api.ExponentialRetry, bad)
		r.Update(r.outlets)
		r.sets.publish(id, bodies("m", 200)...)
		r.pass(10 * time.Minute)
		r.Close(t.Context())
		counted := slices.DeleteFunc(r.shard(id).messages, func(m *message) bool { return m.count == 0 })
		require.LessOrEqual(t, len(counted), 5+3+20, "the first five, three short intervals, and then one each 30 s")
	})
}

func TestSearchOfACrashedAgentLosesNothing(t *testing.T) {
	bubble(t, func(t *testing.T, r *rig) {
		recovery := time.Now().Add(time.Minute)
		id, _ := r.subscribe(api.ExponentialRetry, func(ctx context.Context, body string, try int) error {
			if time.Now().After(recovery) {
				return nil
			}
			return bad(ctx, body, try)
		})
		shared, other := r.outlets[0], r.dispatcher()
		shared.Shared = true
		other.Update([]Outlet{shared})
		r.sets.publish(id, bodies("m", 40)...)
		r.pass(time.Second)
		other.cancel()
		r.Update([]Outlet{shared})
		r.pass(3 * time.Minute)
		require.Len(t, r.shard(id).deleted, 40)
		other.Close(t.Context())
	})
}
