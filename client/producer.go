package client

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/client/internal/wire"
)

// ProducerOptions configures a Producer. Zero values select the defaults.
type ProducerOptions struct {
	// Batch and BatchBytes limit the messages of one request, and the bytes of their bodies and attributes. By default
	// a batch is full at MaxBatch messages or 64 KiB, which every service accepts. Full batches that wait for cmq share
	// requests of up to MaxWide messages and 256 KiB, as long as the responses take less than a second.
	//
	// A Batch above MaxWide counts as MaxWide. If the service or a proxy refuses a request with more than MaxBatch
	// messages, the Producer sends smaller ones for a minute. With a Batch above MaxBatch, RetryFor starts again for a
	// throttled request whenever another request succeeds.
	Batch      int
	BatchBytes int

	Linger      time.Duration // how long an incomplete batch waits for more messages; default 0: sent as soon as InFlight allows
	InFlight    int           // maximum concurrent requests; default 8. With 1, messages are stored in the order of the calls
	MaxMessages int           // maximum number of accepted messages without an outcome; default 10,000
	MaxBytes    int           // maximum size of those messages' bodies and attributes; default 32 MiB
	RetryFor    time.Duration // how long a batch is retried; default 30 s, negative: no retries

	// After an unknown outcome, a Producer repeats a batch only if the service can recognize the repeat; see
	// WithRepeatUnknown. Otherwise the caller gets the error. Once refuses to send where that could happen: the
	// messages fail with ErrUnsupportedCombination, unless they have a DedupID. With a queue it opens a session first
	// (see Queue.OpenSession), which older releases of cmq have too. Other services reject that: see Unsupported.
	Once bool

	// RepeatUnknown repeats such a batch anyway. No message is lost then, but some may be stored twice. The Client's
	// option WithRepeatUnknown sets it, unless Once is set.
	RepeatUnknown bool
}

func (o ProducerOptions) withDefaults() ProducerOptions {
	setDefault(&o.Batch, MaxBatch)
	setDefault(&o.BatchBytes, 64<<10)
	setDefault(&o.InFlight, 8)
	if o.Once {
		o.InFlight = min(o.InFlight, maxUnanswered)
	}
	setDefault(&o.MaxMessages, 10_000)
	setDefault(&o.MaxBytes, 32<<20)
	o.RetryFor = cmp.Or(o.RetryFor, defaultRetryFor)
	return o
}

// setDefault sets an option to def unless the option is positive.
func setDefault[T int | time.Duration](option *T, def T) {
	if *option <= 0 {
		*option = def
	}
}

// Producer sends messages in batches. It is safe for concurrent use, and runs goroutines only while it has messages to send. When
// MaxMessages or MaxBytes is reached, callers block until older messages are finished.
//
// A batch is retried with backoff for up to RetryFor, if the error is temporary and a repeat is safe. If the
// service rejects a batch because of one of its messages, the Producer sends the messages one by one, so that only that message
// fails.
//
// Messages with the same GroupID are stored in the order in which the Producer has accepted them, also after retries and failovers,
// because only one request at a time has messages of the group. Different groups share batches and are sent in parallel. Messages
// without a GroupID keep their order only if InFlight is 1. When a message of a group has finally failed, the Producer stops that
// group: see ErrGroupStopped.
type Producer struct {
	c        *Client
	name     string
	o        ProducerOptions
	to       sender
	defaults wire.SentFields // for the fields that a message lacks
	session  *session        // nil, unless a queue's Producer has Once
	ctx      context.Context // cancelled when Close stops waiting
	cancel   context.CancelFunc
	widest   requestSize   // the limit for batches that share a request
	narrow   narrowPeriod  // begins when the service has refused a wide request, and accepted all its messages in parts
	accepted atomic.Uint64 // number of requests that have succeeded
	outage   outage

	mu            sync.Mutex
	queues        []*batchQueue             // the first is for messages without a group; up to InFlight ordered queues follow
	groups        map[string]*producerGroup // the groups that have unfinished messages or are stopped
	number        uint64                    // of the last batch
	batches       int                       // number of unfinished batches
	workers       int
	withheld      int            // workers that InFlight allows, but the account's quota of connections does not
	scarce        narrowPeriod   // begins when that quota refuses a request; withheld applies until it is over
	idle          sync.WaitGroup // workers
	messages      int            // accepted and not finished
	bytes         int
	capacityFreed chan struct{} // closed when a batch finishes; nil if no caller is blocked
	flushes       []*flush
	quickBytes    int // the limit for the bytes of batches that share a request; see noteDurationLocked
	unread        *unreadFailures
	closed        bool
}

