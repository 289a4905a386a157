package adminapi

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// CodeHeader carries the Code of an error response. It is a header because the status and the body, a line of text, are released.
const CodeHeader = "Cmq-Error-Code"

// EffectHeader carries the api.Effect of an error response.
const EffectHeader = "Cmq-Effect"

// Code identifies the kind of an error for programs. The text of an error is for people, and may change.
type Code string

// The error codes. Codes gives their statuses and meanings.
const (
	CodeInvalidRequest   Code = "invalid_request"
	CodeUnauthorized     Code = "unauthorized"
	CodeForbidden        Code = "forbidden"
	CodeTLSRequired      Code = "tls_required"
	CodeNotFound         Code = "not_found"
	CodeUnknownKey       Code = "unknown_key"
	CodeUnknownEndpoint  Code = "unknown_endpoint"
	CodeMethodNotAllowed Code = "method_not_allowed"
	CodeConflict         Code = "conflict"
	CodeUpgradeBlocked   Code = "upgrade_blocked"
	CodeSettingsDiffer   Code = "settings_differ"
	CodeDataGone         Code = "data_gone"
	CodeBusy             Code = "busy"
	CodeForceRequired    Code = "force_required"
	CodeThrottled        Code = "throttled"
	CodeRelayUnsupported Code = "relay_unsupported"
	CodeUpstreamFailed   Code = "upstream_failed"
	CodeUnavailable      Code = "unavailable"
)

// CodeOther is the Code of a response with a status that no node sends, for example from a proxy.
const CodeOther Code = "other"

// CodeInfo describes an error code.
type CodeInfo struct {
	Code    Code
	Status  int
	Meaning string
}

// Codes lists the error codes. Of the codes with the same status, the most general comes first.
func Codes() []CodeInfo {
	return []CodeInfo{
		{CodeInvalidRequest, http.StatusBadRequest, "The request cannot be read, or has an invalid value."},
		{CodeUnauthorized, http.StatusUnauthorized, "A request for metrics or diagnostics has no valid credential."},
		{CodeForbidden, http.StatusForbidden, "The caller has no permission for the request."},
		{CodeTLSRequired, http.StatusForbidden, "The request did not use TLS, and the node has tls.admin_required."},
		{CodeNotFound, http.StatusNotFound, "An account, user, queue, node or other object in the request does not exist."},
		{CodeUnknownKey, http.StatusNotFound, "The access key that is to be changed does not exist."},
		{CodeUnknownEndpoint, http.StatusNotFound, "The node does not have this path. It may run an older release."},
		{CodeMethodNotAllowed, http.StatusMethodNotAllowed, "The path does not accept this method."},
		{CodeConflict, http.StatusConflict, "The state or the feature level of the cluster does not allow the request."},
		{CodeUpgradeBlocked, http.StatusConflict, "Some nodes support a newer feature level, but not all of them are known to support it."},
		{CodeSettingsDiffer, http.StatusConflict, "The settings of a node may lose messages or lower security. Correct them, or set ignoreSettings."},
		{CodeDataGone, http.StatusGone, "The leader no longer keeps the data for a running backup: the leader has changed, its disk is full, " +
			"or the backup sent no request for half a minute."},
		{CodeBusy, http.StatusLocked, "Another operation on the queue or topic is about to end. Retry shortly."},
		{CodeForceRequired, http.StatusPreconditionRequired, "The change is risky. Repeat the request with force to make it anyway."},
		{CodeThrottled, http.StatusTooManyRequests, "The caller's account has exceeded a quota of requests. Retry later."},
		{CodeRelayUnsupported, http.StatusNotImplemented, "The node to which the request was forwarded cannot serve it: it is starting."},
		{CodeUpstreamFailed, http.StatusBadGateway, "The node to which the request was forwarded does not respond, or a test notification did not arrive."},
		{CodeUnavailable, http.StatusServiceUnavailable, "The node is starting or unhealthy, or a set has no leader. A change may have been made " +
			"nevertheless."},
	}
}

// Status returns the HTTP status of responses with this code.
func (c Code) Status() int {
	for _, info := range Codes() {
		if info.Code == c {
			return info.Status
		}
	}
	return http.StatusInternalServerError
}

// Error is an error response. A handler returns it to choose the code, and Client returns it for every status other than 200.
type Error struct {
	Code    Code
	Status  int
	Message string // the body of the response
	Effect  api.Effect

	// Details has the phrase of Message, and the reason and retry time of its cause, but no numbers. It is nil in a
	// response without DetailsHeader.
	Details *api.Error
}

func (e *Error) Error() string { return e.Message }

// RequestEffect implements api.EffectReporter.
func (e *Error) RequestEffect() api.Effect { return e.Effect }

// Wording implements api.Worded.
func (e *Error) Wording() api.Phrase {
	if e.Details == nil {
		return api.Phrase{Text: e.Message}
	}
	return e.Details.Phrase
}

// Errorf returns an *Error with a formatted message.
func Errorf(code Code, format string, args ...any) error {
	return Wrap(code, api.Errorf(format, args...))
}

// Wrap returns an *Error with the message and the details of err. If err states no effect, a status below 500 makes
// it a refusal, which has none.
func Wrap(code Code, err error) *Error {
	details := &api.Error{Phrase: api.PhraseOf(err)}
	cause, _ := errors.AsType[*api.Error](err)
	if inner, ok := errors.AsType[*Error](err); ok {
		cause = inner.Details
	}
	if cause != nil {
		details.Reason, details.RetryAfter = cause.Reason, cause.RetryAfter
	}
	effect, stated := api.StatedEffect(err)
	if !stated && code.Status() < http.StatusInternalServerError {
		effect = api.EffectNone
	}
	return &Error{Code: code, Status: code.Status(), Message: err.Error(), Effect: effect, Details: details}
}

