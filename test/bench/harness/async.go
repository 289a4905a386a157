package harness

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/bench/load"
)

// AsyncSender is a producer with many requests of one message in flight. It uses the SDK's asynchronous calls, because a goroutine for
// each request would cost as much as the request itself.
type AsyncSender struct{ Queue *client.Queue }

// Send implements load.Producer.
func (s AsyncSender) Send(ctx context.Context, bodies []string, done func(error)) {
	s.Queue.StartSend(ctx, bodies[0], func(_ string, err error) { done(err) })
}

// AsyncReceiver is the consumer that matches AsyncSender. Each of its slots receives a message, deletes it, and receives the next.
type AsyncReceiver struct {
	queue   *client.Queue
	arrived chan arrival // has room for all slots
	batch   []client.Message

	mu       sync.Mutex
	closed   bool
	receives sync.WaitGroup // in flight; Add needs mu
}

type arrival struct {
	message client.Message
	err     error
}

// NewAsyncReceiver begins to receive. The caller must call Close.
func NewAsyncReceiver(q *client.Queue, slots int) *AsyncReceiver {
	r := &AsyncReceiver{queue: q, arrived: make(chan arrival, slots)}
	for range slots {
		r.startReceive()
	}
	return r
}

func (r *AsyncReceiver) startReceive() {
	r.mu.Lock()
	if r.closed {
		r.mu.Unlock()
		return
	}
	r.receives.Add(1)
	r.mu.Unlock()
	r.queue.StartReceive(context.Background(), client.ReceiveOptions{Wait: time.Second}, r.received)
}

func (r *AsyncReceiver) received(messages []client.Message, err error) {
	defer r.receives.Done()
	switch {
	case err == nil:
		r.arrived <- arrival{message: messages[0]}
	case errors.Is(err, client.ErrNoMessage):
		r.startReceive()
	default:
		r.arrived <- arrival{err: err}
	}
}

// Receive implements load.Consumer.
func (r *AsyncReceiver) Receive(context.Context) (load.Batch, error) {
	timeout := time.NewTimer(200 * time.Millisecond)
	defer timeout.Stop()
	for len(r.batch) == 0 || len(r.arrived) > 0 {
		select {
		case a := <-r.arrived:
			if a.err != nil { // the next call returns the messages that r.batch has
				r.startReceive()
				return nil, a.err
			}
			r.batch = append(r.batch, a.message)
		case <-timeout.C:
			return r, nil
		}
	}
	return r, nil
}

// Len implements load.Batch.
func (r *AsyncReceiver) Len() int { return len(r.batch) }

// Body implements load.Batch.
func (r *AsyncReceiver) Body(i int) string { return r.batch[i].Body }

// Delete implements load.Batch.
func (r *AsyncReceiver) Delete(ctx context.Context) (err error) {
	var mu sync.Mutex // guards err
	var deletes sync.WaitGroup
	deleted := func(failure error) {
		if failure != nil {
			mu.Lock()
			err = failure
			mu.Unlock()
		}
		r.startReceive()
		deletes.Done()
	}
	deletes.Add(len(r.batch))
	for i := range r.batch {
		r.queue.StartDelete(ctx, r.batch[i].Handle, deleted)
	}
	deletes.Wait()
	r.batch = r.batch[:0]
	return err
}

// Close waits for the receives in flight, so that they take no message of a later load.
func (r *AsyncReceiver) Close() {
	r.mu.Lock()
	r.closed = true
	r.mu.Unlock()
	r.receives.Wait()
}
