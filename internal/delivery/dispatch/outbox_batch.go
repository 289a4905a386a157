package dispatch

import (
	"context"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/wake"
	"github.com/opencmq/cmq/internal/delivery/transfer"
)

// When several outboxes of one topic have messages for queues on the same other set, a batcher sends them in one request. A message
// that many outboxes share is then written to that set only once:
//
//	outbox 1 ── list ──► offer ──┐
//	outbox 2 ── list ──► offer ──┼──► batcher ── spread ──► set of the queues
//	outbox 3 ── list …           │        │
//	                     forget, list … ◄─┘ a result for each
//
// Before it sends, the batcher waits for the topic's outboxes that are being listed, because they most likely have the same
// messages. It waits for at most linger. It does not wait for a late outbox again until that outbox has made an offer. The batcher
// does not handle full or deleted queues: it returns the error to the outbox, which retries by itself. An outbox whose queue waits for
// its mirror retries without the batcher.

// linger is how long a batcher waits for outboxes that are being listed. Forgetting one batch and listing the next takes as long as
// a commit.
const linger = 20 * time.Millisecond

// topicKey identifies a topic on the set that it is published to.
type topicKey struct {
	set   api.SetID
	topic api.ShardID
}

// topic is the Mover's state for the outboxes of one topic. Mover.mu guards it.
type topic struct {
	listing  map[api.ShardID]bool // outboxes that are being listed, and so are expected to make an offer
	batchers map[batcherKey]*batcher
}

// batcherKey identifies the offers of a topic that may share a request.
type batcherKey struct {
	to   api.SetID
	form string // see transfer.Offer
}

// batcher combines the offers of one topic's outboxes for the queues on one set.
type batcher struct {
	batcherKey
	m      *Mover
	key    topicKey
	offers []*offer // oldest first; Mover.mu guards it
	bodies map[api.MsgID][]byte
	wake   chan struct{} // signals that an outbox is no longer being listed
}

// offer is one outbox's messages for a queue, waiting for a batcher.
type offer struct {
	*transfer.Offer
	answered chan offerResult
}

// offerResult is the outcome of an offer.
type offerResult struct {
	next uint64 // the next transfer number that the queue expects
	err  error
}

// markListing records that the outbox is being listed, so batchers should wait for its offer.
func (m *Mover) markListing(key topicKey, shard api.ShardID) {
	if key.topic == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.topicOf(key).listing[shard] = true
}

// unmarkListing records that the outbox has nothing to offer now.
func (m *Mover) unmarkListing(key topicKey, shard api.ShardID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if t := m.topics[key]; t != nil {
		t.stopWaitingFor(shard)
		m.dropIfIdle(key, t)
	}
}

// topicOf returns the state of the topic, and creates it if necessary.
func (m *Mover) topicOf(key topicKey) *topic {
	t := m.topics[key]
	if t == nil {
		t = &topic{listing: make(map[api.ShardID]bool), batchers: make(map[batcherKey]*batcher)}
		m.topics[key] = t
	}
	return t
}

// dropIfIdle removes the state of a topic that has no batcher and no outbox being listed.
func (m *Mover) dropIfIdle(key topicKey, t *topic) {
	if len(t.listing)+len(t.batchers) == 0 {
		delete(m.topics, key)
	}
}

// stopWaitingFor tells the topic's batchers not to wait for the outbox.
func (t *topic) stopWaitingFor(shard api.ShardID) {
	delete(t.listing, shard)
	for _, c := range t.batchers {
		wake.Signal(c.wake)
	}
}

// offer passes an outbox's offer to the batcher for the set, and waits for the result.
func (m *Mover) offer(key topicKey, to api.SetID, o *offer) offerResult {
	m.mu.Lock()
	t := m.topicOf(key)
	which := batcherKey{to, o.Form}
	c := t.batchers[which]
	if c == nil {
		c = &batcher{m: m, key: key, batcherKey: which, bodies: make(map[api.MsgID][]byte), wake: make(chan struct{}, 1)}
		t.batchers[which] = c
		m.wg.Add(1) // safe during Close: the caller is still counted in wg
		go c.run()
	}
	c.enqueue(o)
	t.stopWaitingFor(o.From)
	m.mu.Unlock()
	select {
	case v := <-o.answered:
		return v
	case <-m.ctx.Done():
		return offerResult{err: m.ctx.Err()}
	}
}

