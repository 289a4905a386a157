package sqs

import (
	"fmt"
	"net/http"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend/awscall"
)

// prefixed returns an error type whose code has SQS's prefix.
func prefixed(shape string) *awscall.ErrorType {
	return &awscall.ErrorType{Shape: shape, Code: codePrefix + shape, Status: http.StatusBadRequest}
}

const codePrefix = "AWS.SimpleQueueService."

var (
	queueDoesNotExist    = &awscall.ErrorType{Shape: "QueueDoesNotExist", Code: "AWS.SimpleQueueService.NonExistentQueue", Status: http.StatusBadRequest}
	queueNameExists      = &awscall.ErrorType{Shape: "QueueNameExists", Code: "QueueAlreadyExists", Status: http.StatusBadRequest}
	invalidParameter     = &awscall.ErrorType{Shape: "InvalidParameterValueException", Code: "InvalidParameterValue", Status: http.StatusBadRequest}
	missingParameter     = &awscall.ErrorType{Shape: "MissingRequiredParameterException", Code: "MissingParameter", Status: http.StatusBadRequest}
	queueDeletedRecently = prefixed("QueueDeletedRecently")
	batchTooLong         = prefixed("BatchRequestTooLong")
	unsupported          = prefixed("UnsupportedOperation")

	invalidAttributeName  = awscall.NewErrorType("InvalidAttributeName", http.StatusBadRequest)
	invalidAttributeValue = awscall.NewErrorType("InvalidAttributeValue", http.StatusBadRequest)
	invalidContents       = awscall.NewErrorType("InvalidMessageContents", http.StatusBadRequest)
	invalidHandle         = awscall.NewErrorType("ReceiptHandleIsInvalid", http.StatusNotFound)
	invalidAddress        = awscall.NewErrorType("InvalidAddress", http.StatusNotFound)
	resourceNotFound      = awscall.NewErrorType("ResourceNotFoundException", http.StatusNotFound)
	overLimit             = awscall.NewErrorType("OverLimit", http.StatusForbidden)
	throttled             = awscall.NewErrorType("RequestThrottled", http.StatusForbidden)
	accessDenied          = awscall.NewErrorType("AccessDenied", http.StatusForbidden)
)

func missing(parameter string) *awscall.Error {
	return missingParameter.With("The request must contain the parameter %s.", parameter)
}

// notSupported refuses a feature of SQS that cmq lacks.
func notSupported(format string, args ...any) *awscall.Error {
	return unsupported.With("cmq does not support %s.", fmt.Sprintf(format, args...))
}

// inRange checks an optional parameter.
func inRange(parameter string, value *int64, allowed api.Range) error {
	if value != nil && !allowed.Contains(*value) {
		return invalidParameter.With("The value %d of the parameter %s is invalid. It must be from %d to %d.", *value, parameter, allowed.Min, allowed.Max)
	}
	return nil
}

var translations = []awscall.Translation{
	{From: api.ErrQueueNotExist, To: queueDoesNotExist, Message: "The specified queue does not exist."},
	{From: api.ErrQueueExists, To: queueNameExists, Message: "A queue with this name already exists."},
	{From: api.ErrQueueNameBusy, To: queueDeletedRecently, Message: "A queue with this name is still being deleted. Try again in a moment."},
	{From: api.ErrQueueLimit, To: overLimit, Message: "The account has reached its limit on the number of queues."},
	{From: api.ErrHeapFull, To: overLimit, Message: "The queue or the account has reached its limit on the number of stored messages."},
	{From: api.ErrTooMany, To: overLimit, Message: "The queue has reached its limit on the number of messages in flight."},
	{From: api.ErrQueueTags, To: invalidParameter, Message: "A queue can have at most 50 tags."},
	{From: api.ErrQueueChanged, To: awscall.Unavailable},
	{From: api.ErrSourceNotAllowed, To: invalidParameter, Message: "The RedriveAllowPolicy of the dead-letter queue does not allow this source queue."},
	{From: api.ErrDeadLetterNotExist, To: invalidParameter, Message: "The dead-letter queue in RedrivePolicy does not exist."},
	{From: api.ErrDeadLetterNest, To: invalidParameter, Message: "RedrivePolicy would send the queue's dead letters back to the queue itself."},
	{From: api.ErrDeadLetterParams, To: invalidParameter, Message: "A transactional queue cannot be a dead-letter queue, and the retention must exceed the age limit of a dead-letter policy."},
	{From: api.ErrDeadLetterInUse, To: unsupported, Message: "The queue is the dead-letter queue of a subscription. Change the subscription before you delete the queue."},
	{From: api.ErrRewindRetention, To: invalidAttributeValue, Message: "MessageRetentionPeriod cannot be shorter than the queue's rewindSeconds."},
	{From: api.ErrJobRunning, To: invalidParameter, Message: "The source queue already has a running task. Wait until it has ended, or cancel it."},
	{From: api.ErrJobTarget, To: invalidParameter, Message: "The source queue and the destination queue must differ."},
	{From: api.ErrNoJob, To: resourceNotFound, Message: "The task does not exist, or has ended."},
	{From: api.ErrUpgradePending, To: unsupported},
	{From: api.ErrUnsupported(""), To: unsupported},
	{From: api.ErrDedupFull, To: throttled},
	{From: api.ErrTooManyDelayed, To: throttled},
}

func tooLong(size, limit int) *awscall.Error {
	return invalidParameter.With("The message has %d bytes, including its attributes. The queue accepts at most %d bytes.", size, limit)
}
