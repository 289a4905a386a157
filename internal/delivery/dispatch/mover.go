// Package dispatch moves messages between shards, on the leader of the source's set. Mover moves dead letters to their dead-letter
// queue, and moves the messages in a subscription's outbox to its queue. Jobs runs the jobs that move or delete messages. Presence
// tracks the connected agents. Package node is the caller.
//
// Pending work is always visible in the replicated state and can be found again from there, so a notification may be lost or
// duplicated when the leader changes. Package transfer decides each step of a move. If several outboxes of a topic have the same
// message for another set, it is sent there once (outbox_batch.go).
package dispatch

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/delivery/transfer"
)

const (
	// maxRequests limits the Mover's concurrent requests, not counting those of batchers and copies that take longer than heldAfter.
	maxRequests = 32
	callTimeout = 10 * time.Second
	// heldAfter is the time after which a request no longer keeps other requests waiting. Its queue may be holding the reply for a
	// mirror at the other site, which can take seconds.
	heldAfter = 250 * time.Millisecond
	// logBurst is how many undelivered messages are logged at once. After that, one is logged per second.
	logBurst = 20
)

// Do executes a request at the leader of a set, on whichever node that is.
type Do func(ctx context.Context, set api.SetID, req api.Request) (*api.Reply, error)

// Target returns the destination for messages from source: the given queue or, if queue is 0, the endpoint of the subscription that
// owns source. It returns false if the destination is unknown or must not get messages now.
type Target func(ctx context.Context, queue api.QueueID, source api.ShardID) (transfer.Destination, bool)

// Paused reports whether the subscription that owns an outbox is paused. It must use the same metadata as Target.
type Paused func(outbox api.ShardID) bool

// shardOnSet identifies a shard on a set. The set is part of the key because, after a relocation, the new set may call Notify while
// this node is still working for the old set.
type shardOnSet struct {
	set   api.SetID
	shard api.ShardID
}

// Mover moves messages from the transfer lists of shards to their target queues. Any goroutine may call Notify.
type Mover struct {
	do              Do
	target          Target
	paused          Paused
	metadataChanged func() <-chan struct{}
	clock           clock.Clock
	log             *slog.Logger
	ctx             context.Context
	stop            context.CancelFunc
	wg              sync.WaitGroup
	slots           chan struct{} // semaphore of size maxRequests
	givenUp         atomic.Uint64
	logLimit        *rate.Limiter // for the lines that name single messages; the leader of the set logs the totals

	mu     sync.Mutex
	active map[shardOnSet]bool // true: Notify was called again during the work
	topics map[topicKey]*topic
	closed bool
}

// NewMover returns a Mover. Close stops it. metadataChanged returns a channel that is closed when the result of target may have
// changed. It may be nil.
func NewMover(do Do, target Target, paused Paused, metadataChanged func() <-chan struct{}, c clock.Clock, log *slog.Logger) *Mover {
	if metadataChanged == nil {
		metadataChanged = func() <-chan struct{} { return nil }
	}
	ctx, stop := context.WithCancel(context.Background())
	return &Mover{
		do: do, target: target, metadataChanged: metadataChanged, clock: c, log: log, ctx: ctx, stop: stop, logLimit: rate.NewLimiter(1, logBurst),
		slots: make(chan struct{}, maxRequests), active: make(map[shardOnSet]bool), topics: make(map[topicKey]*topic), paused: paused,
	}
}

// Notify reports that a shard on a set that this node leads has messages to move. They are dead letters or, if topic is not 0, the
// messages of one of that topic's outboxes. Notify never blocks.
func (m *Mover) Notify(set api.SetID, shard, topic api.ShardID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return
	}
	at := shardOnSet{set, shard}
	if _, running := m.active[at]; running {
		m.active[at] = true
		return
	}
	m.active[at] = false
	j := &job{task: clock.StartTask(m.clock), topic: topic, source: transfer.Source{Set: set, Shard: shard, Outbox: topic != 0}}
	if topic != 0 {
		m.topicOf(j.key()).expected[shard] = expectation{}
	}
	m.wg.Add(1)
	go m.work(j)
}

// Close stops all moves and waits for them.
func (m *Mover) Close() {
	m.mu.Lock()
	m.closed = true
	m.mu.Unlock()
	m.stop()
	m.wg.Wait()
}

// job is the state of moving one shard's messages.
type job struct {
	task            *clock.Task
	source          transfer.Source
	topic           api.ShardID     // the topic that owns the outbox; 0: the shard is not an outbox
	metadataChanged <-chan struct{} // closed if the metadata has changed since the transfer list was read
	listedInPause   bool            // the subscription was paused when the latest listing began
	lastOffer       batcherKey      // where the outbox made its last offer; zero: it has made none
}

