package access

import "github.com/opencmq/cmq/internal/cmq"

// Action is one call of the API.
type Action uint8

// The actions on queues and messages, and behind them those on topics and subscriptions.
const (
	CreateQueue Action = iota + 1
	ListQueue
	GetQueueAttributes
	SetQueueAttributes
	DeleteQueue
	RewindQueue
	ClearQueue
	ListDeadLetterSourceQueues
	UnbindDeadLetterQueue
	QueryQueueRoute
	SendMessage
	BatchSendMessage
	ReceiveMessage
	BatchReceiveMessage
	DeleteMessage
	BatchDeleteMessage
	ChangeMessageVisibility      // ours
	BatchChangeMessageVisibility // ours
	DeadLetterMessage            // ours
	BatchDeadLetterMessage       // ours
	ListPreparedMessages         // ours
	PeekMessage                  // ours
	TraceMessage                 // ours
	StartJob                     // ours
	SetJobState                  // ours
	ListJob                      // ours
	ListQueueLoad                // ours
	GetQueueHistory              // ours
	ListAlarm                    // ours
	ListEndpoint                 // ours
	ConfirmTransaction           // ours; over TCP it is published
	OpenSession                  // ours; over TCP too
	CreateTopic
	ListTopic
	GetTopicAttributes
	SetTopicAttributes
	DeleteTopic
	QueryTopicRoute
	PublishMessage
	BatchPublishMessage
	Subscribe
	ListSubscriptionByTopic
	GetSubscriptionAttributes
	SetSubscriptionAttributes
	ClearSubscriptionFilterTags
	Unsubscribe
	TestSubscription        // ours
	GetSubscriptionHistory  // ours
	ListSubscriptionByAgent // ours, as the rest: of agents
	ReceiveSubscriptionMessage
	DeleteSubscriptionMessage
	ChangeSubscriptionMessageVisibility

	ActionEnd // one more than the last action
)

// actions has the name of each action as documented, and the error of the catalogue for one that failed for no fault of the client.
var actions = [ActionEnd]struct {
	name    string
	failure *cmq.Error
}{
	0:                                   {"unknown action", cmq.ErrInternal},
	CreateQueue:                         {"CreateQueue", cmq.ErrInternal},
	ListQueue:                           {"ListQueue", cmq.ErrListQueue},
	GetQueueAttributes:                  {"GetQueueAttributes", cmq.ErrGetQueue},
	SetQueueAttributes:                  {"SetQueueAttributes", cmq.ErrSetQueue},
	DeleteQueue:                         {"DeleteQueue", cmq.ErrDeleteQueue},
	RewindQueue:                         {"RewindQueue", cmq.ErrInternal},
	ClearQueue:                          {"ClearQueue", cmq.ErrInternal},
	ListDeadLetterSourceQueues:          {"ListDeadLetterSourceQueues", cmq.ErrListQueue},
	UnbindDeadLetterQueue:               {"UnbindDeadLetterQueue", cmq.ErrSetQueue},
	QueryQueueRoute:                     {"QueryQueueRoute", cmq.ErrInternal},
	SendMessage:                         {"SendMessage", cmq.ErrSendFailed},
	BatchSendMessage:                    {"BatchSendMessage", cmq.ErrSendFailed},
	ReceiveMessage:                      {"ReceiveMessage", cmq.ErrReceive},
	BatchReceiveMessage:                 {"BatchReceiveMessage", cmq.ErrReceive},
	DeleteMessage:                       {"DeleteMessage", cmq.ErrDelete},
	BatchDeleteMessage:                  {"BatchDeleteMessage", cmq.ErrDelete},
	ChangeMessageVisibility:             {"ChangeMessageVisibility", cmq.ErrVisibility},
	BatchChangeMessageVisibility:        {"BatchChangeMessageVisibility", cmq.ErrVisibility},
	DeadLetterMessage:                   {"DeadLetterMessage", cmq.ErrGiveUp},
	BatchDeadLetterMessage:              {"BatchDeadLetterMessage", cmq.ErrGiveUp},
	ListPreparedMessages:                {"ListPreparedMessages", cmq.ErrInternal},
	PeekMessage:                         {"PeekMessage", cmq.ErrInternal},
	TraceMessage:                        {"TraceMessage", cmq.ErrInternal},
	StartJob:                            {"StartJob", cmq.ErrInternal},
	SetJobState:                         {"SetJobState", cmq.ErrInternal},
	ListJob:                             {"ListJob", cmq.ErrInternal},
	ListQueueLoad:                       {"ListQueueLoad", cmq.ErrListQueue},
	GetQueueHistory:                     {"GetQueueHistory", cmq.ErrInternal},
	ListAlarm:                           {"ListAlarm", cmq.ErrInternal},
	ListEndpoint:                        {"ListEndpoint", cmq.ErrInternal},
	ConfirmTransaction:                  {"ConfirmTransaction", cmq.ErrConfirm},
	OpenSession:                         {"OpenSession", cmq.ErrInternal},
	CreateTopic:                         {"CreateTopic", cmq.ErrInternal},
	ListTopic:                           {"ListTopic", cmq.ErrInternal},
	GetTopicAttributes:                  {"GetTopicAttributes", cmq.ErrInternal},
	SetTopicAttributes:                  {"SetTopicAttributes", cmq.ErrInternal},
	DeleteTopic:                         {"DeleteTopic", cmq.ErrInternal},
	QueryTopicRoute:                     {"QueryTopicRoute", cmq.ErrInternal},
	PublishMessage:                      {"PublishMessage", cmq.ErrSendFailed},
	BatchPublishMessage:                 {"BatchPublishMessage", cmq.ErrSendFailed},
	Subscribe:                           {"Subscribe", cmq.ErrInternal},
	ListSubscriptionByTopic:             {"ListSubscriptionByTopic", cmq.ErrInternal},
	GetSubscriptionAttributes:           {"GetSubscriptionAttributes", cmq.ErrInternal},
	SetSubscriptionAttributes:           {"SetSubscriptionAttributes", cmq.ErrInternal},
	ClearSubscriptionFilterTags:         {"ClearSubscriptionFilterTags", cmq.ErrInternal},
	Unsubscribe:                         {"Unsubscribe", cmq.ErrInternal},
	TestSubscription:                    {"TestSubscription", cmq.ErrInternal},
	GetSubscriptionHistory:              {"GetSubscriptionHistory", cmq.ErrInternal},
	ListSubscriptionByAgent:             {"ListSubscriptionByAgent", cmq.ErrInternal},
	ReceiveSubscriptionMessage:          {"ReceiveSubscriptionMessage", cmq.ErrReceive},
	DeleteSubscriptionMessage:           {"DeleteSubscriptionMessage", cmq.ErrDelete},
	ChangeSubscriptionMessageVisibility: {"ChangeSubscriptionMessageVisibility", cmq.ErrVisibility},
}

func (a Action) String() string { return actions[a].name }

// ParseAction finds the action with this name, whatever its case: a published client sends names in the wrong
// case. It does not allocate.
func ParseAction(name []byte) (Action, bool) {
	for a := CreateQueue; a < ActionEnd; a++ {
		if equalFold(actions[a].name, name) {
			return a, true
		}
	}
	return 0, false
}

// equalFold compares ASCII names; bytes outside ASCII match nothing.
func equalFold(name string, given []byte) bool {
	if len(name) != len(given) {
		return false
	}
	for i := range len(name) {
		if lower(name[i]) != lower(given[i]) {
			return false
		}
	}
	return true
}

func lower(c byte) byte {
	if 'A' <= c && c <= 'Z' {
		return c + 'a' - 'A'
	}
	return c
}
