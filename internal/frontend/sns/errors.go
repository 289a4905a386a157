package sns

import (
	"fmt"
	"net/http"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend/awscall"
)

var (
	invalidParameter   = awscall.NewErrorType("InvalidParameter", http.StatusBadRequest)
	invalidAttribute   = awscall.NewErrorType("ParameterValueInvalid", http.StatusBadRequest) // of a message
	invalidState       = awscall.NewErrorType("InvalidState", http.StatusBadRequest)
	validationError    = awscall.NewErrorType("ValidationError", http.StatusBadRequest)
	batchTooLong       = awscall.NewErrorType("BatchRequestTooLong", http.StatusBadRequest)
	tagLimit           = awscall.NewErrorType("TagLimitExceeded", http.StatusBadRequest)
	authorizationError = awscall.NewErrorType("AuthorizationError", http.StatusForbidden)
	topicLimit         = awscall.NewErrorType("TopicLimitExceeded", http.StatusForbidden)
	subscriptionLimit  = awscall.NewErrorType("SubscriptionLimitExceeded", http.StatusForbidden)
	filterPolicyLimit  = awscall.NewErrorType("FilterPolicyLimitExceeded", http.StatusForbidden)
	overLimit          = awscall.NewErrorType("OverLimit", http.StatusForbidden)
	notFound           = awscall.NewErrorType("NotFound", http.StatusNotFound)
	resourceNotFound   = awscall.NewErrorType("ResourceNotFound", http.StatusNotFound) // of the actions on tags

	// SNS defines Throttled with status 429, but not all SDKs retry after it.
	throttled = awscall.NewErrorType("Throttling", http.StatusBadRequest)
)

// invalid refuses the value of a parameter or an attribute. The message has the form that SNS uses.
func invalid(parameter, format string, args ...any) *awscall.Error {
	return invalidParameter.With("Invalid parameter: %s Reason: %s", parameter, fmt.Sprintf(format, args...))
}

func missing(parameter string) *awscall.Error {
	return validationError.With("The request must contain the parameter %s.", parameter)
}

func tooLong(size, limit int) *awscall.Error {
	return invalidParameter.With("Invalid parameter: Message too long. It has %d bytes, including its attributes. The topic accepts at most %d bytes.", size, limit)
}

var translations = []awscall.Translation{
	{From: api.ErrTopicNotExist, To: notFound, Message: "Topic does not exist"},
	{From: api.ErrSubscriptionNotExist, To: notFound, Message: "Subscription does not exist"},
	{From: api.ErrTopicExists, To: invalidParameter, Message: "Another account shares a topic with your account under this name."},
	{From: api.ErrTopicLimit, To: topicLimit, Message: "The account has reached its limit on the number of topics."},
	{From: api.ErrSubscriptionLimit, To: subscriptionLimit, Message: "The topic has reached its limit on the number of subscriptions."},
	{From: api.ErrFilterPolicyLimit(""), To: filterPolicyLimit},
	{From: api.ErrTopicTags, To: tagLimit, Message: "A topic can have at most 50 tags."},
	{From: api.ErrHeapFull, To: overLimit, Message: "The account has reached its limit on the number of stored messages."},
	{From: api.ErrDedupFull, To: throttled, Message: "The topic remembers its maximum number of deduplication ids. Try again later."},
	{From: api.ErrTopicChanged, To: awscall.Unavailable},
	{From: api.ErrSubscriptionExists, To: awscall.Unavailable, Message: "Another request has changed the subscription meanwhile. Try again."},
	{From: api.ErrQueueNameBusy, To: awscall.Unavailable, Message: "A topic or subscription with this name is still being deleted. Try again in a moment."},
	{From: api.ErrNoHistory, To: invalidParameter, Message: "The topic keeps no messages for a replay. Set its ArchivePolicy first."},
	{From: api.ErrReplayRunning, To: invalidParameter, Message: "The subscription is replaying. Wait until that has ended, or cancel it " +
		"with the ReplayPolicy {} or the command that has started it."},
	{From: api.ErrUpgradePending, To: awscall.InvalidAction},
	{From: api.ErrDeadLetterNotExist, To: invalidParameter, Message: "The dead-letter queue in RedrivePolicy does not exist."},
	{From: api.ErrDeadLetterParams, To: invalidParameter, Message: "The dead-letter queue in RedrivePolicy must not be a transactional queue."},
	{From: api.ErrRoutingKey, To: invalidParameter, Message: "The topic selects subscriptions by routing keys, which SNS messages do not have. Publish with a CMQ client."},
	{From: api.ErrBindingKey, To: invalidParameter, Message: "The topic selects subscriptions by binding keys, which SNS clients cannot set. Subscribe with a CMQ client."},
}
