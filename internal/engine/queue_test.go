package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// outcomes counts the outcomes of calls.
type outcomes struct{ done, busy, other int }

func (o *outcomes) take(r *Result, err error) {
	switch {
	case err == errBacklog:
		o.busy++
	case err == nil && r.Reply.Err == nil:
		o.done++
	default:
		o.other++
	}
}

// When the call queue is full, sends are refused before they cost any work. Deletes and receives, which free capacity, are still
// accepted.
func TestFullQueueRefusesBodiesFirst(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	mb := make([]byte, 1<<20)
	var sends, others outcomes
	send := func() {
		r.m.Submit(r.now, api.Request{Shard: testShard, Call: &api.Send{Bodies: [][]byte{mb}}}, sends.take)
	}
	for range 70 {
		send()
	}
	require.Greater(t, sends.busy, 3)
	require.LessOrEqual(t, r.m.Waiting(), maxQueued+1<<20+100)
	require.EqualValues(t, sends.busy, r.m.Stats().Busy.Load())
	r.m.Submit(r.now, api.Request{Shard: testShard, Call: &api.Delete{Handles: []api.Handle{1}}}, others.take)
	r.m.Submit(r.now, api.Request{Shard: testShard, Call: &api.Receive{Max: 1, Lock: time.Minute}}, others.take)
	require.Zero(t, others.busy)
	refused := sends.busy
	r.settle()
	require.Equal(t, outcomes{done: 70 - refused, busy: refused}, sends)
	require.Zero(t, others.busy)
	send()
	r.settle()
	require.Equal(t, refused, sends.busy, "there is room again")
}

// A leader's queue also has the sends that other nodes forward, which the node's front ends do not count.
func TestLeadersOfANodeShareTheMemoryForTheirQueues(t *testing.T) {
	budget := &Memory{Limit: 400 << 20} // 60 MiB for the queues
	send := api.Request{Shard: testShard, Call: &api.Send{Bodies: [][]byte{make([]byte, 1<<20)}}}
	var leaders []*rig
	for _, want := range []int{40, 14, 4} {
		r := newRig(t)
		r.open(nil)
		r.m.memory, r.m.cfg.Memory = memoryUse{}, budget
		var sends outcomes
		for sends.busy == 0 {
			r.m.Submit(r.now, send, sends.take)
		}
		require.Equal(t, want, r.m.Waiting()>>20)
		leaders = append(leaders, r)
	}
	for _, r := range leaders {
		r.settle()
	}
	require.Zero(t, budget.queued.Load())
}

// While the oldest request waits too long for an entry, as it does without a majority, new sends are refused. Otherwise they would
// be stored after their senders had given up. The next entry ends this state.
func TestSendsAreRefusedWhileQueueIsStuck(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	var sends outcomes
	send := func() {
		r.m.Submit(r.now, api.Request{Shard: testShard, Call: &api.Send{Bodies: [][]byte{{'x'}}}}, sends.take)
	}
	send()
	r.now += maxQueuedFor
	send()
	require.Zero(t, sends.busy)
	r.now++
	send()
	require.Equal(t, 1, sends.busy)
	r.settle()
	send()
	r.settle()
	require.Equal(t, outcomes{done: 3, busy: 1}, sends)
}

func TestCallList(t *testing.T) {
	var q callList
	next, first := 0, 0
	for _, step := range []struct{ add, remove int }{{1000, 1}, {0, 100}, {50, 900}, {3, 0}, {0, 52}, {10, 10}, {100, 60}, {0, 40}} {
		for range step.add {
			q.add(&Call{size: 10, op: next}, 5)
			next++
		}
		all := q.calls
		q.remove(step.remove, nil)
		first += step.remove
		require.Len(t, q.calls, next-first)
		require.Equal(t, 10*(next-first), q.bytes)
		for i, c := range q.calls {
			require.Equal(t, first+i, c.op)
		}
		kept := map[*Call]bool{}
		for _, c := range q.calls {
			kept[c] = true
		}
		for _, c := range all {
			require.True(t, c == nil || kept[c], "nothing is kept of what was removed")
		}
		require.Equal(t, min(len(q.calls), 4), q.fitting(35))
	}
}
