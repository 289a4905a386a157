package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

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

// queueChecker is a Checker and the name of its queue, as the program spells it.
type queueChecker struct {
	queue string
	check Checker
}

// WithChecker sets the Checker that answers the service's queries about the prepared messages of a queue. From its
// first request about the queue on, the Client keeps a TCP connection for these queries, even while it is idle. That
// needs the permission ConfirmTransaction.
//
// The service may ask any Checker of a queue about any of its messages, including those of other programs and of
// earlier runs. So all Checkers of a queue must read the same database. Return Rollback only after you have made sure
// that the transaction can no longer commit: docs/guides/transactions.md shows how.
func WithChecker(queue string, check Checker) Option {
	return func(c *Client) error {
		if c.settings.checkers == nil {
			c.settings.checkers = make(map[string]queueChecker)
		}
		key := strings.ToLower(queue) // queue names are case-insensitive
		if check == nil {
			delete(c.settings.checkers, key)
			return nil
		}
		c.settings.checkers[key] = queueChecker{queue, check}
		return nil
	}
}

// SendPrepared stores one message that cannot be received until it is committed with Confirm. If no decision has arrived after
// firstQuery (whole seconds; 0: the queue's setting), the service asks the Checker. The queue must be Transactional (see Settings);
// otherwise the error is ErrTransaction. SendPrepared needs TCP.
func (q *Queue) SendPrepared(ctx context.Context, body string, firstQuery time.Duration) (string, error) {
	return q.send(ctx, body, &sendOptions{prepared: true, firstQuery: firstQuery})
}

// BatchSendPrepared is like SendPrepared, and stores 1 to MaxBatch messages atomically. cmq accepts up to MaxWide,
// as for BatchSend.
func (q *Queue) BatchSendPrepared(ctx context.Context, bodies []string, firstQuery time.Duration) ([]string, error) {
	return q.batchSend(ctx, bodies, &sendOptions{prepared: true, firstQuery: firstQuery})
}

// Confirm commits or rolls back prepared messages. It skips decisions that are Undecided. A *ConfirmError lists the messages that
// could not be confirmed. It is safe to repeat a Confirm. If a message was decided before, for example by a Checker:
//
//	nil                   it was decided the same way
//	ErrAlreadyRolledBack  it will never be delivered; send it again if its transaction has committed
//	ErrAlreadyCommitted   it is delivered despite this rollback
//	ErrNotPrepared        unknown: the service has forgotten the decision, or never had the message
//
// The second and third also match ErrNotPrepared, so test for them first.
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
	complete := len(call.Answer.Decisions) == len(call.Request.Decisions)
	for i, d := range call.Answer.Decisions {
		asked := wire.Undecided
		if complete && call.Request.Decisions[i].ID == d.ID {
			asked = call.Request.Decisions[i].State
		}
		if failure := decisionError(asked, d); failure != nil {
			failed.Failed = append(failed.Failed, UnconfirmedMessage{strconv.FormatUint(d.ID, 10), failure})
		}
	}
	if len(failed.Failed) > 0 {
		failed.partial = len(failed.Failed) < len(call.Request.Decisions)
		return failed
	}
	if complete { // the request fails for repeated decisions too
		return nil
	}
	return err
}

// decisionError returns the error of one decision, or nil if it is in force. Over TCP, the service refuses every
// decision after the first, as Tencent's clients expect, and only the reason names the first.
func decisionError(asked wire.State, result wire.Decision) *Error {
	if result.Code == 0 {
		return nil
	}
	e := refusal("Confirm", result.Code, result.Text).withCause(result.Cause)
	committed, rolledBack := ErrAlreadyCommitted.matches(e), ErrAlreadyRolledBack.matches(e)
	switch {
	case committed && asked == wire.Commit, rolledBack && asked == wire.Rollback:
		return nil
	case committed:
		e.Message = ErrAlreadyCommitted.Message
	case rolledBack:
		e.Message = ErrAlreadyRolledBack.Message
	}
	return e
}

// isUnknown reports whether the service did not know how a message was decided.
func (e *ConfirmError) isUnknown() bool {
	return slices.ContainsFunc(e.Failed, func(f UnconfirmedMessage) bool {
		return f.Err.Is(ErrNotPrepared) && !f.Err.Is(ErrAlreadyCommitted) && !f.Err.Is(ErrAlreadyRolledBack)
	})
}
