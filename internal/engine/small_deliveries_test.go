package engine

import (
	"cmp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/set"
)

// transferOf returns a transfer of n messages of this size.
func transferOf(n, size int) api.Request {
	call := &api.Transfer{From: api.QueueID(9).Shard(0)}
	for i := range n {
		call.Bodies, call.IDs = append(call.Bodies, make([]byte, size)), append(call.IDs, api.MsgID(i+1))
	}
	return api.Request{Call: call}
}

// asSpread returns a Spread that gives the test shard the messages of a transfer.
func asSpread(call *api.Transfer) *api.Spread {
	share := api.Share{Shard: testShard, From: call.From}
	for i := range call.IDs {
		share.Indexes = append(share.Indexes, uint16(i))
	}
	return &api.Spread{IDs: call.IDs, Bodies: call.Bodies, Shares: []api.Share{share}}
}

func TestFullSetTakesOnlySmallDeliveries(t *testing.T) {
	for name, c := range map[string]struct {
		level          set.Space
		held, n, size  int
		consumed, want bool
	}{
		"few messages":             {level: set.SpaceSoft, held: fewMessages - 1, n: 1, size: 1, want: true},
		"too many with the queue":  {level: set.SpaceSoft, held: fewMessages - 1, n: 2, size: 1},
		"locked messages count":    {level: set.SpaceSoft, held: fewMessages, n: 1, size: 1, consumed: true},
		"one large message":        {level: set.SpaceSoft, n: 1, size: 2 * fewBytes, want: true},
		"two large messages":       {level: set.SpaceSoft, n: 2, size: fewBytes},
		"hard, without a consumer": {level: set.SpaceHard, n: 1, size: 1},
		"hard, with a consumer":    {level: set.SpaceHard, n: 1, size: 1, consumed: true, want: true},
		"only the reserve":         {level: set.SpaceReserve, n: 1, size: 1, consumed: true},
		"no bodies":                {level: set.SpaceReserve, want: true},
	} {
		r := newRig(t)
		r.open(nil)
		for range c.held {
			r.send("x")
		}
		if c.consumed {
			r.receive(16)
		}
		r.m.SetSpace(c.level)
		req := transferOf(c.n, c.size)
		if c.level == set.SpaceSoft { // every Transfer passes here
			req.Call = asSpread(req.Call.(*api.Transfer))
		}
		reply := r.do(req)
		if err := cmp.Or(reply.Err, cmp.Or(reply.Errors...)); c.want {
			require.Nil(t, err, name)
		} else {
			require.Equal(t, api.ErrDiskFull, err, name)
			require.True(t, r.m.DiskUsers()[0].DeliveriesWait, name)
		}
	}
}

func TestFullSetJudgesEachShareOfASpread(t *testing.T) {
	r := newRig(t)
	roomy, crowded, from := api.QueueID(30).Shard(0), api.QueueID(31).Shard(0), outbox.Shard()
	for _, id := range []api.ShardID{roomy, crowded} {
		open := &api.OpenShard{Version: 1, Attributes: api.ShardAttributes{VisibilityTimeout: retains, MsgRetention: retains}}
		require.Nil(t, r.do(api.Request{Shard: id, Call: open}).Err)
	}
	r.m.SetSpace(set.SpaceSoft)
	reply := r.do(api.Request{Call: &api.Spread{
		IDs: []api.MsgID{1, 2, 3}, Bodies: [][]byte{make([]byte, fewBytes), []byte("b"), []byte("c")},
		Shares: []api.Share{
			{Shard: crowded, From: from, Indexes: []uint16{0, 1}},
			{Shard: roomy, From: from, Indexes: []uint16{1, 2}},
			{Shard: crowded, From: from, Base: 2, Number: 2, Indexes: []uint16{2}}, // it would skip the first share
		},
	}})
	require.Equal(t, []*api.Error{api.ErrDiskFull, nil, api.ErrDiskFull}, reply.Errors)
	require.Equal(t, []uint64{0, 2, 0}, reply.NextTransfers)
	require.Equal(t, []string{"b", "c"}, bodies(r.do(api.Request{Shard: roomy, Call: &api.Receive{Max: 16}}).Messages))
}

func TestMovedMessagesPassUntilTheHardThreshold(t *testing.T) {
	for name, c := range map[string]struct {
		space   set.Space
		refusal *api.Error
	}{
		"soft": {space: set.SpaceSoft},
		"hard": {space: set.SpaceHard, refusal: api.ErrDiskFull},
	} {
		r := newRig(t)
		r.open(nil)
		for range fewMessages {
			r.send("x")
		}
		r.receive(1)
		r.m.SetSpace(c.space)
		require.Equal(t, c.refusal, r.do(transferOf(fewMessages, 1)).Err, name)
	}
}
