package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/interrupt"
)

const (
	orderInterval = 500 * time.Millisecond // the average time between two orders
	initialOrders = 12                     // sent without a pause, so that every queue has messages at once
	packingTime   = time.Second            // how long the shipping consumer works on a message

	// The queues without a consumer are reduced to keptMessages at each trimInterval. Expiry would limit them too, but it makes a critical
	// alarm fire.
	keptMessages = 20
	trimInterval = 10 * time.Second

	// outageTime is how long the payment of an order with the card cardUnreachable fails. It is longer than all retries, so the order
	// becomes a dead letter, and short enough that the order is paid when the user redrives it.
	outageTime = 10 * time.Second
)

// The values of order.Card, which decide the result of the payment.
const (
	cardValid       = "valid"
	cardExpired     = "expired"
	cardUnreachable = "bank-unreachable"
)

// order is the body of every message.
type order struct {
	Number   int       `json:"order"`
	Customer string    `json:"customer"`
	Item     string    `json:"item"`
	Total    int       `json:"total"`
	Delivery string    `json:"delivery"` // also a message attribute
	Card     string    `json:"card"`
	Placed   time.Time `json:"placed"`
}

func (o *order) attributes() []client.MessageAttribute {
	return []client.MessageAttribute{{Name: "delivery", Type: "String", Text: o.Delivery}}
}

// payload returns the message in an SNS envelope, or the body itself if the user has sent it straight to the queue.
func payload(body string) string {
	var envelope struct{ Type, Message string }
	if json.Unmarshal([]byte(body), &envelope) == nil && envelope.Type == "Notification" {
		return envelope.Message
	}
	return body
}

var (
	customers = []string{"ann", "bob", "chen", "dara", "emil", "fatima", "goro"}
	catalog   = []order{
		{Item: "desk", Total: 240, Delivery: deliveryPhysical},
		{Item: "teapot", Total: 35, Delivery: deliveryPhysical},
		{Item: "e-book", Total: 9, Delivery: deliveryDownload},
		{Item: "lamp", Total: 60, Delivery: deliveryPhysical},
		{Item: "video course", Total: 120, Delivery: deliveryDownload},
		{Item: "notebook", Total: 6, Delivery: deliveryPhysical},
	}
)

// newOrder returns the order with index i, counted from 0. Two of every 25 orders fail, and the first two of these are among the initial orders.
func newOrder(i int, now time.Time) order {
	o := catalog[i%len(catalog)]
	o.Number, o.Customer, o.Card, o.Placed = 1001+i, customers[i%len(customers)], cardValid, now.UTC().Truncate(time.Second)
	switch i % 25 {
	case 2:
		o.Card = cardExpired
	case 10:
		o.Card = cardUnreachable
	}
	return o
}

// Run sends and consumes orders until ctx ends, and then returns nil. It continues after temporary errors. After a permanent error, as when
// the user has deleted a queue, it stops all traffic and returns the error.
func Run(ctx context.Context, c *client.Client) error {
	work, ctx := errgroup.WithContext(ctx)
	consume := func(queue string, handler client.Handler) {
		work.Go(func() error {
			err := c.Queue(queue).Consume(ctx, handler, client.ConsumerOptions{
				Concurrency: 4, Prefetch: -1, StopTimeout: packingTime,
				RetryDelay: func(*client.Message, error) time.Duration { return time.Second },
			})
			if err != nil {
				return fmt.Errorf("receive from %s: %w", queue, err)
			}
			return nil
		})
	}
	consume(Orders, func(ctx context.Context, m *client.Message) error { return handleOrder(ctx, c.Topic(Payments), m) })
	consume(Shipping, func(context.Context, *client.Message) error {
		interrupt.Sleep(ctx, packingTime) // ends early when the demo stops
		return nil
	})
	work.Go(func() error { return sendOrders(ctx, c.Topic(Checkout)) })
	work.Go(func() error { return keepTrimming(ctx, c.Queue(DeadLetters)) })
	work.Go(func() error { return keepTrimming(ctx, c.Queue(LargeOrders)) })
	return work.Wait()
}

func keepTrimming(ctx context.Context, q *client.Queue) error {
	for ; ctx.Err() == nil; interrupt.Sleep(ctx, trimInterval) {
		// Other errors are ignored, because the user may be receiving or redriving the same messages.
		if err := trim(ctx, q); errors.Is(err, client.ErrQueueNotExist) {
			return fmt.Errorf("receive from %s: %w", q.Name(), err)
		}
	}
	return nil
}

// trim deletes the ready messages that exceed keptMessages.
func trim(ctx context.Context, q *client.Queue) error {
	at, err := q.Attributes(ctx)
	if err != nil {
		return err
	}
	for range at.ActiveMsgNum - keptMessages {
		m, err := q.Receive(ctx, 0)
		if err != nil {
			return err
		}
		if err := q.Delete(ctx, m.Handle); err != nil {
			return err
		}
	}
	return nil
}

func sendOrders(ctx context.Context, checkout *client.Topic) error {
	for i := 0; ctx.Err() == nil; i++ {
		o := newOrder(i, time.Now())
		body, err := json.Marshal(o)
		if err != nil {
			return err
		}
		_, err = checkout.Publish(ctx, string(body), client.PublishOptions{GroupID: o.Customer, Attributes: o.attributes()})
		if err != nil && ctx.Err() == nil && !client.Temporary(err) {
			return fmt.Errorf("publish to %s: %w", checkout.Name(), err)
		}
		if i >= initialOrders {
			interrupt.Sleep(ctx, rand.N(2*orderInterval))
		}
	}
	return nil
}

// handleOrder takes the payment for an order, and publishes the paid order.
func handleOrder(ctx context.Context, payments *client.Topic, m *client.Message) error {
	var o order
	body := payload(m.Body)
	if json.Unmarshal([]byte(body), &o) != nil || o.Delivery == "" {
		return client.GiveUp(errors.New("the message is not an order of the demo"))
	}
	switch {
	case o.Card == cardExpired:
		return client.GiveUp(errors.New("the card has expired"))
	case o.Card == cardUnreachable && time.Since(o.Placed) < outageTime:
		return errors.New("the bank cannot be reached")
	}
	_, err := payments.Publish(ctx, body, client.PublishOptions{Attributes: o.attributes()})
	if errors.Is(err, client.ErrNoMatch) {
		return nil // a cheap download matches neither subscription
	}
	return err
}
