package client

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Error is the error for a request that the service has rejected.
type Error struct {
	Code      int    // the JSON field "code"
	Module    int    // the number in parentheses at the start of "message"; 0 if there was none
	Message   string // "message" without that number
	RequestID string // empty in the Err values below
	Action    string // the rejected action; empty in the Err values below

	// Reason names the error, such as "rate_quota", and tells errors with the same numbers apart. It is empty for
	// ErrNoMessage and in most Err values below, and if the service is not cmq.
	Reason string

	args       string // a JSON array; with a slice, Error would not be comparable
	retryAfter time.Duration
	advice     string // see withAdvice
}

// Error returns the action, the message, both codes and the request id.
func (e *Error) Error() string {
	s := fmt.Sprintf("%s (code %d, module %d", e.Message, e.Code, e.Module)
	if e.RequestID != "" {
		s += ", request " + e.RequestID
	}
	s += ")"
	if e.Action != "" {
		s = e.Action + ": " + s
	}
	return s + e.advice
}

// Is reports whether target is an *Error with the same Code and Module. For ErrAlreadyCommitted and
// ErrAlreadyRolledBack, the Reason must be the same too.
func (e *Error) Is(target error) bool {
	t, ok := target.(*Error)
	if t == ErrAlreadyCommitted || t == ErrAlreadyRolledBack {
		return t.matches(e)
	}
	return ok && t.Code == e.Code && t.Module == e.Module
}

// matches reports whether other, which may be nil, has the numbers and the Reason of e.
func (e *Error) matches(other *Error) bool {
	return other != nil && other.Code == e.Code && other.Module == e.Module && other.Reason == e.Reason
}

// Errors that programs often need to distinguish; compare with errors.Is. ErrNobody means that a topic has no subscription,
// ErrNoRights that a permission is missing, and ErrNotPrivate that the server requires TLS.
var (
	ErrNoMessage     = &Error{Code: 7000, Module: 10200, Message: "no message"}
	ErrQueueNotExist = &Error{Code: 4440, Module: 10100, Message: "queue is not existed, or deleted"}
	ErrQueueExists   = &Error{Code: 4460, Module: 10210, Message: "queue is already existed"}
	ErrHandleInvalid = &Error{Code: 4430, Module: 10260, Message: "receipt handle is invalid"}
	ErrHeapFull      = &Error{Code: 4410, Module: 10240, Message: "reach maximum retention number of message"}
	ErrTopicNotExist = &Error{Code: 4440, Module: 10600, Message: "topic is not existed, or deleted"}
	ErrTopicExists   = &Error{Code: 4460, Module: 10550, Message: "topic is already existed"}
	ErrTopicInUse    = &Error{Code: 4000, Module: 10540, Message: "there exists subscriptions under this topic, please unsubscribe all of them before DeleteTopic"}
	ErrSubscribed    = &Error{Code: 4490, Module: 10470, Message: "subscribtion is already existed"}
	ErrNotSubscribed = &Error{Code: 4000, Module: 10560, Message: "subscription is not existed"}
	ErrEndpoint      = &Error{Code: 4000, Module: 10630, Message: "illegal endpoint"}
	ErrNobody        = &Error{Code: 6030, Module: 10650, Message: "topic has no subscription, please create a subscription before publishing message"}
	ErrNotPrepared   = &Error{Code: 4490, Module: 10770, Message: "message id is invalid"}
	ErrTransaction   = &Error{Code: 4490, Module: 10790, Message: "transaction message is not supported"}
	ErrSession       = &Error{Code: 6000, Module: 10840, Message: "the producer session does not exist any more, the outcome of its requests is unknown"}
	ErrRequestOld    = &Error{Code: 6000, Module: 10850, Message: "the request is too old for its producer session, its outcome is unknown"}
	ErrNoMatch       = &Error{Code: 6030, Module: 10730, Message: "no bindingKey or filterTag matches the routingKey or msgTag"}
	ErrMsgSize       = &Error{Code: 4400, Module: 10230, Message: "exceed maximum message size"}
	ErrNoDeadLetters = &Error{Code: 4490, Module: 10920, Message: "the queue has no dead-letter queue: set its deadLetterPolicy"}
	ErrTooMany       = &Error{Code: 6070, Module: 10690, Message: "too many unacked(inactive) messages or delayed messages"}
	ErrDiskFull      = &Error{Code: 6080, Module: 10800, Message: "the disks of the server are full, please try later"}
	ErrSiteDown      = &Error{Code: 6000, Module: 11360, Message: "this needs the other site, which is out of reach, or the link is paused; nothing was done, try again"}
	ErrSignature     = &Error{Code: 4100, Module: 10030, Message: "authentication failed"}
	ErrKeyUnknown    = &Error{Code: 4100, Module: 10270, Message: "secret id is not existed"}
	ErrKeyDisabled   = &Error{Code: 4100, Module: 10080, Message: "secret id status error"}
	ErrNotPrivate    = &Error{Code: 4100, Module: 11200, Message: "this server takes only requests over TLS: begin its address with https:// or tcps://"}
	ErrNoRights      = &Error{Code: 4000, Module: 10461, Message: "no cam authentication"}
	ErrThrottled     = &Error{Code: 4420, Module: 10250, Message: "qps throttling"}
	ErrFrequency     = &Error{Code: 4480, Module: 10460, Message: "exceed interface frequency limit, please slow down"}
)