func (j *job) key() topicKey { return topicKey{j.source.Set, j.topic} }

// work moves the shard's transfer list until it is empty and there was no further Notify.
func (m *Mover) work(j *job) {
	defer m.wg.Done()
	defer j.task.End()
	at := shardOnSet{j.source.Set, j.source.Shard}
	for {
		for step := j.source.Begin(); !step.Done && m.ctx.Err() == nil; {
			step = m.runStep(j, step)
		}
		m.mu.Lock()
		again := m.active[at] && m.ctx.Err() == nil
		if !again {
			m.expectNothingLocked(j.key(), at.shard)
			delete(m.active, at)
			m.mu.Unlock()
			return
		}
		m.active[at] = false
		m.mu.Unlock()
	}
}

// runStep executes one step and returns the next.
func (m *Mover) runStep(j *job, step transfer.Step) transfer.Step {
	if step.GivenUp != nil {
		m.reportGivenUp(j, step.GivenUp)
	}
	switch {
	case step.Find != nil:
		ctx, cancel := clock.WithTimeout(m.ctx, m.clock, callTimeout)
		defer cancel()
		to, ok := m.target(ctx, step.Find.Queue, j.source.Shard)
		// Queue 0 is the subscription's own queue. Its lookup fails during a pause, so ok or Deleted means that the pause has ended.
		if j.listedInPause && step.Find.Queue == 0 && (ok || to.Deleted) {
			return j.source.Begin() // an operator may have deleted the listed messages before resuming
		}
		return j.source.Found(to, ok)
	case step.Offer != nil:
		j.lastOffer = batcherKey{step.Set, step.Offer.Form}
		v := m.offer(j.key(), j.lastOffer, &offer{Offer: step.Offer, answered: make(chan offerResult, 1)})
		return j.source.Offered(v.next, v.err)
	case step.Backoff > 0:
		m.expectNothing(j.key(), j.source.Shard)
		m.log.Debug("messages could not be moved to their dead-letter queue; retrying", "set", j.source.Set, "shard", j.source.Shard, "error", step.Err)
		return j.source.AfterBackoff(m.backOff(j, step))
	}
	switch step.Request.Call.Kind() {
	case api.KindTransferList:
		j.metadataChanged = m.metadataChanged()
		j.listedInPause = j.source.Outbox && m.paused(j.source.Shard)
		m.expect(j.key(), j.source.Shard, expectation{at: j.lastOffer})
	case api.KindMove, api.KindTransfer, api.KindSpread:
		m.expectNothing(j.key(), j.source.Shard)
	}
	select {
	case m.slots <- struct{}{}:
	case <-m.ctx.Done():
		return step
	}
	release := sync.OnceFunc(func() { <-m.slots })
	defer release()
	if kind := step.Request.Call.Kind(); kind == api.KindTransfer || kind == api.KindSpread {
		defer m.clock.AfterFunc(heldAfter, release).Stop()
	}
	return j.source.Answered(m.call(step.Set, step.Request))
}

// reportGivenUp logs and counts the messages that have left an outbox without being delivered.
func (m *Mover) reportGivenUp(j *job, g *transfer.GivenUp) {
	m.givenUp.Add(uint64(len(g.Messages)))
	for i := 0; i < len(g.Messages) && m.logLimit.AllowN(clock.Instant(m.clock), 1); i++ {
		m.log.Warn("a message was not delivered to a subscription's queue", "set", j.source.Set,
			"subscription", api.SubscriptionID(j.source.Shard.Queue()),
			"msg_id", g.Messages[i].ID, "bytes", len(g.Messages[i].Body), "dead_lettered", g.DeadLettered, "error", g.Reason)
	}
}

// GivenUp returns the number of messages that were given up because a subscription's queue could not get them.
func (m *Mover) GivenUp() uint64 { return m.givenUp.Load() }

// backOff waits before the next attempt, and reports whether a metadata change ended the wait early. It always waits for
// step.MinBackoff, so that a stream of changes cannot keep the Mover busy.
func (m *Mover) backOff(j *job, step transfer.Step) (changedEarly bool) {
	changed := j.metadataChanged
	if !step.WakeOnChange {
		changed = nil
	}
	j.task.Watch(changed) // before the minimum backoff, so that a test server waits for the retry if the metadata changes during that backoff
	defer j.task.Watch(nil)
	j.task.Wait(m.ctx, step.MinBackoff, nil)
	return j.task.Wait(m.ctx, step.Backoff-step.MinBackoff, changed)
}

// call sends a request to a set. It returns an error in the reply as the error.
func (m *Mover) call(set api.SetID, req api.Request) (*api.Reply, error) {
	ctx, cancel := clock.WithTimeout(m.ctx, m.clock, callTimeout)
	defer cancel()
	return api.RefusalToError(m.do(ctx, set, req))
}
