package sqs

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/awscall"
)

// Service returns SQS as a service of an awscall.Server.
func Service() *awscall.Service {
	return &awscall.Service{
		Name: "sqs", Namespace: "http://queue.amazonaws.com/doc/2012-11-05/", TargetPrefix: "AmazonSQS.", Actions: actions, QueryOfSQS: true,
		InvalidParameter: invalidParameter, Throttled: throttled, AccessDenied: accessDenied, Translations: translations, TooLong: tooLong,
	}
}

// call adds the actions of SQS to a request.
type call struct{ *awscall.Call }

var actions = map[string]awscall.Action{
	"CreateQueue":                {Permission: frontend.CreateQueue, Run: blocking(call.createQueue)},
	"GetQueueUrl":                {Permission: frontend.QueryQueueRoute, Run: blocking(call.getQueueURL)},
	"ListQueues":                 {Permission: frontend.ListQueue, Run: blocking(call.listQueues)},
	"DeleteQueue":                {Permission: frontend.DeleteQueue, Run: blocking(call.deleteQueue)},
	"PurgeQueue":                 {Permission: frontend.ClearQueue, Run: withInput(call.purgeQueue)},
	"GetQueueAttributes":         {Permission: frontend.GetQueueAttributes, Run: blocking(call.getQueueAttributes)},
	"SetQueueAttributes":         {Permission: frontend.SetQueueAttributes, Run: blocking(call.setQueueAttributes)},
	"ListDeadLetterSourceQueues": {Permission: frontend.ListDeadLetterSourceQueues, Run: blocking(call.listDeadLetterSourceQueues)},

	"SendMessage":                  {Permission: frontend.SendMessage, Run: withInput(call.sendMessage)},
	"SendMessageBatch":             {Permission: frontend.BatchSendMessage, Run: withInput(call.sendMessageBatch)},
	"ReceiveMessage":               {Permission: frontend.ReceiveMessage, Run: withInput(call.receiveMessage), Recover: recoverReceive},
	"DeleteMessage":                {Permission: frontend.DeleteMessage, Run: withInput(call.deleteMessage)},
	"DeleteMessageBatch":           {Permission: frontend.BatchDeleteMessage, Run: withInput(call.deleteMessageBatch)},
	"ChangeMessageVisibility":      {Permission: frontend.ChangeMessageVisibility, Run: withInput(call.changeMessageVisibility)},
	"ChangeMessageVisibilityBatch": {Permission: frontend.BatchChangeMessageVisibility, Run: withInput(call.changeMessageVisibilityBatch)},

	"StartMessageMoveTask":  {Permission: frontend.StartJob, Run: blocking(call.startMessageMoveTask)},
	"ListMessageMoveTasks":  {Permission: frontend.ListJob, Run: blocking(call.listMessageMoveTasks)},
	"CancelMessageMoveTask": {Permission: frontend.SetJobState, Run: withInput(call.cancelMessageMoveTask)},

	"ListQueueTags":    {Permission: frontend.GetQueueAttributes, Run: blocking(call.listQueueTags)},
	"TagQueue":         {Permission: frontend.SetQueueAttributes, Run: blocking(call.tagQueue)},
	"UntagQueue":       {Permission: frontend.SetQueueAttributes, Run: blocking(call.untagQueue)},
	"AddPermission":    {Permission: frontend.SetQueueAttributes, Run: blocking(call.addPermission)},
	"RemovePermission": {Permission: frontend.SetQueueAttributes, Run: blocking(call.removePermission)},
}

// withInput builds the function of an action from a handler that takes the decoded parameters.
func withInput[In any](handle func(call, *In) error) func(*awscall.Call) error {
	return func(c *awscall.Call) error {
		in := new(In)
		if err := c.Decode(in); err != nil {
			return err
		}
		return handle(call{c}, in)
	}
}

// blocking is like withInput for a handler that reads or changes metadata, which needs a context.
func blocking[In any](handle func(call, context.Context, *In) error) func(*awscall.Call) error {
	return withInput(func(c call, in *In) error {
		ctx, cancel := c.Context()
		defer cancel()
		ctx, failure := api.Track(ctx)
		return failure(handle(c, ctx, in))
	})
}
