package route

import (
	"context"
	"errors"

	"github.com/opencmq/cmq/internal/api"
)

// maxDelayChanges is how often a call follows a message to which concurrent calls give new positions.
const maxDelayChanges = 8

// changeDelay finds the message and sends the change to its shard.
func (c *call) changeDelay(ctx context.Context, t *retrier) (*api.Reply, error) {
	change := c.req.Call.(*api.ChangeDelay)
	if change.ID == 0 {
		return nil, api.ErrNotDelayed
	}
	for range maxDelayChanges {
		shard, found, messages, err := findDelayed(ctx, t, change)
		if err != nil {
			return nil, err
		}
		if refusal := c.checkNewDelay(&t.q.Attributes, change, &messages[0]); refusal != nil {
			return nil, refusal
		}
		located := change.At(found, messages)
		if change.Cancel {
			peek := func(p *api.Peek) (*api.Reply, error) { return t.ask(ctx, shard, api.Request{Call: p}) }
			located.FreeGroup, err = api.MayFreeGroup(found[0].At, t.q.Attributes.Delay, peek)
			if err != nil {
				return nil, err
			}
		}
		reply, err := t.ask(ctx, shard, api.Request{Call: located, By: c.req.By})
		if !errors.Is(err, api.ErrNotDelayed) || api.IsGroupLane(found[0].At.Lane) {
			return reply, err
		}
	}
	return nil, api.ErrBusy
}

// checkNewDelay refuses a delay that the queue would not accept for a send. In a FIFO queue, the message's age still counts from its send.
func (c *call) checkNewDelay(a *api.QueueAttributes, change *api.ChangeDelay, m *api.Message) *api.Error {
	delay := change.Delay
	if change.Cancel || delay == 0 {
		return nil
	}
	if a.Groups.FIFO {
		delay += max(c.r.cfg.Clock.Now().Sub(m.Enqueued), 0)
	}
	return a.CheckMessage(api.MessageKeys{}, delay)
}

// findDelayed asks one shard after another for the message. The error is ErrNotDelayed if no shard has it, or if it is due.
func findDelayed(ctx context.Context, t *retrier, change *api.ChangeDelay) (api.Shard, []api.PeekedMessage, []api.Message, error) {
	for _, shard := range t.q.Shards {
		for ask := change.Lookup(); ; {
			reply, err := t.ask(ctx, shard, api.Request{Call: ask})
			if err != nil {
				return shard, nil, nil, err
			}
			page, err := api.ReadPayload[api.PeekResult](reply.Payload)
			if err != nil {
				return shard, nil, nil, err
			}
			if len(reply.Messages) > 0 && len(page.Messages) > 0 && page.Messages[0].State == api.StateDelayed {
				return shard, page.Messages[:1], reply.Messages[:1], nil
			}
			if len(reply.Messages) > 0 || page.Next == nil {
				break
			}
			ask = change.Lookup()
			ask.From = page.Next // the shard has delayed messages without id entries, so it searches
		}
	}
	return api.Shard{}, nil, nil, api.ErrNotDelayed
}
