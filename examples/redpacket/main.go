// Program redpacket gives away red packets (gifts of money). Each packet moves money between accounts in two systems. The wallet
// system, which debits the sender, always works. The credit service fails three times in ten, and sometimes dies after it has booked
// a credit but before it responds.
//
// There is no transaction across the two systems, and nothing is rolled back. A failed credit goes to a queue, whose consumer
// retries it until it succeeds; the receiver sees "waiting" in the meantime. The credit service remembers the packets that it has
// booked, so a retry is harmless. In the end every packet is credited exactly once, and no money is lost or created.
//
// That also holds if a node of the service fails during the run: a send is retried until it is known to be stored, and a message
// that was received but not deleted is delivered again.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/examples/internal/demo"
)

const (
	packets        = 400
	people         = 20
	initialBalance = 1_000_000 // of each person, in fen
	lock           = 3 * time.Second
)

// packet is one gift, and the body of a message in the queue.
type packet struct {
	ID     int   `json:"id"`
	To     int   `json:"to"`
	Amount int64 `json:"amount"` // fen
}

// credits is the service that puts money into accounts.
type credits struct {
	mu       sync.Mutex
	balance  [people]int64
	booked   map[int]bool // by packet id
	failures int
	deaths   int
	repeated int
}

var (
	errFailed = errors.New("the credit service is busy")
	errDied   = errors.New("the credit service does not answer")
)

// credit books a packet, unless it is already booked.
func (c *credits) credit(p packet) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	chance := rand.IntN(100)
	if chance < 30 {
		c.failures++
		return errFailed
	}
	if c.booked[p.ID] {
		c.repeated++
		return nil
	}
	c.booked[p.ID] = true
	c.balance[p.To] += p.Amount
	if chance < 35 {
		c.deaths++
		return errDied // the caller cannot know that it is booked
	}
	return nil
}

func (c *credits) done() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.booked)
}

func main() { demo.Main(scenario) }

func scenario(ctx context.Context, d *demo.Demo) error {
	queue, err := d.MakeQueue(ctx, "redpacket-credits", client.Settings{VisibilityTimeout: new(lock)})
	if err != nil {
		return err
	}
	service := &credits{booked: map[int]bool{}}
	var wallets [people]int64
	for i := range wallets {
		wallets[i] = initialBalance
	}

	consuming, stop := context.WithCancel(ctx)
	defer stop()
	finished := make(chan error, 1)
	go func() {
		finished <- queue.Consume(consuming, func(_ context.Context, m *client.Message) error {
			var p packet
			if err := json.Unmarshal([]byte(m.Body), &p); err != nil {
				return err
			}
			return service.credit(p) // after an error the message is delivered again
		}, client.ConsumerOptions{RetryDelay: func(*client.Message, error) time.Duration { return 0 }})
	}()

	waiting, err := give(ctx, queue, service, &wallets)
	if err != nil {
		return err
	}
	demo.Logf("%d packets are given, %d of them wait for their credit", packets, waiting)
	if err := drained(ctx, queue); err != nil {
		return err
	}
	stop()
	if err := <-finished; err != nil && !errors.Is(err, context.Canceled) {
		return err
	}
	return check(service, &wallets)
}

// give debits every packet and tries once to credit it. It sends the packets whose credit fails to the queue.
func give(ctx context.Context, queue *client.Queue, service *credits, wallets *[people]int64) (waiting int, err error) {
	sender := queue.NewProducer(client.ProducerOptions{})
	defer func() { err = errors.Join(err, sender.Close(ctx)) }()
	for id := range packets {
		from := rand.IntN(people)
		p := packet{ID: id, To: (from + 1 + rand.IntN(people-1)) % people, Amount: 1 + rand.Int64N(1000)}
		wallets[from] -= p.Amount
		if service.credit(p) == nil {
			continue
		}
		body, err := json.Marshal(p)
		if err != nil {
			return waiting, err
		}
		if _, err := sender.Send(ctx, string(body)); err != nil {
			return waiting, err
		}
		waiting++
	}
	return waiting, nil
}

// drained waits until the queue is empty.
func drained(ctx context.Context, queue *client.Queue) error {
	for {
		a, err := queue.Attributes(ctx)
		if err == nil {
			left := a.ActiveMsgNum + a.InactiveMsgNum + a.DelayMsgNum
			if left == 0 {
				return nil
			}
			err = fmt.Errorf("%d messages are left", left)
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return errors.Join(ctx.Err(), err)
		}
	}
}

// check verifies that all packets are credited and that the total amount of money is unchanged.
func check(service *credits, wallets *[people]int64) error {
	if n := service.done(); n != packets {
		return fmt.Errorf("%d of %d packets are credited", n, packets)
	}
	sum := int64(0)
	for i := range people {
		sum += wallets[i] + service.balance[i]
	}
	if sum != people*initialBalance {
		return fmt.Errorf("there were %d fen, now there are %d", people*initialBalance, sum)
	}
	if service.failures == 0 || service.deaths == 0 || service.repeated == 0 {
		return errors.New("the credit service did not fail, so nothing was shown")
	}
	demo.Logf("all are credited, after %d failures, %d deaths after booking and %d repetitions of what was booked; the sum is %d fen as before",
		service.failures, service.deaths, service.repeated, sum)
	return nil
}
