package sqs

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/iam/auth"
)

// errorType is one of AWS's errors. Programs compare the code, and SDKs select an exception class by the shape.
type errorType struct {
	shape, code string
	status      int
}

// plain returns an error type whose code is the name of its shape.
func plain(shape string, status int) *errorType { return &errorType{shape, shape, status} }

// prefixed returns an error type whose code has SQS's prefix.
func prefixed(shape string) *errorType {
	return &errorType{shape, "AWS.SimpleQueueService." + shape, http.StatusBadRequest}
}

var (
	queueDoesNotExist    = &errorType{"QueueDoesNotExist", "AWS.SimpleQueueService.NonExistentQueue", http.StatusBadRequest}
	queueNameExists      = &errorType{"QueueNameExists", "QueueAlreadyExists", http.StatusBadRequest}
	invalidParameter     = &errorType{"InvalidParameterValueException", "InvalidParameterValue", http.StatusBadRequest}
	missingParameter     = &errorType{"MissingRequiredParameterException", "MissingParameter", http.StatusBadRequest}
	queueDeletedRecently = prefixed("QueueDeletedRecently")
	emptyBatch           = prefixed("EmptyBatchRequest")
	tooManyEntries       = prefixed("TooManyEntriesInBatchRequest")
	entryIDsNotDistinct  = prefixed("BatchEntryIdsNotDistinct")
	invalidEntryID       = prefixed("InvalidBatchEntryId")
	batchTooLong         = prefixed("BatchRequestTooLong")
	unsupported          = prefixed("UnsupportedOperation")

	invalidAttributeName  = plain("InvalidAttributeName", http.StatusBadRequest)
	invalidAttributeValue = plain("InvalidAttributeValue", http.StatusBadRequest)
	invalidContents       = plain("InvalidMessageContents", http.StatusBadRequest)
	invalidAction         = plain("InvalidAction", http.StatusBadRequest)
	missingAction         = plain("MissingAction", http.StatusBadRequest)
	malformedQuery        = plain("MalformedQueryString", http.StatusBadRequest)
	requestTimeout        = plain("RequestTimeout", http.StatusBadRequest)
	incompleteSignature   = plain("IncompleteSignature", http.StatusBadRequest)
	invalidHandle         = plain("ReceiptHandleIsInvalid", http.StatusNotFound)
	invalidAddress        = plain("InvalidAddress", http.StatusNotFound)
	resourceNotFound      = plain("ResourceNotFoundException", http.StatusNotFound)
	overLimit             = plain("OverLimit", http.StatusForbidden)
	throttled             = plain("RequestThrottled", http.StatusForbidden)
	missingToken          = plain("MissingAuthenticationToken", http.StatusForbidden)
	unknownKey            = plain("InvalidClientTokenId", http.StatusForbidden)
	wrongSignature        = plain("SignatureDoesNotMatch", http.StatusForbidden)
	accessDenied          = plain("AccessDenied", http.StatusForbidden)
	internalError         = plain("InternalError", http.StatusInternalServerError)
	unavailable           = plain("ServiceUnavailable", http.StatusServiceUnavailable)
)

func (t *errorType) with(format string, args ...any) *awsError {
	return &awsError{t, fmt.Sprintf(format, args...)}
}

// fault says which side caused the error, in AWS's terms.
func (t *errorType) fault() string {
	if t.status >= http.StatusInternalServerError {
		return "Receiver"
	}
	return "Sender"
}

// awsError is an error as the client gets it.
type awsError struct {
	*errorType
	message string
}

func (e *awsError) Error() string { return e.code + ": " + e.message }

func missing(parameter string) *awsError {
	return missingParameter.with("The request must contain the parameter %s.", parameter)
}

// notSupported refuses a feature of SQS that cmq lacks.
func notSupported(format string, args ...any) *awsError {
	return unsupported.with("cmq does not support %s.", fmt.Sprintf(format, args...))
}

// inRange checks an optional parameter.
func inRange(parameter string, value *int64, allowed api.Range) error {
	if value != nil && !allowed.Contains(*value) {
		return invalidParameter.with("The value %d of the parameter %s is invalid. It must be from %d to %d.", *value, parameter, allowed.Min, allowed.Max)
	}
	return nil
}

