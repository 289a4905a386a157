package client

import (
	"context"
	"time"
)

// Queue is a handle for one queue. Getting a handle sends no request and does not create the queue.
type Queue struct {
	c    *Client
	name string
}

// Queue returns a handle for the queue with this name.
func (c *Client) Queue(name string) *Queue { return &Queue{c: c, name: name} }

// Name returns the name of the queue.
func (q *Queue) Name() string { return q.name }

// Client returns the client that the queue uses.
func (q *Queue) Client() *Client { return q.c }

// Send stores one message and returns its id. When it returns without an error, the message is on the disks of a majority of the
// queue's replicas. After an error, OutcomeOf says whether the message may be stored.
//
// If a node fails, Send repeats the request for up to 30 s, or until ctx ends, and the message is stored once. It
// returns an unknown outcome at once if the service could not recognize the repeat: see WithRepeatUnknown.
//
// The service may reject it with ErrQueueNotExist, ErrMsgSize (the limit is the queue's MaxMsgSize, at most 1 MiB), ErrHeapFull,
// ErrDiskFull or ErrTooMany.
func (q *Queue) Send(ctx context.Context, body string) (string, error) {
	return q.send(ctx, body, &sendOptions{})
}

// SendDelayed is like Send, for a message that cannot be received until delay (whole seconds) has passed.
func (q *Queue) SendDelayed(ctx context.Context, body string, delay time.Duration) (string, error) {
	return q.send(ctx, body, &sendOptions{delay: delay})
}

func (q *Queue) send(ctx context.Context, body string, o *sendOptions) (string, error) {
	ctx, op := q.begin(ctx, OpSend, 1)
	q.c.propagation.addToRequest(ctx, o)
	id, err := sendRepeating(ctx, q.c, destination{name: q.name}, o, func() (string, error) {
		return q.c.carrier.send(ctx, q.name, body, o)
	})
	op.endMessage(ctx, id, err)
	return id, err
}

// BatchSend stores 1 to MaxBatch messages atomically, and returns their ids in the same order. The bodies may have 1 MiB in total.
// cmq accepts up to MaxWide messages, unless a low rate limit or quota applies.
// The errors are those of Send.
func (q *Queue) BatchSend(ctx context.Context, bodies []string, delay time.Duration) ([]string, error) {
	return q.batchSend(ctx, bodies, &sendOptions{delay: delay})
}

func (q *Queue) batchSend(ctx context.Context, bodies []string, o *sendOptions) ([]string, error) {
	ctx, op := q.begin(ctx, OpSend, len(bodies))
	q.c.propagation.addToRequest(ctx, o)
	ids, err := sendRepeating(ctx, q.c, destination{name: q.name}, o, func() ([]string, error) {
		return q.c.carrier.batchSend(ctx, q.name, bodies, o)
	})
	op.end(ctx, err)
	return ids, err
}

// ReceiveOptions holds the parameters of a receive.
type ReceiveOptions struct {
	// Max is the maximum number of messages: up to MaxBatch, or up to MaxWide from cmq. 0 means one.
	Max int
	// Wait is how long to wait for the first message, at most 30 s and rounded up to whole seconds. 0 does not wait, and QueueWait
	// uses the queue's setting.
	Wait time.Duration
	// Visibility is how long the messages are locked, from 1 s to 12 h in whole seconds. 0 uses the queue's VisibilityTimeout. Over
	// HTTP only cmq supports it, and other services ignore it.
	Visibility time.Duration
}

// Receive receives one message and locks it. If there is none, it waits up to wait and then returns ErrNoMessage. A wait of 0 does
// not wait, and QueueWait uses the queue's setting.
//
// If ctx ends during the wait, the request is cancelled; over TCP that takes at most 200 ms. A message that the service delivered at
// the same moment is released. If that fails, the message stays locked for its visibility timeout and is then delivered again.
func (q *Queue) Receive(ctx context.Context, wait time.Duration) (*Message, error) {
	messages, err := q.ReceiveWith(ctx, ReceiveOptions{Wait: wait})
	if err != nil {
		return nil, err
	}
	return &messages[0], nil
}

// BatchReceive receives 1 to max messages. max may be up to MaxBatch, or up to MaxWide from cmq. It returns as soon as
// one message is available. For wait, see Receive.
func (q *Queue) BatchReceive(ctx context.Context, max int, wait time.Duration) ([]Message, error) {
	return q.ReceiveWith(ctx, ReceiveOptions{Max: max, Wait: wait})
}

// ReceiveWith receives messages with the given options. It returns at least one message, or an error: ErrNoMessage if none arrived
// in time, or ErrTooMany if the queue already has too many locked messages.
func (q *Queue) ReceiveWith(ctx context.Context, o ReceiveOptions) ([]Message, error) {
	return q.receive(ctx, o, nil)
}

