package jobplan

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/transfer"
)

func runningJob(spec api.JobSpec) api.JobStatus {
	return api.JobStatus{ID: 5, State: api.JobRunning, Created: 100, Tail: 1 << 20, Spec: spec}
}

// stepOver shows a page to a Run whose queues all exist. It returns the batch, and the size of the next page.
func stepOver(r *Run, status api.JobStatus, page *api.Reply) (batch *api.JobBatch, nextPage int) {
	r.Begin()
	r.Answered(answer(status), nil)
	step := r.Answered(page, nil)
	for step.Find != 0 {
		step = r.Found(transfer.Destination{}, true)
	}
	batch = step.Request.Call.(*api.Job).Batch
	step = r.Answered(answer(status), nil)
	if step.Wait > 0 {
		r.Begin()
		step = r.Answered(answer(status), nil)
	}
	return batch, step.Request.Call.(*api.Peek).Max
}

func TestSizeOfAStep(t *testing.T) {
	const source = 20
	for _, row := range []struct {
		name            string
		spec            api.JobSpec
		died            api.QueueID
		moved, returned uint64
		want            int
	}{
		{name: "a redrive begins", died: source, want: 16},
		{name: "a redrive has gone well so far", died: source, moved: 800, want: 100},
		{name: "a redrive has gone well for long", died: source, moved: 1e6, want: 256},
		{name: "a few in a million come back", died: source, moved: 1e6, returned: 100, want: 256},
		{name: "one in a hundred comes back", died: source, moved: 1e6, returned: 1e4, want: 16},
		{name: "a move of dead letters begins", spec: api.JobSpec{To: 30}, died: source, want: 16},
		{name: "a move of other messages begins", spec: api.JobSpec{To: 30}, want: 256},
		{name: "those come back", spec: api.JobSpec{To: 30}, moved: 1000, returned: 10, want: 16},
		{name: "a deletion begins", spec: api.JobSpec{Delete: true}, died: source, want: 256},
		{name: "rate 5", spec: api.JobSpec{Delete: true, Rate: 5}, want: 1},
		{name: "rate 1,000", spec: api.JobSpec{Delete: true, Rate: 1000}, want: 16},
		{name: "rate 5,000", spec: api.JobSpec{Delete: true, Rate: 5000}, want: 50},
		{name: "rate 1,000,000", spec: api.JobSpec{Delete: true, Rate: 1e6}, want: 256},
		{name: "a redrive with that rate begins", spec: api.JobSpec{Rate: 1e6}, died: source, want: 16},
	} {
		t.Run(row.name, func(t *testing.T) {
			status := runningJob(row.spec)
			status.Processed = row.moved
			status.Returned = row.returned
			_, nextPage := stepOver(newRun(1), status, messages(0, &api.Position{Seq: 1}, row.died))
			require.Equal(t, row.want, nextPage)
		})
	}
}

func TestPagesGrowOverOtherSourcesButStepsKeepTheRate(t *testing.T) {
	r, status := newRun(1), runningJob(api.JobSpec{From: 20, Rate: 20})
	_, nextPage := stepOver(r, status, messages(0, &api.Position{Seq: 2}, 21, 21))
	require.Equal(t, 4, nextPage)
	batch, _ := stepOver(r, status, messages(2, &api.Position{Seq: 6}, 21, 20, 20, 20))
	require.Equal(t, []api.JobRange{{To: 20, At: api.Position{Seq: 3}, N: 2}}, batch.Ranges)
	require.Equal(t, api.Position{Seq: 5}, batch.Next)
}

func TestMessagesForOneQueueLeaveTogether(t *testing.T) {
	batch, _ := stepOver(newRun(1), runningJob(api.JobSpec{}), messages(0, nil, 21, 20, 21, 20))
	one := func(to api.QueueID, seq uint64) api.JobRange {
		return api.JobRange{To: to, At: api.Position{Seq: seq}, N: 1}
	}
	require.Equal(t, []api.JobRange{one(20, 1), one(20, 3), one(21, 0), one(21, 2)}, batch.Ranges)
}

// retrying returns a page of messages that wait for their retries, at this distance from each other.
func retrying(distance uint64, died ...api.QueueID) *api.Reply {
	page := messages(0, nil, died...)
	var seen api.PeekResult
	for i := range uint64(len(died)) {
		at := api.Position{Seq: i * distance}
		seen.Messages = append(seen.Messages, api.PeekedMessage{At: at, State: api.StateLocked, Retrying: true})
	}
	page.Payload = api.Payload(seen)
	return page
}

func TestRetriesLeaveAFIFOQueueInOrder(t *testing.T) {
	status := runningJob(api.JobSpec{TakesRetries: true})
	status.FIFO = true
	batch, _ := stepOver(newRun(1), status, retrying(1, 21, 20))
	require.EqualValues(t, 21, batch.Ranges[0].To)
}

func TestStepWithRetriesHasFewRanges(t *testing.T) {
	status := runningJob(api.JobSpec{Delete: true, TakesRetries: true})
	plain := slices.Repeat([]api.QueueID{0}, largeStep)
	batch, nextPage := stepOver(newRun(1), status, retrying(1, plain...))
	require.Equal(t, []api.JobRange{{N: largeStep}}, batch.Ranges)
	require.Equal(t, largeStep, nextPage)

	batch, nextPage = stepOver(newRun(1), status, retrying(2, plain...))
	require.Len(t, batch.Ranges, smallStep)
	require.Equal(t, api.Position{Seq: 2 * smallStep}, batch.Next)
	require.Equal(t, 2*smallStep, nextPage)
}

func TestPausesGrowOnlyWhileNoMessageArrives(t *testing.T) {
	r, status := newRun(1), runningJob(api.JobSpec{To: 30})
	status.Processed = 1000
	status.Leaving = 500
	pause := func() time.Duration {
		r.Begin()
		return r.Answered(answer(status), nil).Wait
	}
	for _, millis := range []time.Duration{1, 2, 4, 8, 16, 32, 50, 50} {
		require.Equal(t, millis*time.Millisecond, pause())
	}
	status.Leaving--
	require.Equal(t, time.Millisecond, pause())
}
