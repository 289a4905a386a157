package server

import (
	"context"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// ledgerHandlers serve the usage and the audit log. Each is stored in a ledger, which is an internal queue of the cluster.
type ledgerHandlers struct{ *Node }

// ledgerReadTimeout limits the time for reading a ledger.
const ledgerReadTimeout = time.Minute

// readLedger calls visit for each record that has arrived in a ledger since the given time, with the set that produced the record.
func (h *ledgerHandlers) readLedger(ctx context.Context, id api.QueueID, since time.Time, visit func(api.SetID, *api.Message)) error {
	l := h.Meta.Table().QueueByID(id)
	if l == nil {
		return nil // the ledger does not exist yet
	}
	ask := api.Peek{Max: 1000, Since: since.UnixMilli()}
	for {
		messages, then, err := h.peekLedger(ctx, l, ask)
		for i := range messages {
			if msg := &messages[i]; msg.Source != nil {
				_, set := msg.Source.Queue.Shard(0).Outbox()
				visit(set, msg)
			}
		}
		if err != nil || then.Next == nil {
			return err
		}
		ask.From = then.Next
	}
}

// peekLedger reads some records of a ledger.
func (h *ledgerHandlers) peekLedger(ctx context.Context, l *api.Queue, ask api.Peek) (messages []api.Message, result api.PeekResult, err error) {
	reply, err := h.Do(ctx, l.Shards[0].Set, api.Request{Shard: l.Shards[0].ID, Call: &ask})
	switch {
	case err != nil:
		return nil, result, err
	case reply.Err != nil && reply.Err.Is(api.ErrQueueNotExist): // the ledger's shard is not open yet
		return nil, result, nil
	case reply.Err != nil:
		return nil, result, reply.Err
	}
	result, err = api.ReadPayload[api.PeekResult](reply.Payload)
	return reply.Messages, result, err
}
