package messages

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/route"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/goal"
	"github.com/opencmq/cmq/test/support/nodetest"
	"github.com/opencmq/cmq/test/support/tier"
)

// oneSet is a single node whose queues are all on one replica set.
type oneSet struct {
	*nodetest.Cluster
	n *nodetest.Node
}

func startOneSet(t *testing.T, options ...nodetest.Option) oneSet {
	c := nodetest.Start(t, 1, append(options, func(o *node.Options) { o.Limits = api.RelaxedLimits() })...)
	c.AwaitNewestLevel()
	return oneSet{c, c.Node(1)}
}

func (s oneSet) create(queue string, settings api.QueueSettings) {
	_, err := s.n.Router.CreateQueue(s.Context(), "1", queue, settings)
	require.NoError(s.T, err)
	require.EqualValues(s.T, 1, s.n.Meta.Table().Queue("1", queue).Shards[0].Set)
}

func (s oneSet) ready(queue string) int64 {
	_, status, err := s.n.Router.QueueAttributes(s.Context(), "1", queue)
	require.NoError(s.T, err)
	return status.Active
}

// sendOrders sends orders that alternate between shop-a and shop-b.
func (s oneSet) sendOrders(queue string, n int) {
	for first := 0; first < n; first += 1000 {
		var bodies [][]byte
		for i := first; i < min(first+1000, n); i++ {
			bodies = append(bodies, fmt.Appendf(nil, "order %d of shop-%c", i, 'a'+i%2))
		}
		_, err := s.n.Calls().Send(s.Context(), "1", queue, bodies, 0)
		require.NoError(s.T, err)
	}
}

// drain receives and deletes n messages, and passes each body to see.
func (s oneSet) drain(queue string, n int, see func(body string)) {
	for n > 0 {
		messages, err := s.n.Calls().Receive(s.Context(), "1", queue, min(n, 1000), new(10*time.Second), 0)
		require.NoError(s.T, err)
		require.NotEmpty(s.T, messages)
		for i := range messages {
			see(string(messages[i].Body))
		}
		_, err = s.n.Calls().Delete(s.Context(), "1", queue, api.HandlesOf(messages))
		require.NoError(s.T, err)
		n -= len(messages)
	}
}

// slowCommits lets each step of a job take 20 ms, which it otherwise would not in virtual time.
type slowCommits struct{ route.Local }

func (s slowCommits) Start(set api.SetID, req api.Request, done func(*api.Reply, error)) api.Pending {
	if job, ok := req.Call.(*api.Job); ok && job.Batch != nil {
		answer := done
		done = func(reply *api.Reply, err error) { time.AfterFunc(20*time.Millisecond, func() { answer(reply, err) }) }
	}
	return s.Local.Start(set, req, done)
}

