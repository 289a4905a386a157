package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/interrupt"
)

// headerSize is the length of the timestamp at the start of each body: the Unix time in nanoseconds at which the body was
// created, as 16 hexadecimal digits. Receivers use it to measure the latency from send to receive.
const headerSize = 16

// maxLatency is the upper bound of the histograms. Larger latencies are recorded as this value.
const maxLatency = 2 * time.Minute

// loadGenerator runs the senders and receivers of cmq bench.
type loadGenerator struct {
	options  Options
	clients  []*client.Client // one for each endpoint that carries messages
	manager  *client.Client   // creates and deletes queues; nil if there is no HTTP endpoint
	progress io.Writer
	redraw   bool
	body     []byte // random text from which bodies are sliced

	measuring atomic.Bool
	sent      atomic.Int64 // messages sent while measuring
	received  atomic.Int64
	planned   atomic.Int64 // open loop: the number of scheduled requests that senders have claimed
	remaining atomic.Int64 // receive mode: messages of the backlog that were not deleted yet
	lastDone  atomic.Int64 // receive mode: Unix nanoseconds of the last delete

	mu    sync.Mutex
	errs  map[string]int // failures by text
	hists histograms
}

// histograms are latencies in microseconds.
type histograms struct{ send, receive, delete, endToEnd *hdrhistogram.Histogram }

func newHistograms() histograms {
	one := func() *hdrhistogram.Histogram { return hdrhistogram.New(1, maxLatency.Microseconds(), 3) }
	return histograms{one(), one(), one(), one()}
}

func (h histograms) merge(o histograms) {
	h.send.Merge(o.send)
	h.receive.Merge(o.receive)
	h.delete.Merge(o.delete)
	h.endToEnd.Merge(o.endToEnd)
}

func recordLatency(h *hdrhistogram.Histogram, d time.Duration) {
	// Cannot fail: the value is within the histogram's bounds.
	_ = h.RecordValue(min(max(d.Microseconds(), 1), maxLatency.Microseconds()))
}

// newBody returns text that does not compress and needs no escaping, so that the protocol's encoding does not affect the
// measurement.
func newBody(size int) []byte {
	const letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	r := rand.New(rand.NewPCG(1, 2))
	b := make([]byte, size+4096)
	for i := range b {
		b[i] = letters[r.IntN(len(letters))]
	}
	return b
}

// makeBody returns a body that begins with the timestamp now.
func (l *loadGenerator) makeBody(buf []byte, now time.Time) string {
	buf = buf[:0]
	head := strconv.FormatInt(now.UnixNano(), 16)
	for range headerSize - len(head) {
		buf = append(buf, '0')
	}
	buf = append(buf, head...)
	from := int(now.UnixNano()/1000) % 4096
	return string(append(buf, l.body[from:from+l.options.Size-headerSize]...))
}

// run starts the workers, and measures after the warm-up.
func (l *loadGenerator) run(ctx context.Context, queues []string) (*Result, error) {
	l.hists = newHistograms()
	if l.options.Mode == "receive" {
		if err := l.fill(ctx, queues); err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var wg sync.WaitGroup
	begin := time.Now()
	l.measuring.Store(l.options.Warmup == 0) // without a warm-up, even the first request is counted
	workers := max(l.options.Outstanding/l.options.Batch, 1)
	for i := range workers {
		c, queue := l.clients[i%len(l.clients)], queues[i%len(queues)]
		if l.options.Mode != "receive" {
			wg.Go(func() { l.sender(ctx, c.Queue(queue), begin, workers) })
		}
		if l.options.Mode != "send" {
			wg.Go(func() { l.receiver(ctx, c.Queue(queue), cancel) })
		}
	}
	r := l.measure(ctx)
	cancel()
	wg.Wait()
	l.finish(r)
	if r.Sent+r.Received == 0 {
		return nil, fmt.Errorf("no message was sent or received; %s", l.firstError())
	}
	return r, nil
}

// measure waits for the warm-up and then for the measured period. It ends early if the backlog is drained or ctx ends, and late if
// there is no result yet.
func (l *loadGenerator) measure(ctx context.Context) *Result {
	l.wait(ctx, l.options.Warmup, "warm-up")
	before := readCPUUsage(l.options.PIDs)
	start := time.Now()
	l.measuring.Store(true)
	l.wait(ctx, l.options.Duration, l.options.Mode)
	l.awaitFirstResults(ctx)
	l.measuring.Store(false)
	end := time.Now()
	if done := l.lastDone.Load(); l.options.Mode == "receive" && l.remaining.Load() <= 0 && done > start.UnixNano() {
		end = time.Unix(0, done)
	}
	r := &Result{Mode: l.options.Mode, Protocol: l.options.protocol, Size: l.options.Size, Outstanding: l.options.Outstanding, Batch: l.options.Batch,
		Queues:    l.options.Queues,
		Endpoints: len(l.clients), Rate: l.options.Rate, Seconds: end.Sub(start).Seconds(), Sent: l.sent.Load(), Received: l.received.Load()}
	if l.options.Rate > 0 {
		due := int64(end.Sub(start).Seconds() * l.options.Rate)
		r.Late = max(0, due-r.Sent)
	}
	readCPUUsage(l.options.PIDs).fillRates(before, r)
	return r
}

// awaitFirstResults extends the measured period while the service has not answered the first requests. It waits at most for the
// timeout of a request, because there may be no message to count: --rate may be very low, or another program may empty the queue.
func (l *loadGenerator) awaitFirstResults(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, client.DefaultTimeout)
	defer cancel()
	for ctx.Err() == nil && !l.hasResults() {
		interrupt.SleepUntil(ctx, time.Now().Add(time.Millisecond))
	}
}

