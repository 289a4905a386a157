package client

import (
	"errors"
	"fmt"
)

// Outcome says whether the service has executed a request that returned an error. For a send, that is whether the message is stored.
type Outcome int

// The outcomes.
const (
	Unknown   Outcome = iota // the request may have been executed, or may still be
	NotStored                // it was certainly not executed, and may be sent again
	Stored                   // it was certainly executed
)

// String returns "stored", "not stored" or "unknown".
func (o Outcome) String() string {
	switch o {
	case NotStored:
		return "not stored"
	case Stored:
		return "stored"
	}
	return "unknown"
}

// OutcomeOf classifies the error of a send, or of any other request that changes something:
//
//	nil, ErrKeysIgnored                              Stored
//	ErrSiteDown                                      NotStored
//	*Error with Code 6000 (the server failed)        Unknown
//	*Error 6040 (10750) of Confirm                   Unknown
//	any other *Error                                 NotStored
//	*TransportError with Sent                        Unknown
//	*TransportError without Sent                     NotStored
//	*CredentialsError                                NotStored
//	*NeedsEndpointError, ErrClosed, ErrGroupStopped  NotStored
//	*DeliveryError (of several attempts)             its Outcome
//	*BatchError (some handles were rejected)         Unknown; Failed lists the handles that were not processed
//	*ConfirmError                                    Unknown if some were confirmed or are unknown, else NotStored
//	a failed message in Producer.Flush or Close      Unknown; other messages may be stored
//	anything else                                    Unknown
func OutcomeOf(err error) Outcome {
	if _, ok := errors.AsType[*flushError](err); ok {
		return Unknown
	}
	if err == nil || errors.Is(err, ErrKeysIgnored) {
		return Stored
	}
	var (
		batch   *BatchError
		confirm *ConfirmError
		refused *Error
		broken  *TransportError
		needs   *NeedsEndpointError
		several *DeliveryError
	)
	switch {
	case errors.As(err, &several):
		return several.Outcome
	case errors.As(err, &batch), errors.As(err, &confirm) && (confirm.partial || confirm.isUnknown()):
		return Unknown
	case confirm != nil, errors.As(err, new(*CredentialsError)):
		return NotStored
	case errors.As(err, &broken):
		if broken.Sent {
			return Unknown
		}
		return NotStored
	case errors.As(err, &refused):
		if refused.Is(errConfirmFailed) || (refused.Code == codeServerFailed && !otherSiteMayServe(refused)) {
			return Unknown
		}
		return NotStored
	case errors.As(err, &needs), errors.Is(err, ErrClosed), errors.Is(err, ErrGroupStopped):
		return NotStored
	}
	return Unknown
}

// codeServerFailed is the code of errors that are not the caller's fault. If the service knows that it has executed nothing, it uses
// another code, except when it needs the other site.
const codeServerFailed = 6000

// errConfirmFailed replaces codeServerFailed for ConfirmTransaction, if the response lists no messages.
var errConfirmFailed = &Error{Code: 6040, Module: 10750}

// Temporary reports whether the same request may succeed later: the service was unreachable, failed, was overloaded or was full. The
// errors of a lost producer session are not temporary.
func Temporary(err error) bool {
	var (
		broken  *TransportError
		refused *Error
		needs   *NeedsEndpointError
	)
	if errors.Is(err, ErrClosed) || errors.As(err, &needs) {
		return false
	}
	if missing, ok := errors.AsType[*CredentialsError](err); ok {
		return !missing.Permanent
	}
	if ahead, ok := errors.AsType[*clockError](err); ok {
		return ahead.endsSoon()
	}
	if errors.As(err, &refused) {
		for _, t := range []*Error{ErrThrottled, ErrFrequency, ErrDiskFull, ErrHeapFull, ErrTooMany, ErrDedupFull, ErrTooManyDelayed} {
			if refused.Is(t) {
				return true
			}
		}
		return refused.Reason == reasonSessionShard || (refused.Code == codeServerFailed && !sessionLost(refused))
	}
	return errors.As(err, &broken)
}

// Unsupported reports whether the service rejected an action because it does not know it. Other services that speak the CMQ protocol
// reject the extensions of cmq in this way.
func Unsupported(err error) bool {
	var refused *Error
	return errors.As(err, &refused) && (refused.Module == 10430 || refused.Module == 10280)
}

// ErrClosed is returned after Close of the Client, Producer or Consumer.
var ErrClosed = errors.New("closed")

// DeliveryError reports the combined outcome of a call for which the last error alone would be misleading. It is returned in these
// cases:
//
//   - A Producer has made several attempts, or its caller has stopped waiting.
//   - A Client has repeated a send, and given up.
//   - An idempotent request, such as a send in a session or with a DedupID, was certainly not executed in its last attempt, but the outcome of an
//     earlier attempt is unknown.
//   - A call with more handles or decisions than fit in one request failed after some of its requests had succeeded.
type DeliveryError struct {
	Attempts int     // 0: the caller stopped waiting
	Outcome  Outcome // of all attempts together
	Err      error   // the last error

	advice string // see withAdvice
}

// Error returns the number of attempts, the outcome and the last error.
func (e *DeliveryError) Error() string {
	if e.Attempts == 0 {
		return fmt.Sprintf("stopped waiting before the outcome was known: %v%s", e.Err, e.advice)
	}
	why := e.Err
	if part, ok := why.(*DeliveryError); ok { // its attempts are already included in e.Attempts
		why = part.Err
	}
	return fmt.Sprintf("%d attempts, %s: %v%s", e.Attempts, e.Outcome, why, e.advice)
}

// Unwrap returns the last error.
func (e *DeliveryError) Unwrap() error { return e.Err }

// NeedsEndpointError means that an action needs a protocol for which the Client has no endpoint. Nothing was sent.
type NeedsEndpointError struct {
	Action string
	Scheme string // "http" or "tcp"
}

// Error says which endpoint to add.
func (e *NeedsEndpointError) Error() string {
	if e.Scheme == "tcp" {
		return fmt.Sprintf("%s is available only over TCP: create the client with a tcp://HOST:PORT endpoint, or with the option WithTCP", e.Action)
	}
	return fmt.Sprintf("%s is available only over HTTP: add the option WithEndpoints(\"http://HOST:PORT\") in addition to the tcp:// endpoint", e.Action)
}
