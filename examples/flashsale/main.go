// Program flashsale takes a burst of reservations that its database could not handle. A buyer gets an answer as soon as
// the reservation is in the queue. The consumer runs one handler for each database connection, so the backlog drains
// at the database's speed, and every buyer gets a code. A peak of recharges at the start of a month works the same way.
//
// The flag -buyers sets the size. Ten million buyers must have their codes within 30 minutes.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/examples/internal/demo"
)

const (
	writeTime      = 8 * time.Millisecond
	codesPerSecond = 5600 // the least that a large sale must reach
	// The database has a connection for every buyersPerConnection buyers. maxConnections allow 10,000 writes a second.
	buyersPerConnection = 250
	maxConnections      = 80
	maxSenders          = 1000 // buyers who wait for their answer at the same time
)

type code [8]byte

// database stores a code for each buyer.
type database struct {
	mu           sync.Mutex
	codes        []code // by buyer; zero: none yet
	active, peak int    // concurrent writes
}

// issueCode reports whether the buyer had no code yet. It is idempotent, because a message can be delivered twice.
func (db *database) issueCode(buyer int) (first bool) {
	db.mu.Lock()
	db.active++
	db.peak = max(db.peak, db.active)
	db.mu.Unlock()

	<-time.After(writeTime)

	db.mu.Lock()
	defer db.mu.Unlock()
	db.active--
	if db.codes[buyer] != (code{}) {
		return false
	}
	copy(db.codes[buyer][:], rand.Text())
	return true
}

func main() {
	buyers := demo.Size("buyers", 1000, 1)
	deadline := time.Duration(buyers) * (time.Second / codesPerSecond)
	demo.MainWithin(deadline, func(ctx context.Context, d *demo.Demo) error { return scenario(ctx, d, buyers) })
}

func scenario(ctx context.Context, d *demo.Demo, buyers int) error {
	queue, err := d.MakeQueue(ctx, "flashsale-reservations", client.Settings{})
	if err != nil {
		return err
	}
	connections := min(max(buyers/buyersPerConnection, 1), maxConnections)
	db, began := &database{codes: make([]code, buyers)}, time.Now()
	issued := demo.NewProgress(buyers, "buyers have their code")
	consuming, stop := context.WithCancel(ctx)
	defer stop()
	finished := make(chan error, 1)
	go func() {
		finished <- queue.Consume(consuming, func(_ context.Context, m *client.Message) error {
			var buyer int
			if _, err := fmt.Sscanf(m.Body, "buyer-%d", &buyer); err != nil {
				return err
			}
			if db.issueCode(buyer) && issued.Step() {
				stop()
			}
			return nil
		}, client.ConsumerOptions{Concurrency: connections, Prefetch: 4 * connections})
	}()

	if err := reserveAll(ctx, queue, buyers); err != nil {
		return err
	}
	demo.Logf("%d buyers have their answer after %v", buyers, time.Since(began).Round(time.Millisecond))
	if err := <-finished; err != nil && !errors.Is(err, context.Canceled) {
		return err
	}
	if buyer := slices.Index(db.codes, code{}); buyer >= 0 {
		return fmt.Errorf("buyer %d has no code", buyer)
	}
	if db.peak > connections {
		return fmt.Errorf("the database has %d connections, and got %d writes at once", connections, db.peak)
	}
	demo.Logf("all have their code after %v, with at most %d writes at once", time.Since(began).Round(time.Millisecond), db.peak)
	return nil
}

// reserveAll lets the buyers reserve as fast as they get their answers. The producer combines their messages into
// batches.
func reserveAll(ctx context.Context, queue *client.Queue, buyers int) error {
	producer := queue.NewProducer(client.ProducerOptions{InFlight: 32})
	answered := demo.NewProgress(buyers, "buyers have their answer")
	err := demo.Each(buyers, maxSenders, func(buyer int) error {
		if _, err := producer.Send(ctx, fmt.Sprint("buyer-", buyer)); err != nil {
			return err
		}
		answered.Step()
		return nil
	})
	return errors.Join(err, producer.Close(ctx))
}
