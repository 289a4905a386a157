package frontend

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

const (
	// uncountedBytes is how many bytes of unread messages a connection may have outside the ReplyMemory, so that small
	// replies never wait.
	uncountedBytes = 32 << 10
	// fieldBytes stands for the ids, times and counts of a message.
	fieldBytes = 256
	// releaseTime is how much of a lock must remain for a release.
	releaseTime = time.Second
)

// ErrNoReplyMemory ends a read whose time was up before it got memory. The answer "no messages" could be wrong.
var ErrNoReplyMemory = api.ErrThrottled.Because("slow consumers fill this node's memory for replies; try again")

// Reader is what a connection's reads share.
type Reader struct {
	uncounted atomic.Int32
	fast      atomic.Bool // the client has read its previous counted reply within readTime
	fastBytes int64       // its share of ReplyMemory.fast; guarded by ReplyMemory.mu
}

// Receiver gets the outcome of a receive, once.
type Receiver interface{ Received(*api.Reply, error) }

// Read is a receive or a peek whose reply counts towards a ReplyMemory until Free.
//
// Nobody knows the size of a reply before its messages are locked, so an allowance must assume the largest messages.
// If every receive needed one, only a few could run at a time. A receive therefore starts without an allowance if it
// can be undone. If its reply then finds no room, the Read releases the messages, and asks again with an allowance.
// A reply with an allowance is always delivered.
type Read struct {
	Memory *ReplyMemory
	Reader *Reader
	Text   bool // the front end keeps a second copy of the messages, as JSON or XML

	uncounted int32
	claim     claim
	queued    atomic.Bool // it waits for an allowance

	backend     *Backend
	from        Target
	call        *api.Receive
	wait        time.Duration
	deadLetters bool // the queue limits the receives of a message
	asked       bool // the Backend has got the receive, and has recorded it for the audit log
	receiver    Receiver
	first       api.Pending
	poll        pollState

	mu        sync.Mutex
	cancelled bool
	stop      context.CancelFunc // ends the further attempts; nil: there are none
}

func (r *Read) begin(from Target, batch int) {
	r.from = from
	r.claim = claim{
		reader: r.Reader, from: source{from.owner, from.name}, began: r.Memory.clock.Mono(),
		each: r.withEncoding(r.Memory.maxMessage + fieldBytes), least: 1, most: batch,
	}
}

// Receive starts a receive.
func (r *Read) Receive(b *Backend, from Target, call *api.Receive, to Receiver) api.Pending {
	r.begin(from, call.Max)
	r.backend, r.call, r.wait, r.receiver = b, call, call.Wait, to
	if call.Attempt != (api.DedupHash{}) { // a repeat gets the same messages
		r.claim.least = call.Max
	}
	canUndo := !call.NoLock
	if q := b.KnownQueue(from); q != nil && from.id == 0 {
		canUndo, r.deadLetters = call.CanUndo(&q.Attributes.ShardAttributes), q.Attributes.DeadLetter.LimitsReceives()
		if call.DefaultWait {
			r.wait = q.Attributes.PollingWait
		}
	}
	if !canUndo || r.expectsNoRoom() {
		allowed := r.Memory.tryAllow(&r.claim)
		if !allowed {
			r.first = api.Answered{}
			r.continueWith(r.receiveWithAllowance)
			return r
		}
		call = r.allowedCall()
	}
	r.asked = true
	open := r.wait > 0 && r.claim.part == nil
	r.first = b.Start(from, call, r.arrived)
	if open {
		r.Memory.polls.add(r)
	}
	return r
}

func (r *Read) expectsNoRoom() bool {
	return !r.Reader.fast.Load() && r.Memory.hasWaiters(r.claim.from)
}

// allowedCall returns the receive for the allowance. It does not wait, because idle polls must not hold memory.
func (r *Read) allowedCall() *api.Receive {
	call := *r.call
	call.Max, call.Wait, call.DefaultWait = r.claim.batch(), 0, false
	call.Probe = call.Probe || r.wait > 0
	return &call
}

// Cancel implements api.Pending.
func (r *Read) Cancel() {
	r.mu.Lock()
	r.cancelled = true
	if r.stop != nil {
		r.stop()
	}
	r.mu.Unlock()
	r.first.Cancel()
}

// WaitsForMemory reports whether the read waits for an allowance, and not for its queue.
func (r *Read) WaitsForMemory() bool { return r.queued.Load() }

// arrived gets the outcome of the first attempt.
func (r *Read) arrived(reply *api.Reply, err error) {
	recalled := r.wait > 0 && r.Memory.polls.remove(r)
	mustWait := r.claim.part != nil && r.wait > 0 && isEmpty(reply, err)
	counted := r.tryCount(reply, err)
	switch {
	case recalled && errors.Is(err, context.Canceled):
		r.continueWith(r.receiveWithAllowance)
	case mustWait:
		r.continueWith(r.watchAndReceive)
	case counted:
		r.receiver.Received(reply, err)
	case r.deadLetters && reply.Messages[0].NextVisible.Sub(r.Memory.clock.Now()) < releaseTime:
		r.Memory.count(&r.claim, r.withEncoding(storedSize(reply.Messages))) // it is too late to undo the receive
		r.receiver.Received(reply, nil)
	default:
		locked := reply.Deliveries() // the goroutine must not keep the bodies
		r.continueWith(func(ctx context.Context) (*api.Reply, error) {
			r.Memory.polls.recall(r.claim.from)
			r.release(ctx, locked)
			return r.receiveWithAllowance(ctx)
		})
	}
}

func isEmpty(reply *api.Reply, err error) bool {
	return errors.Is(err, api.ErrNoMessage) || (err == nil && len(reply.Messages) == 0)
}

