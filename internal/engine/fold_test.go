package engine

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/observe/trace"
	"github.com/opencmq/cmq/test/support/tier"
)

// pastDelayed sends messages that each have their own due time, in an order different from the send order. It deletes them and
// returns their due times.
func (r *rig) pastDelayed(n int) (due []int64) {
	random := rand.New(rand.NewPCG(3, 4))
	for len(due) < n {
		for range 16 {
			delay := time.Duration(1+random.IntN(3)) * time.Second
			require.Nil(r.t, r.sendDelayed(delay, fmt.Sprint(len(due))))
			due = append(due, r.now+delay.Milliseconds())
			r.now += 7
		}
		r.consume()
	}
	r.pass(4 * time.Second)
	r.consume()
	return due
}

// consume receives and deletes all messages.
func (r *rig) consume() (texts []string) {
	for {
		got := r.receive(16)
		if len(got) == 0 {
			return texts
		}
		var handles []api.Handle
		for _, msg := range got {
			handles, texts = append(handles, msg.Handle), append(texts, string(msg.Body))
		}
		r.delete(handles...)
	}
}

// Ten times as many deleted messages with distinct due times make neither the state nor its snapshot larger. A rewind still brings
// back exactly the messages that became due since its time, also from disk.
func TestDeletedDelayedMessagesTakeNoMemory(t *testing.T) {
	size := func(n int) (lanes, snapshot int) {
		r := newRig(t)
		r.raise(api.NewestLevel)
		r.open(func(a *api.ShardAttributes) { a.Rewind = time.Hour })
		due := r.pastDelayed(n)
		lanes, snapshot = r.m.b.Spent(testShard), len(r.m.b.Encode())
		for _, restart := range []bool{false, true} {
			if restart {
				r.restart()
			}
			require.EqualValues(t, len(due), r.status().Rewindable)
			from := due[len(due)/3] / 1000 * 1000
			require.Nil(t, r.do(api.Request{Call: &api.Rewind{Time: time.UnixMilli(from)}}).Err)
			var want []string
			for i := range due {
				if due[i] >= from {
					want = append(want, fmt.Sprint(i))
				}
			}
			got := r.consume()
			slices.Sort(want)
			slices.Sort(got)
			require.Equal(t, want, got)
		}
		r.pass(2 * time.Hour)
		require.Zero(t, r.m.b.Spent(testShard))
		return lanes, snapshot
	}
	lanes, snapshot := size(2000)
	more, larger := size(tier.Size(8000, 20_000))
	t.Logf("%d and %d lanes, snapshots of %d and %d bytes", lanes, more, snapshot, larger)
	require.Less(t, more, 2*minFoldLanes)
	require.Less(t, larger, 3*snapshot)
}

// A rewind requested while a fold is in flight brings back the messages of the folded lanes.
func TestRewindDuringFold(t *testing.T) {
	r := newRig(t)
	r.raise(api.NewestLevel)
	r.open(func(a *api.ShardAttributes) { a.Rewind = time.Hour })
	require.Nil(t, r.sendDelayed(5*time.Second, "sent first, due last"))
	r.now++
	begin := r.now
	for range minFoldLanes - 1 {
		require.Nil(t, r.sendDelayed(time.Second, "x"))
		r.now++
	}
	r.pass(5 * time.Second)
	var handles []api.Handle
	for got := r.receive(16); len(got) > 0; got = r.receive(16) {
		for _, msg := range got {
			handles = append(handles, msg.Handle)
		}
	}
	last := len(handles) - 1
	r.delete(handles[:last]...)
	r.submit(api.Request{Call: &api.Delete{Handles: handles[last:]}})
	r.propose()
	r.applyHeld()
	r.runBackground()
	require.NotNil(t, r.propose(), "the lanes are folded")
	rewind, _ := r.submit(api.Request{Call: &api.Rewind{Time: time.UnixMilli(begin)}})
	r.propose()
	r.applyHeld()
	r.settle()
	require.Equal(t, 1, rewind.n)
	require.Nil(t, rewind.got.Reply.Err)
	require.Len(t, r.consume(), minFoldLanes)
}

// A fold knows messages by where they are stored. The id of a message that was stored again names another place.
func TestTraceFollowsAMessageWithAnOlderIDThroughAFold(t *testing.T) {
	r := newRig(t)
	traces := trace.Open(trace.Config{
		FS: r.fs, Dir: "traces", Logger: r.m.cfg.Logger, Room: func() (int64, bool) { return 1 << 30, false },
	})
	r.m.cfg.Traces = traces
	r.raise(api.NewestLevel)
	r.open(func(a *api.ShardAttributes) { a.Rewind = time.Hour })
	begin, body := time.UnixMilli(r.now), [][]byte{[]byte("x")}

	rescheduled := r.do(api.Request{Call: &api.Send{Bodies: body, Delay: time.Minute}}).IDs[0]
	require.Nil(t, r.changeDelay(api.ChangeDelay{ID: rescheduled, Delay: time.Second}))
	published := api.NewMsgID(r.set+1, 7, 0)
	require.Nil(t, r.do(api.Request{Call: &api.Spread{
		IDs: []api.MsgID{published}, Bodies: body, Delay: time.Second,
		Shares: []api.Share{{Shard: testShard, From: api.QueueID(99).Shard(0), Indexes: []uint16{0}}},
	}}).Err)

	r.pastDelayed(2000)
	require.Nil(t, r.do(api.Request{Call: &api.Rewind{Time: begin}}).Err)
	traces.Seal()
	traces.Save(r.now)
	for _, id := range []api.MsgID{rescheduled, published} {
		steps := trace.Build(traces.Find(trace.Query{
			ID: id, Set: r.set, Applied: r.index, Now: r.now, Nodes: func(uint64) []api.NodeID { return nil },
		})).Steps
		require.Equal(t, api.StepRewound, steps[len(steps)-1].Kind)
		require.Zero(t, steps[0].Count)
	}
}
