package sim

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/transfer"
)

// offer holds the messages that a subscription's outbox has for a queue on another set.
type offer struct {
	*transfer.Offer
	m *mover
}

// offerBatchKey identifies the offers that travel in one request: those from the outboxes of one set, in one process, to the queues
// of one other set.
type offerBatchKey struct {
	node        api.NodeID
	incarnation int
	from, to    api.SetID
}

// offerBatchWait is the longest time that an offer waits for more offers.
const offerBatchWait = 20 * time.Millisecond

// offer adds an offer to its batch. The first offer of a batch schedules the request.
func (v *movers) offer(to api.SetID, o *offer) {
	key := offerBatchKey{o.m.key.node, o.m.key.incarnation, o.m.source.Set, to}
	v.offers[key] = append(v.offers[key], o)
	if len(v.offers[key]) == 1 {
		v.w.node(key.node).after(o.m.client.rng.between(0, offerBatchWait), func() { v.spread(key) })
	}
}

// spread sends as many of the batch's offers as fit in one request, which contains each message once. The remaining offers start a
// new batch.
func (v *movers) spread(key offerBatchKey) {
	offers := v.offers[key]
	delete(v.offers, key)
	all, of := make([]*transfer.Offer, len(offers)), make(map[*transfer.Offer]*mover, len(offers))
	for i, o := range offers {
		all[i], of[o.Offer] = o.Offer, o.m
	}
	l := transfer.Pack(all)
	for _, o := range l.Deferred {
		v.offer(key.to, &offer{o, of[o]})
	}
	for _, o := range l.Unshared {
		of[o].runStep(of[o].source.Offered(0, transfer.ErrUnshared))
	}
	if len(l.Unshared) > 0 {
		return
	}
	req, places := l.Request(), 0
	for _, p := range l.Parts {
		places += len(p.Indexes)
	}
	if places > len(req.Call.(*api.Spread).IDs) {
		v.w.stats.hit("messages spread as one")
	}
	offers[0].m.client.call(key.to, req, moveTimeout, func(a answer) {
		reply, err := a.result()
		for i, p := range l.Parts {
			m := of[p.Offer]
			switch {
			case err != nil:
				m.runStep(m.source.Offered(0, err))
			case reply.Errors[i] != nil:
				m.runStep(m.source.Offered(0, reply.Errors[i]))
			default:
				v.w.stats.hit("forwarded by copy")
				m.runStep(m.source.Offered(reply.NextTransfers[i], nil))
			}
		}
	})
}