// batch holds messages that are sent together. Several batches may share a request.
type batch struct {
	producer *Producer
	number   uint64
	queue    *batchQueue
	messages []outgoing
	bytes    int
	done     chan struct{} // closed when the results of the messages are final
}

// outgoing is a message that a Producer has accepted.
type outgoing struct {
	body   string
	fields wire.SentFields
	delay  time.Duration
	group  *producerGroup // nil: it has no group id

	id        string
	duplicate bool
	err       error

	// Guarded by Producer.mu:
	readers int          // calls of Wait that have returned the result, or are waiting for it
	note    *failureNote // not nil while the message counts as an unread failure
}

func (m *outgoing) size() int {
	size := len(m.body)
	for _, value := range m.fields {
		size += len(value)
	}
	return size
}

// flush is a call of Flush that waits for all batches up to the number upTo.
type flush struct {
	upTo uint64
	left int
	done chan struct{}
}

// sender is the queue or topic that a Producer sends to.
type sender interface {
	sendOne(ctx context.Context, body string, o *sendOptions) (string, error)
	sendAll(ctx context.Context, bodies []string, o *sendOptions) ([]string, error)
}

func (q *Queue) sendOne(ctx context.Context, body string, o *sendOptions) (string, error) {
	return q.send(ctx, body, o)
}

func (q *Queue) sendAll(ctx context.Context, bodies []string, o *sendOptions) ([]string, error) {
	return q.batchSend(ctx, bodies, o)
}

// publisher is a sender for a topic, with fixed tags or a fixed routing key.
type publisher struct {
	t *Topic
	o PublishOptions
}

func (p publisher) sendOne(ctx context.Context, body string, o *sendOptions) (string, error) {
	return p.t.publish(ctx, body, &p.o, o)
}

func (p publisher) sendAll(ctx context.Context, bodies []string, o *sendOptions) ([]string, error) {
	return p.t.batchPublish(ctx, bodies, &p.o, o)
}

// NewProducer returns a Producer for the queue.
func (q *Queue) NewProducer(o ProducerOptions) *Producer {
	p := newProducer(q.c, q.name, o, q)
	if o.Once {
		p.session = newSession(q)
	}
	return p
}

// NewProducer returns a Producer for the topic. All its messages have the tags or routing key of p, and the attributes, GroupID and
// Priority of p unless a send specifies others. A send with a Delay is refused, and p.Keys is ignored.
func (t *Topic) NewProducer(o ProducerOptions, p PublishOptions) *Producer {
	producer := newProducer(t.c, t.name, o, publisher{t, p})
	p.DedupID = ""
	producer.defaults = p.defaults().fields()
	return producer
}

func newProducer(c *Client, name string, o ProducerOptions, to sender) *Producer {
	o.RepeatUnknown = o.RepeatUnknown || (c.repeatUnknown && !o.Once)
	p := &Producer{c: c, name: name, o: o.withDefaults(), to: to, queues: []*batchQueue{{}}, groups: make(map[string]*producerGroup)}
	p.widest = widestRequest(o)
	p.unread = new(unreadFailures)
	p.ctx, p.cancel = context.WithCancel(withCallerWaiting(context.Background())) // RetryFor bounds the waits
	return p
}

// Send calls SendAsync and waits for the result.
func (p *Producer) Send(ctx context.Context, body string) (string, error) {
	return p.SendWith(ctx, body, SendOptions{})
}

// SendWith calls SendWithAsync and waits for the result.
func (p *Producer) SendWith(ctx context.Context, body string, o SendOptions) (string, error) {
	f, err := p.SendWithAsync(ctx, body, o)
	if err != nil {
		return "", err
	}
	return f.Wait(ctx)
}

// SendAsync queues a message for sending. It blocks only while the Producer is full, and at most until ctx ends. An
// error, such as ErrClosed, ErrGroupStopped or that of ctx, means that the message was not accepted and is not stored.
func (p *Producer) SendAsync(ctx context.Context, body string) (Future, error) {
	return p.SendWithAsync(ctx, body, SendOptions{})
}

