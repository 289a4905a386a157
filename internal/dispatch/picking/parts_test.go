package picking

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cmq"
)

// TestOtherPartDecidesTheNextStep: the Run's own part has scanned its shard and counted what it skipped.
func TestOtherPartDecidesTheNextStep(t *testing.T) {
	first, second := cmq.QueueID(9).Shard(0), cmq.QueueID(9).Shard(1)
	both := []cmq.ShardID{first, second}
	for _, row := range []struct {
		name  string
		known []cmq.ShardID // when the job was started
		other cmq.JobStatus
		want  string
	}{
		{"it scans", both, cmq.JobStatus{ID: 5, State: cmq.JobRuns}, "rest 100ms"},
		{"it is paused", both, cmq.JobStatus{ID: 5, State: cmq.JobPaused}, "rest 100ms"},
		{"it has scanned its shard", both, cmq.JobStatus{ID: 5, State: cmq.JobRuns, Next: cmq.Position{Lane: 1}}, "state 3 of 5"},
		{"it was cancelled", both, cmq.JobStatus{ID: 5, State: cmq.JobCancelled}, "state 4 of 5"},
		{"too many returned to both", both, cmq.JobStatus{ID: 5, State: cmq.JobRuns, Taken: 200, Back: 10}, "state 5 of 5"},
		{"it is not started yet", both, cmq.JobStatus{ID: 4, State: cmq.JobDone}, "rest 100ms"},
		{"its shard is new", both[:1], cmq.JobStatus{}, "start 5 at set 2, until 1"},
		{"release 0.2.0 started the job", nil, cmq.JobStatus{}, "state 3 of 5"},
	} {
		t.Run(row.name, func(t *testing.T) {
			r := newRun(2)
			r.Begin()
			own := cmq.JobStatus{Shard: first, ID: 5, State: cmq.JobRuns, Back: 10, Next: cmq.Position{Lane: 2}, Order: cmq.Order{Shards: row.known}}
			require.Equal(t, second, r.Answered(answer(own), nil).Request.Shard)
			row.other.Shard = second
			require.Equal(t, row.want, say(r.Answered(answer(row.other), nil)))
		})
	}
}

func TestPartThatIsNeverStarted(t *testing.T) {
	r := newRun(2)
	own := cmq.JobStatus{Shard: r.Shard, ID: 5, State: cmq.JobRuns, Next: cmq.Position{Lane: 2}, Order: cmq.Order{Shards: cmq.ShardIDs(r.Shards())}}
	next := func(reply *cmq.Reply, err error) Step {
		r.Begin()
		r.Answered(answer(own), nil)
		return r.Answered(reply, err)
	}
	require.Equal(t, "rest 50ms", say(next(nil, cmq.ErrMoved)), "another shard's refusal does not end this Run")
	for waited := time.Duration(0); waited < startTimeout; waited += 2 * pollPerShard {
		require.Equal(t, "rest 100ms", say(next(answer(cmq.JobStatus{}), nil)))
	}
	require.Equal(t, "state 3 of 5", say(next(answer(cmq.JobStatus{}), nil)))
}

func TestWhichMessagesCountAsSkipped(t *testing.T) {
	const deleted, subscription, other, from, deletedLater = 17, 18, 19, 20, 21
	for _, row := range []struct {
		name  string
		died  cmq.QueueID
		sight cmq.Sight
		sent  int64
		want  cmq.Skipped
	}{
		{name: "locked", died: from, sight: cmq.Sight{State: cmq.StateLocked}, want: cmq.Skipped{Locked: 1}},
		{name: "unlocked after the job passed", died: from, sight: cmq.Sight{State: cmq.StateReady}, want: cmq.Skipped{Locked: 1}},
		{name: "deleted", died: from, sight: cmq.Sight{State: cmq.StateDeleted}},
		{name: "arrived later", died: from, sight: cmq.Sight{State: cmq.StateReady, At: cmq.Position{Seq: 7}}},
		{name: "delayed", died: from, sight: cmq.Sight{State: cmq.StateDelayed, At: cmq.Position{Lane: 200}}, sent: 150, want: cmq.Skipped{Delayed: 1}},
		{name: "delayed and sent later", died: from, sight: cmq.Sight{State: cmq.StateDelayed, At: cmq.Position{Lane: 200}}, sent: 151},
		{name: "of a deleted queue that may have had the name", died: deleted, sight: cmq.Sight{State: cmq.StateReady}, want: cmq.Skipped{SourceGone: 1}},
		{name: "of a younger deleted queue", died: deletedLater, sight: cmq.Sight{State: cmq.StateReady}},
		{name: "of a subscription", died: subscription, sight: cmq.Sight{State: cmq.StateReady}},
		{name: "of another queue", died: other, sight: cmq.Sight{State: cmq.StateReady}},
	} {
		t.Run(row.name, func(t *testing.T) {
			r := newRun(1)
			r.Begin()
			status := cmq.JobStatus{ID: 5, State: cmq.JobRuns, Made: 100, Began: 150, Tail: 7, Next: cmq.Position{Lane: 101}}
			status.Order = cmq.Order{From: from, Subscriptions: []cmq.QueueID{subscription}}
			r.Answered(answer(status), nil)
			reply := answer(cmq.Peeked{Each: []cmq.Sight{row.sight}})
			reply.Messages = []cmq.Message{{Source: &cmq.Source{Queue: row.died}, Enqueued: time.UnixMilli(row.sent)}}
			step := r.Answered(reply, nil)
			if there := step.Find == from || step.Find == other; step.Find != 0 {
				step = r.Found(there, !there)
			}
			require.Equal(t, status.CountedPosition(row.want), step.Request.Call.(*cmq.Job).Pick.Next)
		})
	}
}
