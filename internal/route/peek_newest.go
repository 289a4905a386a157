package route

import (
	"context"
	"math"
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// mergesShards reports whether a peek lists the messages of all shards in order of time. A peek that has begun so continues so,
// even if the shard of its position has been retired.
func mergesShards(q *api.Queue, ask *api.Peek) bool {
	if !ask.Back || ask.ID != 0 || ask.Summarize || ask.Max <= 0 {
		return false
	}
	return ask.From.IsArrival() || (ask.From == nil && len(q.Shards) > 1)
}

// peekNewest asks each shard for a page, and returns the newest of their messages.
func (t *retrier) peekNewest(ctx context.Context, ask api.Peek) (*api.Reply, error) {
	merged := newestPage{limit: ask.Max}
	for _, shard := range t.q.Shards {
		own := ask
		own.ByArrival, own.From = true, arrivalIn(shard.ID.Ordinal(), ask.From)
		if own.From != nil && !own.From.IsArrival() { // it is before the lowest time
			continue
		}
		reply, err := t.ask(ctx, shard, api.Request{Call: &own})
		if err != nil {
			return reply, err
		}
		page, err := api.ReadPayload[api.PeekResult](reply.Payload)
		if err != nil {
			return nil, err
		}
		merged.add(reply.Messages, page)
	}
	return merged.reply(), nil
}

// arrivalIn returns the last arrival position of a shard that is not after from, in the order of api.CompareArrivals.
func arrivalIn(ordinal uint8, from *api.Position) *api.Position {
	switch {
	case from == nil || ordinal == from.Ordinal:
		return from
	case ordinal < from.Ordinal:
		return new(api.ArrivalPosition(ordinal, from.ArrivalTime(), math.MaxUint64))
	}
	return new(api.ArrivalPosition(ordinal, from.ArrivalTime()-1, math.MaxUint64))
}

// newestPage merges the pages of several shards.
type newestPage struct {
	limit    int
	messages []peekedMessage // newest first; all are newer than next
	next     *api.Position   // the newest position that a shard has not examined, or whose message did not fit
	searched int

	checkpoints []api.Checkpoint // one for each shard that was asked
	mayOmit     bool
}

type peekedMessage struct {
	message api.Message
	details api.PeekedMessage
}

func (p *newestPage) add(messages []api.Message, page api.PeekResult) {
	p.searched += page.Searched
	p.checkpoints = append(p.checkpoints, page.Checkpoint)
	p.mayOmit = p.mayOmit || page.MayOmit
	for i, details := range page.Messages {
		p.messages = append(p.messages, peekedMessage{messages[i], details})
	}
	slices.SortStableFunc(p.messages, func(a, b peekedMessage) int {
		return api.CompareArrivals(b.details.Arrival, a.details.Arrival)
	})
	if page.Next != nil && p.includes(*page.Next) {
		p.next = page.Next
	}
	p.messages = slices.DeleteFunc(p.messages, func(m peekedMessage) bool { return !p.includes(m.details.Arrival) })
	bytes := 0
	for i := range p.messages {
		m := &p.messages[i]
		if i == p.limit || api.FillsPeekPage(i, bytes) {
			p.next = new(m.details.Arrival)
			p.messages = p.messages[:i]
			return
		}
		bytes += len(m.message.Body) + m.message.Attributes.Len()
	}
}

func (p *newestPage) includes(at api.Position) bool {
	return p.next == nil || api.CompareArrivals(at, *p.next) > 0
}

func (p *newestPage) reply() *api.Reply {
	reply, result := new(api.Reply), api.PeekResult{Next: p.next, Searched: p.searched, MayOmit: p.mayOmit}
	result.Checkpoint = api.JoinCheckpoints(p.checkpoints)
	for _, m := range p.messages {
		reply.Messages, result.Messages = append(reply.Messages, m.message), append(result.Messages, m.details)
	}
	reply.Payload = api.Payload(result)
	return reply
}
