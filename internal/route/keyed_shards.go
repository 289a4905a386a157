package route

import (
	"context"
	"slices"
	"sync"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/route/layout"
)

// checkSessions refuses a producer session at a queue that is sharded by key. A session's state is in one shard, but its messages
// would go to all shards.
func checkSessions(q *api.Queue) error {
	if q.ShardedByKey() {
		return api.ErrUnsupported("a queue with several shards that is FIFO, deduplicates or has maxInFlightPerGroup has no producer sessions; use deduplication ids instead")
	}
	return nil
}

// storeByKey sends each message to the shard of its keys, to all shards at the same time. Each shard stores all of its messages or
// none.
func (c *call) storeByKey(ctx context.Context, q *api.Queue, send *api.Send) (*api.Reply, error) {
	parts := layout.DivideSend(q, send, c.r.turns.send(q))
	replies, errs := make([]*api.Reply, len(parts)), make([]error, len(parts))
	var wg sync.WaitGroup
	for i, part := range parts {
		wg.Go(func() {
			replies[i], errs[i] = c.r.Follow(ctx, api.Request{Shard: part.Shard.ID, Call: part.Of(send), By: c.req.By})
		})
	}
	wg.Wait()
	if len(parts) == 1 {
		return replies[0], errs[0]
	}
	if err := failureOfParts(parts, replies, errs); err != nil {
		return nil, err
	}
	all := &api.Reply{IDs: make([]api.MsgID, len(send.Bodies))}
	var duplicates []int
	for i, part := range parts {
		all.Duplicates += replies[i].Duplicates
		for _, k := range replies[i].DuplicateIndexes() {
			duplicates = append(duplicates, part.Indexes[k])
		}
		if all.Positions == nil && len(replies[i].Positions) > 0 {
			all.Positions = make([]uint64, len(send.Bodies))
		}
		if all.Orders == nil && len(replies[i].Orders) > 0 {
			all.Orders = make([]uint64, len(send.Bodies))
		}
		for k, order := range replies[i].Orders {
			all.Orders[part.Indexes[k]] = order
		}
		for k, id := range replies[i].IDs {
			all.IDs[part.Indexes[k]] = id
		}
		for k, number := range replies[i].Positions {
			all.Positions[part.Indexes[k]] = number
		}
	}
	if duplicates != nil {
		slices.Sort(duplicates)
		all.Payload = api.Payload(duplicates)
	}
	return all, nil
}

// failureOfParts returns the error of a divided send, or nil if all its messages are stored.
func failureOfParts(parts []layout.SendPart, replies []*api.Reply, errs []error) (failure error) {
	var steps api.Steps
	for i, err := range errs {
		steps.Record(err)
		if err == nil && len(replies[i].IDs) < len(parts[i].Indexes) { // a joined send stores as many messages as fit
			err = api.ErrHeapFull
		}
		if failure == nil || (err != nil && api.EffectOf(err) != api.EffectNone) { // such an error explains the most
			failure = err
		}
	}
	return steps.Failure(failure)
}

// repeatAttempt looks for the shard that has answered an earlier receive with the same api.Receive.Attempt, and returns that answer
// again. It returns nil if there is no such shard. It asks for no new messages, because another shard could deliver some before the
// right shard is asked.
func (c *call) repeatAttempt(ctx context.Context, t *retrier) (*api.Reply, error) {
	ask := *c.req.Call.(*api.Receive)
	if ask.Attempt == (api.DedupHash{}) {
		return nil, nil
	}
	ask.Max, ask.Wait, ask.Probe = 0, 0, true
	for _, shard := range t.q.Shards {
		reply, err := t.ask(ctx, shard, api.Request{Call: &ask, By: c.req.By})
		if err != nil || len(reply.Messages) > 0 {
			return reply, err
		}
	}
	return nil, nil
}
