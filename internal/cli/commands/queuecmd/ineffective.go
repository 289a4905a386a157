package queuecmd

import (
	"context"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/settings"
)

// These checks need the stored settings. If those cannot be read, they leave the decision to the server, so that a
// change needs no further permission.

// checkQueueEffects is settings.RefuseTolerated for a change of a queue.
func checkQueueEffects(ctx context.Context, a *app.App, name string, s *client.Settings) error {
	change := settings.QueueChange(s)
	if settings.RefuseTolerated(change.Ineffective(name, nil)) == nil {
		return nil
	}
	c, err := a.Client(client.WithSettingsOnly())
	if err != nil {
		return err
	}
	defer c.Close()
	at, err := c.Queue(name).Attributes(ctx)
	if err != nil {
		return nil
	}
	stored := settings.FromAttributes[client.Settings](settings.QueueTable(), at)
	return settings.RefuseTolerated(change.Ineffective(name, settings.StoredQueue(&stored)))
}

// checkSubscriptionEffects is settings.RefuseTolerated for a change of a subscription.
func checkSubscriptionEffects(ctx context.Context, a *app.App, topic, name string, s *client.Subscription) error {
	if s.NotifyStrategy == "" && s.NotifyContentFormat == "" {
		return nil
	}
	c, err := a.Client(client.WithSettingsOnly())
	if err != nil {
		return err
	}
	defer c.Close()
	at, err := c.Topic(topic).Subscription(ctx, name)
	if err != nil {
		return nil
	}
	stored := settings.StoredSubscription(&at.Subscription)
	return settings.RefuseTolerated(settings.SubscriptionChange(s).Ineffective(stored, 0))
}
