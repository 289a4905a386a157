package sqs

import (
	"context"

	"github.com/opencmq/cmq/internal/frontend"
)

// action is an action of an AWS service.
type action struct {
	permission frontend.Action // the action of CMQ's API whose permission and quota apply
	run        func(*call) error
}

var sqsActions = map[string]action{
	"CreateQueue":                {frontend.CreateQueue, blocking((*call).createQueue)},
	"GetQueueUrl":                {frontend.QueryQueueRoute, blocking((*call).getQueueURL)},
	"ListQueues":                 {frontend.ListQueue, blocking((*call).listQueues)},
	"DeleteQueue":                {frontend.DeleteQueue, blocking((*call).deleteQueue)},
	"PurgeQueue":                 {frontend.ClearQueue, withInput((*call).purgeQueue)},
	"GetQueueAttributes":         {frontend.GetQueueAttributes, blocking((*call).getQueueAttributes)},
	"SetQueueAttributes":         {frontend.SetQueueAttributes, blocking((*call).setQueueAttributes)},
	"ListDeadLetterSourceQueues": {frontend.ListDeadLetterSourceQueues, blocking((*call).listDeadLetterSourceQueues)},

	"SendMessage":                  {frontend.SendMessage, withInput((*call).sendMessage)},
	"SendMessageBatch":             {frontend.BatchSendMessage, withInput((*call).sendMessageBatch)},
	"ReceiveMessage":               {frontend.ReceiveMessage, withInput((*call).receiveMessage)},
	"DeleteMessage":                {frontend.DeleteMessage, withInput((*call).deleteMessage)},
	"DeleteMessageBatch":           {frontend.BatchDeleteMessage, withInput((*call).deleteMessageBatch)},
	"ChangeMessageVisibility":      {frontend.ChangeMessageVisibility, withInput((*call).changeMessageVisibility)},
	"ChangeMessageVisibilityBatch": {frontend.BatchChangeMessageVisibility, withInput((*call).changeMessageVisibilityBatch)},

	"StartMessageMoveTask":  {frontend.StartJob, blocking((*call).startMessageMoveTask)},
	"ListMessageMoveTasks":  {frontend.ListJob, blocking((*call).listMessageMoveTasks)},
	"CancelMessageMoveTask": {frontend.SetJobState, withInput((*call).cancelMessageMoveTask)},

	"ListQueueTags":    {frontend.GetQueueAttributes, blocking((*call).listQueueTags)},
	"TagQueue":         {frontend.SetQueueAttributes, blocking((*call).tagQueue)},
	"UntagQueue":       {frontend.SetQueueAttributes, blocking((*call).untagQueue)},
	"AddPermission":    {frontend.SetQueueAttributes, blocking((*call).addPermission)},
	"RemovePermission": {frontend.SetQueueAttributes, blocking((*call).removePermission)},
}

var stsActions = map[string]action{
	"GetCallerIdentity": {frontend.ListEndpoint, (*call).getCallerIdentity},
}

// withInput builds the function of an action from a handler that takes the decoded parameters.
func withInput[In any](handle func(*call, *In) error) func(*call) error {
	return func(c *call) error {
		in := new(In)
		if err := c.decode(in); err != nil {
			return err
		}
		return handle(c, in)
	}
}

// blocking is like withInput for a handler that reads or changes metadata, which needs a context.
func blocking[In any](handle func(*call, context.Context, *In) error) func(*call) error {
	return withInput(func(c *call, in *In) error {
		ctx, cancel := c.context()
		defer cancel()
		return handle(c, ctx, in)
	})
}

// getCallerIdentity answers the STS action that tools call to learn their account.
func (c *call) getCallerIdentity() error {
	principal := c.Caller.Principal
	account, resource := c.awsNumber(principal.Account()), "root"
	if !principal.Root() {
		resource = "user/" + principal.User()
	}
	c.result = &struct {
		Arn     string
		UserID  string `query:"UserId"`
		Account string
	}{"arn:aws:iam::" + account + ":" + resource, c.awsNumber(principal.User()), account}
	return nil
}