// receive is ReceiveWith with an empty buffer, whose memory the result may use.
func (q *Queue) receive(ctx context.Context, o ReceiveOptions, buffer []Message) ([]Message, error) {
	ctx, op := q.begin(ctx, OpReceive, 0)
	messages, err := q.c.carrier.receive(ctx, q.name, o, buffer)
	op.received(ctx, messages, err)
	return messages, err
}

// Delete acknowledges a delivery and removes the message from the queue. ErrHandleInvalid means that the lock had expired or the
// message was already deleted. It is safe to repeat a delete.
func (q *Queue) Delete(ctx context.Context, handle string) error {
	ctx, op := q.begin(ctx, OpSettle, 1)
	err := q.c.carrier.delete(ctx, q.name, handle)
	op.end(ctx, err)
	return err
}

// BatchDelete deletes the messages of any number of handles, with up to MaxBatch per request, or MaxWide for cmq. A
// *BatchError lists the rejected handles; the other messages are deleted. After any other error the remaining handles are not tried,
// and it is safe to repeat the whole call.
func (q *Queue) BatchDelete(ctx context.Context, handles []string) error {
	ctx, op := q.begin(ctx, OpSettle, len(handles))
	err := q.inChunks(handles, func(some []string) error { return q.c.carrier.batchDelete(ctx, q.name, some) })
	op.end(ctx, err)
	return err
}

// ChangeVisibility makes the lock of a delivery expire d from now (whole seconds, at most 12 h), which may extend or shorten it. The
// handle stays valid until then. With 0 the message can be received again at once, but unlike with Release this delivery still
// counts. ErrHandleInvalid means that the lock had already expired.
//
// It is an extension of cmq. Other services reject it: see Unsupported.
func (q *Queue) ChangeVisibility(ctx context.Context, handle string, d time.Duration) error {
	return q.BatchChangeVisibility(ctx, []string{handle}, d)
}

// BatchChangeVisibility is ChangeVisibility for any number of handles, split into requests as in BatchDelete. A *BatchError lists
// the rejected handles.
func (q *Queue) BatchChangeVisibility(ctx context.Context, handles []string, d time.Duration) error {
	ctx, op := q.begin(ctx, OpSettle, len(handles))
	err := q.inChunks(handles, func(some []string) error { return q.c.carrier.changeVisibility(ctx, q.name, some, d) })
	op.end(ctx, err)
	return err
}

// BatchRetry is BatchChangeVisibility for messages whose processing has failed, and that are to be delivered again
// after d. While they wait, they do not count against the fair share of their groups.
func (q *Queue) BatchRetry(ctx context.Context, handles []string, d time.Duration) error {
	ctx, op := q.begin(ctx, OpSettle, len(handles))
	err := q.inChunks(handles, func(some []string) error { return q.c.carrier.retry(ctx, q.name, some, d) })
	op.end(ctx, err)
	return err
}

// Release returns a message that the caller has not processed. The message can be received again at once, and this delivery does not
// count for the dead-letter policy. ErrHandleInvalid means that the lock had already expired.
//
// It is an extension of cmq. Other services
// reject it.
func (q *Queue) Release(ctx context.Context, handle string) error {
	return q.BatchRelease(ctx, []string{handle})
}

// BatchRelease is Release for any number of handles, split into requests as in BatchDelete. A *BatchError lists the rejected
// handles.
func (q *Queue) BatchRelease(ctx context.Context, handles []string) error {
	ctx, op := q.begin(ctx, OpSettle, len(handles))
	err := q.inChunks(handles, func(some []string) error { return q.c.carrier.release(ctx, q.name, some) })
	op.end(ctx, err)
	return err
}

// DeadLetter moves a received message to the queue's dead-letter queue at once, however often it was received. Use it when another
// delivery would not help. The first KiB of why appears as Origin.Error of the dead letter. ErrHandleInvalid means that the lock had
// already expired. ErrNoDeadLetters means that the queue has no dead-letter queue; the message then stays locked.
//
// It is an extension of cmq. Other services reject it: see Unsupported.
func (q *Queue) DeadLetter(ctx context.Context, handle, why string) error {
	return q.BatchDeadLetter(ctx, []string{handle}, why)
}

// BatchDeadLetter is DeadLetter for any number of handles, split into requests as in BatchDelete. A *BatchError lists the rejected
// handles.
func (q *Queue) BatchDeadLetter(ctx context.Context, handles []string, why string) error {
	why = why[:min(len(why), maxReasonBytes)]
	ctx, op := q.begin(ctx, OpSettle, len(handles))
	err := q.inChunks(handles, func(some []string) error { return q.c.carrier.deadLetter(ctx, q.name, some, why) })
	op.end(ctx, err)
	return err
}

// maxReasonBytes limits the error text that is sent with a dead letter, which may be as long as a program's whole output. The
// service keeps 1 KiB of it, in whole characters.
const maxReasonBytes = 4 << 10
