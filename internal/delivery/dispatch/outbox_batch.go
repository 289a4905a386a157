package dispatch

import (
	"context"
	"maps"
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
// Before it sends, the batcher waits for the outboxes that most likely have the same messages. First, those that it has
// just served must have forgotten their messages. That is a commit of the topic's own set, which no queue can delay.
// Without this wait, outboxes that miss each other once take turns from then on, and each sends its own copy. Then the
// batcher waits for the outboxes that are being listed, for at most linger. It does not wait for a late outbox again
// until that outbox is listed again, and never for one whose last offer was to another batcher.
//
// The batcher does not handle full or deleted queues: it returns the error to the outbox, which retries by itself. An
// outbox whose queue waits for its mirror, or is fenced, retries without the batcher.

// linger is how long a batcher waits for outboxes that are being listed. A listing reads at most 1 MiB.
const linger = 20 * time.Millisecond

// topicKey identifies a topic on the set that it is published to.
type topicKey struct {
	set   api.SetID
	topic api.ShardID
}

// topic is the Mover's state for the outboxes of one topic. Mover.mu guards it.
type topic struct {
	expected map[api.ShardID]expectation // the outboxes that will probably make an offer soon
	batchers map[batcherKey]*batcher
}

// expectation describes the next offer of an outbox.
type expectation struct {
	at         batcherKey // where the outbox made its last offer; zero if it has made none, so every batcher waits
	forgetting bool       // the outbox still forgets the messages of that offer; otherwise it is being listed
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
	wake   chan struct{} // signals a change of topic.expected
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

// expect records that batchers should wait for the outbox's next offer.
func (m *Mover) expect(key topicKey, shard api.ShardID, e expectation) {
	if key.topic == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	t := m.topicOf(key)
	if t.expected[shard].forgetting {
		t.wakeBatchers()
	}
	t.expected[shard] = e
}

// expectNothing records that the outbox has nothing to offer now.
func (m *Mover) expectNothing(key topicKey, shard api.ShardID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.expectNothingLocked(key, shard)
}

func (m *Mover) expectNothingLocked(key topicKey, shard api.ShardID) {
	if t := m.topics[key]; t != nil {
		t.stopWaitingFor(shard)
		m.dropIfIdle(key, t)
	}
}

// topicOf returns the state of the topic, and creates it if necessary.
func (m *Mover) topicOf(key topicKey) *topic {
	t := m.topics[key]
	if t == nil {
		t = &topic{expected: make(map[api.ShardID]expectation), batchers: make(map[batcherKey]*batcher)}
		m.topics[key] = t
	}
	return t
}

// dropIfIdle removes the state of a topic that has no batcher and expects no offer.
func (m *Mover) dropIfIdle(key topicKey, t *topic) {
	if len(t.expected)+len(t.batchers) == 0 {
		delete(m.topics, key)
	}
}

// stopWaitingFor tells the topic's batchers not to wait for the outbox.
func (t *topic) stopWaitingFor(shard api.ShardID) {
	delete(t.expected, shard)
	t.wakeBatchers()
}

func (t *topic) wakeBatchers() {
	for _, c := range t.batchers {
		wake.Signal(c.wake)
	}
}

// offer passes an outbox's offer to a batcher, and waits for the result.
func (m *Mover) offer(key topicKey, which batcherKey, o *offer) offerResult {
	m.mu.Lock()
	t := m.topicOf(key)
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
	for !c.maybeEnd() {
		c.await(heldAfter, c.forgets)
		c.await(linger, c.mayOffer)
		if c.m.ctx.Err() != nil {
			return
		}
		offers := c.takeOffers()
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

// maybeEnd unregisters the batcher if it has no offers, and reports whether it did.
func (c *batcher) maybeEnd() bool {
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	if len(c.offers) > 0 {
		return false
	}
	t := c.m.topics[c.key]
	delete(t.batchers, c.batcherKey)
	c.m.dropIfIdle(c.key, t)
	return true
}

// forgets reports whether an outbox still forgets messages that this batcher has sent.
func (c *batcher) forgets(_ api.ShardID, e expectation) bool {
	return e.forgetting && e.at == c.batcherKey
}

// mayOffer reports whether an outbox's next offer may be for this batcher.
func (c *batcher) mayOffer(_ api.ShardID, e expectation) bool {
	return e.at == c.batcherKey || e.at == batcherKey{}
}

// await waits until no expected outbox matches. Those that still match after limit are no longer expected.
func (c *batcher) await(limit time.Duration, matches func(api.ShardID, expectation) bool) {
	if !c.expects(matches) {
		return
	}
	late := c.m.clock.NewTimer(limit)
	defer late.Stop()
	for c.expects(matches) {
		select {
		case <-c.wake:
		case <-late.C():
			c.stopWaiting(matches)
			return
		case <-c.m.ctx.Done():
			return
		}
	}
}

func (c *batcher) expects(matches func(api.ShardID, expectation) bool) bool {
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	for shard, e := range c.m.topics[c.key].expected {
		if matches(shard, e) {
			return true
		}
	}
	return false
}

func (c *batcher) stopWaiting(matches func(api.ShardID, expectation) bool) {
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	t := c.m.topics[c.key]
	maps.DeleteFunc(t.expected, matches)
	t.wakeBatchers()
}

func (c *batcher) takeOffers() []*offer {
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	offers := c.offers
	c.offers = nil
	clear(c.bodies)
	return offers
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

// answer sends each outbox its result. It first marks all successful outboxes as expected, so that the batcher waits
// for all of them when the first one makes its next offer.
func (c *batcher) answer(l *transfer.Batch, of map[*transfer.Offer]*offer, reply *api.Reply, err error) {
	results := make([]offerResult, len(l.Parts))
	for i := range l.Parts {
		v := &results[i]
		switch {
		case err != nil:
			v.err = err
		case reply.Errors[i] == nil:
			v.next = reply.NextTransfers[i]
			c.m.expect(c.key, l.Parts[i].Offer.From, expectation{at: c.batcherKey, forgetting: true})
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