// SendDelayedAsync is like SendAsync, for a message that cannot be received until delay (whole seconds) has passed.
func (p *Producer) SendDelayedAsync(ctx context.Context, body string, delay time.Duration) (Future, error) {
	return p.SendWithAsync(ctx, body, SendOptions{Delay: delay})
}

// SendWithAsync is SendAsync with options. Each message of a batch keeps its own delay, attributes and keys.
func (p *Producer) SendWithAsync(ctx context.Context, body string, o SendOptions) (Future, error) {
	if _, isTopic := p.to.(publisher); isTopic && o.Delay > 0 {
		return Future{}, errDelayedPublish()
	}
	ctx, op := p.c.observe(ctx, OpCreate, p.name, 1)
	m := outgoing{body: body, delay: o.Delay, fields: withDefaults(o.defaults().fields(), p.defaults)}
	if len(o.Keys) > 0 {
		m.fields = withDefaults((&Content{MessageKeys: o.Keys[0]}).fields(), m.fields)
	}
	p.c.propagation.addToMessage(ctx, &m.fields)
	f, err := p.accept(ctx, &m)
	op.end(ctx, err)
	return f, err
}

func (p *Producer) accept(ctx context.Context, m *outgoing) (Future, error) {
	size := m.size()
	p.mu.Lock()
	defer p.mu.Unlock()
	for !p.closed && p.messages > 0 && (p.messages >= p.o.MaxMessages || p.bytes+size > p.o.MaxBytes) {
		if err := p.awaitCapacityLocked(ctx); err != nil {
			return Future{}, &DeliveryError{Outcome: NotStored, Err: err}
		}
	}
	if p.closed {
		return Future{}, ErrClosed
	}
	q, err := p.assignQueueLocked(m)
	if err != nil {
		return Future{}, err
	}
	b := p.batchLocked(q, size)
	b.messages = append(b.messages, *m)
	b.bytes += size
	p.messages++
	p.bytes += size
	if len(b.messages) >= p.batchLimit() || b.bytes >= p.o.BatchBytes {
		q.closeBatch()
	}
	p.workLocked(q)
	return Future{b, len(b.messages) - 1}, nil
}