// enqueue adds an offer. Offers with the same message share one copy of its body.
func (c *batcher) enqueue(o *offer) {
	for i := range o.List.Messages {
		msg := &o.List.Messages[i]
		if body, known := c.bodies[msg.ID]; known {
			msg.Body = body
		} else {
			c.bodies[msg.ID] = msg.Body
		}
	}
	c.offers = append(c.offers, o)
}

// run sends offers until none are left.
func (c *batcher) run() {
	defer c.m.wg.Done()
	for {
		offers := c.gather()
		if len(offers) == 0 {
			return
		}
		all, of := make([]*transfer.Offer, len(offers)), make(map[*transfer.Offer]*offer, len(offers))
		for i, o := range offers {
			all[i], of[o.Offer] = o.Offer, o
		}
		l := transfer.Pack(all)
		rest := make([]*offer, len(l.Deferred))
		for i, o := range l.Deferred {
			rest[i] = of[o]
		}
		c.requeue(rest)
		for _, o := range l.Unshared {
			of[o].answered <- offerResult{err: transfer.ErrUnshared}
		}
		if len(l.Unshared) == 0 {
			c.send(l, of)
		}
	}
}

// send sends a batch, and waits for its reply for at most heldAfter. Every outbox has one offer at a time, so overlapping requests
// cannot reorder its messages.
func (c *batcher) send(l *transfer.Batch, of map[*transfer.Offer]*offer) {
	answered := make(chan struct{})
	c.m.wg.Go(func() {
		defer close(answered)
		reply, err := c.m.call(c.to, l.Request())
		c.answer(l, of, reply, err)
	})
	clock.Wait(context.Background(), c.m.clock, heldAfter, answered)
}

// gather waits for the expected offers and then takes all offers. An empty result means that the batcher has ended.
func (c *batcher) gather() []*offer {
	late := c.m.clock.NewTimer(linger)
	defer late.Stop()
	for {
		if offers, done := c.ready(); done {
			return offers
		}
		select {
		case <-c.wake:
		case <-late.C():
			c.stopWaiting()
		case <-c.m.ctx.Done():
			return nil
		}
	}
}

// ready takes the offers if no more are expected. If there are no offers, it unregisters the batcher.
func (c *batcher) ready() (offers []*offer, done bool) {
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	t := c.m.topics[c.key]
	if len(c.offers) == 0 {
		delete(t.batchers, c.batcherKey)
		c.m.dropIfIdle(c.key, t)
		return nil, true
	}
	if len(t.listing) > 0 {
		return nil, false
	}
	offers, c.offers = c.offers, nil
	clear(c.bodies)
	return offers, true
}

// stopWaiting stops waiting for the late outboxes. Each is waited for again after its next offer.
func (c *batcher) stopWaiting() {
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	clear(c.m.topics[c.key].listing)
}

// requeue puts deferred offers back for the next request, ahead of those that arrived in the meantime.
func (c *batcher) requeue(rest []*offer) {
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	came := c.offers
	c.offers = nil
	for _, o := range append(rest, came...) {
		c.enqueue(o)
	}
}

// answer sends each outbox its result. It first marks all successful outboxes as being listed, so that the batcher waits for all of
// them when the first one makes its next offer.
func (c *batcher) answer(l *transfer.Batch, of map[*transfer.Offer]*offer, reply *api.Reply, err error) {
	results := make([]offerResult, len(l.Parts))
	for i := range l.Parts {
		v := &results[i]
		switch {
		case err != nil:
			v.err = err
		case reply.Errors[i] == nil:
			v.next = reply.NextTransfers[i]
			c.m.markListing(c.key, l.Parts[i].Offer.From)
		case reply.Errors[i].Is(api.ErrQueueNotExist):
			v.err = transfer.ErrNoTarget // the target is missing, which must not be mistaken for a deleted source
		default:
			v.err = reply.Errors[i]
		}
	}
	for i := range l.Parts {
		of[l.Parts[i].Offer].answered <- results[i]
	}
}