// The errors of a Confirm that contradicts an earlier decision. Both also match ErrNotPrepared.
var (
	ErrAlreadyCommitted = &Error{
		Code: 4490, Module: 10770, Reason: "already_committed", Message: "the message is already committed",
	}
	ErrAlreadyRolledBack = &Error{
		Code: 4490, Module: 10770, Reason: "already_rolled_back", Message: "the message is already rolled back",
	}
)

// Errors about groups and deduplication. The Message of an error that matches ErrUnsupportedCombination says which settings of the
// queue, or which options of the message, cannot be used together.
var (
	ErrDedupFull              = &Error{Code: 4420, Module: 11460, Message: "the queue remembers its maximum number of deduplication ids"}
	ErrTooManyDelayed         = &Error{Code: 4420, Module: 11470, Message: "the FIFO queue has its maximum number of delayed sends"}
	ErrUnsupportedCombination = &Error{Code: 4000, Module: 11480, Message: "this combination of settings and options is not supported"}
)

// newError splits "(10200)no message" into number and text.
func newError(action string, code int, message, requestID string) *Error {
	e := &Error{Code: code, Message: message, RequestID: requestID, Action: action}
	if rest, ok := strings.CutPrefix(message, "("); ok {
		if num, text, ok := strings.Cut(rest, ")"); ok {
			if n, err := strconv.Atoi(num); err == nil {
				e.Module, e.Message = n, strings.TrimSpace(text)
			}
		}
	}
	return e
}

// HandleError says why one receipt handle of a batch was rejected.
type HandleError struct {
	Handle string
	Err    *Error
}

// BatchError is returned by Queue.BatchDelete and the other batch methods on handles when some or all handles were rejected. The
// operation has succeeded for the handles that are not listed.
type BatchError struct {
	Refusal *Error // the error of the whole call: some or all handles failed
	Failed  []HandleError
}

// Error says how many handles were rejected, and gives the reason for the first.
func (e *BatchError) Error() string {
	if len(e.Failed) == 0 {
		return e.Refusal.Error()
	}
	return fmt.Sprintf("%s; %d refused, the first (handle %s): %s", e.Refusal.Error(), len(e.Failed), e.Failed[0].Handle, e.Failed[0].Err.Message)
}

// Unwrap returns the error of the whole call and the errors of the individual handles.
func (e *BatchError) Unwrap() []error {
	errs := []error{e.Refusal}
	for _, f := range e.Failed {
		errs = append(errs, f.Err)
	}
	return errs
}

// TransportError means that no valid response was received from the service.
type TransportError struct {
	Endpoint string
	Action   string
	Sent     bool // false: the request was certainly not executed
	Err      error

	advice string // see withAdvice
}

// Error names the endpoint and says what is known about the request.
func (e *TransportError) Error() string {
	if e.Sent {
		return fmt.Sprintf("%s: no answer from %s (the request may have been carried out): %v%s",
			e.Action, e.Endpoint, e.Err, e.advice)
	}
	if errors.As(e.Err, new(*Error)) {
		return fmt.Sprintf("%s: %s is running, but cannot serve requests now: %v", e.Action, e.Endpoint, e.Err)
	}
	if errors.As(e.Err, new(*HandshakeError)) {
		return fmt.Sprintf("%s: %s: %v", e.Action, e.Endpoint, e.Err)
	}
	return fmt.Sprintf("%s: %s cannot be reached: %v", e.Action, e.Endpoint, e.Err)
}

// Unwrap returns the cause, for example context.DeadlineExceeded.
func (e *TransportError) Unwrap() error { return e.Err }

// notSent marks the error of a request that was not executed: no byte of it was sent, or the server has said that it
// did nothing.
type notSent struct{ error }

func (e notSent) Unwrap() error { return e.error }

func wasSent(err error) bool {
	return !errors.As(err, new(notSent))
}
