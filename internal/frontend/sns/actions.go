package sns

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/notification"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/awscall"
)

// Config says to which endpoints the node can deliver.
type Config struct {
	// CheckURL returns an error if the URL itself shows that the node would never deliver to it.
	// Only the text of an api.ErrEndpointFormat reaches the client.
	CheckURL func(url string) error
	// SubscribedUnder returns the accounts whose topic with this name has a subscription with this account number in its ARN. It may
	// be nil.
	SubscribedUnder func(number, topic string) []string
}

// call adds the actions of SNS to a request.
type call struct {
	*awscall.Call
	config *Config
}

// Service returns SNS as a service of an awscall.Server.
func Service(config Config) *awscall.Service {
	c := &config
	actions := map[string]awscall.Action{
		"CreateTopic":        blocking(c, frontend.CreateTopic, call.createTopic),
		"DeleteTopic":        blocking(c, frontend.DeleteTopic, call.deleteTopic),
		"ListTopics":         blocking(c, frontend.ListTopic, call.listTopics),
		"GetTopicAttributes": blocking(c, frontend.GetTopicAttributes, call.getTopicAttributes),
		"SetTopicAttributes": blocking(c, frontend.SetTopicAttributes, call.setTopicAttributes),

		"ListTagsForResource": blocking(c, frontend.GetTopicAttributes, call.listTagsForResource),
		"TagResource":         blocking(c, frontend.SetTopicAttributes, call.tagResource),
		"UntagResource":       blocking(c, frontend.SetTopicAttributes, call.untagResource),
		"AddPermission":       blocking(c, frontend.SetTopicAttributes, call.addPermission),
		"RemovePermission":    blocking(c, frontend.SetTopicAttributes, call.removePermission),

		"Subscribe":                 withInput(c, frontend.Subscribe, call.subscribe),
		"ConfirmSubscription":       unsigned(blocking(c, frontend.Subscribe, call.confirmSubscription)),
		"Unsubscribe":               unsigned(blocking(c, frontend.Unsubscribe, call.unsubscribe)),
		"ListSubscriptions":         blocking(c, frontend.ListSubscriptionByTopic, call.listSubscriptions),
		"ListSubscriptionsByTopic":  blocking(c, frontend.ListSubscriptionByTopic, call.listSubscriptionsByTopic),
		"GetSubscriptionAttributes": blocking(c, frontend.GetSubscriptionAttributes, call.getSubscriptionAttributes),
		"SetSubscriptionAttributes": blocking(c, frontend.SetSubscriptionAttributes, call.setSubscriptionAttributes),

		"Publish":      withInput(c, frontend.PublishMessage, call.publish),
		"PublishBatch": withInput(c, frontend.BatchPublishMessage, call.publishBatch),
	}
	for feature, names := range refusedActions {
		for _, name := range names {
			actions[name] = awscall.Action{Run: func(*awscall.Call) error {
				return awscall.InvalidAction.With("cmq does not support %s, and therefore has no action %s.", feature, name)
			}}
		}
	}
	return &awscall.Service{
		Name: "sns", Namespace: "http://sns.amazonaws.com/doc/2010-03-31/", Actions: actions,
		InvalidParameter: invalidParameter, Throttled: throttled, AccessDenied: authorizationError, Translations: translations, TooLong: tooLong,
		FilePrefix: notification.CertificatePathPrefix, ServeFile: serveCertificate,
	}
}

// refusedActions has the actions of the features that cmq lacks.
var refusedActions = map[string][]string{
	"mobile push": {
		"CreatePlatformApplication", "DeletePlatformApplication", "GetPlatformApplicationAttributes", "SetPlatformApplicationAttributes",
		"ListPlatformApplications", "CreatePlatformEndpoint", "DeleteEndpoint", "GetEndpointAttributes", "SetEndpointAttributes",
		"ListEndpointsByPlatformApplication",
	},
	"managing SMS settings and phone numbers": {
		"GetSMSAttributes", "SetSMSAttributes", "CheckIfPhoneNumberIsOptedOut", "ListPhoneNumbersOptedOut", "OptInPhoneNumber", "ListOriginationNumbers",
		"GetSMSSandboxAccountStatus", "CreateSMSSandboxPhoneNumber", "DeleteSMSSandboxPhoneNumber", "ListSMSSandboxPhoneNumbers",
		"VerifySMSSandboxPhoneNumber",
	},
	"data protection policies": {"GetDataProtectionPolicy", "PutDataProtectionPolicy"},
}

// withInput builds an action from a handler that takes the decoded parameters.
func withInput[In any](config *Config, permission frontend.Action, handle func(call, *In) error) awscall.Action {
	return awscall.Action{Permission: permission, Run: func(c *awscall.Call) error {
		in := new(In)
		if err := c.Decode(in); err != nil {
			return err
		}
		return handle(call{c, config}, in)
	}}
}

// blocking is like withInput for a handler that reads or changes metadata, which needs a context.
func blocking[In any](config *Config, permission frontend.Action, handle func(call, context.Context, *In) error) awscall.Action {
	return withInput(config, permission, func(c call, in *In) error {
		return c.withTimeout(func(ctx context.Context) error { return handle(c, ctx, in) })
	})
}

// withTimeout runs work with the request's timeout, and tracks whether its steps took effect.
func (c call) withTimeout(work func(context.Context) error) error {
	ctx, cancel := c.Context()
	defer cancel()
	ctx, failure := api.Track(ctx)
	return failure(work(ctx))
}

// unsigned marks an action that the links in messages call.
func unsigned(action awscall.Action) awscall.Action {
	action.Unsigned = true
	return action
}
