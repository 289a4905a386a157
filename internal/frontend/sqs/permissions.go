package sqs

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend/awscall"
	"github.com/opencmq/cmq/internal/frontend/awswire"
)

// AddPermission and RemovePermission edit the attribute Policy. They grant nothing; see awscall.Policy.

const maxStatements = 20

var policyRules = awscall.PolicyRules{
	Invalid: invalidAttributeValue, MaxStatements: maxStatements,
	TLSActions: []string{"sqs:SendMessage", "sqs:ReceiveMessage", "sqs:DeleteMessage", "sqs:ChangeMessageVisibility", "sqs:PurgeQueue"},
}

type removePermissionInput struct {
	queueInput
	Label string
}

type addPermissionInput struct {
	removePermissionInput
	Accounts []string `json:"AWSAccountIds" query:"AWSAccountId"`
	Actions  []string `query:"ActionName"`
}

const maxStatementActions = 7

// grantableActions are the actions that SQS lets the owner of a queue allow to other accounts.
var grantableActions = []string{
	"*", "SendMessage", "ReceiveMessage", "DeleteMessage", "ChangeMessageVisibility", "GetQueueAttributes", "GetQueueUrl", "PurgeQueue",
	"ListDeadLetterSourceQueues",
}

// statement validates the input and returns its statement, without the resource.
func (in *addPermissionInput) statement() (map[string]any, error) {
	switch {
	case len(in.Actions) == 0:
		return nil, missing("Actions")
	case len(in.Accounts) == 0:
		return nil, invalidParameter.With("AWSAccountIds must have at least one account number.")
	case len(in.Actions) > maxStatementActions:
		return nil, overLimit.With("The permission has %d actions. At most %d are allowed.", len(in.Actions), maxStatementActions)
	}
	var actions []string
	for _, action := range in.Actions {
		if !slices.Contains(grantableActions, action) {
			return nil, invalidParameter.With("The action %s cannot be granted. The valid actions are %s.", awswire.Quote(action), strings.Join(grantableActions, ", "))
		}
		actions = append(actions, "SQS:"+action)
	}
	return awscall.AllowStatement(in.Label, in.Accounts, actions, invalidParameter)
}

func (c call) addPermission(ctx context.Context, in *addPermissionInput) error {
	return c.editPolicy(ctx, &in.removePermissionInput, func(p *awscall.Policy, arn string, at int) error {
		statement, err := in.statement()
		switch {
		case err != nil:
			return err
		case at >= 0:
			return invalidParameter.With("The queue already has a permission with the label %s.", in.Label)
		case p.Members == nil:
			p.Members = map[string]any{"Version": "2008-10-17", "Id": arn + "/SQSDefaultPolicy"}
		}
		statement["Resource"], p.Statements = arn, append(p.Statements, statement)
		return nil
	})
}

func (c call) removePermission(ctx context.Context, in *removePermissionInput) error {
	return c.editPolicy(ctx, in, func(p *awscall.Policy, _ string, at int) error {
		if at < 0 {
			return invalidParameter.With("The queue has no permission with the label %s.", in.Label)
		}
		p.Statements = slices.Delete(p.Statements, at, at+1)
		return nil
	})
}

// editPolicy changes a queue's policy. edit gets the queue's ARN and the index of the statement with the label, or -1. It is called
// again if another request changes the policy first.
func (c call) editPolicy(ctx context.Context, in *removePermissionInput, edit func(p *awscall.Policy, arn string, at int) error) error {
	q, err := c.queueAt(in.QueueURL)
	switch {
	case err != nil:
		return err
	case in.Label == "":
		return missing("Label")
	case !awscall.IsIdentifier(in.Label):
		return invalidParameter.With("Label must have 1 to %d letters, digits, hyphens or underscores.", maxNameLength)
	}
	for {
		current, err := c.Backend().FindQueue(ctx, q.target)
		if err != nil {
			return err
		}
		before := current.Attributes.SQS.Stored.Map()[policyAttribute]
		p, err := policyRules.Parse(before)
		if err != nil {
			return err
		}
		at := p.Find(in.Label)
		if err := edit(&p, c.arn(q.address), at); err != nil {
			return err
		}
		if err := c.replacePolicy(ctx, q, before, &p); !errors.Is(err, api.ErrQueueChanged) || ctx.Err() != nil {
			return err
		}
	}
}

// replacePolicy stores p, or removes the policy if p has no statements. It fails with api.ErrQueueChanged unless the stored text is
// still before.
func (c call) replacePolicy(ctx context.Context, q *queue, before string, p *awscall.Policy) error {
	text := ""
	if len(p.Statements) > 0 {
		text = p.Text()
	}
	change, err := c.readAttributes(ctx, map[string]string{policyAttribute: text}, &q.Attributes)
	if err != nil {
		return err
	}
	change.SQS.Stored.Expect = api.NewTextMap(map[string]string{policyAttribute: before})
	_, err = c.Backend().SetQueueAttributes(ctx, q.target, change.QueueSettings)
	return err
}

// CheckPolicy validates the Policy of a queue without a request, so that an import can foresee a refusal.
func CheckPolicy(text string) (requiresTLS bool, err error) {
	policy, err := policyRules.Parse(text)
	return policy.RequiresTLS, err
}
