package importcmd

import (
	"context"
	"errors"

	"github.com/opencmq/cmq/client"
)

// createChecker implements sqsimport.Config.CheckCreate with a client that has the option client.WithDryRun.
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
	if errors.Is(err, client.ErrNoRights) { // other refusals need not apply to the request of SQS or SNS
		return err
	}
	return nil
}
