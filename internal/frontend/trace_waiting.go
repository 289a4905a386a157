package frontend

import (
	"context"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
)

// States that a trace shows in place of api.StateReady if no consumer can receive the message.
const (
	statePaused  api.State = "paused"  // its queue or subscription is paused
	stateBlocked api.State = "blocked" // its group is blocked; see api.BlockReason
)

// explainTimeout limits explainWaiting, which may have to search a long queue.
const explainTimeout = 2 * time.Second

// explainWaiting corrects the state of the copies that are ready according to their events, but cannot be received. No event records
// a pause, a retry delay or a blocked group, so it asks the queues. If a queue does not answer, the copy stays ready.
func (b *Backend) explainWaiting(ctx context.Context, owner string, trace *api.Trace, look api.Peek) {
	ctx, cancel := clock.WithTimeout(ctx, b.clock, explainTimeout)
	defer cancel()
	for i := range trace.Copies {
		c := &trace.Copies[i]
		if b.waitsInPausedSubscription(owner, c) {
			c.State, c.Until = statePaused, 0
		}
		if c.State != api.StateReady || c.At.Queue == "" {
			continue
		}
		q, err := b.unguarded.FindQueue(ctx, owner, c.At.Queue)
		if err != nil {
			continue
		}
		a := &q.Attributes
		if a.Paused {
			c.State = statePaused
			continue
		}
		hasBlocking := a.Groups.FIFO || a.Groups.MaxInFlight > 0
		if !hasBlocking && a.Backoff == (api.Backoff{}) || countCopies(trace, c.At.Shard) > 1 { // a lookup by id finds only one copy
			continue
		}
		messages, found, _ := b.search(ctx, []api.ShardID{c.At.Shard}, look)
		if len(found) == 0 {
			continue
		}
		m, seen := &messages[0], &found[0]
		switch {
		case seen.State == api.StateLocked && seen.Retrying:
			c.State, c.Until = api.StateRetrying, m.NextVisible.UnixMilli()
		case seen.State == api.StateReady && hasBlocking && b.isGroupBlocked(ctx, c.At.Shard, m):
			c.State = stateBlocked
		}
	}
}

func (b *Backend) waitsInPausedSubscription(owner string, c *api.TraceCopy) bool {
	waits := c.State == api.StateReady || c.State == api.StateMoving || c.State == api.StateRetrying
	if !waits || c.At.Subscription == "" {
		return false
	}
	found := b.unguarded.KnownSubscription(owner, c.At.Shard)
	return len(found) > 0 && found[0].Subscription.Push.Paused
}

// countCopies returns how many copies of the message a shard still has to deliver.
func countCopies(trace *api.Trace, shard api.ShardID) (n int) {
	for _, c := range trace.Copies {
		if c.At.Shard == shard && c.State.Remains() {
			n++
		}
	}
	return n
}

// isGroupBlocked reports whether the shard says that the group of a message is blocked.
func (b *Backend) isGroupBlocked(ctx context.Context, shard api.ShardID, m *api.Message) bool {
	keys := m.Attributes.Keys()
	reply, err := b.unguarded.Follow(ctx, api.Request{Shard: shard, Call: &api.ListGroups{Max: api.MaxListedGroups, Blocked: true, GroupID: &keys.GroupID}})
	if err != nil {
		return false
	}
	list, err := api.ReadPayload[api.GroupList](reply.Payload)
	return err == nil && slices.ContainsFunc(list.Groups, func(g api.GroupStatus) bool { return g.Priority == keys.Priority })
}
