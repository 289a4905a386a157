package load

import (
	"context"
	"errors"
	"time"

	"github.com/opencmq/cmq/client"
)

// Sender returns a producer that has one request in flight. It uses the batch API for more than one message.
func Sender(q *client.Queue) SendFunc {
	return func(ctx context.Context, bodies []string) (err error) {
		if len(bodies) == 1 {
			_, err = q.Send(ctx, bodies[0])
		} else {
			_, err = q.BatchSend(ctx, bodies, 0)
		}
		return err
	}
}

// Receiver is a consumer that has one request in flight. It uses the batch API for more than one message.
type Receiver struct {
	Queue *client.Queue
	Max   int           // messages in a receive
	Wait  time.Duration // of a long poll

	messages []client.Message
	handles  []string
}

// Receive implements Consumer.
func (r *Receiver) Receive(ctx context.Context) (_ Batch, err error) {
	if r.Max > 1 {
		r.messages, err = r.Queue.BatchReceive(ctx, r.Max, r.Wait)
	} else {
		var m *client.Message
		if m, err = r.Queue.Receive(ctx, r.Wait); err == nil {
			r.messages = append(r.messages[:0], *m)
		}
	}
	if errors.Is(err, client.ErrNoMessage) {
		return nil, nil
	}
	return r, err
}

// Len implements Batch.
func (r *Receiver) Len() int { return len(r.messages) }

// Body implements Batch.
func (r *Receiver) Body(i int) string { return r.messages[i].Body }

// Delete implements Batch.
func (r *Receiver) Delete(ctx context.Context) error {
	r.handles = r.handles[:0]
	for i := range r.messages {
		r.handles = append(r.handles, r.messages[i].Handle)
	}
	if len(r.handles) == 1 {
		return r.Queue.Delete(ctx, r.handles[0])
	}
	return r.Queue.BatchDelete(ctx, r.handles)
}
