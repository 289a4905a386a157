// Program database records payments in a real database, and publishes each payment once, even if it is killed at any
// moment. It does so in one of two ways: with an outbox table (outbox.go), or with prepared messages (prepared.go).
// docs/guides/transactions.md says which to choose.
//
// It handles the orders from 1 to -orders, and continues where the last run has stopped. Every fifth order is
// declined. Payments go to the topic NAME-payments, tagged with their merchant: m00 to m99. The queue NAME-ledger
// subscribes to all of them.
package main

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/client"
)

// way gets payments from the database to the topic.
type way interface {
	// setUp creates what the way needs in the service.
	setUp(ctx context.Context, c *client.Client) error
	// pay records a payment, so that it is published if and only if the database commits.
	pay(ctx context.Context, p payment) error
	// relay publishes some recorded payments.
	relay(ctx context.Context) error
	// done reports whether all recorded payments are published.
	done(ctx context.Context) (bool, error)
}

// shop has what both ways share.
type shop struct {
	name  string
	db    *sql.DB
	topic *client.Topic
	step  func(name string) // called after each step; see killer
}

func main() {
	if err := run(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "failed:", err)
		os.Exit(1)
	}
	fmt.Println("ok")
}

func run(ctx context.Context) error {
	wayName := flag.String("way", "outbox", "outbox or prepared")
	file := flag.String("sqlite", "shop.db", "the SQLite `file`")
	postgres := flag.String("postgres", "", "use PostgreSQL at this `URL`: postgres://USER@HOST/DATABASE")
	name := flag.String("name", "shop", "the prefix of the topic and the queues; one for each database")
	orders := flag.Int("orders", 10, "the number of the last order")
	killAfter := flag.Int("kill-after", 0, "print the steps, and kill the program after this many")
	flag.Parse()
	if flag.NArg() > 0 {
		return fmt.Errorf("unexpected argument %q; -help lists the flags", flag.Arg(0))
	}

	s := &shop{name: *name, step: killer(*killAfter)}
	options := []client.Option{client.WithLogger(slog.Default())}
	var w way
	switch *wayName {
	case "outbox":
		w = &outbox{s}
	case "prepared":
		p := &prepared{shop: s}
		options = append(options, client.WithTCP(), client.WithChecker(p.queueName(), p.check))
		w = p
	default:
		return fmt.Errorf("-way must be outbox or prepared, not %q", *wayName)
	}
	endpoints := strings.Split(os.Getenv("CMQ_ENDPOINT"), ",")
	if endpoints[0] == "" {
		return errors.New("CMQ_ENDPOINT, CMQ_SECRET_ID and CMQ_SECRET_KEY must be set; cmq dev prints them")
	}
	db, err := openDatabase(ctx, *file, *postgres)
	if err != nil {
		return err
	}
	defer db.Close()
	s.db = db
	options = append(options, client.WithEndpoints(endpoints[1:]...))
	c, err := client.New(endpoints[0], os.Getenv("CMQ_SECRET_ID"), os.Getenv("CMQ_SECRET_KEY"), options...)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := retry(func() error { return cmp.Or(s.setUpTopic(ctx, c), w.setUp(ctx, c)) }); err != nil {
		return err
	}
	return s.serve(ctx, w, *orders)
}

// killer returns a function that counts steps, and ends the process after n of them, as a crash would.
func killer(n int) func(string) {
	if n <= 0 {
		return func(string) {}
	}
	var steps atomic.Int64
	return func(name string) {
		count := steps.Add(1)
		fmt.Printf("step %d: %s\n", count, name)
		if count >= int64(n) {
			self, _ := os.FindProcess(os.Getpid())
			self.Kill()
			select {}
		}
	}
}

// setUpTopic creates the topic and the ledger, unless they exist.
func (s *shop) setUpTopic(ctx context.Context, c *client.Client) error {
	topic, ledger := s.name+"-payments", s.name+"-ledger"
	s.topic = c.Topic(topic)
	// The window must be longer than this program can be down between a publish and the step that follows it.
	_, err := c.CreateTopic(ctx, topic, client.TopicSettings{DedupWindow: new(24 * time.Hour)})
	if err != nil && !errors.Is(err, client.ErrTopicExists) {
		return err
	}
	_, err = c.CreateQueue(ctx, ledger, client.Settings{})
	if err != nil && !errors.Is(err, client.ErrQueueExists) {
		return err
	}
	_, err = s.topic.Subscribe(ctx, "ledger", client.Subscription{Protocol: client.ToQueue, Endpoint: ledger})
	if errors.Is(err, client.ErrSubscribed) {
		return nil
	}
	return err
}

// serve handles the remaining orders, and returns when their payments are published. A real shop pays in its request
// handlers and relays in a goroutine, so that customers do not wait for the relay.
func (s *shop) serve(ctx context.Context, w way, orders int) error {
	var last int
	if err := s.db.QueryRowContext(ctx, `SELECT COALESCE(MAX(order_id), 0) FROM payments`).Scan(&last); err != nil {
		return err
	}
	relay := func() error { return w.relay(ctx) }
	for order := last + 1; order <= orders; order++ {
		err := retry(func() error { return w.pay(ctx, newPayment(order)) })
		if err != nil && !errors.Is(err, errDeclined) && !errors.Is(err, errAlreadyPaid) {
			return fmt.Errorf("order %d: %w", order, err)
		}
		if err := retry(relay); err != nil {
			return err
		}
	}
	for {
		var done bool
		err := retry(func() (err error) {
			done, err = w.done(ctx)
			return err
		})
		if done || err != nil {
			return err
		}
		<-time.After(pause)
		if err := retry(relay); err != nil {
			return err
		}
	}
}

// publish may be repeated: the topic answers a repeated DedupID with the first message, and delivers nothing.
func (s *shop) publish(ctx context.Context, p payment) error {
	_, err := s.topic.Publish(ctx, p.json(), client.PublishOptions{DedupID: p.ID, Tags: []string{p.Merchant}})
	return err
}

const (
	pause       = 100 * time.Millisecond
	retryPeriod = 2 * time.Minute
)

// retry repeats f while the service is unavailable. Other errors end the program, which is safe to start again.
func retry(f func() error) error {
	for began := time.Now(); ; <-time.After(pause) {
		err := f()
		mayPass := client.Temporary(err) || errors.Is(err, errTooLate)
		if !mayPass || time.Since(began) > retryPeriod {
			return err
		}
		slog.Warn("retrying", "error", err)
	}
}
