package transfer

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// twoShards is a FIFO queue with shard 0 on set 2 and shard 1 on set 3.
func twoShards() *api.Queue {
	q := &api.Queue{ID: 9, Attributes: api.DefaultQueueAttributes()}
	q.Attributes.Groups.FIFO = true
	q.Shards = []api.Shard{{ID: q.ID.Shard(0), Set: 2}, {ID: q.ID.Shard(1), Set: 3}}
	return q
}

// listFor returns a transfer list from number 7 on, whose messages belong to the shards of twoShards with these ordinals.
func listFor(ordinals ...uint8) *api.Reply {
	list := transferList(9, make([]int, len(ordinals))...)
	for i, ordinal := range ordinals {
		n := 0
		for twoShards().ShardForGroup(api.NewGroupKey(fmt.Sprint(n), 0)).ID.Ordinal() != ordinal {
			n++
		}
		list.Messages[i].Attributes = api.PackedAttributes{}.WithKeys(api.MessageKeys{GroupID: fmt.Sprint(n)})
	}
	return list
}

// firstCopyStep returns the step that follows the listing and the search for the queue.
func firstCopyStep(s *Source, list *api.Reply, to Destination) Step {
	s.Begin()
	s.Answered(list, nil)
	return s.Found(to, true)
}

func TestDeadLettersGoToTheShardsOfTheirGroupsInOrder(t *testing.T) {
	s, to := &Source{Set: 1, Shard: 5}, DestinationOf(twoShards(), 5)
	step := firstCopyStep(s, listFor(0, 0, 1, 0), to)
	for _, want := range []string{"transfer 7 at 2", "transfer 9 at 3", "transfer 10 at 2"} {
		require.Equal(t, want, describe(step))
		call := step.Request.Call.(*api.Transfer)
		require.Equal(t, call.Number, call.Base)
		step = s.Answered(&api.Reply{NextTransfer: call.Number + uint64(len(call.Bodies))}, nil)
	}
	require.Equal(t, "forget 11 at 1", describe(step))

	firstCopyStep(s, listFor(0, 1, 0), to)
	require.NotZero(t, s.Answered(nil, api.ErrUnknownOutcome).Backoff, "no later run is sent")
}

func TestNoRunOvertakesTheRestOfALargeRun(t *testing.T) {
	s, list := &Source{Set: 1, Shard: 5}, listFor(0, 0, 1, 0)
	list.Messages[1].Body = make([]byte, moveBytes+1)
	require.Equal(t, "transfer 7 at 2", describe(firstCopyStep(s, list, DestinationOf(twoShards(), 5))))
	require.Equal(t, "forget 8 at 1", describe(s.Answered(&api.Reply{NextTransfer: 8}, nil)))
}

func TestOutboxForgetsOnlyBeforeTheFirstMessageThatHasNotArrived(t *testing.T) {
	full := api.ErrHeapFull
	for _, row := range []struct {
		name       string
		set2, set3 api.Reply
		then       string
	}{
		{"all stored", api.Reply{NextTransfers: []uint64{9, 11}, Errors: []*api.Error{nil, nil}}, api.Reply{NextTransfers: []uint64{10}, Errors: []*api.Error{nil}}, "forget 11 at 1"},
		{"all known", api.Reply{NextTransfers: []uint64{15, 15}, Errors: []*api.Error{nil, nil}}, api.Reply{NextTransfers: []uint64{14}, Errors: []*api.Error{nil}}, "forget 11 at 1"},
		{"room for one", api.Reply{NextTransfers: []uint64{8, 10}, Errors: []*api.Error{nil, full}}, api.Reply{NextTransfers: []uint64{10}, Errors: []*api.Error{nil}}, "forget 8 at 1"},
		{"second shard full", api.Reply{NextTransfers: []uint64{9, 11}, Errors: []*api.Error{nil, nil}}, api.Reply{NextTransfers: []uint64{9}, Errors: []*api.Error{full}}, "forget 9 at 1"},
		{"first shard full", api.Reply{NextTransfers: []uint64{7, 10}, Errors: []*api.Error{full, full}}, api.Reply{NextTransfers: []uint64{10}, Errors: []*api.Error{nil}}, "rest 50ms news false"},
	} {
		t.Run(row.name, func(t *testing.T) {
			s := &Source{Set: 1, Shard: 5, Outbox: true}
			require.Equal(t, "spread [0 1] of 7 at 2", describe(firstCopyStep(s, listFor(0, 0, 1, 0), DestinationOf(twoShards(), 5))))
			require.Equal(t, "spread [0] of 9 at 3", describe(s.Answered(&row.set2, nil)))
			require.Equal(t, row.then, describe(s.Answered(&row.set3, nil)))
		})
	}
}

func TestGroupedMessagesAreCopiedWithinASet(t *testing.T) {
	s, urgent := &Source{Set: 1, Shard: 5, Outbox: true}, transferList(9, 1)
	urgent.Messages[0].Attributes = api.PackedAttributes{}.WithKeys(api.MessageKeys{Priority: api.PriorityUrgent})
	for _, step := range []Step{
		firstCopyStep(s, listFor(0), Destination{Set: 1, MaxMsgSize: 9}),
		firstCopyStep(s, urgent, Destination{Set: 1, MaxMsgSize: 9}),
		firstCopyStep(s, transferList(9, 1), Destination{Set: 1, MaxMsgSize: 9, FIFO: true}),
	} {
		require.Equal(t, "offer 1 to set 1", describe(step))
		require.True(t, step.Offer.Grouped)
	}
}

func TestBatchHasOneGroupedOfferForEachShard(t *testing.T) {
	offer := func(to api.ShardID) *Offer { return &Offer{To: to, List: listFor(0, 0), Grouped: true} }
	first, second, other := offer(6), offer(6), offer(7)
	batch := Pack([]*Offer{first, second, other})
	require.Len(t, batch.Parts, 2)
	require.Len(t, batch.Deferred, 1)
	require.Same(t, second, batch.Deferred[0])
}
