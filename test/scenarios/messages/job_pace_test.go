package messages

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/route"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// runJob starts a job, and calls meanwhile until the job has ended and its messages have arrived.
func (s oneSet) runJob(queue string, spec api.JobSpec, meanwhile func(api.JobStatus)) api.JobStatus {
	job := askJob(s.T, s.n, queue, &api.Job{ID: 1, Spec: &spec})
	for ; !job.State.Over() || job.Leaving > 0; job = askJob(s.T, s.n, queue, &api.Job{}) {
		meanwhile(job)
		<-time.After(time.Millisecond)
	}
	return job
}

// startWithOrders starts a set with n messages in the queue orders, and the empty queue target.
func startWithOrders(t *testing.T, n int, options ...nodetest.Option) oneSet {
	s := startOneSet(t, options...)
	s.create("orders", api.QueueSettings{})
	s.create("target", api.QueueSettings{})
	s.sendOrders("orders", n)
	return s
}

func TestRedriveWithoutARateStopsIfTheConsumerStillFails(t *testing.T) {
	for _, row := range []struct {
		total, atMost int
		failsAfter    time.Duration
	}{
		{total: 2000, atMost: 1000},
		{total: 20_000, atMost: 10_000, failsAfter: 200 * time.Millisecond}, // the steps are large by then
	} {
		t.Run(fmt.Sprint(row.total), func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				s := startOneSet(t)
				s.create("dead", api.QueueSettings{})
				policy := &api.DeadLetterSettings{Queue: "dead", Policy: api.PolicyAge, MaxTimeToLive: 1}
				s.create("orders", api.QueueSettings{DeadLetter: policy})
				s.sendOrders("orders", row.total)
				nodetest.Await(t, func() bool { return s.ready("dead") == int64(row.total) })
				policy.MaxTimeToLive = 3600
				longer := api.QueueSettings{DeadLetter: policy}
				_, err := s.n.Router.SetQueueAttributes(s.Context(), "1", "orders", longer)
				require.NoError(t, err)

				defer s.Machine(1).TimeSyncs(2 * time.Millisecond)()
				began := time.Now()
				job := s.runJob("dead", api.JobSpec{}, func(api.JobStatus) {
					if time.Since(began) < row.failsAfter {
						return
					}
					got, err := s.n.Calls().Receive(s.Context(), "1", "orders", 64, new(time.Duration), 0)
					require.NoError(t, err)
					if len(got) > 0 {
						_, err = s.n.Calls().DeadLetterNow(s.Context(), "1", "orders", api.HandlesOf(got), "")
						require.NoError(t, err)
					}
				})
				require.Equal(t, api.JobStopped, job.State)
				require.LessOrEqual(t, int(job.Processed), row.atMost)
			})
		})
	}
}

func TestJobKeepsToAHighRate(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		const total, rate = 3000, 10_000
		s := startWithOrders(t, total)
		began := time.Now()
		job := s.runJob("orders", api.JobSpec{Target: "target", Rate: rate}, func(job api.JobStatus) {
			require.LessOrEqual(t, float64(job.Processed), rate/100+rate*time.Since(began).Seconds())
		})
		require.EqualValues(t, total, job.Processed)
		require.Less(t, time.Since(began), 400*time.Millisecond)
	})
}

func TestJobLocksFewMessagesWhileItsTargetRefusesThem(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		var refuses atomic.Bool
		refuses.Store(true)
		s := startWithOrders(t, 3000, func(o *node.Options) {
			o.TestServer.InterceptSets = func(sets route.Local) route.Local { return refusingTarget{sets, &refuses} }
		})
		askJob(t, s.n, "orders", &api.Job{ID: 1, Spec: &api.JobSpec{Target: "target"}})
		<-time.After(time.Second)
		job := askJob(t, s.n, "orders", &api.Job{ID: 1, State: api.JobCancelled})
		require.Greater(t, int(job.Leaving), 256)
		require.LessOrEqual(t, int(job.Leaving), 512)
	})
}

func TestJobAtMostDoublesTheLatencyOfANeighbour(t *testing.T) {
	for name, row := range map[string]struct{ setRate, total int }{
		"slow disk":     {0, 16_000},
		"throttled set": {1000, 2000},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				s := startWithOrders(t, row.total, func(o *node.Options) { o.SetRate = row.setRate })
				s.create("other", api.QueueSettings{})
				<-time.After(2 * time.Second) // for the throttle
				defer s.Machine(1).TimeSyncs(20 * time.Millisecond)()
				var took []time.Duration
				send := func(api.JobStatus) {
					began := time.Now()
					s.sendOrders("other", 1)
					took = append(took, time.Since(began))
				}
				p99 := func() time.Duration {
					slices.Sort(took)
					return took[len(took)*99/100]
				}
				for range 100 {
					send(api.JobStatus{})
				}
				alone := p99()
				took = nil
				job := s.runJob("orders", api.JobSpec{Target: "target"}, send)
				require.EqualValues(t, row.total, job.Processed)
				require.LessOrEqual(t, p99(), 2*alone)
			})
		})
	}
}

func TestLargeStepsMoveEachMessageOnceThroughACrash(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		const total = 6000
		s := startWithOrders(t, total)
		end := s.Machine(1).TimeSyncs(2 * time.Millisecond)
		job := askJob(t, s.n, "orders", &api.Job{ID: 1, Spec: &api.JobSpec{Target: "target"}})
		for ; job.Processed < total/3; job = askJob(t, s.n, "orders", &api.Job{}) {
			<-time.After(time.Millisecond)
		}
		require.Less(t, int(job.Processed), total)
		end()
		s.Crash(1, vfs.LoseAll)
		s.n = s.Restart(1)
		s.AwaitReady()
		nodetest.Await(t, func() bool { return askJob(t, s.n, "orders", &api.Job{}).State == api.JobDone })
		next := 0
		s.drain("target", total, func(body string) {
			require.Equal(t, fmt.Sprintf("order %d of shop-%c", next, 'a'+next%2), body)
			next++
		})
		require.Zero(t, s.ready("orders")+s.ready("target"))
	})
}
