package engine

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/raft/set"
)

// startDeleting starts a job, and returns the positions of the ready messages.
func (r *rig) startDeleting() (ready []api.Position) {
	require.Nil(r.t, r.do(api.Request{Call: &api.Job{ID: 1, Spec: &api.JobSpec{Delete: true}}}).Err)
	for next := new(api.Position); next != nil; {
		reply := r.do(api.Request{Call: &api.Peek{Max: 256, State: api.StateReady, From: next}})
		page, err := api.ReadPayload[api.PeekResult](reply.Payload)
		require.NoError(r.t, err)
		for _, m := range page.Messages {
			ready = append(ready, m.At)
		}
		next = page.Next
	}
	return ready
}

// deleteAt is one step of that job.
func (r *rig) deleteAt(positions ...api.Position) *api.Error {
	batch := new(api.JobBatch)
	for _, at := range positions {
		batch.Ranges = append(batch.Ranges, api.JobRange{At: at, N: 1})
	}
	return r.do(api.Request{Call: &api.Job{ID: 1, Batch: batch}}).Err
}

// everySecond returns the positions with odd indexes.
func everySecond(positions []api.Position) (odd []api.Position) {
	for i := 1; i < len(positions); i += 2 {
		odd = append(odd, positions[i])
	}
	return odd
}

// fillLanes has a function for each kind of lane, which leaves four ready messages in each of n lanes.
// The main lane gets them all.
var fillLanes = map[string]func(r *rig, n int){
	"plain": func(r *rig, n int) { r.send(slices.Repeat([]string{"x"}, 4*n)...) },
	"groups": func(r *rig, n int) {
		for range 4 {
			require.Nil(r.t, r.do(keyedSend(0, n, "x", asGroup)).Err)
		}
	},
	"due times": func(r *rig, n int) {
		for i := range n {
			send := &api.Send{Bodies: slices.Repeat([][]byte{{1}}, 4), Delay: time.Duration(1+i) * time.Second}
			require.Nil(r.t, r.do(api.Request{Call: send}).Err)
		}
		r.pass(time.Duration(n+1) * time.Second)
	},
}

func TestHolesAreCountedApartUntilTheyAreGone(t *testing.T) {
	endings := map[string]func(*rig){
		"consumers pass them":    func(r *rig) { r.consume() },
		"the messages expire":    func(r *rig) { r.pass(time.Hour + time.Minute) },
		"the queue is deleted":   func(r *rig) { r.do(api.Request{Call: &api.DropShard{}}) },
		"a job deletes the rest": func(r *rig) { require.Nil(r.t, r.deleteAt(r.startDeleting()...)) },
	}
	for shape, send := range fillLanes {
		for ending, end := range endings {
			t.Run(shape+", "+ending, func(t *testing.T) {
				budget := new(Memory)
				r := newRigWithMemory(t, budget, func(a *api.ShardAttributes) { a.MsgRetention = time.Hour })
				send(r, 10)
				state := budget.state.Load()
				for _, at := range everySecond(r.startDeleting()) {
					require.Nil(t, r.deleteAt(at))
				}
				holes := 20*24 + map[string]int64{"plain": 160, "groups": 10 * 460, "due times": 10 * 460}[shape]
				require.Equal(t, holes, budget.holes.Load())
				require.Equal(t, state, budget.state.Load(), "the memory that limits sends and groups")
				require.Equal(t, holes, r.m.LargestMemoryUsers(1)[0].Holes)
				restored, err := broker.Decode(r.m.cfg.Set, r.m.b.Encode())
				require.NoError(t, err)
				require.Equal(t, r.m.b.Memory(), restored.Memory())

				end(r)
				require.Zero(t, budget.holes.Load())
			})
		}
	}
}

// newRigWithManyHoles returns a shard whose holes exceed its allowance. It has left the last four messages alone.
func newRigWithManyHoles(t *testing.T, budget *Memory) (r *rig, ready []api.Position) {
	r = newRigWithMemory(t, budget, nil)
	fillLanes["groups"](r, 600)
	ready = r.startDeleting()
	require.Nil(t, r.deleteAt(everySecond(ready[:len(ready)-4])...))
	return r, ready
}

func TestOnlyStepsThatAddHolesWaitForMemory(t *testing.T) {
	budget := &Memory{Limit: 1_000_000}
	r, ready := newRigWithManyHoles(t, budget)
	require.Equal(t, set.HolesFull, budget.pressure())
	last := ready[len(ready)-4:]
	require.Equal(t, api.ErrMemoryFullOfHoles(), r.deleteAt(last[2]))
	require.Nil(t, r.deleteAt(), "a step that selects nothing")
	require.Nil(t, r.deleteAt(last[0]), "the first message of a lane")
	require.Nil(t, r.deleteAt(ready[2]), "a message between two holes")
	require.Nil(t, r.do(keyedSend(600, 1, "x", asGroup)).Err)

	other := newRigWithMemory(t, budget, nil)
	other.send("a", "b")
	require.Nil(t, other.deleteAt(other.startDeleting()[1]), "a queue with few holes")

	budget.Limit = 5*budget.holes.Load() + 100
	require.Nil(t, r.deleteAt(last[2]), "holes take just under a fifth")
}

func TestJobWaitsForTheHolesOfAFollower(t *testing.T) {
	r, ready := newRigWithManyHoles(t, new(Memory))
	r.m.SetPeerPressure(set.HolesFull, 0)
	require.Equal(t, api.ErrMemoryFullOfHoles(), r.deleteAt(ready[len(ready)-1]))
	r.m.SetPeerPressure(set.MemoryExhausted|set.ReceivedFull, 1000)
	require.Nil(t, r.deleteAt(ready[len(ready)-1]), "no other pressure holds up a job")
}

func TestHolesAreReportedWithoutABudget(t *testing.T) {
	r := newRig(t)
	r.m.cfg.Memory.Limit = 1000
	r.m.cfg.Memory.holes.Store(200)
	reported, budget := r.m.ReportedPressure()
	require.Equal(t, set.HolesFull, reported)
	require.Zero(t, budget, "a budget could make more shards large")
}