// translations maps the errors of CMQ's API to AWS's. An empty message keeps CMQ's text.
var translations = []struct {
	from    *api.Error
	to      *errorType
	message string
}{
	{api.ErrQueueNotExist, queueDoesNotExist, "The specified queue does not exist."},
	{api.ErrQueueExists, queueNameExists, "A queue with this name already exists."},
	{api.ErrQueueNameBusy, queueDeletedRecently, "A queue with this name is still being deleted. Try again in a moment."},
	{api.ErrQueueLimit, overLimit, "The account has reached its limit on the number of queues."},
	{api.ErrHeapFull, overLimit, "The queue or the account has reached its limit on the number of stored messages."},
	{api.ErrTooMany, overLimit, "The queue has reached its limit on the number of messages in flight."},
	{api.ErrQueueTags, invalidParameter, "A queue can have at most 50 tags."},
	{api.ErrQueueChanged, unavailable, ""},
	{api.ErrSourceNotAllowed, invalidParameter, "The RedriveAllowPolicy of the dead-letter queue does not allow this source queue."},
	{api.ErrDeadLetterNotExist, invalidParameter, "The dead-letter queue in RedrivePolicy does not exist."},
	{api.ErrDeadLetterNest, invalidParameter, "RedrivePolicy would send the queue's dead letters back to the queue itself."},
	{api.ErrDeadLetterParams, invalidParameter, "A transactional queue cannot be a dead-letter queue, and the retention must exceed the age limit of a dead-letter policy."},
	{api.ErrDeadLetterInUse, unsupported, "The queue is the dead-letter queue of a subscription. Change the subscription before you delete the queue."},
	{api.ErrRewindRetention, invalidAttributeValue, "MessageRetentionPeriod cannot be shorter than the queue's rewindSeconds."},
	{api.ErrJobRunning, invalidParameter, "The source queue already has a running task. Wait until it has ended, or cancel it."},
	{api.ErrJobTarget, invalidParameter, "The source queue and the destination queue must differ."},
	{api.ErrNoJob, resourceNotFound, "The task does not exist, or has ended."},
	{api.ErrUpgradePending, unsupported, ""},
	{api.ErrUnsupported(""), unsupported, ""},
	{api.ErrDedupFull, throttled, ""},
	{api.ErrTooManyDelayed, throttled, ""},
	{api.ErrSignature, wrongSignature, "The signature does not match. Check the secret access key, that the request has every header in SignedHeaders, and that no proxy changes them or the path."},
	{api.ErrKeyUnknown, unknownKey, "This cluster has no access key with that id."},
	{api.ErrKeyDisabled, unknownKey, "The access key is disabled or has expired."},
	{api.ErrPermission, accessDenied, ""},
	{api.ErrThrottled, throttled, ""},
	{api.ErrFrequency, unavailable, ""},
	{api.ErrDiskFull, unavailable, ""},
	{api.ErrSiteDown, unavailable, ""},
	{api.ErrOtherSite, unavailable, ""},
}

var signatureErrors = map[auth.SigV4Cause]*errorType{
	auth.SignatureMissing: missingToken, auth.SignatureMalformed: incompleteSignature, auth.SignatureExpired: wrongSignature,
}

// translateRefusal converts an error of the Backend or the Verifier. refusal is the error that a CMQ client would get.
func translateRefusal(err error, refusal *api.Error) *awsError {
	if e, is := errors.AsType[*auth.SigV4Error](err); is {
		return &awsError{signatureErrors[e.Cause], e.Text}
	}
	if e, is := errors.AsType[*api.SizeError](err); is {
		return tooLong(e.Size, e.Limit)
	}
	if refusal.Text == api.ErrTryAnotherNode.Text { // Is cannot tell it from ErrThrottled, which has the same numbers
		return &awsError{unavailable, refusal.Text}
	}
	for _, t := range translations {
		switch {
		case !refusal.Is(t.from):
		case t.message == "":
			return &awsError{t.to, strings.TrimPrefix(refusal.Text, api.ErrPermission.Text+": ")}
		default:
			return &awsError{t.to, t.message}
		}
	}
	if refusal.Code == api.ErrInternal.Code {
		return internalError.with("The request failed, and may or may not have taken effect.")
	}
	return &awsError{invalidParameter, refusal.Text}
}

func tooLong(size, limit int) *awsError {
	return invalidParameter.with("The message has %d bytes, including its attributes. The queue accepts at most %d bytes.", size, limit)
}
