package demo

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/opencmq/cmq/client"
)

// Prefix begins the name of every queue and topic of the demo, so that they are distinct from those of the user.
const Prefix = "cmq-demo-"

// The names of the demo's queues and of its topic.
const (
	Orders      = Prefix + "orders"
	DeadLetters = Prefix + "dead-letters"
	Payments    = Prefix + "payments"
	Shipping    = Prefix + "shipping"
	LargeOrders = Prefix + "large-orders"
)

// retention removes the messages that remain when the demo is no longer running.
const retention = time.Hour

const (
	maxReceives = 3
	tagPhysical = "physical"
	tagDownload = "download"
)

// Description lists the queues and the topic for the user.
const Description = "" +
	"  " + Orders + "         FIFO queue with a message group for each customer; its consumer fails on some orders\n" +
	"  " + DeadLetters + "   the orders that failed; about 20 are kept\n" +
	"  " + Payments + "       topic for paid orders, with a filtered subscription for each of the next two queues\n" +
	"  " + Shipping + "       orders with the tag \"physical\"; it has a slow consumer\n" +
	"  " + LargeOrders + "   orders with a total of 100 or more; about 20 are kept for browsing\n"

// Create creates the queues, the topic and the subscriptions. Those that exist from an earlier start keep their settings and messages.
func Create(ctx context.Context, c *client.Client) error {
	plain := client.Settings{MsgRetention: new(retention)}
	orders := plain
	orders.FIFO = new(true)
	orders.DeadLetter = &client.DeadLetterPolicy{Queue: DeadLetters, MaxReceiveCount: maxReceives}
	for _, q := range []struct {
		name     string
		settings client.Settings
	}{{DeadLetters, plain}, {Orders, orders}, {Shipping, plain}, {LargeOrders, plain}} {
		if _, err := c.CreateQueue(ctx, q.name, q.settings); err != nil && !errors.Is(err, client.ErrQueueExists) {
			return fmt.Errorf("create queue %s: %w", q.name, err)
		}
	}
	if _, err := c.CreateTopic(ctx, Payments, client.TopicSettings{MsgRetention: retention}); err != nil && !errors.Is(err, client.ErrTopicExists) {
		return fmt.Errorf("create topic %s: %w", Payments, err)
	}
	for name, s := range map[string]client.Subscription{
		"shipping": {Protocol: client.ToQueue, Endpoint: Shipping, FilterTags: []string{tagPhysical}},
		"large-orders": {Protocol: client.ToQueue, Endpoint: LargeOrders,
			FilterPolicy: new(`{"total": [{"numeric": [">=", 100]}]}`), FilterPolicyScope: client.ScopeBody},
	} {
		if _, err := c.Topic(Payments).Subscribe(ctx, name, s); err != nil && !errors.Is(err, client.ErrSubscribed) {
			return fmt.Errorf("create subscription %s of topic %s: %w", name, Payments, err)
		}
	}
	return nil
}
