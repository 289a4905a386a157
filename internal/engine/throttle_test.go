package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func sendOf(n int) api.Request {
	call := new(api.Send)
	for range n {
		call.Bodies = append(call.Bodies, []byte("x"))
	}
	return api.Request{Call: call}
}

func TestLeaderKeepsToItsRate(t *testing.T) {
	r := newRig(t)
	r.m.cfg.MaxRate = 1000
	r.open(nil)
	var answers []*answer
	for range 1000 { // three times the rate for ten seconds
		for range 3 {
			a, _ := r.submit(sendOf(10))
			answers = append(answers, a)
		}
		r.settle()
		r.pass(10 * time.Millisecond)
	}
	require.InDelta(t, 10_000+throttleBurst, r.m.Stats().Sent.Load(), 10)
	require.Len(t, r.receive(16), 16, "a receive passes those that wait")

	r.pass((throttleWait + 1) * time.Millisecond)
	last, refused := api.MsgID(0), 0
	for _, a := range answers {
		require.Equal(t, 1, a.n)
		if a.err != nil {
			require.ErrorIs(t, a.err, api.ErrBusy)
			refused++
			continue
		}
		require.Greater(t, a.got.Reply.IDs[0], last, "in the order in which they came")
		last = a.got.Reply.IDs[0]
	}
	require.EqualValues(t, 30_000-10*refused, r.m.TakeWork()[testShard].Stored, "what was refused is no load")
}

func TestThrottledCallsEndOnLeaderChange(t *testing.T) {
	r := newRig(t)
	r.m.cfg.MaxRate = 20
	r.open(nil)
	r.do(sendOf(16))
	a, _ := r.submit(sendOf(1))
	r.settle()
	require.Zero(t, a.n)
	r.m.Follow()
	require.ErrorAs(t, a.err, new(*api.NotLeaderError))
}

func TestWorkIsCountedByShard(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	r.m.TakeWork()
	r.send("a", "b", "c")
	r.delete(r.receive(2)[0].Handle)
	work := r.m.TakeWork()[testShard]
	require.Equal(t, api.Work{Requests: 3, Stored: 3, Handles: 1, Bytes: work.Bytes}, work)
	require.Greater(t, work.Bytes, int64(3))
	require.EqualValues(t, 2, r.m.MessageCount(testShard))
	require.Empty(t, r.m.TakeWork())

	c := &Call{req: sendOf(1)}
	require.Zero(t, testing.AllocsPerRun(100, func() { r.m.work.count(c) }))
}

func TestPublishedMessagesCountAsUnchangedIfRawSubscriptionsNeedNoConversion(t *testing.T) {
	plain := api.MessageAttributes{Copy: api.SharedCopy}
	structured := plain
	structured.Structure = api.JSONStructure
	for name, row := range map[string]struct {
		second api.MessageAttributes
		fifo   bool
		want   int64
	}{
		"plain messages":           {second: plain, want: 2},
		"a text for each protocol": {second: structured, want: 1},
		"a CMQ client's message":   {want: 1},
		"a FIFO topic":             {second: plain, fifo: true},
	} {
		publish := &api.Publish{FIFO: row.fifo}
		publish.Add(api.Content{Body: []byte("a"), MessageAttributes: plain})
		publish.Add(api.Content{Body: []byte("b"), MessageAttributes: row.second})
		m := newRig(t).m
		m.work.count(&Call{req: api.Request{Shard: testShard, Call: publish}})
		require.Equal(t, row.want, m.TakeWork()[testShard].Unchanged, name)
	}
}

func TestForwardedMessagesCountIfTheyCanBeReferences(t *testing.T) {
	const outbox, other = api.ShardID(1 << 20), api.ShardID(2 << 20)
	spread := func(delay time.Duration, attributes ...api.PackedAttributes) *api.Spread {
		body := make([]byte, 10)
		return &api.Spread{Bodies: [][]byte{body, body}, Attributes: attributes, Delay: delay, Shares: []api.Share{
			{Shard: testShard, From: outbox, Indexes: []uint16{0, 1}},
			{Shard: testShard, From: other, Indexes: []uint16{1}},
		}}
	}
	type counts = map[api.Forwarding]api.Work
	both := counts{
		{From: outbox, To: testShard}: {Stored: 2, Bytes: 20},
		{From: other, To: testShard}:  {Stored: 1, Bytes: 10},
	}
	var none api.PackedAttributes
	for name, row := range map[string]struct {
		call api.Call
		want counts
	}{
		"references": {
			&api.Move{From: outbox, IDs: []api.MsgID{1, 2}, Sizes: []uint32{3, 4}},
			counts{{From: outbox, To: testShard}: {Stored: 2, Bytes: 7}},
		},
		"copies":       {spread(0), both},
		"no group":     {spread(0, none, none.WithKeys(api.MessageKeys{DedupID: "d"})), both},
		"a group":      {spread(0, none, none.WithKeys(api.MessageKeys{GroupID: "g"})), nil},
		"a delay":      {spread(time.Second), nil},
		"dead letters": {&api.Transfer{From: outbox, Bodies: [][]byte{{1}}}, nil},
	} {
		m := newRig(t).m
		m.work.count(&Call{req: api.Request{Shard: testShard, Call: row.call}})
		require.Equal(t, row.want, m.TakeForwarded(), name)
		require.Empty(t, m.TakeForwarded(), name)
	}
}
