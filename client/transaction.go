package client

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/opencmq/cmq/client/internal/link"
	"github.com/opencmq/cmq/client/internal/wire"
)

// State is the decision about a prepared message.
type State int

// The states. The zero value decides nothing.
const (
	Undecided State = iota // the service asks again later
	Commit                 // consumers can receive it from now on
	Rollback               // the message is discarded
)

// String returns "commit", "rollback" or "undecided".
func (s State) String() string {
	switch s {
	case Commit:
		return "commit"
	case Rollback:
		return "rollback"
	}
	return "undecided"
}

// Decision is the decision about one prepared message.
type Decision struct {
	ID    string // message id
	State State
}

// Checker returns the outcome of the local transaction that belongs to a prepared message. The service asks when it has received no
// decision for a while, because the producer crashed or its confirmation was lost. After Undecided it asks again later, up to the
// queue's MaxQueryCount. ctx is cancelled when the Client is closed.
type Checker func(ctx context.Context, queue, msgID string) State

// WithChecker sets the Checker that answers the service's queries about the prepared messages of a queue. The queries arrive on a
// connection over which this Client has sent prepared messages to the queue. A program that prepares messages should have a Checker
// that still knows the outcomes after the program restarts. If that connection breaks, the Client replaces it, even
// while it is idle.
func WithChecker(queue string, check Checker) Option {
	return func(c *Client) error {
		if c.settings.checkers == nil {
			c.settings.checkers = make(map[string]Checker)
		}
		c.settings.checkers[strings.ToLower(queue)] = check // queue names are case-insensitive
		return nil
	}
}

// SendPrepared stores one message that cannot be received until it is committed with Confirm. If no decision has arrived after
// firstQuery (whole seconds; 0: the queue's setting), the service asks the Checker. The queue must be Transactional (see Settings);
// otherwise the error is ErrTransaction. SendPrepared needs TCP.
func (q *Queue) SendPrepared(ctx context.Context, body string, firstQuery time.Duration) (string, error) {
	return q.send(ctx, body, &sendOptions{prepared: true, firstQuery: firstQuery})
}

// BatchSendPrepared is like SendPrepared, and stores 1 to MaxBatch messages atomically.
func (q *Queue) BatchSendPrepared(ctx context.Context, bodies []string, firstQuery time.Duration) ([]string, error) {
	return q.batchSend(ctx, bodies, &sendOptions{prepared: true, firstQuery: firstQuery})
}

// Confirm commits or rolls back prepared messages. It skips decisions that are Undecided. A *ConfirmError lists the messages that
// could not be confirmed, with ErrNotPrepared for those that do not exist or were already decided. It is safe to repeat a Confirm;
// after an attempt with an unknown outcome, expect ErrNotPrepared.
//
// Over HTTP, Confirm is an extension of cmq. It sends the commits first, and an error of a whole request leaves the remaining
// messages undecided.
//
// Any client may confirm a message, not only its sender: see PreparedMessages.
func (q *Queue) Confirm(ctx context.Context, decisions ...Decision) error {
	ctx, op := q.begin(ctx, OpSettle, len(decisions))
	err := q.c.carrier.confirm(ctx, q.name, decisions)
	op.end(ctx, err)
	return err
}

// ConfirmError is returned by Confirm when some messages could not be confirmed. The others were.
type ConfirmError struct {
	Failed []UnconfirmedMessage

	partial bool // some messages were confirmed
}

// UnconfirmedMessage says why one message was not confirmed.
type UnconfirmedMessage struct {
	ID  string
	Err *Error
}

// Error says how many messages were not confirmed, and gives the reason for the first.
func (e *ConfirmError) Error() string {
	if len(e.Failed) == 1 {
		return fmt.Sprintf("message %s could not be committed or rolled back: %v", e.Failed[0].ID, e.Failed[0].Err)
	}
	return fmt.Sprintf("%d messages could not be committed or rolled back; the first (%s): %v", len(e.Failed), e.Failed[0].ID, e.Failed[0].Err)
}

