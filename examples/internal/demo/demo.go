// Package demo has the setup code that the scenario programs share. It connects to a service, creates queues and topics for one run
// and removes them at the end, and prints the result. The scenario programs themselves show how to use the SDK.
package demo

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/signal"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/client"
)

// Demo is one run of a scenario.
type Demo struct {
	*client.Client

	run     string // random suffix that makes the names of this run unique
	cleanup []func(context.Context) error
}

// minTimeout is how long a scenario may take, unless its size needs more.
const minTimeout = 2 * time.Minute

// Main runs a scenario against the service given by CMQ_ENDPOINT (one or more addresses, separated by commas), CMQ_SECRET_ID and
// CMQ_SECRET_KEY. If the scenario fails, Main prints the error and exits with code 1.
func Main(scenario func(ctx context.Context, d *Demo) error) { MainWithin(minTimeout, scenario) }

// MainWithin is Main for a scenario that may take up to timeout, or two minutes if that is longer.
func MainWithin(timeout time.Duration, scenario func(ctx context.Context, d *Demo) error) {
	timeout = max(timeout, minTimeout)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	err := run(ctx, timeout/6, scenario)
	cancel()
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "failed:", err)
		os.Exit(1)
	}
	fmt.Println("ok")
}

func run(ctx context.Context, cleanUpTime time.Duration, scenario func(ctx context.Context, d *Demo) error) error {
	c, err := client.NewFromEnv()
	if err != nil {
		return fmt.Errorf("%w; cmq dev starts a service and prints the variables", err)
	}
	d := &Demo{Client: c, run: strings.ToLower(rand.Text()[:8])}
	err = scenario(ctx, d)
	d.cleanUp(context.WithoutCancel(ctx), cleanUpTime)
	return errors.Join(err, c.Close())
}

// cleanUp removes what the scenario has created, the newest first. It only prints errors, because the scenario has already ended.
func (d *Demo) cleanUp(ctx context.Context, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for _, v := range slices.Backward(d.cleanup) {
		if err := v(ctx); err != nil {
			fmt.Fprintln(os.Stderr, "not removed:", err)
		}
	}
}

// MakeQueue creates a queue that is removed at the end of the run.
func (d *Demo) MakeQueue(ctx context.Context, name string, s client.Settings) (*client.Queue, error) {
	name += "-" + d.run
	if _, err := d.CreateQueue(ctx, name, s); err != nil {
		return nil, err
	}
	d.cleanup = append(d.cleanup, func(ctx context.Context) error {
		if err := d.DeleteQueue(ctx, name); !errors.Is(err, client.ErrQueueNotExist) {
			return err
		}
		return nil // the scenario has deleted it
	})
	return d.Queue(name), nil
}

// MakeTopic creates a topic that is removed, with its subscriptions, at the end of the run.
func (d *Demo) MakeTopic(ctx context.Context, name string, s client.TopicSettings) (*client.Topic, error) {
	name += "-" + d.run
	if _, err := d.CreateTopic(ctx, name, s); err != nil {
		return nil, err
	}
	topic := d.Topic(name)
	d.cleanup = append(d.cleanup, func(ctx context.Context) error {
		for {
			list, err := topic.Subscriptions(ctx, client.ListOptions{Limit: 100})
			if err != nil {
				return err
			}
			if len(list.Subscriptions) == 0 {
				return d.DeleteTopic(ctx, name)
			}
			for _, s := range list.Subscriptions {
				if err := topic.Unsubscribe(ctx, s.Name); err != nil {
					return err
				}
			}
		}
	})
	return topic, nil
}

// Serve serves HTTP on a local port until the end of the run, and returns its address: http://127.0.0.1:PORT.
func (d *Demo) Serve(h http.Handler) (string, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	s := &http.Server{Handler: h, ReadHeaderTimeout: 10 * time.Second}
	go s.Serve(l) // ends with Close
	d.cleanup = append(d.cleanup, func(context.Context) error { return s.Close() })
	return "http://" + l.Addr().String(), nil
}

// ServeDead is Serve for a dead endpoint, which closes every connection without an answer.
func (d *Demo) ServeDead() (string, error) {
	return d.Serve(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
}

// Logf prints one line of progress to standard output.
func Logf(format string, args ...any) { fmt.Printf(format+"\n", args...) }