func processorTime(t *testing.T) time.Duration {
	var usage syscall.Rusage
	require.NoError(t, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// It does not run in parallel, because it reports the processor time of the whole process.
func TestRedriveOfEverySecondDeadLetterIsSteadyAndDelaysNoOtherQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		total := tier.Size(24_000, 1_000_000)
		s := startOneSet(t, nodetest.OnUnsyncedDisk(t), func(o *node.Options) {
			o.TestServer.InterceptSets = func(sets route.Local) route.Local { return slowCommits{sets} }
		})
		s.create("dead", api.QueueSettings{})
		s.create("other", api.QueueSettings{})
		policy := &api.DeadLetterSettings{Queue: "dead", Policy: api.PolicyAge, MaxTimeToLive: 1}
		s.create("orders", api.QueueSettings{DeadLetter: policy})
		s.sendOrders("orders", total)
		nodetest.Await(t, func() bool { return s.ready("dead") == int64(total) })
		policy.MaxTimeToLive = 3600
		_, err := s.n.Router.SetQueueAttributes(s.Context(), "1", "orders", api.QueueSettings{DeadLetter: policy})
		require.NoError(t, err)

		type sample struct {
			at   time.Time
			used time.Duration
		}
		const cautious = 2100 // a redrive moves these in small steps, so the tenths are those of the rest
		var tenths []sample
		var slowest, costliest time.Duration // of the rounds of requests to the other queue
		job := askJob(t, s.n, "dead", &api.Job{ID: 1, Spec: &api.JobSpec{Filter: api.Peek{Word: []byte("shop-b")}}})
		for ; !job.State.Over() || job.Leaving > 0; job = askJob(t, s.n, "dead", &api.Job{}) {
			require.Empty(t, job.WaitReason)
			began := sample{time.Now(), processorTime(t)}
			s.sendOrders("other", 1)
			s.drain("other", 1, func(string) {})
			found, err := s.CMQ(1).Queue("other").Peek(s.Context(), client.PeekOptions{Word: "order"})
			require.NoError(t, err)
			require.Empty(t, found.Messages)
			slowest, costliest = max(slowest, time.Since(began.at)), max(costliest, processorTime(t)-began.used)
			if len(tenths) <= 10 && int(job.Processed) >= cautious+len(tenths)*(total/2-cautious)/10 {
				tenths = append(tenths, sample{time.Now(), processorTime(t)})
			}
			<-time.After(10 * time.Millisecond)
		}
		require.Equal(t, []any{api.JobDone, uint64(total / 2), api.Skipped{}}, []any{job.State, job.Processed, job.Skipped})
		require.Len(t, tenths, 11)
		var took, used []time.Duration
		for i, end := range tenths[1:] {
			took, used = append(took, end.at.Sub(tenths[i].at).Round(time.Millisecond)), append(used, (end.used-tenths[i].used).Round(time.Millisecond))
		}
		t.Logf("each tenth took %v, and the processor %v; the slowest round of the other queue took %v", took, used, slowest)
		require.Less(t, slices.Max(took), 2*slices.Min(took))
		require.Less(t, slowest, 50*time.Millisecond) // a search may wait for one page of the job, with 39 pauses
		goal.AtMost(t, "processor time of the last three tenths", used[7]+used[8]+used[9], (used[0]+used[1]+used[2])*3/2)
		goal.AtMost(t, "processor time during one round of the other queue", costliest, 250*time.Millisecond)

		for queue, next := range map[string]int{"dead": 0, "orders": 1} {
			s.drain(queue, total/2, func(body string) {
				if want := fmt.Sprintf("order %d of shop-%c", next, 'a'+next%2); body != want {
					require.Equal(t, want, body)
				}
				next += 2
			})
			require.Zero(t, s.ready(queue))
		}
	})
}

// refusingTarget refuses the messages that move between queues, while refuses is set.
type refusingTarget struct {
	route.Local
	refuses *atomic.Bool
}

func (r refusingTarget) Start(set api.SetID, req api.Request, done func(*api.Reply, error)) api.Pending {
	if req.Call.Kind() == api.KindTransfer && r.refuses.Load() {
		answer := done
		req.Call, done = &api.Status{}, func(*api.Reply, error) { answer(&api.Reply{Err: api.ErrHeapFull}, nil) }
	}
	return r.Local.Start(set, req, done)
}

func TestJobThatCannotProceedSaysWhy(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		var log fixture.LogBuffer
		var refuses atomic.Bool
		s := startOneSet(t, func(o *node.Options) {
			o.Logger = log.Logger(t)
			o.TestServer.InterceptSets = func(sets route.Local) route.Local { return refusingTarget{sets, &refuses} }
		})
		s.create("orders", api.QueueSettings{})
		s.create("target", api.QueueSettings{})
		s.sendOrders("orders", 10)
		refuses.Store(true)
		sdk := s.CMQ(1)
		_, err := sdk.Queue("orders").MoveMessages(s.Context(), "target", client.JobOptions{})
		require.NoError(t, err)
		jobAfter := func(d time.Duration) client.Job {
			<-time.After(d)
			jobs, err := sdk.Jobs(s.Context())
			require.NoError(t, err)
			return jobs[0]
		}
		require.Empty(t, jobAfter(9*time.Second).WaitReason)
		require.Contains(t, jobAfter(2*time.Second).WaitReason, "have not arrived in their target queue")
		require.Equal(t, client.JobRunning, jobAfter(90*time.Second).State)
		require.Equal(t, 2, strings.Count(log.String(), "a job makes no progress"))

		refuses.Store(false)
		job := jobAfter(time.Minute)
		require.Equal(t, []any{client.JobDone, int64(10), ""}, []any{job.State, job.Moved, job.WaitReason})
	})
}
