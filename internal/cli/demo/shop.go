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

// The names of the demo's queues and topics.
const (
	Checkout    = Prefix + "checkout.fifo"
	Orders      = Prefix + "orders.fifo"
	DeadLetters = Prefix + "dead-letters.fifo"
	Payments    = Prefix + "paid-orders"
	Shipping    = Prefix + "shipping"
	LargeOrders = Prefix + "large-orders"
)

// retention removes the messages that remain when the demo is no longer running.
const retention = time.Hour

const (
	maxReceives      = 3
	deliveryPhysical = "physical"
	deliveryDownload = "download"
)

// Description lists the queues and topics for the user.
const Description = "" +
	"  " + Checkout + "       SNS FIFO topic for new orders, with a message group for each customer\n" +
	"  " + Orders + "         SQS FIFO queue that gets them in SNS envelopes; its consumer fails on some\n" +
	"  " + DeadLetters + "   the orders that failed; about 20 are kept\n" +
	"  " + Payments + "         SNS topic with a filter policy for each of the next two queues\n" +
	"  " + Shipping + "            raw delivery of orders with the attribute delivery=physical; it has a slow consumer\n" +
	"  " + LargeOrders + "        orders with a total of 100 or more; about 20 are kept for browsing\n"

// Create creates the queues, topics and subscriptions. Those that exist from an earlier start keep their settings and messages.
func Create(ctx context.Context, c *client.Client) error {
	plain := client.Settings{MsgRetention: new(retention), AWSRules: new(true)}
	fifo := plain
	fifo.FIFO = new(true)
	orders := fifo
	orders.DeadLetter = &client.DeadLetterPolicy{Queue: DeadLetters, MaxReceiveCount: maxReceives}
	for _, q := range []struct {
		name     string
		settings client.Settings
	}{{DeadLetters, fifo}, {Orders, orders}, {Shipping, plain}, {LargeOrders, plain}} {
		if _, err := c.CreateQueue(ctx, q.name, q.settings); err != nil && !errors.Is(err, client.ErrQueueExists) {
			return fmt.Errorf("create queue %s: %w", q.name, err)
		}
	}
	for name, settings := range map[string]client.TopicSettings{
		Checkout: {MsgRetention: retention, AWSRules: new(true), FIFO: new(true), DedupByContent: new(true)},
		Payments: {MsgRetention: retention},
	} {
		if _, err := c.CreateTopic(ctx, name, settings); err != nil && !errors.Is(err, client.ErrTopicExists) {
			return fmt.Errorf("create topic %s: %w", name, err)
		}
	}
	return subscribe(ctx, c)
}

func subscribe(ctx context.Context, c *client.Client) error {
	for _, s := range []struct {
		topic, name string
		client.Subscription
	}{
		{Checkout, "orders", client.Subscription{Endpoint: Orders, NotifyContentFormat: client.FormatSNS}},
		{Payments, "shipping", client.Subscription{Endpoint: Shipping, NotifyContentFormat: client.FormatSNSRaw,
			FilterPolicy: new(`{"delivery": ["physical"]}`)}},
		{Payments, "large-orders", client.Subscription{Endpoint: LargeOrders, NotifyContentFormat: client.FormatSNS,
			FilterPolicy: new(`{"total": [{"numeric": [">=", 100]}]}`), FilterPolicyScope: client.ScopeBody}},
	} {
		s.Protocol = client.ToQueue
		topic := c.Topic(s.topic)
		if _, err := topic.Subscription(ctx, s.name); err == nil {
			continue
		}
		if _, err := topic.Subscribe(ctx, s.name, s.Subscription); err != nil {
			return fmt.Errorf("create subscription %s of topic %s: %w", s.name, s.topic, err)
		}
	}
	return nil
}
