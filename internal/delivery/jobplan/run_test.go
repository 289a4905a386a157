package jobplan

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/transfer"
)

// describe returns a short description of a step.
func describe(step Step) string {
	switch {
	case step.Done:
		return "done"
	case step.Wait > 0:
		return fmt.Sprint("rest ", step.Wait)
	case step.Find != 0:
		return fmt.Sprintf("find %d", step.Find)
	}
	switch call := step.Request.Call.(type) {
	case *api.Peek:
		return fmt.Sprintf("peek %d from %d/%d", call.Max, call.From.Lane, call.From.Seq)
	case *api.Job:
		if call.Spec != nil {
			return fmt.Sprintf("start %d at set %d, until %d", call.ID, step.Set, call.Spec.Filter.Until)
		}
		if call.Batch == nil {
			return fmt.Sprintf("state %d of %d", call.State, call.ID)
		}
		var b strings.Builder
		fmt.Fprintf(&b, "pick of %d from %d/%d to %d/%d:", call.ID, call.Batch.From.Lane, call.Batch.From.Seq, call.Batch.Next.Lane, call.Batch.Next.Seq)
		for _, p := range call.Batch.Ranges {
			fmt.Fprintf(&b, " %d/%d+%d to %d", p.At.Lane, p.At.Seq, p.N, p.To)
		}
		return b.String()
	}
	return "?"
}

// newRun returns the Run of the first shard of a queue with the given number of shards.
func newRun(shards int) *Run {
	var list []api.Shard
	for i := range shards {
		list = append(list, api.Shard{ID: api.QueueID(9).Shard(uint8(i)), Set: api.SetID(1 + i)})
	}
	return &Run{Set: 1, Shard: list[0].ID, Shards: func() []api.Shard { return list }}
}

func answer(v any) *api.Reply { return &api.Reply{Payload: api.Payload(v)} }

// messages returns a page of messages at consecutive positions of the main lane. died has each message's source queue, or 0 if it is
// not a dead letter.
func messages(from uint64, next *api.Position, died ...api.QueueID) *api.Reply {
	seen := api.PeekResult{Next: next}
	reply := &api.Reply{}
	for i, queue := range died {
		msg := api.Message{ID: api.MsgID(i + 1)}
		if queue != 0 {
			msg.Source = &api.Source{Queue: queue}
		}
		reply.Messages = append(reply.Messages, msg)
		seen.Messages = append(seen.Messages, api.PeekedMessage{At: api.Position{Seq: from + uint64(i)}, State: api.StateReady})
	}
	reply.Payload = api.Payload(seen)
	return reply
}

func TestRefusedBatchIsRetriedLessAndLessOften(t *testing.T) {
	r := newRun(1)
	status := answer(api.JobStatus{ID: 5, State: api.JobRunning, Created: 100, Tail: 7, Spec: api.JobSpec{Delete: true}})
	refuseBatch := func() Step {
		r.Begin()
		r.Answered(status, nil)
		require.Contains(t, describe(r.Answered(messages(0, nil, 0), nil)), "pick")
		return r.Answered(nil, api.ErrMemoryFullOfHoles())
	}
	for range 10 {
		refuseBatch()
	}
	require.Equal(t, Step{Wait: maxBackoff, Err: api.ErrMemoryFullOfHoles()}, refuseBatch())

	r.Begin()
	r.Answered(status, nil)
	r.Answered(messages(0, nil, 0), nil)
	r.Answered(status, nil) // the shard accepts the batch
	require.Equal(t, minBackoff, refuseBatch().Wait)
}