// continueWith runs the further attempts on a goroutine.
func (r *Read) continueWith(attempts func(context.Context) (*api.Reply, error)) {
	ctx, stop := context.WithCancel(context.Background())
	r.mu.Lock()
	r.stop = stop
	if r.cancelled {
		stop()
	}
	r.mu.Unlock()
	go func() {
		defer stop()
		r.receiver.Received(attempts(ctx))
	}()
}

func (r *Read) receiveWithAllowance(ctx context.Context) (*api.Reply, error) {
	reply, err := r.receiveOnce(ctx)
	if r.wait <= 0 || !isEmpty(reply, err) {
		return reply, err
	}
	return r.watchAndReceive(ctx)
}

func (r *Read) receiveOnce(ctx context.Context) (*api.Reply, error) {
	return r.withAllowance(ctx, func() (*api.Reply, error) { return r.ask(ctx, r.allowedCall()) })
}

// watchAndReceive continues a long poll that has found its queue empty.
func (r *Read) watchAndReceive(ctx context.Context) (*api.Reply, error) {
	for {
		if err := r.awaitMessages(ctx); err != nil {
			return nil, err
		}
		// A poll whose time is up asks for no message, and so needs no memory. The queue still counts an empty receive.
		// A repeated receive may have messages although none is ready, and an agent's poll has not been watching.
		if r.wait <= 0 && r.call.Attempt == (api.DedupHash{}) && r.from.id == 0 {
			last := r.allowedCall()
			last.Max = 0
			return r.ask(ctx, last)
		}
		reply, err := r.receiveOnce(ctx)
		if r.wait <= 0 || !isEmpty(reply, err) {
			return reply, err
		}
	}
}

// awaitMessages waits until a message is ready, without locking it. It clears r.wait when the poll's time is up.
func (r *Read) awaitMessages(ctx context.Context) error {
	left := r.claim.began + r.wait - r.Memory.clock.Mono()
	if left <= 0 || r.from.id != 0 { // an agent's subscription cannot be watched, and the agent asks again
		r.wait = 0
		return nil
	}
	reply, err := r.ask(ctx, &api.Watch{Wait: left})
	if err == nil && reply.Ready == 0 {
		r.wait = 0
	}
	return err
}

func (r *Read) ask(ctx context.Context, call api.Call) (*api.Reply, error) {
	return api.Await(ctx, func(done func(*api.Reply, error)) api.Pending { return r.start(call, done) })
}

func (r *Read) start(call api.Call, done func(*api.Reply, error)) api.Pending {
	from := r.from
	from.caller = new(*from.caller) // the front end may reuse the caller before a release ends
	if r.asked {
		from.caller.Audit = nil
	}
	r.asked = true
	return r.backend.Start(from, call, done)
}

// release undoes deliveries. The end of ctx ends only the wait for that. After a failure, the locks expire.
func (r *Read) release(ctx context.Context, locked []api.Handle) {
	done := make(chan struct{})
	r.start(&api.Release{Handles: locked}, func(*api.Reply, error) { close(done) })
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// Peek returns the reply of ask for at most batch messages.
func (r *Read) Peek(ctx context.Context, from Target, batch int, ask func(int) (*api.Reply, error)) (*api.Reply, error) {
	r.begin(from, min(batch, api.MinPeekPage)) // a page of more messages has no more bytes
	if !r.expectsNoRoom() {
		reply, err := ask(batch)
		counted := r.tryCount(reply, err)
		if counted {
			return reply, err
		}
	}
	return r.withAllowance(ctx, func() (*api.Reply, error) { return ask(r.claim.batch()) })
}

func (r *Read) withAllowance(ctx context.Context, ask func() (*api.Reply, error)) (*api.Reply, error) {
	r.queued.Store(true)
	allowed := r.Memory.await(ctx, &r.claim)
	r.queued.Store(false)
	if !allowed {
		return nil, ErrNoReplyMemory
	}
	reply, err := ask()
	r.tryCount(reply, err)
	return reply, err
}

// tryCount counts the outcome of an attempt. It fails only for messages that have neither an allowance nor room.
func (r *Read) tryCount(reply *api.Reply, err error) bool {
	if err != nil || len(reply.Messages) == 0 {
		r.Free()
		return true
	}
	stored := storedSize(reply.Messages)
	if r.claim.part != nil {
		r.Memory.count(&r.claim, r.withEncoding(stored))
		return true
	}
	if stored <= uncountedBytes {
		total := r.Reader.uncounted.Add(int32(stored))
		if total <= uncountedBytes {
			r.uncounted = int32(stored)
			return true
		}
		r.Reader.uncounted.Add(-int32(stored))
	}
	return r.Memory.tryCount(&r.claim, r.withEncoding(stored))
}

// withEncoding assumes that a text is as long as its messages, until Encoded tells its length.
func (r *Read) withEncoding(stored int64) int64 {
	if r.Text {
		return 2 * stored
	}
	return stored
}

// Encoded reports the length of the response of a Text read, once. It does nothing for the zero Read.
func (r *Read) Encoded(bytes int) {
	if r.claim.part != nil {
		r.Memory.count(&r.claim, r.claim.unread/2+int64(bytes))
	}
}

// Free ends a Read whose outcome has been written or discarded. It does nothing for the zero Read.
func (r *Read) Free() {
	if r.uncounted > 0 {
		r.Reader.uncounted.Add(-r.uncounted)
		r.uncounted = 0
	}
	if r.claim.part != nil {
		r.Memory.free(&r.claim)
	}
}

func storedSize(messages []api.Message) (bytes int64) {
	for i := range messages {
		bytes += int64(fieldBytes + len(messages[i].Body) + messages[i].Attributes.Len())
	}
	return bytes
}
