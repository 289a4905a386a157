package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/client"
)

// pushConcurrency is enough calls that the endpoint does not limit the rate.
const pushConcurrency = 256

// push measures how fast one subscription delivers a backlog to an HTTP endpoint that answers at once.
func push(o *options) error {
	if err := checkDiskSpace(int64(o.nodes) * 2 * o.pushes * int64(o.size+64)); err != nil {
		return err
	}
	c, err := o.newCluster(o.nodes, "--push-allow", "127.0.0.0/8")
	if err != nil {
		return err
	}
	defer c.close()
	var pushed atomic.Int64
	endpoint := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if _, err := io.Copy(io.Discard, r.Body); err == nil {
			pushed.Add(1)
		}
	}))
	defer endpoint.Close()
	ctx, topic := context.Background(), c.client.Topic("news")
	total, err := publishToPaused(ctx, o, c.client, endpoint.URL, client.TopicSettings{})
	if err != nil {
		return err
	}
	before, begin := c.cpu(), time.Now()
	if err := resumeAndAwait(ctx, topic, &pushed, total); err != nil {
		return err
	}
	o.report.figure("%.0f messages a second pushed by one subscription, %.0f µs of processor a message, of all nodes",
		float64(total)/time.Since(begin).Seconds(), float64((c.cpu()-before).Microseconds())/float64(total))
	return nil
}

// resumeAndAwait resumes the subscription "web", and waits until its endpoint has counted all messages.
func resumeAndAwait(ctx context.Context, topic *client.Topic, pushed *atomic.Int64, total int64) error {
	if err := topic.SetSubscription(ctx, "web", client.Subscription{Push: client.PushSettings{Paused: new(false)}}); err != nil {
		return err
	}
	for last, progress := int64(0), time.Now(); last < total; pause(ctx, 10*time.Millisecond) {
		if now := pushed.Load(); now > last {
			last, progress = now, time.Now()
		} else if time.Since(progress) > maxMessageWait {
			return fmt.Errorf("only %d of %d messages were pushed", last, total)
		}
	}
	return nil
}

// publishToPaused creates the topic "news" with the paused subscription "web", and returns the size of its backlog.
func publishToPaused(ctx context.Context, o *options, cl *client.Client, url string, s client.TopicSettings) (int64, error) {
	if _, err := cl.CreateTopic(ctx, "news", s); err != nil {
		return 0, err
	}
	topic, settings := cl.Topic("news"), client.PushSettings{Paused: new(true), Concurrency: new(pushConcurrency)}
	_, err := topic.Subscribe(ctx, "web", client.Subscription{Protocol: client.ToHTTP, Endpoint: url, Push: settings})
	if err != nil {
		return 0, err
	}
	bodies, batches := slices.Repeat([]string{strings.Repeat("x", o.size)}, batch), max(o.pushes/batch, 1)
	var taken atomic.Int64
	return batches * batch, inParallel(connections, func(int) error {
		for taken.Add(1) <= batches {
			if _, err := topic.BatchPublish(ctx, bodies, client.PublishOptions{}); err != nil {
				return err
			}
		}
		return nil
	})
}