// Unwrap returns the errors of the individual messages.
func (e *ConfirmError) Unwrap() (errs []error) {
	for _, f := range e.Failed {
		errs = append(errs, f.Err)
	}
	return errs
}

// wire returns the protocol's number for Commit or Rollback. decided is false for Undecided.
func (s State) wire() (state wire.State, decided bool) {
	switch s {
	case Commit:
		return wire.Commit, true
	case Rollback:
		return wire.Rollback, true
	}
	return 0, false
}

func (t *tcpCarrier) confirm(ctx context.Context, queue string, decisions []Decision) error {
	call := t.call(wire.Confirm, queue)
	defer t.put(call)
	for _, d := range decisions {
		id, err := strconv.ParseUint(d.ID, 10, 64)
		if err != nil {
			return fmt.Errorf("message id %q is not a number", d.ID)
		}
		if state, decided := d.State.wire(); decided {
			call.Request.Decisions = append(call.Request.Decisions, wire.Decision{ID: id, State: state})
		}
	}
	if len(call.Request.Decisions) == 0 {
		return nil
	}
	err := t.do(ctx, "Confirm", call, 0, onlyUnsent)
	var refused *Error
	if err != nil && !errors.As(err, &refused) {
		return err
	}
	failed := &ConfirmError{}
	for _, d := range call.Answer.Decisions {
		if d.Code != 0 {
			failure := refusal("Confirm", d.Code, d.Text).withCause(d.Cause)
			failed.Failed = append(failed.Failed, UnconfirmedMessage{strconv.FormatUint(d.ID, 10), failure})
		}
	}
	if len(failed.Failed) > 0 {
		failed.partial = len(failed.Failed) < len(call.Request.Decisions)
		return failed
	}
	return err
}

// maxChecks limits the number of Checkers that run concurrently. Further queries are dropped, and the service repeats them.
const maxChecks = 64

// checks answers the service's queries about prepared messages.
type checks struct {
	t      *tcpCarrier
	ctx    context.Context // cancelled by close
	cancel context.CancelFunc

	mu        sync.Mutex
	running   int
	connected map[string]bool // the queues, in lower case, for which keepConnected runs
	closed    bool
	work      sync.WaitGroup
}

func (k *checks) init(t *tcpCarrier) {
	k.t, k.connected = t, map[string]bool{}
	k.ctx, k.cancel = context.WithCancel(context.Background())
}

func (k *checks) close() {
	k.mu.Lock()
	k.closed = true
	k.mu.Unlock()
	k.cancel()
	k.work.Wait()
}

// onQuery runs on the reader goroutine of a connection, so it starts the Checker and does not wait for it.
func (k *checks) onQuery(conn *link.Conn, queue string, id uint64) {
	check := k.t.c.settings.checkers[strings.ToLower(queue)]
	if check == nil {
		k.t.c.log.Warn("the service asks about a prepared message, but there is no checker for its queue", "queue", queue, "msg_id", id)
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed || k.running == maxChecks {
		return
	}
	k.running++
	k.work.Go(func() {
		defer k.leave()
		k.answer(conn, check, queue, id)
	})
}

func (k *checks) leave() {
	k.mu.Lock()
	k.running--
	k.mu.Unlock()
}

// answer calls the Checker and sends its decision on the connection that the query came from. A Checker that panics decides nothing.
func (k *checks) answer(conn *link.Conn, check Checker, queue string, id uint64) {
	defer func() {
		if r := recover(); r != nil {
			k.t.c.log.Error("a checker panicked; the service will ask again", "queue", queue, "msg_id", id, "panic", r)
		}
	}()
	state, decided := check(k.ctx, queue, strconv.FormatUint(id, 10)).wire()
	if !decided {
		return
	}
	call := k.t.call(wire.Confirm, queue)
	defer k.t.put(call)
	call.Request.Decisions = append(call.Request.Decisions, wire.Decision{ID: id, State: state})
	if err := conn.Do(k.ctx, call, k.t.c.timeout); err != nil {
		k.t.c.log.Warn("a commit or rollback got no response; the service will ask again", "queue", queue, "msg_id", id, "error", err)
	}
}
