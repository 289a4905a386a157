package link

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/opencmq/cmq/client/internal/wire"
)

// Call is one request and its response. Create it with NewCall. It may be reused after Do has returned or Done was called.
type Call struct {
	Request wire.Request
	Answer  wire.Answer

	// Done is called once for a call that was begun with Start, on the reader or another goroutine of the connection. No other
	// response is processed until it returns, so it must not block. It may start calls.
	Done func(call *Call, err error)

	done     chan struct{} // for Do: receives one value when err and Answer are set
	started  bool          // begun with Start, so Done is called instead
	watch    *watch        // for the context of a started call in flight; nil if the context cannot end
	err      error
	end      uint64        // offset of the end of its frame in the connection's output stream
	begun    time.Duration // since the connection was created
	deadline time.Duration // since the connection was created
}

// NewCall returns an empty Call.
func NewCall() *Call { return &Call{done: make(chan struct{}, 1)} }

// finish wakes the caller of Do, or calls Done. err and Answer must be set, and the connection must not touch the call afterwards.
func (call *Call) finish() {
	if !call.started {
		call.done <- struct{}{}
		return
	}
	call.Done(call, call.err)
}

// Error means that a call got no response.
type Error struct {
	Addr string
	Sent bool // false: the request was certainly not executed
	Err  error
}

// Error names the address.
func (e *Error) Error() string { return fmt.Sprintf("%s: %v", e.Addr, e.Err) }

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// Refused means that a server has rejected the credentials.
type Refused struct {
	Addr  string
	Code  int32 // module code
	Text  string
	Cause wire.Cause

	SecretID string // of the rejected login
}

// Error returns the address, the server's text and the code.
func (e *Refused) Error() string {
	return fmt.Sprintf("%s rejected the client's login: %s (error %d)", e.Addr, e.Text, e.Code)
}

// Causes that an Error wraps.
var (
	ErrTimeout       = fmt.Errorf("no answer in time: %w", context.DeadlineExceeded)
	ErrClosed        = errors.New("the client is closed")
	ErrNotAuthorized = errors.New("the server no longer treats this connection as logged in (306)")
	ErrRetired       = fmt.Errorf("the call was not sent: %w", ErrNotAuthorized)
	ErrSilent        = errors.New("the server has stopped sending data on this connection")
	ErrEnded         = errors.New("the server closed the connection")
	ErrDrained       = fmt.Errorf("%w, and has not executed the request", ErrEnded)
)
