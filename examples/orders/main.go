// Program orders fans a shop's orders out to several systems. The shop publishes each order once to a topic. Four
// branches subscribe, each with its own queue: loyalty points, coupons, analysis and gifts. The gift branch is dead:
// its system is switched off and its queue is deleted. The analysis service is late: it subscribes after half of the
// orders, and gets those from the topic's rewind window.
//
// A coupon is issued long after its order, so its queue has a delay, which the subscription asks for. The delay is seconds here,
// and would be months in a real shop. The dead branch does not delay the others, and its messages wait in its subscription. In the
// end every live branch has seen each order exactly once: a published message arrives in a queue once, and the consumer recognizes a
// second delivery by the message id.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/examples/internal/demo"
)

const (
	orders      = 200
	couponDelay = 3 * time.Second
)

// order is the body of a published message.
type order struct {
	ID     int       `json:"id"`
	Amount int64     `json:"amount"` // fen
	At     time.Time `json:"at"`
}

// branch records the ids of the messages that one branch has received, by order.
type branch struct {
	mu   sync.Mutex
	seen map[int]map[string]bool
}

func newBranch() *branch { return &branch{seen: map[int]map[string]bool{}} }

// note records a message about an order.
func (b *branch) note(id int, m *client.Message) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.seen[id] == nil {
		b.seen[id] = map[string]bool{}
	}
	b.seen[id][m.ID] = true
}

// count returns the number of orders seen, and fails if an order arrived as two different messages.
func (b *branch) count() (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for id, messages := range b.seen {
		if len(messages) > 1 {
			return 0, fmt.Errorf("order %d came as %d messages", id, len(messages))
		}
	}
	return len(b.seen), nil
}

func main() { demo.Main(scenario) }

func scenario(ctx context.Context, d *demo.Demo) error {
	topic, err := d.MakeTopic(ctx, "orders", client.TopicSettings{Rewind: new(24 * time.Hour)})
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop(nil)

	branches := map[string]*branch{}
	start := func(name string, delay time.Duration, from time.Time) error {
		q, err := subscribe(ctx, d, topic, name, delay, from)
		if err != nil {
			return err
		}
		b := newBranch()
		branches[name] = b
		handle := func(_ context.Context, m *client.Message) error {
			o, err := read(m)
			if err != nil {
				return err
			}
			if early := delay - time.Since(o.At); early > 0 {
				stop(fmt.Errorf("%s got order %d %v too early", name, o.ID, early))
				return nil
			}
			b.note(o.ID, m)
			return nil
		}
		wg.Go(func() {
			if err := q.Consume(ctx, handle, client.ConsumerOptions{}); err != nil && ctx.Err() == nil {
				stop(err)
			}
		})
		return nil
	}
	for name, delay := range map[string]time.Duration{"points": 0, "coupon": couponDelay} {
		if err := start(name, delay, time.Time{}); err != nil {
			return err
		}
	}
	if err := deadBranch(ctx, d, topic); err != nil {
		return err
	}
	if err := shop(ctx, topic, 0, orders/2); err != nil {
		return err
	}
	if err := start("analysis", 0, time.Now().Add(-time.Hour)); err != nil {
		return err
	}
	if err := shop(ctx, topic, orders/2, orders); err != nil {
		return err
	}
	if err := wait(ctx, branches); err != nil {
		return err
	}
	return checkDeadBranch(ctx, topic)
}

func read(m *client.Message) (o order, err error) {
	err = json.Unmarshal([]byte(m.Body), &o)
	return o, err
}

// subscribe creates a queue in which a branch gets each order after the delay. Unless from is zero, the branch first
// gets the orders that were published since then.
func subscribe(
	ctx context.Context, d *demo.Demo, topic *client.Topic, name string, delay time.Duration, from time.Time,
) (*client.Queue, error) {
	q, err := d.MakeQueue(ctx, "orders-"+name, client.Settings{Delay: &delay})
	if err != nil {
		return nil, err
	}
	_, err = topic.Subscribe(ctx, name, client.Subscription{
		Protocol: client.ToQueue, Endpoint: q.Name(), From: from,
	})
	return q, err
}

// deadBranch subscribes a branch and then deletes its queue.
func deadBranch(ctx context.Context, d *demo.Demo, topic *client.Topic) error {
	q, err := subscribe(ctx, d, topic, "gift", 0, time.Time{})
	if err != nil {
		return err
	}
	return d.DeleteQueue(ctx, q.Name())
}

// shop publishes the orders [first, end).
func shop(ctx context.Context, topic *client.Topic, first, end int) error {
	p := topic.NewProducer(client.ProducerOptions{}, client.PublishOptions{})
	for id := first; id < end; id++ {
		body, err := json.Marshal(order{ID: id, Amount: int64(100 + id), At: time.Now()})
		if err != nil {
			return err
		}
		if _, err := p.SendAsync(ctx, string(body)); err != nil {
			return err
		}
	}
	if err := p.Close(ctx); err != nil {
		return err
	}
	demo.Logf("%d orders are published", end)
	return nil
}

// wait waits until every live branch has seen every order.
func wait(ctx context.Context, branches map[string]*branch) error {
	for name, b := range branches {
		for {
			n, err := b.count()
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			if n == orders {
				break
			}
			select {
			case <-time.After(50 * time.Millisecond):
			case <-ctx.Done():
				return fmt.Errorf("%s has %d of %d orders: %w", name, n, orders, context.Cause(ctx))
			}
		}
	}
	demo.Logf("points, analysis and coupon have each order exactly once, no coupon too early")
	return nil
}

// checkDeadBranch checks that all orders are waiting in the dead branch's subscription.
func checkDeadBranch(ctx context.Context, topic *client.Topic) error {
	gift, err := topic.Subscription(ctx, "gift")
	if err != nil {
		return err
	}
	if gift.MsgCount != orders {
		return fmt.Errorf("for the dead branch %d orders wait, not %d", gift.MsgCount, orders)
	}
	demo.Logf("all %d wait for the dead branch", gift.MsgCount)
	return nil
}