// DetailsHeader carries Error.Details, in Base64 of: text | api.Error.ReasonFields. Only cmq's own programs read it.
const DetailsHeader = "Cmq-Error-Details"

// maxDetailsBytes keeps the headers of a response within the 4 KiB that proxies commonly allow.
const maxDetailsBytes = 2048

func detailsFields(f *codec.Form, e *api.Error) {
	f.Text(&e.Text)
	e.ReasonFields(f)
}

// SetHeaders sets the headers from which ParseError restores a result of Wrap.
func (e *Error) SetHeaders(header http.Header) {
	header.Set(CodeHeader, string(e.Code))
	header.Set(EffectHeader, e.Effect.String())
	if details := codec.Append(nil, detailsFields, e.Details); len(details) <= maxDetailsBytes {
		header.Set(DetailsHeader, base64.StdEncoding.EncodeToString(details))
	}
}

// CodeOf returns the code of the *Error in err's chain. It returns "" if there is none: after a call, that means success or no response.
func CodeOf(err error) Code {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	return ""
}

// ResponseCode returns the code with which the server responds if a handler fails with err. An *api.Error means that a replica set has
// rejected a command. Any other error without a code is a timeout or a failure to reach a leader.
func ResponseCode(err error) Code {
	switch code := CodeOf(err); {
	case code != "":
		return code
	case errors.Is(err, api.ErrKeyUnknown):
		return CodeUnknownKey
	case errors.As(err, new(*api.Error)):
		return CodeConflict
	}
	return CodeUnavailable
}

// ParseError returns the error that a response stands for.
func ParseError(status int, header http.Header, body []byte) *Error {
	e := &Error{Code: Code(header.Get(CodeHeader)), Status: status, Message: cmp.Or(strings.TrimSpace(string(body)), http.StatusText(status))}
	for _, effect := range []api.Effect{api.EffectNone, api.EffectPartial} {
		if header.Get(EffectHeader) == effect.String() {
			e.Effect = effect
		}
	}
	if e.Code == "" {
		e.Code = inferCode(status, e.Message)
	}
	encoded, _ := base64.StdEncoding.DecodeString(header.Get(DetailsHeader)) // if it is damaged, the reader fails
	r := codec.NewReader(encoded)
	if details := codec.Read(&r, detailsFields); !r.Bad() {
		e.Details = &details
	}
	return e
}

// inferCode finds the code of a response without CodeHeader. A proxy does not send the header, and the protocol for relayed
// requests has no headers. This is the only place that examines the text of an error.
func inferCode(status int, message string) Code {
	switch {
	case status == http.StatusNotFound && strings.Contains(message, "page not found"):
		return CodeUnknownEndpoint
	case status == http.StatusNotFound && strings.Contains(message, api.ErrKeyUnknown.Text):
		return CodeUnknownKey
	}
	for _, info := range Codes() {
		if info.Status == status {
			return info.Code
		}
	}
	return CodeOther
}

// UnreachableError means that the connection to an admin address has failed, or has timed out.
type UnreachableError struct {
	URL string
	Err error
}

func (e *UnreachableError) Error() string {
	return fmt.Sprintf("%s cannot be reached: %v; is the node running, and is this its admin address (admin.addr)?", e.URL, e.Err)
}

func (e *UnreachableError) Unwrap() error { return e.Err }

// BeforeSending reports whether the connection was never established, so that the request may be sent to another node.
func (e *UnreachableError) BeforeSending() bool {
	failure, ok := errors.AsType[*net.OpError](e.Err)
	return ok && failure.Op == "dial"
}

// timeoutError means that Client.Timeout has ended a request.
type timeoutError struct {
	limit     time.Duration
	mayChange bool // the request does not only read
}

func (e timeoutError) Error() string {
	if e.mayChange {
		return fmt.Sprintf("no response within %v (the request may have been carried out)", e.limit)
	}
	return fmt.Sprintf("no response within %v", e.limit)
}

func (timeoutError) Unwrap() error { return context.DeadlineExceeded }

// NotAdminError means that another kind of service listens at an address, or that its certificate is not accepted.
type NotAdminError struct {
	URL string
	Err error // the protocol error; nil if the response was valid HTTP
}

func (e *NotAdminError) Error() string {
	if errors.Is(e.Err, http.ErrSchemeMismatch) {
		return e.URL + ": this address does not use TLS, for which a node needs tls.cert_file; " +
			"to connect without TLS, begin it with http://"
	}
	if failure, ok := errors.AsType[*tls.CertificateVerificationError](e.Err); ok {
		advice := "use an address that the certificate names, or replace the node's certificate (tls.cert_file)"
		if errors.As(failure, new(x509.UnknownAuthorityError)) {
			advice = "give the certificate of its CA with --server-ca FILE or CMQ_SERVER_CA"
		}
		return fmt.Sprintf("the certificate of %s is not accepted: %v; %s", e.URL, failure.Err, advice)
	}
	text := e.URL + " does not answer like a cmq node: is this the admin address (admin.addr)?"
	if e.Err != nil {
		text += fmt.Sprintf(" (%v)", e.Err)
	}
	return text
}

func (e *NotAdminError) Unwrap() error { return e.Err }
