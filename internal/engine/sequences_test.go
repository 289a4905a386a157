package engine

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// fifoPublish returns a publish to a FIFO topic in which each message has its body as its deduplication id.
func fifoPublish(bodies ...string) api.Request {
	c := &api.Publish{FIFO: true, AllowUnmatched: true}
	for _, body := range bodies {
		c.Bodies = append(c.Bodies, []byte(body))
		c.Attributes = append(c.Attributes, api.PackedAttributes{}.WithKeys(api.MessageKeys{GroupID: "g", DedupID: body}))
	}
	return api.Request{Shard: topic.Shard(), Call: c}
}

func TestSequenceNumbersOfAFIFOTopic(t *testing.T) {
	r := newRig(t)
	r.subscribe()
	first := r.do(fifoPublish("a", "b"))
	n := first.Sequences[0] - 1
	require.Equal(t, []uint64{n + 1, n + 2}, first.Sequences)

	// Three publishes are proposed in two entries before any of them is applied.
	var replies []api.Reply
	submit := func(req api.Request) {
		r.m.Submit(r.now, req, func(result *Result, err error) {
			require.NoError(t, err)
			replies = append(replies, result.Reply)
		})
	}
	submit(fifoPublish("c"))
	submit(fifoPublish("a", "d"))
	r.propose()
	submit(fifoPublish("e"))
	r.propose()
	r.applyHeld()
	require.Len(t, replies, 3)
	require.Equal(t, []uint64{n + 1, n + 5}, replies[1].Sequences, "the duplicate has the number of the first message")
	require.Equal(t, first.IDs[0], replies[1].IDs[0])
	require.EqualValues(t, 1, replies[1].Duplicates)
	require.EqualValues(t, 5, r.m.Stats().Published.Load())
	require.Equal(t, []uint64{n + 7}, r.do(fifoPublish("f")).Sequences)

	list := r.do(api.Request{Shard: outbox.Shard(), Call: &api.TransferList{Max: 16}}).Messages
	require.Equal(t, []string{"a", "b", "c", "d", "e", "f"}, bodies(list))
	var numbers []uint64
	for i := range list {
		numbers = append(numbers, list[i].TopicSequence()-n)
	}
	require.Equal(t, []uint64{1, 2, 3, 5, 6, 7}, numbers)

	api.ReadLoads(r.do(api.Request{Call: &api.ListLoads{}}).Loads, func(id api.ShardID, _ *api.Load) {
		require.NotEqual(t, topic.DedupShard(), id)
	})
}

func TestMessagesHaveAnOrderOnlyFromTheTimeInTheMetadata(t *testing.T) {
	for from, hasOrder := range map[int64]bool{0: false, 1: true, start: true, start + 1: false} {
		r := newRig(t)
		r.m.cfg.SequenceNumbersFrom = func() int64 { return from }
		r.open(func(a *api.ShardAttributes) { a.Groups.FIFO = true })
		order := r.do(keyedSend(0, 1, "a", asGroup)).Orders[0]
		require.Equal(t, hasOrder, order != 0, "from %d", from)
		require.Equal(t, order, r.receive(1)[0].Order)
	}
}
