package client

import (
	"context"
	"errors"
	"iter"
	"strconv"
	"time"
)

// Names of attributes and metrics from the OpenTelemetry semantic conventions for messaging. This package does not import
// OpenTelemetry; an Observer of a few lines connects the two.
const (
	AttrSystem        = "messaging.system" // always "cmq"
	AttrOperationName = "messaging.operation.name"
	AttrOperationType = "messaging.operation.type"
	AttrDestination   = "messaging.destination.name"
	AttrMessageID     = "messaging.message.id"
	AttrBatchCount    = "messaging.batch.message_count"
	AttrErrorType     = "error.type"
	AttrServerAddress = "server.address"

	MetricDuration = "messaging.client.operation.duration" // seconds; every operation but process
	MetricSent     = "messaging.client.sent.messages"      // of operations of type send
	MetricConsumed = "messaging.client.consumed.messages"  // of operations of type receive
	MetricProcess  = "messaging.process.duration"          // seconds; of operations of type process
)

// OpKind is the type of an operation.
type OpKind string

// The types of operations. OpCreate means that a Producer has accepted a message; an OpSend sends its batch later.
const (
	OpCreate  OpKind = "create"
	OpSend    OpKind = "send"
	OpReceive OpKind = "receive"
	OpProcess OpKind = "process" // a Consumer's handler
	OpSettle  OpKind = "settle"  // delete, change of visibility, confirmation
)

// Operation describes one operation to an Observer.
type Operation struct {
	Kind        OpKind
	Destination string // name of the queue or topic
	MessageID   string // set for an operation on one message, if the id is known
	Count       int    // number of messages; for an OpReceive it is known only at the end
	Server      string // host and port; with several addresses, the most likely one

	// Message is the message that the handler of an OpProcess gets, and nil for other operations. It must not be changed.
	Message *Message
}

// Attributes returns the operation's attributes that have a value, by name. It includes AttrErrorType if err is not nil.
func (o Operation) Attributes(err error) iter.Seq2[string, any] {
	return func(yield func(string, any) bool) {
		for _, a := range []struct {
			name  string
			value any
			given bool
		}{
			{AttrSystem, "cmq", true},
			{AttrOperationName, string(o.Kind), true},
			{AttrOperationType, string(o.Kind), true},
			{AttrDestination, o.Destination, true},
			{AttrMessageID, o.MessageID, o.MessageID != ""},
			{AttrBatchCount, o.Count, o.Count > 1},
			{AttrServerAddress, o.Server, o.Server != ""},
			{AttrErrorType, ErrorType(err), err != nil},
		} {
			if a.given && !yield(a.name, a.value) {
				return
			}
		}
	}
}

// ErrorType returns a short, low-cardinality name for an error: the Module code of an *Error, "timeout", "canceled", "unreachable",
// "no_answer" or "other". It returns "" for nil.
func ErrorType(err error) string {
	var (
		refused *Error
		broken  *TransportError
	)
	switch {
	case err == nil:
		return ""
	case errors.As(err, &refused):
		return strconv.Itoa(refused.Module)
	case errors.Is(err, context.Canceled):
		return "canceled"
	case errors.Is(err, context.DeadlineExceeded):
		return "timeout"
	case errors.As(err, &broken) && !broken.Sent:
		return "unreachable"
	case errors.As(err, &broken):
		return "no_answer"
	}
	return "other"
}

// Observer is notified of operations, for traces and metrics. Its methods run on the goroutine that performs the operation and
// should return quickly. For StartSend, StartReceive and StartDelete, End runs on the goroutine that calls done, and must not block.
//
// To get one trace from the producer to the handler, add WithPropagation. Without that, MessageID links the two.
type Observer interface {
	// Start is called before an operation. It returns ctx or a context derived from it. The operation, or the Consumer's handler,
	// runs with that context.
	Start(ctx context.Context, op Operation) context.Context

	// End is called after the operation, with the context that Start returned. ErrNoMessage is not reported as an error: an empty
	// receive ends with Count 0 and a nil err.
	End(ctx context.Context, op Operation, took time.Duration, err error)
}

// observation is an operation in progress. It is zero if the Client has no Observer.
type observation struct {
	observer Observer
	op       Operation
	begun    time.Time
}

func (q *Queue) begin(ctx context.Context, kind OpKind, count int) (context.Context, observation) {
	return q.c.observe(ctx, kind, q.name, count)
}

func (c *Client) observe(ctx context.Context, kind OpKind, name string, count int) (context.Context, observation) {
	return c.start(ctx, Operation{Kind: kind, Destination: name, Count: count})
}

func (c *Client) start(ctx context.Context, op Operation) (context.Context, observation) {
	if c.observer == nil {
		return ctx, observation{}
	}
	op.Server = c.carrier.address()
	o := observation{c.observer, op, time.Now()}
	return c.observer.Start(ctx, o.op), o
}

func (o *observation) end(ctx context.Context, err error) {
	if o.observer != nil {
		o.observer.End(ctx, o.op, time.Since(o.begun), err)
	}
}

func (o *observation) endMessage(ctx context.Context, id string, err error) {
	o.op.MessageID = id
	o.end(ctx, err)
}

func (o *observation) received(ctx context.Context, messages []Message, err error) {
	if o.observer == nil {
		return
	}
	o.op.Count = len(messages)
	if len(messages) == 1 {
		o.op.MessageID = messages[0].ID
	}
	if errors.Is(err, ErrNoMessage) {
		err = nil
	}
	o.end(ctx, err)
}
