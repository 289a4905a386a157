package random

import (
	"context"
	"fmt"

	"github.com/opencmq/cmq/client"
)

// giveUpBacklog deletes the waiting messages of two paused subscriptions, to a webhook and to a queue. Neither may deliver them
// afterwards. Both must deliver later messages, and a third subscription must deliver all.
func (a *app) giveUpBacklog() {
	hook, pause := a.newBook(), client.PushSettings{Paused: new(true)} // a push that has begun could still arrive
	always := func() bool { return true }
	topic := a.newWebhook(hook, always, client.Subscription{NotifyContentFormat: client.FormatSimplified, Push: pause})
	paused := a.subscribeQueue(topic, "paused", client.Settings{}, client.Subscription{Push: pause})
	sibling := a.subscribeQueue(topic, "sibling", client.Settings{}, client.Subscription{})
	a.publish(topic, client.PublishOptions{}, sibling)
	sibling.await(0)
	for _, name := range []string{"hook", "paused"} {
		a.eventually("waiting messages are deleted", requestLimit, func() error {
			if _, err := a.topic(topic).DeleteWaiting(a.context(), name, client.WaitingOptions{}); err != nil {
				return err
			}
			at, err := a.topic(topic).Subscription(a.context(), name)
			if err == nil && at.MsgCount > 0 { // the clock of the node may be behind that of the set
				return fmt.Errorf("%d messages wait", at.MsgCount)
			}
			return err
		})
		a.must("a subscription resumes", func(ctx context.Context) error {
			return a.topic(topic).SetSubscription(ctx, name, client.Subscription{Push: client.PushSettings{Paused: new(false)}})
		})
	}
	a.publish(topic, client.PublishOptions{}, hook, paused, sibling)
	hook.await(0)
	paused.await(0)
	sibling.await(0)
}
