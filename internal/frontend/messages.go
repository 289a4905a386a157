package frontend

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
)

// Messages executes requests about the messages of an account's queues and topics.
//
// Start sends a call to the named queue (or topic, for a Publish) and passes the result to done; see api.Pending. The caller is
// recorded in traces. The implementation owns the call and everything it points to until done is called, and owns message bodies
// permanently.
//
// An error that the client caused is an *api.Error (use errors.As). Every call fails with ErrQueueNotExist or ErrTopicNotExist if
// the name is unknown. Calls that add messages can also fail with ErrMsgSize, ErrHeapFull, ErrTooMany and ErrDiskFull. For calls
// that combine several requests, see api.Joined.
//
//	Send              Stores all bodies or none. A request that a session repeats with the same number is stored once and returns
//	                  the same ids. After ErrSession or ErrRequestOld it is unknown whether the request was stored.
//	OpenSession       ID must not be 0.
//	Prepare           Interval 0 selects the queue's setting. For Origin.Conn see Producers. ErrTransaction if the queue is not
//	                  transactional.
//	Decide            Each entry of Errors is nil, ErrAlreadyCommitted, ErrAlreadyRolledBack, ErrNotPrepared (unknown)
//	                  or ErrTransaction.
//	ListPrepared      Ordered by id. Fewer than Max results mean the end of the list.
//	Peek              Returns up to 16 messages in their current state and changes nothing.
//	Job               Starts a JobSpec, whose queues are named by Target and Source, or sets the State of the job with this ID.
//	                  Returns the resulting status of the job. ErrJobRunning, ErrNoJob, ErrJobTarget.
//	Queries           The caller must forward the queries to producers, because each one counts against the queue's limit.
//	Receive           Returns as soon as there is a message. DefaultWait and Lock 0 select the queue's settings. On timeout
//	                  it returns no messages, or ErrNoMessage. ErrTooMany, ErrDiskFull.
//	Watch             Waits until a Receive may find a message, and locks nothing. Ready is 0 after a timeout.
//	Delete            Each entry of Errors is nil or ErrHandleInvalid. With Receipts, that error has one of the forms listed at api.Receipt.
//	ChangeVisibility  Ends the locks after Lock from now, or at once if Lock is 0. The receive still counts. Errors as for Delete.
//	DeadLetterNow     Dead-letters the messages now. Errors as for Delete. ErrNoDeadLetters.
//	Release           Undoes the receive of messages that no client got or processed. Errors as for Delete.
//	Rewind            ErrNotRewindable, ErrRewindTime, ErrRewindMessage.
//	ChangeDelay       Cancels or reschedules the delayed message with this ID. ErrNotDelayed.
//	Clear             Removes all messages.
//	Publish           Stores the messages once for every matching subscription, or not at all. ErrNoSubscription, ErrRoutingKey.
type Messages interface {
	Start(caller api.Caller, owner, name string, call api.Call, done func(*api.Reply, error)) api.Pending
}

// Ask calls m.Start and waits for the result.
func Ask(ctx context.Context, m Messages, owner, name string, call api.Call) (*api.Reply, error) {
	return api.Await(ctx, func(done func(*api.Reply, error)) api.Pending { return m.Start("", owner, name, call, done) })
}
