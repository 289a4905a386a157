package cmqhttp

import (
	"context"

	"github.com/opencmq/cmq/internal/frontend"
)

// messageActions are the handlers that need only the leader of a queue or topic. Each handler applies its own timeout.
var messageActions = [frontend.ActionEnd]func(*call) error{
	frontend.SendMessage:                         (*call).sendMessage,
	frontend.BatchSendMessage:                    (*call).batchSendMessage,
	frontend.ReceiveMessage:                      (*call).receiveMessage,
	frontend.BatchReceiveMessage:                 (*call).batchReceiveMessage,
	frontend.DeleteMessage:                       (*call).deleteMessage,
	frontend.BatchDeleteMessage:                  (*call).batchDeleteMessage,
	frontend.ChangeMessageVisibility:             (*call).changeMessageVisibility,
	frontend.BatchChangeMessageVisibility:        (*call).batchChangeMessageVisibility,
	frontend.DeadLetterMessage:                   (*call).deadLetterMessage,
	frontend.BatchDeadLetterMessage:              (*call).batchDeadLetterMessage,
	frontend.ListPreparedMessages:                (*call).listPreparedMessages,
	frontend.PeekMessage:                         (*call).peekMessage,
	frontend.ListMessageGroups:                   (*call).listMessageGroups,
	frontend.StartJob:                            (*call).startJob,
	frontend.SetMessageDelay:                     (*call).setMessageDelay,
	frontend.SetJobState:                         (*call).setJobState,
	frontend.ConfirmTransaction:                  (*call).confirmTransaction,
	frontend.OpenSession:                         (*call).openSession,
	frontend.RewindQueue:                         (*call).rewindQueue,
	frontend.ClearQueue:                          (*call).clearQueue,
	frontend.PublishMessage:                      (*call).publishMessage,
	frontend.BatchPublishMessage:                 (*call).batchPublishMessage,
	frontend.TestSubscription:                    (*call).testSubscription,
	frontend.ReceiveSubscriptionMessage:          (*call).receiveSubscriptionMessage,
	frontend.DeleteSubscriptionMessage:           (*call).deleteSubscriptionMessage,
	frontend.ChangeSubscriptionMessageVisibility: (*call).changeSubscriptionMessageVisibility,
}

// managementActions are the handlers that read and change the metadata of queues, topics and subscriptions.
var managementActions = [frontend.ActionEnd]func(*call, context.Context) error{
	frontend.CreateQueue:                 (*call).createQueue,
	frontend.ListQueue:                   (*call).listQueue,
	frontend.GetQueueAttributes:          (*call).getQueueAttributes,
	frontend.SetQueueAttributes:          (*call).setQueueAttributes,
	frontend.DeleteQueue:                 onTarget((*call).namedQueue, (*frontend.Backend).DeleteQueue),
	frontend.ListDeadLetterSourceQueues:  (*call).listDeadLetterSourceQueues,
	frontend.UnbindDeadLetterQueue:       onTarget((*call).namedQueue, (*frontend.Backend).UnbindDeadLetter),
	frontend.QueryQueueRoute:             (*call).queryQueueRoute,
	frontend.ListDeadLetterGroups:        (*call).listDeadLetterGroups,
	frontend.ResendMessage:               (*call).resendMessage,
	frontend.SetMessageState:             (*call).setMessageState,
	frontend.TraceMessage:                (*call).traceMessage,
	frontend.ListJob:                     (*call).listJob,
	frontend.ListQueueLoad:               (*call).listQueueLoad,
	frontend.GetQueueHistory:             (*call).getQueueHistory,
	frontend.GetSubscriptionHistory:      (*call).getSubscriptionHistory,
	frontend.ListSubscriptionDelivery:    (*call).listSubscriptionDelivery,
	frontend.PeekSubscriptionMessage:     (*call).peekSubscriptionMessage,
	frontend.SetSubscriptionMessageState: (*call).setSubscriptionMessageState,
	frontend.RewindSubscription:          (*call).rewindSubscription,
	frontend.ListAlarm:                   (*call).listAlarm,
	frontend.ListEndpoint:                (*call).listEndpoint,
	frontend.CreateTopic:                 (*call).createTopic,
	frontend.ListTopic:                   (*call).listTopic,
	frontend.GetTopicAttributes:          (*call).getTopicAttributes,
	frontend.SetTopicAttributes:          (*call).setTopicAttributes,
	frontend.DeleteTopic:                 onTarget((*call).topic, (*frontend.Backend).DeleteTopic),
	frontend.QueryTopicRoute:             (*call).queryTopicRoute,
	frontend.Subscribe:                   (*call).subscribe,
	frontend.ListSubscriptionByTopic:     (*call).listSubscriptionByTopic,
	frontend.GetSubscriptionAttributes:   (*call).getSubscriptionAttributes,
	frontend.SetSubscriptionAttributes:   (*call).setSubscriptionAttributes,
	frontend.ClearSubscriptionFilterTags: onTarget((*call).subscription, (*frontend.Backend).ClearFilterTags),
	frontend.Unsubscribe:                 onTarget((*call).subscription, (*frontend.Backend).Unsubscribe),
	frontend.TestFilterPolicy:            (*call).testFilterPolicy,
	frontend.ListSubscriptionByAgent:     (*call).listSubscriptionByAgent,
}