// hasResults reports whether a request has failed, or a message was counted in each direction that the mode measures.
func (l *loadGenerator) hasResults() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	sent := l.options.Mode == "receive" || l.sent.Load() > 0
	received := l.options.Mode == "send" || l.received.Load() > 0
	return len(l.errs) > 0 || sent && received
}

// wait sleeps for d or until ctx ends. On a terminal it shows the rates once a second.
func (l *loadGenerator) wait(ctx context.Context, d time.Duration, what string) {
	end := time.After(d)
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	sent, received := l.sent.Load(), l.received.Load()
	for {
		select {
		case <-ctx.Done():
			return
		case <-end:
			if l.redraw {
				fmt.Fprint(l.progress, "\r\x1b[K")
			}
			return
		case <-tick.C:
			s, r := l.sent.Load(), l.received.Load()
			if l.redraw {
				fmt.Fprintf(l.progress, "\r\x1b[K%s: %d sent/s, %d received/s", what, s-sent, r-received)
			}
			sent, received = s, r
		}
	}
}

func (l *loadGenerator) finish(r *Result) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r.SendLatency = latencyOf(l.hists.send)
	r.ReceiveLatency = latencyOf(l.hists.receive)
	r.DeleteLatency = latencyOf(l.hists.delete)
	r.EndToEnd = latencyOf(l.hists.endToEnd)
	r.Errors = l.errs
}

// fill stores the backlog of a receive run.
func (l *loadGenerator) fill(ctx context.Context, queues []string) error {
	var next atomic.Int64
	var wg sync.WaitGroup
	var failed atomic.Pointer[error]
	total, take := int64(l.options.Prefill), int64(min(client.MaxBatch, max(1, 1<<20/l.options.Size)))
	for i := range 64 {
		q := l.clients[i%len(l.clients)].Queue(queues[i%len(queues)])
		wg.Go(func() {
			buf := make([]byte, 0, l.options.Size)
			for failed.Load() == nil {
				n := min(take, total-next.Add(take)+take)
				if n <= 0 {
					return
				}
				bodies := make([]string, n)
				for j := range bodies {
					bodies[j] = l.makeBody(buf, time.Now())
				}
				_, err := q.BatchSend(ctx, bodies, 0)
				for client.RetryAfter(err) > 0 && ctx.Err() == nil {
					interrupt.SleepUntil(ctx, time.Now().Add(client.RetryAfter(err)))
					_, err = q.BatchSend(ctx, bodies, 0)
				}
				if err != nil {
					failed.CompareAndSwap(nil, &err)
				}
			}
		})
	}
	wg.Wait()
	l.remaining.Store(total)
	if total == 0 {
		l.remaining.Store(math.MaxInt64)
	}
	if err := failed.Load(); err != nil {
		return fmt.Errorf("filling the queues: %w", *err)
	}
	return nil
}

