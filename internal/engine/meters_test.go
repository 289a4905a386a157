package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cmq"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
)

// TestHourGoesToTheLedger: also if nobody writes when it ends, and through a change of leader.
func TestHourGoesToTheLedger(t *testing.T) {
	r := newRig(t)
	r.raise(cmq.CountsUse)
	r.open(nil)
	r.send("a", "bcd")
	r.restart()
	r.delete(r.receive(1)[0].Handle)
	sums := func(list []uint64) (sum cmq.Counts) {
		cmq.ReadMetered(list, func(one *cmq.Metered) {
			require.EqualValues(t, testShard, one.Shard)
			sum.Add(&one.Counts)
		})
		sum.Held = 0
		return sum
	}
	want := cmq.Counts{Requests: 3, In: 2, InBytes: 4, Out: 1, OutBytes: 1, Deleted: 1} // the leader says with the delete that it was not 2, the average
	now := r.do(cmq.Request{Call: &cmq.ReadMeters{}})
	require.Equal(t, want, sums(now.Numbers))

	outbox := cmq.UsageLedger.Outbox(r.m.cfg.Set)
	ledger, set := outbox.Outbox()
	require.Equal(t, cmq.UsageLedger, ledger)
	require.Equal(t, r.m.cfg.Set, set)
	head := func() *cmq.Reply { return r.do(cmq.Request{Shard: outbox, Call: &cmq.DeadList{Max: 9}}) }
	require.Empty(t, head().Messages)
	r.pass(time.Hour)
	dead := head()
	require.Len(t, dead.Messages, 1)
	require.Equal(t, cmq.UsageLedger, dead.Queue)
	number, list, ok := broker.DecodeMetered(dead.Messages[0].Body)
	require.True(t, ok)
	require.Equal(t, now.Number, number)
	require.Equal(t, want, sums(list))
	require.Equal(t, want, sums(r.do(cmq.Request{Call: &cmq.ReadMeters{}}).Numbers), "as long as it may not have arrived")

	require.Nil(t, r.do(cmq.Request{Shard: outbox, Call: &cmq.Forget{Number: number + 1}}).Err)
	require.Empty(t, head().Messages)
	after := r.do(cmq.Request{Call: &cmq.ReadMeters{}})
	require.Equal(t, number+1, after.Number)
	require.Zero(t, sums(after.Numbers))
}

// TestJoinedRequestsCountEachFromTheirLevelOn: below it a replica of release 0.1.0 may have to read the entry.
func TestJoinedRequestsCountEachFromTheirLevelOn(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	exchange := func() {
		r.do(cmq.Request{Call: &cmq.Send{Bodies: [][]byte{{1}, {2}, {3}}, Joined: true}})
		got := r.do(cmq.Request{Call: &cmq.Receive{Max: 5, Joined: true}})
		r.do(cmq.Request{Call: &cmq.Delete{Handles: append(got.Deliveries(), 1), Joined: true}})
	}
	exchange()
	for _, data := range r.log {
		batch, err := command.Parse(data)
		require.NoError(t, err)
		for op, it := new(command.Op), batch.Ops(); it.Next(op); {
			require.False(t, cmq.IsJoined(op.Call))
		}
	}
	r.raise(cmq.JoinsRequests)
	exchange()
	requests := uint64(0)
	cmq.ReadMetered(r.do(cmq.Request{Call: &cmq.ReadMeters{}}).Numbers, func(one *cmq.Metered) { requests += one.Counts.Requests })
	require.EqualValues(t, 9, requests)
}
