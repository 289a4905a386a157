package random

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// repair has an endpoint whose retries are 20 minutes apart. After its repair, support hurries them, looks up a
// delivery, and resends its message.
func (a *app) repair() {
	if api.SharedLevel(a.initialLevel) < api.FeatureDeliveryTools {
		a.exempt("at level 9, retries cannot be hurried and messages cannot be resent")
		return
	}
	var works atomic.Bool
	var failures, successes atomic.Int64
	accepts := func() bool {
		if !works.Load() {
			failures.Add(1)
			return false
		}
		successes.Add(1)
		return true
	}
	policy := `{"healthyRetryPolicy":{"minDelayTarget":1200,"maxDelayTarget":1200,"numRetries":3}}`
	b := a.newBook()
	sns := client.SNSSettings{
		Confirmation:  client.Confirmed,
		AWSAttributes: &client.Entries{Values: map[string]string{"DeliveryPolicy": policy}},
	}
	topic := a.newWebhook(b, accepts, client.Subscription{NotifyContentFormat: client.FormatSNSRaw, SNS: sns})
	a.must("a topic gets a rewind window", func(ctx context.Context) error {
		return a.topic(topic).SetAttributes(ctx, client.TopicSettings{Rewind: new(time.Hour)})
	})
	a.publish(topic, client.PublishOptions{}, b)
	a.eventually("a push is attempted", deliveryLimit, func() error { return exceeds(&failures, 0) })
	a.maybeMove(adminapi.Subject{Name: topic, Topic: true})

	works.Store(true)
	a.must("hurried retries are delivered", func(ctx context.Context) error { // a running attempt may yet fail
		if _, err := a.topic(topic).RedriveFailed(ctx, "hook", client.FailedOptions{}); err != nil {
			return err
		}
		at, err := a.topic(topic).Subscription(ctx, "hook")
		if err == nil && at.MsgCount > 0 {
			return errors.New("messages wait")
		}
		return err
	})
	b.await(0)

	id := ""
	a.must("deliveries are listed", func(ctx context.Context) error {
		page, err := a.topic(topic).Deliveries(ctx, "hook", client.DeliveryOptions{Outcome: client.OutcomeDelivered})
		if err == nil && len(page.Deliveries) > 0 {
			id = page.Deliveries[0].ID
		}
		return err
	})
	if id == "" {
		a.expect(a.apps.disturbed.Load(), "a delivery is listed with its message")
		a.exempt("a fault has left a gap in the traces")
		return
	}
	before := successes.Load()
	a.must("a message is resent", func(ctx context.Context) error { return a.topic(topic).Resend(ctx, "hook", id) })
	a.eventually("a resent message arrives", deliveryLimit, func() error { return exceeds(&successes, before) })
	a.awaitNoneWaits(topic, "hook")
}

func exceeds(attempts *atomic.Int64, n int64) error {
	if attempts.Load() <= n {
		return errors.New("the endpoint has got no further request")
	}
	return nil
}
