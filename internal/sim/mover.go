package sim

import (
	"bytes"
	"fmt"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/transfer"
	"github.com/opencmq/cmq/internal/sim/check"
)

// movers transfers dead letters, and the messages in subscriptions' outboxes, to their queues, as package dispatch does on every
// node. Package transfer decides each step.
type movers struct {
	w      *world
	active map[moverKey]bool // the running movers; true if a mover was notified again while it ran
	offers map[offerBatchKey][]*offer

	heldUntil time.Duration // no mover starts before this time
}

type moverKey struct {
	node        api.NodeID
	incarnation int
	shardOnSet
}

const moveTimeout = 2 * time.Second

// notify is called by the leader's state machine when a shard has messages to transfer.
func (v *movers) notify(p *replica, shard api.ShardID) {
	key := moverKey{p.node.id, p.node.incarnation, shardOnSet{shard, p.set}}
	if _, running := v.active[key]; running {
		v.active[key] = true
		return
	}
	v.active[key] = false
	n := p.node
	m := &mover{v: v, key: key, outbox: v.w.outbox(shard), client: n.newClient(fmt.Sprint("mover ", key))}
	m.source = transfer.Source{Set: p.set, Shard: shard, Outbox: m.outbox != nil}
	wait := max(0, v.heldUntil-v.w.now)
	if m.outbox != nil && v.w.phase == loading {
		wait = max(wait, m.outbox.lag)
	}
	n.after(wait, func() { m.runStep(m.source.Begin()) })
}

// mover transfers the messages of one shard.
type mover struct {
	v      *movers
	key    moverKey
	source transfer.Source
	outbox *subscription // the subscription that owns the shard; nil for the shard of a queue
	client *client
}

// runStep carries out the step that the transfer.Source has chosen.
func (m *mover) runStep(step transfer.Step) {
	if step.Err != nil && m.v.w.cfg.Verbose {
		m.v.w.trace.logf(m.v.w.now, "node %d rests with the transfer list of %d: %v", m.key.node, m.key.shard, step.Err)
	}
	if step.GivenUp != nil {
		m.v.w.stats.hit("too long in an outbox")
	}
	switch {
	case step.Done && m.v.active[m.key]:
		m.v.active[m.key] = false
		m.runStep(m.source.Begin())
	case step.Done:
		delete(m.v.active, m.key)
	case step.Find != nil:
		to, ok := m.find(step.Find.Queue)
		m.runStep(m.source.Found(to, ok))
	case step.Offer != nil:
		m.v.offer(step.Set, &offer{step.Offer, m})
	case step.Backoff > 0:
		m.v.w.node(m.key.node).after(step.Backoff, func() { m.runStep(m.source.AfterBackoff(false)) })
	default:
		m.client.call(step.Set, step.Request, moveTimeout, func(a answer) {
			reply, err := a.result()
			if err == nil {
				m.v.w.stats.hit(map[api.Kind]string{
					api.KindTransferList: "transfer lists", api.KindTransfer: "dead-letter transfers", api.KindMove: "forwarded by reference", api.KindForget: "transfer lists shortened",
					api.KindSpread: "forwarded after a relocation",
				}[step.Request.Call.Kind()])
			}
			m.runStep(m.source.Answered(reply, err))
		})
	}
}

// result converts the answer to the form in which a router returns it.
func (a *answer) result() (*api.Reply, error) {
	switch {
	case a.outcome == check.OK:
		return a.reply, nil
	case a.reply != nil && a.reply.Err != nil:
		return nil, a.reply.Err
	}
	return nil, api.ErrUnknownOutcome
}

// find returns the destination in a queue, or in the subscription's own queue if id is 0. Occasionally it pretends that a
// subscription's queue on another set accepts only shorter messages.
func (m *mover) find(id api.QueueID) (to transfer.Destination, ok bool) {
	if id != 0 {
		m.countOverdue()
		if m.v.w.node(m.key.node).knownTable().QueueByID(id) == nil {
			return to, false
		}
		return m.destination(id), true
	}
	s := m.outbox
	to = m.destination(s.to.id)
	if s.maxAge > 0 && to.Set != m.source.Set && m.client.rng.chance(5) {
		to.MaxMsgSize = 1
	}
	if newStream(m.v.w.cfg.Seed, "shared envelopes").chance(30) {
		to.Convert, to.Shared = m.convert, &transfer.Shared{Form: "envelope", Convert: m.convertShared, Text: bodyPrefix}
	}
	if m.v.w.deliversLikeSNS() && m.client.rng.chance(50) {
		to.Convert = m.convert
		if to.FIFO { // only a FIFO queue keeps the order of delayed messages
			m.v.w.stats.hit("delayed for a subscriber")
			to.Delay = 50 * time.Millisecond
		}
	}
	return to, true
}

// convert makes the outbox send its own copy, as it does for an envelope. The copy has the same bytes, by which the checkers know the
// message. Attempts for the same message can differ in whether they convert, as when a client changes RawMessageDelivery.
func (m *mover) convert(msg *api.Message) (transfer.Converted, error) {
	m.v.w.stats.hit("converted for a subscriber")
	c := transfer.Unchanged(msg)
	c.Changed = true
	return c, nil
}

// convertShared replaces the start of the body with a placeholder, so the checkers know the message only if every read restores it. It
// leaves some messages to their outboxes.
func (m *mover) convertShared(msg *api.Message) (transfer.Converted, error) {
	c := transfer.Unchanged(msg)
	rest, found := bytes.CutPrefix(msg.Body, []byte(bodyPrefix))
	if !found || msg.ID.Index()%8 == 0 {
		c.Refusal = transfer.ErrUnshared
		return c, nil
	}
	m.v.w.stats.hit("converted for several subscribers")
	c.Body, c.Changed = append([]byte("?"), rest...), true
	return c, nil
}

// destination returns the shard of a queue that accepts transfers from this source, according to the node's table.
func (m *mover) destination(id api.QueueID) transfer.Destination {
	return transfer.DestinationOf(m.v.w.node(m.key.node).knownTable().QueueByID(id), m.source.Shard)
}

func (m *mover) countOverdue() {
	if m.outbox != nil {
		m.v.w.stats.hit("overdue in an outbox")
	}
}