// awaitCapacityLocked releases p.mu and waits until a batch finishes or the Producer is closed.
func (p *Producer) awaitCapacityLocked(ctx context.Context) error {
	if p.capacityFreed == nil {
		p.capacityFreed = make(chan struct{})
	}
	room := p.capacityFreed
	p.mu.Unlock()
	defer p.mu.Lock()
	select {
	case <-room:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// batchLocked returns the open batch of q if the message fits in it, and otherwise a new batch.
func (p *Producer) batchLocked(q *batchQueue, size int) *batch {
	if b := q.open; b != nil && b.bytes+size > p.o.BatchBytes {
		q.closeBatch()
	}
	if q.open == nil {
		p.number++
		p.batches++
		q.open = &batch{producer: p, number: p.number, queue: q, done: make(chan struct{})}
		q.open.messages = make([]outgoing, 0, q.lastLen)
		if p.o.Linger > 0 {
			b := q.open
			q.linger = time.AfterFunc(p.o.Linger, func() { p.lingerExpired(b) })
		}
	}
	return q.open
}

// lingerExpired sends a batch whose Linger time has passed.
func (p *Producer) lingerExpired(b *batch) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if b.queue.open == b {
		b.queue.closeBatch()
		p.workLocked(b.queue)
	}
}

// workLocked starts a worker if a batch of q can be sent and InFlight allows it.
func (p *Producer) workLocked(q *batchQueue) {
	if p.workers < p.maxWorkersLocked() && q.sendable(p.o.Linger) != nil {
		p.workers++
		p.idle.Go(p.work)
	}
}

// work sends batches until none is left.
func (p *Producer) work() {
	for {
		batches := p.next()
		if batches == nil {
			return
		}
		begun := time.Now()
		p.deliver(batches)
		p.finished(batches, time.Since(begun))
	}
}

// next takes the oldest batch that can be sent, and the following ones that can share its request. If there is none, it
// returns nil, and the worker must end.
func (p *Producer) next() []*batch {
	p.mu.Lock()
	defer p.mu.Unlock()
	var oldest *batch
	for _, q := range p.queues {
		if b := q.sendable(p.o.Linger); b != nil && (oldest == nil || b.number < oldest.number) {
			oldest = b
		}
	}
	if oldest == nil || p.workers > p.maxWorkersLocked() {
		p.workers--
		return nil
	}
	return p.takeLocked(oldest.queue)
}

// deliver sends batches until the outcomes of their messages are final.
func (p *Producer) deliver(batches []*batch) {
	some := make([]*outgoing, 0, len(batches)*len(batches[0].messages))
	for _, b := range batches {
		for i := range b.messages {
			if m := &b.messages[i]; !p.failIfStopped(m) {
				some = append(some, m)
			}
		}
	}
	for len(some) > 0 {
		n := p.partLength(some)
		if n < len(some) && p.mayBeWide() {
			p.deliverWide(some)
			return
		}
		p.deliverPart(some[:n], NotStored) // its response may announce wide requests
		some = p.withoutStopped(some[n:], NotStored)
	}
}

// deliverPart sends the messages of a part in one request, and reports whether that has succeeded. If the service
// rejects the request with a permanent error, deliverPart sends the messages one by one. For earlier, see attempts.
func (p *Producer) deliverPart(some []*outgoing, earlier Outcome) (accepted bool) {
	bodies, o := requestFor(some)
	ids, err := p.attempts(bodies, o, earlier)
	if err == nil || len(some) == 1 || OutcomeOf(err) != NotStored || Temporary(err) || p.ctx.Err() != nil {
		p.concludeRequest(some, o, ids, err)
		return err == nil
	}
	_ = p.endRequest(some, o, err) // the messages get their own errors
	for i, m := range some {
		if !p.failIfStopped(m) {
			ids, err := p.try(some[i:i+1], NotStored)
			p.record(some[i:i+1], ids, err)
		}
	}
	return false
}

// record sets the final result of the messages of one request.
func (p *Producer) record(some []*outgoing, ids []string, err error) {
	for i, m := range some {
		if err == nil {
			m.id = ids[i]
			continue
		}
		m.err = err
		p.maybeStopGroup(m)
	}
}

// try sends messages in one request, and retries as far as the options allow.
func (p *Producer) try(some []*outgoing, earlier Outcome) ([]string, error) {
	bodies, o := requestFor(some)
	ids, err := p.attempts(bodies, o, earlier)
	return ids, p.endRequest(some, o, err)
}

func requestFor(some []*outgoing) ([]string, *sendOptions) {
	bodies, each := make([]string, len(some)), make([]wire.SentFields, len(some))
	delays := make([]time.Duration, len(some))
	for i, m := range some {
		bodies[i], each[i] = m.body, m.fields
		delays[i] = m.delay
	}
	o := &sendOptions{fields: listFields(each), ofProducer: true}
	o.setDelays(delays)
	return bodies, o
}

// endRequest records that a request will not be retried again, and returns its error with advice.
func (p *Producer) endRequest(some []*outgoing, o *sendOptions, err error) error {
	for i, m := range some {
		m.duplicate = slices.Contains(o.confirmed.duplicateIndexes, i)
	}
	err = p.c.advise(o, err)
	o.endSession(false)
	if o.session != nil {
		p.session.done(o.session, err)
	}
	return err
}

// attempts makes the attempts of one request. earlier is Unknown if a wide request may have stored its messages, and
// otherwise NotStored.
func (p *Producer) attempts(bodies []string, o *sendOptions, earlier Outcome) ([]string, error) {
	begun := time.Now()
	accepted := p.accepted.Load()
	outcome := earlier
	for attempt := 0; ; attempt++ {
		ids, err := p.send(bodies, o)
		p.logOutage(begun, err)
		if err == nil {
			p.accepted.Add(1)
			return ids, nil
		}
		p.maybeWithholdWorker(err)
		renews := outcome == NotStored && p.session != nil && o.session != nil && needsOtherShard(o.session, err)
		if renews {
			p.session.done(o.session, ErrSession)
			o.session = nil
		} else if last := OutcomeOf(err); last != NotStored {
			outcome = last
		}
		may := (renews || Temporary(err)) && p.mayRepeat(o, outcome)
		if o.wide && (lacksRoom(err) || onlyThrottled(err, outcome)) {
			may = false // deliverWide tries the parts instead
		}
		if p.o.Batch > MaxBatch && onlyThrottled(err, outcome) && p.accepted.Load() != accepted {
			begun = time.Now() // the Producer's other requests have used the rate
			accepted = p.accepted.Load()
		}
		if !may || time.Since(begun)+RetryAfter(err) >= p.o.RetryFor || !pause(p.ctx, attempt, err) {
			if attempt > 0 || earlier == Unknown {
				err = &DeliveryError{Attempts: attempt + 1, Outcome: outcome, Err: err}
			}
			return nil, err
		}
		p.c.log.Info("retrying a batch", "to", p.name, "messages", len(bodies), "attempt", attempt+2, "error", err)
	}
}

// mayRepeat reports whether the options allow another attempt, after attempts that together have this outcome.
func (p *Producer) mayRepeat(o *sendOptions, outcome Outcome) bool {
	return outcome == NotStored || p.o.RepeatUnknown || o.idempotent()
}

// send makes one attempt. In a session, the first attempt gets a request number, which all retries reuse.
func (p *Producer) send(bodies []string, o *sendOptions) (ids []string, err error) {
	if p.ctx.Err() != nil {
		return nil, ErrClosed
	}
	o.once = p.o.Once
	o.repeatUnknown = p.o.RepeatUnknown
	if p.session != nil && o.session == nil {
		o.session, err = p.session.next(p.ctx)
		if err != nil && !(errors.Is(err, ErrUnsupportedCombination) && o.deduplicated()) {
			return nil, err
		}
		o.noTimedSession = true // a queue that cannot open a session has no timed ones either
	}
	if len(bodies) > 1 || o.wideCount > 0 {
		return p.to.sendAll(p.ctx, bodies, o)
	}
	id, err := p.to.sendOne(p.ctx, bodies[0], o)
	return []string{id}, err
}

// finished publishes the results of the batches of one request, which has taken this long.
func (p *Producer) finished(batches []*batch, took time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	bytes := 0
	for _, b := range batches {
		bytes += b.bytes
		p.finishLocked(b)
	}
	p.noteDurationLocked(bytes, took)
}

// finishLocked publishes the result of a batch, frees its capacity, and completes the flushes that waited for it.
func (p *Producer) finishLocked(b *batch) {
	p.noteFailuresLocked(b)
	close(b.done)
	p.batches--
	p.messages -= len(b.messages)
	p.releaseGroupsLocked(b)
	p.bytes -= b.bytes
	if p.capacityFreed != nil {
		close(p.capacityFreed)
		p.capacityFreed = nil
	}
	waiting := p.flushes[:0]
	for _, f := range p.flushes {
		if b.number <= f.upTo {
			f.left--
		}
		if f.left == 0 {
			close(f.done)
		} else {
			waiting = append(waiting, f)
		}
	}
	clear(p.flushes[len(waiting):])
	p.flushes = waiting
}

// Flush sends the accepted messages without waiting for Linger, and waits until all of them have a result, or ctx ends.
//
// It returns an error if a message has failed, unless Wait has returned that failure or an earlier Flush has reported
// it. The error has the number of these messages and wraps the error of one. Other messages may be stored; the Futures
// still have each result.
func (p *Producer) Flush(ctx context.Context) error {
	p.mu.Lock()
	for _, q := range p.queues {
		q.closeBatch()
		p.workLocked(q)
	}
	f := &flush{upTo: p.number, left: p.batches, done: make(chan struct{})}
	if f.left > 0 {
		p.flushes = append(p.flushes, f)
	} else {
		close(f.done)
	}
	unread := p.unread
	p.mu.Unlock()
	select {
	case <-f.done:
		return p.reportFailures(unread)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Close stops accepting messages, waits for the accepted ones, and reports failures like Flush. If ctx ends first, the
// remaining messages are abandoned: requests in flight end with an unknown outcome, and unsent messages with ErrClosed.
func (p *Producer) Close(ctx context.Context) error {
	p.mu.Lock()
	p.closed = true
	if p.capacityFreed != nil {
		close(p.capacityFreed)
		p.capacityFreed = nil
	}
	p.mu.Unlock()
	err := p.Flush(ctx)
	p.cancel()
	p.idle.Wait()
	return err
}
