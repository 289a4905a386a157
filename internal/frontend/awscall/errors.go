package awscall

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/iam/auth"
	"github.com/opencmq/cmq/internal/iam/quota"
)

// ErrorType is one of AWS's errors. Programs compare the code. In the JSON protocol, SDKs select an exception class by the shape.
type ErrorType struct {
	Shape, Code string
	Status      int
}

// NewErrorType returns an error type whose code is the name of its shape.
func NewErrorType(code string, status int) *ErrorType { return &ErrorType{code, code, status} }

// The errors that are the same in all services.
var (
	InvalidAction = NewErrorType("InvalidAction", http.StatusBadRequest)
	Unavailable   = NewErrorType("ServiceUnavailable", http.StatusServiceUnavailable)

	missingAction       = NewErrorType("MissingAction", http.StatusBadRequest)
	unknownOperation    = NewErrorType("UnknownOperationException", http.StatusNotFound)
	malformedQuery      = NewErrorType("MalformedQueryString", http.StatusBadRequest)
	requestTimeout      = NewErrorType("RequestTimeout", http.StatusBadRequest)
	incompleteSignature = NewErrorType("IncompleteSignature", http.StatusBadRequest)
	missingToken        = NewErrorType("MissingAuthenticationToken", http.StatusForbidden)
	unknownKey          = NewErrorType("InvalidClientTokenId", http.StatusForbidden)
	expiredToken        = NewErrorType("ExpiredToken", http.StatusForbidden)
	wrongSignature      = NewErrorType("SignatureDoesNotMatch", http.StatusForbidden)
	internalError       = NewErrorType("InternalError", http.StatusInternalServerError)
)

// With returns an error of this type with a formatted message.
func (t *ErrorType) With(format string, args ...any) *Error {
	return &Error{t, fmt.Sprintf(format, args...)}
}

// Fault says which side caused the error, in AWS's terms.
func (t *ErrorType) Fault() string {
	if t.Status >= http.StatusInternalServerError {
		return "Receiver"
	}
	return "Sender"
}

// Error is an error as the client gets it.
type Error struct {
	*ErrorType
	Message string
}

func (e *Error) Error() string { return e.Code + ": " + e.Message }

// RequestEffect implements api.EffectReporter.
func (e *Error) RequestEffect() api.Effect {
	if e.ErrorType == internalError {
		return api.EffectUnknown
	}
	return api.EffectNone
}

// Translation maps an error of CMQ's API to an error of AWS. An empty Message keeps CMQ's text.
type Translation struct {
	From    *api.Error
	To      *ErrorType
	Message string
}

var sharedTranslations = []Translation{
	{api.ErrSignature, wrongSignature, "The signature does not match. Check the secret access key, that the request has every header in SignedHeaders, and that no proxy changes them or the path."},
	{api.ErrKeyUnknown, unknownKey, "This cluster has no access key with that id. For local development, cmq dev --any-aws-key accepts any key."},
	{api.ErrKeyDisabled, unknownKey, "The access key is disabled or has expired."},
	{api.ErrFrequency, Unavailable, ""},
	{api.ErrDiskFull, Unavailable, ""},
	{api.ErrSiteDown, Unavailable, ""},
	{api.ErrOtherSite, Unavailable, ""},
}

var signatureErrors = map[auth.SigV4Cause]*ErrorType{
	auth.SignatureMissing: missingToken, auth.SignatureMalformed: incompleteSignature, auth.SignatureExpired: wrongSignature,
}

// Translate converts any error of this request to the error for the client, and logs failures that are the server's fault.
func (c *Call) Translate(err error) *Error {
	if e, is := errors.AsType[*Error](err); is {
		return e
	}
	refusal, internal := frontend.Refusal(c.Action, err)
	c.RecordRefusal(c.Backend(), err)
	if internal && !c.ClientClosed() {
		c.LogFailure(err)
	}
	if e, is := errors.AsType[*auth.SigV4Error](err); is {
		return &Error{signatureErrors[e.Cause], e.Text}
	}
	if e, is := errors.AsType[*api.SizeError](err); is {
		return c.service.TooLong(e.Size, e.Limit)
	}
	if lost := api.LossIn(err); lost != nil && internal {
		return internalError.With("The request may have taken effect in part: %s", lost.Text)
	}
	advised := c.Advise(c.Backend(), refusal)
	e := c.translateRefusal(advised)
	if quota.IsBacklogQuota(refusal) { // the translation has a fixed text, without the quota and the advice
		e.Message = strings.TrimSuffix(e.Message, ".") + strings.TrimPrefix(advised.Text, api.ErrHeapFull.Text)
	}
	return e
}

// translateRefusal converts the error that a CMQ client would get.
func (c *Call) translateRefusal(refusal *api.Error) *Error {
	switch {
	case refusal.Unavailable():
		return &Error{Unavailable, refusal.Text}
	case refusal.Equal(api.ErrTokenExpired):
		return expiredToken.With("The security token included in the request is expired")
	case refusal.Is(api.ErrThrottled):
		return &Error{c.service.Throttled, refusal.Text}
	case refusal.Is(api.ErrPermission):
		return &Error{c.service.AccessDenied, strings.TrimPrefix(refusal.Text, api.ErrPermission.Text+": ")}
	}
	for _, translations := range [...][]Translation{c.service.Translations, sharedTranslations} {
		for _, t := range translations {
			if refusal.Is(t.From) {
				return &Error{t.To, cmp.Or(t.Message, refusal.Text)}
			}
		}
	}
	if refusal.Code == api.ErrInternal.Code {
		return internalError.With("The request failed, and may or may not have taken effect. The node's log names the request as %d.", c.ID)
	}
	return &Error{c.service.InvalidParameter, refusal.Text}
}
