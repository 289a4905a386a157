//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/bench/load"
)

// This file has the clients of the subject "disk".

const (
	// fillWindow is the number of unanswered sends.
	fillWindow = 1024
	// drainReceives is the number of concurrent receives, each of a full batch. It is several times the node's
	// number of readers, so that receives wait for them.
	drainReceives = 64

	liveRate    = 200 // messages a second
	liveWorkers = 16  // producers, and as many consumers
)

// numberedBacklog is the messages of some queues. Message n begins with its number, and goes to queue n modulo the
// number of queues, so neighbours in the log belong to different queues.
type numberedBacklog struct {
	queues []*client.Queue
	each   int // messages in a queue
	size   int

	next    int           // the number of the next send; only the producer uses it
	arrived []atomic.Bool // by number
}

func newNumberedBacklog(c *cluster, tcp *client.Client, queues []string, each, size int) (*numberedBacklog, error) {
	b := &numberedBacklog{each: each, size: size, arrived: make([]atomic.Bool, each*len(queues))}
	for _, name := range queues {
		if err := mustQueue(c.client, name, plainSettings()); err != nil {
			return nil, err
		}
		b.queues = append(b.queues, tcp.Queue(name))
	}
	return b, nil
}

// fill sends all messages, one in each request. A rate of 0 is the highest possible.
func (b *numberedBacklog) fill(rate float64) (*load.Period, error) {
	return load.Complete(context.Background(), load.Spec{
		Producers: []load.Producer{b}, Window: fillWindow, Size: b.size, Sends: int64(len(b.arrived)), Rate: rate,
	})
}

// Send implements load.Producer.
func (b *numberedBacklog) Send(ctx context.Context, bodies []string, done func(error)) {
	body := fmt.Sprintf("%0*d%s", numberDigits, b.next, bodies[0][numberDigits:])
	b.queues[b.next%len(b.queues)].StartSend(ctx, body, func(_ string, err error) { done(err) })
	b.next++
}

// drain empties the queues [from, to), and adds each message to count. It fails unless each arrives exactly once.
func (b *numberedBacklog) drain(from, to int, count *atomic.Int64) error {
	queues := to - from
	s := load.Spec{Receives: int64(queues * b.each), Idle: maxMessageWait}
	for i := range (drainReceives + queues - 1) / queues * queues {
		index := from + i%queues
		r := &load.Receiver{Queue: b.queues[index], Max: batch, Wait: time.Second}
		s.Consumers = append(s.Consumers, checkingReceiver{r, b, index, count})
	}
	p, err := load.Complete(context.Background(), s)
	if err == nil && p.Received != s.Receives {
		err = fmt.Errorf("%d of %d messages have arrived", p.Received, s.Receives)
	}
	return err
}

// checkingReceiver fails at a message that was not sent to its queue, or that has arrived before.
type checkingReceiver struct {
	*load.Receiver
	backlog *numberedBacklog
	index   int // of the queue
	count   *atomic.Int64
}

// Receive implements load.Consumer.
func (r checkingReceiver) Receive(ctx context.Context) (load.Batch, error) {
	messages, err := r.Receiver.Receive(ctx)
	if err != nil || messages == nil {
		return nil, err
	}
	b := r.backlog
	for i := range messages.Len() {
		body := messages.Body(i)
		n, err := strconv.Atoi(body[:min(len(body), numberDigits)])
		if err != nil || len(body) != b.size || n < 0 || n >= len(b.arrived) || n%len(b.queues) != r.index {
			return nil, fmt.Errorf("queue %s has a body that was not sent to it: %.40q", r.Queue.Name(), body)
		}
		if b.arrived[n].Swap(true) {
			return nil, fmt.Errorf("message %d has arrived twice", n)
		}
	}
	r.count.Add(int64(messages.Len()))
	return messages, nil
}

// liveQueue is a queue whose consumers keep up, so that its messages are in memory. It has its own connections.
type liveQueue struct {
	client *client.Client
	run    *load.Run
	sent   atomic.Int64
	paused atomic.Bool // the producers send nothing

	received int64 // in the periods that have ended
	failure  error // the first in those periods
}

// startLiveQueue starts the clients. The caller must call stop.
func startLiveQueue(c *cluster, size int) (*liveQueue, error) {
	if err := mustQueue(c.client, "live", plainSettings()); err != nil {
		return nil, err
	}
	tcp, err := c.tcpClient()
	if err != nil {
		return nil, err
	}
	l, q := &liveQueue{client: tcp}, tcp.Queue("live")
	send := func(ctx context.Context, bodies []string) error {
		l.sent.Add(1)
		if l.paused.Load() {
			l.sent.Add(-1)
			return nil
		}
		return load.Sender(q)(ctx, bodies)
	}
	s := load.Spec{Size: size, Rate: liveRate, Stamp: true, StampPlanned: true}
	for range liveWorkers {
		s.Producers = append(s.Producers, load.SendFunc(send))
		s.Consumers = append(s.Consumers, &load.Receiver{Queue: q, Max: 1, Wait: time.Second})
	}
	l.run = load.Start(context.Background(), s)
	return l, nil
}

// take returns the times from the planned send to the receive, since the previous call.
func (l *liveQueue) take() load.Latency {
	p := l.run.Take()
	l.received += p.Received
	if l.failure == nil {
		l.failure = p.FirstError
	}
	return p.EndToEnd.Summary()
}

// finish ends the sends, and waits for their messages. It returns the same as take, including those late messages.
func (l *liveQueue) finish() (load.Latency, error) {
	l.paused.Store(true)
	ctx, cancel := context.WithTimeout(context.Background(), maxStall)
	defer cancel()
	for l.received+l.run.Counts().Received < l.sent.Load() && ctx.Err() == nil {
		pause(ctx, 10*time.Millisecond)
	}
	l.run.Finish()
	latency := l.take()
	if l.received != l.sent.Load() {
		return latency, errors.Join(l.failure, fmt.Errorf("%d of %d live messages have arrived", l.received, l.sent.Load()))
	}
	return latency, l.failure
}

func (l *liveQueue) stop() {
	l.run.Stop()
	l.client.Close()
}
