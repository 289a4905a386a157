package importcmd

import (
	"context"
	"errors"

	"github.com/opencmq/cmq/client"
)

// createChecker implements sqsimport.Config.CheckCreate and CheckSubscribe with a client that has client.WithDryRun.
type createChecker struct{ dry *client.Client }

func (c createChecker) check(ctx context.Context, kind, name string, tags map[string]string) (err error) {
	var entries *client.Entries
	if len(tags) > 0 { // a policy may require tags
		entries = &client.Entries{Values: tags}
	}
	if kind == "queue" {
		_, err = c.dry.CreateQueue(ctx, name, client.Settings{Tags: entries, AWSRules: new(true)})
	} else {
		_, err = c.dry.CreateTopic(ctx, name, client.TopicSettings{Tags: entries, AWSRules: new(true)})
	}
	return missingPermission(err)
}

// checkSubscribe uses placeholders for the name, which the server chooses, and for an endpoint that is not a queue.
func (c createChecker) checkSubscribe(ctx context.Context, topic, queue, deadLetterQueue string) error {
	s := client.Subscription{Protocol: client.ToHTTP, Endpoint: "https://endpoint.invalid/"}
	if queue != "" {
		s.Protocol, s.Endpoint = client.ToQueue, queue
	}
	if deadLetterQueue != "" {
		s.Push.DeadLetter = &deadLetterQueue
	}
	_, err := c.dry.Topic(topic).Subscribe(ctx, "sns-imported", s)
	return missingPermission(err)
}

// missingPermission drops other errors, because they need not apply to the request of SQS or SNS.
func missingPermission(err error) error {
	if errors.Is(err, client.ErrNoRights) {
		return err
	}
	return nil
}