// sender sends until ctx ends. In an open loop the k-th request of all senders is planned for begin + k·batch/rate.
func (l *loadGenerator) sender(ctx context.Context, q *client.Queue, begin time.Time, senders int) {
	h := newHistograms()
	defer l.merge(h)
	n := l.batchSize()
	interval := time.Duration(0)
	if l.options.Rate > 0 {
		interval = time.Duration(float64(n) / l.options.Rate * float64(time.Second))
	}
	buf := make([]byte, 0, l.options.Size)
	bodies := make([]string, n)
	for ctx.Err() == nil {
		at := time.Now()
		if interval > 0 {
			at = begin.Add(time.Duration(l.planned.Add(1)-1) * interval)
			if !interrupt.SleepUntil(ctx, at) {
				return
			}
		}
		made := time.Now()
		for i := range bodies {
			bodies[i] = l.makeBody(buf, made)
		}
		err := sendBatch(ctx, q, bodies)
		if err != nil {
			l.recordError(ctx, err)
			continue
		}
		if l.measuring.Load() {
			l.sent.Add(int64(n))
			recordLatency(h.send, time.Since(at))
		}
	}
}

// batchSize returns the number of messages in one request. The service accepts at most 1 MiB of bodies per request.
func (l *loadGenerator) batchSize() int { return min(l.options.Batch, max(1, 1<<20/l.options.Size)) }

func sendBatch(ctx context.Context, q *client.Queue, bodies []string) (err error) {
	if len(bodies) == 1 {
		_, err = q.Send(ctx, bodies[0])
	} else {
		_, err = q.BatchSend(ctx, bodies, 0)
	}
	return err
}

// receiver receives and deletes messages until ctx ends. In receive mode it calls done when the backlog is drained.
func (l *loadGenerator) receiver(ctx context.Context, q *client.Queue, done context.CancelFunc) {
	h := newHistograms()
	defer l.merge(h)
	handles := make([]string, 0, l.options.Batch)
	wait := time.Second
	for ctx.Err() == nil {
		t0 := time.Now()
		messages, err := receiveBatch(ctx, q, l.options.Batch, wait)
		t1 := time.Now()
		if errors.Is(err, client.ErrNoMessage) {
			if l.options.Mode == "receive" && l.options.Prefill == 0 {
				done() // the existing backlog is drained
			}
			continue
		}
		if err != nil {
			l.recordError(ctx, err)
			continue
		}
		handles = handles[:0]
		for i := range messages {
			handles = append(handles, messages[i].Handle)
		}
		if err := deleteBatch(ctx, q, handles); err != nil {
			l.recordError(ctx, err)
			continue
		}
		t2 := time.Now()
		if l.measuring.Load() {
			l.received.Add(int64(len(messages)))
			recordLatency(h.receive, t1.Sub(t0))
			recordLatency(h.delete, t2.Sub(t1))
			if l.options.Mode == "both" {
				l.recordEndToEnd(h.endToEnd, messages, t1)
			}
		}
		if l.options.Mode == "receive" {
			l.lastDone.Store(t2.UnixNano())
			if l.remaining.Add(-int64(len(messages))) <= 0 {
				done()
			}
		}
	}
}

func (l *loadGenerator) recordEndToEnd(h *hdrhistogram.Histogram, messages []client.Message, now time.Time) {
	for _, m := range messages {
		if len(m.Body) < headerSize {
			continue // not sent by the benchmark
		}
		if made, err := strconv.ParseInt(m.Body[:headerSize], 16, 64); err == nil {
			recordLatency(h, time.Duration(now.UnixNano()-made))
		}
	}
}

func receiveBatch(ctx context.Context, q *client.Queue, max int, wait time.Duration) ([]client.Message, error) {
	if max > 1 {
		return q.BatchReceive(ctx, max, wait)
	}
	m, err := q.Receive(ctx, wait)
	if err != nil {
		return nil, err
	}
	return []client.Message{*m}, nil
}

func deleteBatch(ctx context.Context, q *client.Queue, handles []string) error {
	if len(handles) == 1 {
		return q.Delete(ctx, handles[0])
	}
	return q.BatchDelete(ctx, handles)
}

func (l *loadGenerator) merge(h histograms) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hists.merge(h)
}

// recordError counts an error, and backs off briefly so that an unavailable service is not called in a tight loop.
func (l *loadGenerator) recordError(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	text := err.Error()
	var refused *client.Error
	if errors.As(err, &refused) {
		text = fmt.Sprintf("%s (code %d/%d)", refused.Message, refused.Code, refused.Module)
	}
	l.mu.Lock()
	if l.errs[text] > 0 || len(l.errs) < 20 {
		l.errs[text]++
	} else {
		l.errs["other errors"]++
	}
	l.mu.Unlock()
	interrupt.SleepUntil(ctx, time.Now().Add(max(10*time.Millisecond, client.RetryAfter(err))))
}

func (l *loadGenerator) firstError() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	for text := range l.errs {
		return text
	}
	return "--duration was too short"
}