func TestDeadLettersReturnToTheirSource(t *testing.T) {
	r := newRun(1)
	status := api.JobStatus{ID: 5, State: api.JobRunning, Created: 100, Tail: 7}
	require.Equal(t, "state 0 of 0", describe(r.Begin()))
	require.Equal(t, "peek 16 from 0/0", describe(r.Answered(answer(status), nil)))
	// Messages 0, 1 and 4 come from one queue and 2 from a deleted queue. 3 is not a dead letter, and 7 arrived after the job
	// started.
	require.Equal(t, "find 20", describe(r.Answered(messages(0, &api.Position{Seq: 8}, 20, 20, 21, 0, 20, 20, 20, 20), nil)))
	require.Equal(t, "find 21", describe(r.Found(transfer.Destination{}, true)))
	require.Equal(t, "pick of 5 from 0/0 to 1/0: 0/0+2 to 20 0/4+3 to 20", describe(r.Found(transfer.Destination{Deleted: true}, false)))
	status.Next = api.Position{Lane: 1}
	require.Equal(t, "peek 18 from 1/0", describe(r.Answered(answer(status), nil)))
	require.Equal(t, "pick of 5 from 1/0 to 101/0:", describe(r.Answered(messages(0, nil), nil)))
	status.Next = api.Position{Lane: 101}
	require.Equal(t, "peek 1024 from 0/0", describe(r.Answered(answer(status), nil)), "it counts what is left")
	require.Equal(t, "find 21", describe(r.Answered(messages(2, nil, 21, 0), nil)))
	status.Next = r.Found(transfer.Destination{Deleted: true}, false).Request.Call.(*api.Job).Batch.Next
	var all api.JobStatus
	all.Add(&status)
	require.Equal(t, api.Skipped{NotDead: 1, SourceGone: 1}, all.Skipped)
	require.Equal(t, "state 3 of 5", describe(r.Answered(answer(status), nil)))
	status.State = api.JobDone
	require.Equal(t, "done", describe(r.Answered(answer(status), nil)))
}

// TestTargetIsDeleted checks that the job stops scanning when its target queue is gone.
func TestTargetIsDeleted(t *testing.T) {
	r := newRun(1)
	r.Begin()
	r.Answered(answer(api.JobStatus{ID: 5, State: api.JobRunning, Created: 100, Tail: 7, Spec: api.JobSpec{To: 30}}), nil)
	require.Equal(t, "find 30", describe(r.Answered(messages(0, nil, 0, 0), nil)))
	require.Equal(t, "state 6 of 5", describe(r.Found(transfer.Destination{Deleted: true}, false)))
}

func TestNextStep(t *testing.T) {
	for _, row := range []struct {
		name   string
		status api.JobStatus
		want   string
	}{
		{"paused", api.JobStatus{ID: 5, State: api.JobPaused}, "done"},
		{"there was none", api.JobStatus{}, "done"},
		{"much is on its way", api.JobStatus{ID: 5, State: api.JobRunning, Leaving: maxLeaving + 1}, "rest 1ms"},
		{"many came back", api.JobStatus{ID: 5, State: api.JobRunning, Processed: 200, Returned: 20}, "state 5 of 5"},
		{"few of those that were moved came back", api.JobStatus{ID: 5, State: api.JobRunning, Processed: 201, Returned: 20}, "peek 16 from 0/0"},
		{"who deletes does not mind", api.JobStatus{ID: 5, State: api.JobRunning, Returned: 1000,
			Spec: api.JobSpec{Delete: true}}, "peek 256 from 0/0"},
		{"slowly", api.JobStatus{ID: 5, State: api.JobRunning, Spec: api.JobSpec{Rate: 20}}, "peek 2 from 0/0"},
	} {
		t.Run(row.name, func(t *testing.T) {
			r := newRun(1)
			r.Begin()
			require.Equal(t, row.want, describe(r.Answered(answer(row.status), nil)))
		})
	}
}

func TestRate(t *testing.T) {
	r := newRun(1)
	status := api.JobStatus{ID: 5, State: api.JobRunning, Created: 100, Tail: 100, Spec: api.JobSpec{Delete: true, Rate: 4}}
	r.Begin()
	r.Answered(answer(status), nil)
	require.Equal(t, "pick of 5 from 0/0 to 0/1: 0/0+1 to 0", describe(r.Answered(messages(0, &api.Position{Seq: 1}, 0), nil)))
	require.Equal(t, "rest 250ms", describe(r.Answered(answer(status), nil)))
}

// TestConcurrentRuns checks that a Run ends when the shard reports that another Run has advanced the job.
func TestConcurrentRuns(t *testing.T) {
	r := newRun(1)
	r.Begin()
	require.Equal(t, "rest 50ms", describe(r.Answered(nil, errors.New("no leader"))))
	r.Begin()
	require.Equal(t, "rest 100ms", describe(r.Answered(nil, errors.New("no leader"))))
	r.Begin()
	require.Equal(t, "done", describe(r.Answered(nil, api.ErrNoJob)))
	r.Begin()
	require.Equal(t, "done", describe(r.Answered(nil, api.ErrQueueNotExist)))
	r.Begin()
	require.Equal(t, "done", describe(r.Answered(nil, api.ErrMoved)))
}
