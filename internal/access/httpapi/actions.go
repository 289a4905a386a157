package httpapi

import (
	"context"

	"github.com/opencmq/cmq/internal/access"
)

// messageActions are carried out by the leader of a queue or topic alone. Each knows how long it may take.
var messageActions = [access.ActionEnd]func(*call) error{
	access.SendMessage:                         (*call).sendMessage,
	access.BatchSendMessage:                    (*call).batchSendMessage,
	access.ReceiveMessage:                      (*call).receiveMessage,
	access.BatchReceiveMessage:                 (*call).batchReceiveMessage,
	access.DeleteMessage:                       (*call).deleteMessage,
	access.BatchDeleteMessage:                  (*call).batchDeleteMessage,
	access.ChangeMessageVisibility:             (*call).changeMessageVisibility,
	access.BatchChangeMessageVisibility:        (*call).batchChangeMessageVisibility,
	access.DeadLetterMessage:                   (*call).deadLetterMessage,
	access.BatchDeadLetterMessage:              (*call).batchDeadLetterMessage,
	access.ListPreparedMessages:                (*call).listPreparedMessages,
	access.PeekMessage:                         (*call).peekMessage,
	access.StartJob:                            (*call).startJob,
	access.SetJobState:                         (*call).setJobState,
	access.ConfirmTransaction:                  (*call).confirmTransaction,
	access.OpenSession:                         (*call).openSession,
	access.RewindQueue:                         (*call).rewindQueue,
	access.ClearQueue:                          (*call).clearQueue,
	access.PublishMessage:                      (*call).publishMessage,
	access.BatchPublishMessage:                 (*call).batchPublishMessage,
	access.TestSubscription:                    (*call).testSubscription,
	access.ReceiveSubscriptionMessage:          (*call).receiveSubscriptionMessage,
	access.DeleteSubscriptionMessage:           (*call).deleteSubscriptionMessage,
	access.ChangeSubscriptionMessageVisibility: (*call).changeSubscriptionMessageVisibility,
}

// managementActions read and change what queues, topics and subscriptions there are.
var managementActions = [access.ActionEnd]func(*call, context.Context) error{
	access.CreateQueue:                 (*call).createQueue,
	access.ListQueue:                   (*call).listQueue,
	access.GetQueueAttributes:          (*call).getQueueAttributes,
	access.SetQueueAttributes:          (*call).setQueueAttributes,
	access.DeleteQueue:                 onQueue((*access.Backend).DeleteQueue),
	access.ListDeadLetterSourceQueues:  (*call).listDeadLetterSourceQueues,
	access.UnbindDeadLetterQueue:       onQueue((*access.Backend).UnbindDeadLetter),
	access.QueryQueueRoute:             (*call).queryQueueRoute,
	access.TraceMessage:                (*call).traceMessage,
	access.ListJob:                     (*call).listJob,
	access.ListQueueLoad:               (*call).listQueueLoad,
	access.GetQueueHistory:             (*call).getQueueHistory,
	access.GetSubscriptionHistory:      (*call).getSubscriptionHistory,
	access.ListAlarm:                   (*call).listAlarm,
	access.ListEndpoint:                (*call).listEndpoint,
	access.CreateTopic:                 (*call).createTopic,
	access.ListTopic:                   (*call).listTopic,
	access.GetTopicAttributes:          (*call).getTopicAttributes,
	access.SetTopicAttributes:          (*call).setTopicAttributes,
	access.DeleteTopic:                 (*call).deleteTopic,
	access.QueryTopicRoute:             (*call).queryTopicRoute,
	access.Subscribe:                   (*call).subscribe,
	access.ListSubscriptionByTopic:     (*call).listSubscriptionByTopic,
	access.GetSubscriptionAttributes:   (*call).getSubscriptionAttributes,
	access.SetSubscriptionAttributes:   (*call).setSubscriptionAttributes,
	access.ClearSubscriptionFilterTags: onSubscription((*access.Backend).ClearFilterTags),
	access.Unsubscribe:                 onSubscription((*access.Backend).Unsubscribe),
	access.ListSubscriptionByAgent:     (*call).listSubscriptionByAgent,
}
