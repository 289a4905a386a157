package frontend

import "github.com/opencmq/cmq/internal/api"

// Action identifies an operation of the client API.
type Action uint8

// The actions on queues and messages come first, then the actions on topics and subscriptions. An extension is an action that
// Tencent's CMQ API does not have.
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
	ChangeMessageVisibility      // extension
	BatchChangeMessageVisibility // extension
	DeadLetterMessage            // extension
	BatchDeadLetterMessage       // extension
	ListPreparedMessages         // extension
	PeekMessage                  // extension
	ListMessageGroups            // extension
	ListDeadLetterGroups         // extension
	ResendMessage                // extension
	SetMessageState              // extension
	SetMessageDelay              // extension
	TraceMessage                 // extension
	StartJob                     // extension
	SetJobState                  // extension
	ListJob                      // extension
	ListQueueLoad                // extension
	GetQueueHistory              // extension
	ListAlarm                    // extension
	ListEndpoint                 // extension
	ConfirmTransaction           // extension over HTTP; part of the published TCP protocol
	OpenSession                  // extension, also over TCP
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
	TestSubscription            // extension
	TestFilterPolicy            // extension
	GetSubscriptionHistory      // extension
	ListSubscriptionDelivery    // extension
	PeekSubscriptionMessage     // extension
	SetSubscriptionMessageState // extension
	RewindSubscription          // extension
	ListSubscriptionByAgent     // this action and the next three are extensions for agents
	ReceiveSubscriptionMessage
	DeleteSubscriptionMessage
	ChangeSubscriptionMessageVisibility

	ActionEnd // one more than the last action
)

// actions holds each action's documented name, and the API error that a client gets when the action fails through no fault of the
// client.
var actions = [ActionEnd]struct {
	name    string
	failure *api.Error
}{
	0:                                   {"unknown action", api.ErrInternal},
	CreateQueue:                         {"CreateQueue", api.ErrInternal},
	ListQueue:                           {"ListQueue", api.ErrListQueue},
	GetQueueAttributes:                  {"GetQueueAttributes", api.ErrGetQueue},
	SetQueueAttributes:                  {"SetQueueAttributes", api.ErrSetQueue},
	DeleteQueue:                         {"DeleteQueue", api.ErrDeleteQueue},
	RewindQueue:                         {"RewindQueue", api.ErrInternal},
	ClearQueue:                          {"ClearQueue", api.ErrInternal},
	ListDeadLetterSourceQueues:          {"ListDeadLetterSourceQueues", api.ErrListQueue},
	UnbindDeadLetterQueue:               {"UnbindDeadLetterQueue", api.ErrSetQueue},
	QueryQueueRoute:                     {"QueryQueueRoute", api.ErrInternal},
	SendMessage:                         {"SendMessage", api.ErrSendFailed},
	BatchSendMessage:                    {"BatchSendMessage", api.ErrSendFailed},
	ReceiveMessage:                      {"ReceiveMessage", api.ErrReceive},
	BatchReceiveMessage:                 {"BatchReceiveMessage", api.ErrReceive},
	DeleteMessage:                       {"DeleteMessage", api.ErrDelete},
	BatchDeleteMessage:                  {"BatchDeleteMessage", api.ErrDelete},
	ChangeMessageVisibility:             {"ChangeMessageVisibility", api.ErrVisibility},
	BatchChangeMessageVisibility:        {"BatchChangeMessageVisibility", api.ErrVisibility},
	DeadLetterMessage:                   {"DeadLetterMessage", api.ErrDeadLetterNow},
	BatchDeadLetterMessage:              {"BatchDeadLetterMessage", api.ErrDeadLetterNow},
	ListPreparedMessages:                {"ListPreparedMessages", api.ErrInternal},
	PeekMessage:                         {"PeekMessage", api.ErrInternal},
	ListMessageGroups:                   {"ListMessageGroups", api.ErrInternal},
	ListDeadLetterGroups:                {"ListDeadLetterGroups", api.ErrInternal},
	ResendMessage:                       {"ResendMessage", api.ErrSendFailed},
	SetMessageState:                     {"SetMessageState", api.ErrInternal},
	SetMessageDelay:                     {"SetMessageDelay", api.ErrInternal},
	TraceMessage:                        {"TraceMessage", api.ErrInternal},
	StartJob:                            {"StartJob", api.ErrInternal},
	SetJobState:                         {"SetJobState", api.ErrInternal},
	ListJob:                             {"ListJob", api.ErrInternal},
	ListQueueLoad:                       {"ListQueueLoad", api.ErrListQueue},
	GetQueueHistory:                     {"GetQueueHistory", api.ErrInternal},
	ListAlarm:                           {"ListAlarm", api.ErrInternal},
	ListEndpoint:                        {"ListEndpoint", api.ErrInternal},
	ConfirmTransaction:                  {"ConfirmTransaction", api.ErrConfirm},
	OpenSession:                         {"OpenSession", api.ErrInternal},
	CreateTopic:                         {"CreateTopic", api.ErrInternal},
	ListTopic:                           {"ListTopic", api.ErrInternal},
	GetTopicAttributes:                  {"GetTopicAttributes", api.ErrInternal},
	SetTopicAttributes:                  {"SetTopicAttributes", api.ErrInternal},
	DeleteTopic:                         {"DeleteTopic", api.ErrInternal},
	QueryTopicRoute:                     {"QueryTopicRoute", api.ErrInternal},
	PublishMessage:                      {"PublishMessage", api.ErrSendFailed},
	BatchPublishMessage:                 {"BatchPublishMessage", api.ErrSendFailed},
	Subscribe:                           {"Subscribe", api.ErrInternal},
	ListSubscriptionByTopic:             {"ListSubscriptionByTopic", api.ErrInternal},
	GetSubscriptionAttributes:           {"GetSubscriptionAttributes", api.ErrInternal},
	SetSubscriptionAttributes:           {"SetSubscriptionAttributes", api.ErrInternal},
	ClearSubscriptionFilterTags:         {"ClearSubscriptionFilterTags", api.ErrInternal},
	Unsubscribe:                         {"Unsubscribe", api.ErrInternal},
	TestSubscription:                    {"TestSubscription", api.ErrInternal},
	TestFilterPolicy:                    {"TestFilterPolicy", api.ErrInternal},
	GetSubscriptionHistory:              {"GetSubscriptionHistory", api.ErrInternal},
	ListSubscriptionDelivery:            {"ListSubscriptionDelivery", api.ErrInternal},
	PeekSubscriptionMessage:             {"PeekSubscriptionMessage", api.ErrInternal},
	SetSubscriptionMessageState:         {"SetSubscriptionMessageState", api.ErrInternal},
	RewindSubscription:                  {"RewindSubscription", api.ErrInternal},
	ListSubscriptionByAgent:             {"ListSubscriptionByAgent", api.ErrInternal},
	ReceiveSubscriptionMessage:          {"ReceiveSubscriptionMessage", api.ErrReceive},
	DeleteSubscriptionMessage:           {"DeleteSubscriptionMessage", api.ErrDelete},
	ChangeSubscriptionMessageVisibility: {"ChangeSubscriptionMessageVisibility", api.ErrVisibility},
}

func (a Action) String() string { return actions[a].name }

// ParseAction finds an action by name. It ignores case, because one published client sends names in the wrong case. It does not
// allocate.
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
