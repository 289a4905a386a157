package random

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/sim/check"
)

// These applications check that a pause stops the age of a message, and that a failure restarts it. A fault may keep
// consumers away for longer than the short retentions here. So messages are demanded if their queue or subscription was
// found empty before any of them could expire, whatever faults have happened.

// shortRetention is also the time to live. It leaves room for the deliveries after a resume.
const shortRetention = 6 * time.Second

// recordsAges reports whether the cluster is known to have the rules of level 10.
func (a *app) recordsAges() bool {
	if api.SharedLevel(a.initialLevel) >= api.FeatureRecordedAges {
		return true
	}
	a.exempt("at level 9, a pause and the retries count towards the retention")
	return false
}

// inTime reports whether less than a retention has passed since a time. Only a fault may prevent that.
func (a *app) inTime(since, retention time.Duration) bool {
	if a.now() < since+retention-check.Eps(retention) {
		return true
	}
	a.expect(a.apps.disturbed.Load(), "messages are delivered within their retention", a.now()-since)
	a.exempt("a fault may have outlasted a short retention")
	return false
}

// demand waits for the messages of a book, or else counts them as exempt.
func (a *app) demand(b *book, certain bool, what string) {
	if certain {
		b.await(requestLimit)
		a.count("checked: "+what, 1)
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	a.count(exemptMessages, len(b.entries))
}

func (a *app) pauseQueue(queue string, paused bool) {
	a.must("a queue is paused or resumed", func(ctx context.Context) error {
		return a.queue(queue).SetAttributes(ctx, client.Settings{Paused: &paused})
	})
}

func (a *app) pauseSubscription(topic, name string, paused bool) {
	a.must("a subscription is paused or resumed", func(ctx context.Context) error {
		return a.topic(topic).SetSubscription(ctx, name, client.Subscription{Push: client.PushSettings{Paused: &paused}})
	})
}

func (a *app) setRetention(topic string, retention time.Duration) {
	a.must("a topic gets its retention", func(ctx context.Context) error {
		return a.topic(topic).SetAttributes(ctx, client.TopicSettings{MsgRetention: retention})
	})
}

func (a *app) longPauses() { a.pauseBeyond(shortRetention, a.recordsAges()) }

// pausesOverUpgrade is for a script that finalizes an upgrade just after the pauses have begun. The controller must
// tell the shards of the subscriptions within the retention.
func (a *app) pausesOverUpgrade() { a.pauseBeyond(3*shortRetention, true) }

// pauseBeyond pauses two queues and two subscriptions for longer than their retention or time to live, and may move
// them meanwhile.
func (a *app) pauseBeyond(limit time.Duration, stopsAges bool) {
	policy := &client.DeadLetterPolicy{Queue: a.newQueue("dead", client.Settings{}), ByAge: true, MaxTimeToLive: limit}
	queues := []struct {
		name, what string
		book       *book
	}{
		{a.newQueue("expiring", client.Settings{MsgRetention: &limit}), "retention", a.newBook()},
		{a.newQueue("aging", client.Settings{DeadLetter: policy}), "time to live", a.newBook()},
	}
	hook := a.newBook()
	topic := a.newWebhook(hook, func() bool { return true }, client.Subscription{
		NotifyContentFormat: client.FormatSimplified, NotifyStrategy: client.ExponentialRetry,
	})
	forwarded := a.subscribeQueue(topic, "queue", client.Settings{}, client.Subscription{})
	a.setRetention(topic, limit)
	setPaused := func(paused bool) {
		for _, q := range queues {
			a.pauseQueue(q.name, paused)
		}
		a.pauseSubscription(topic, "hook", paused)
		a.pauseSubscription(topic, "queue", paused)
	}
	setPaused(true)
	for range 2 {
		for _, q := range queues {
			a.send(q.name, 3, client.SendOptions{GroupID: []string{"", "tenant"}[a.choice.IntN(2)]}, q.book)
			a.maybeMove(adminapi.Subject{Name: q.name})
		}
		a.publish(topic, client.PublishOptions{}, hook, forwarded)
	}
	a.copyToNextSet(adminapi.Subject{Name: topic, Topic: true}, topic)
	for _, q := range queues {
		a.consume(q.name, q.book.take)
	}
	<-time.After(limit + limit/2)

	resumed := a.now()
	setPaused(false)
	for _, q := range queues {
		a.awaitEmpty(q.name)
		a.demand(q.book, stopsAges && a.inTime(resumed, limit), "queues paused beyond their "+q.what)
	}
	a.awaitNoneWaits(topic, "hook")
	a.awaitNoneWaits(topic, "queue")
	certain := stopsAges && a.inTime(resumed, limit)
	a.demand(hook, certain, "subscriptions paused beyond their retention")
	a.demand(forwarded, certain, "subscriptions paused beyond their retention")
}

// awaitNoneWaits waits until a subscription has no message to deliver.
func (a *app) awaitNoneWaits(topic, name string) {
	a.must("a subscription becomes empty", func(ctx context.Context) error {
		at, err := a.topic(topic).Subscription(ctx, name)
		if err == nil && at.MsgCount > 0 {
			return fmt.Errorf("%d messages wait", at.MsgCount)
		}
		return err
	})
}

// lateFailure redrives a failed message that was published more than a retention ago. It has failed after its only
// retry, or because its retention ended during the retries.
func (a *app) lateFailure() {
	const retryDelay = shortRetention - time.Second
	failsAfter := shortRetention
	subscription := client.Subscription{
		NotifyContentFormat: client.FormatSimplified, NotifyStrategy: client.ExponentialRetry,
	}
	if a.choice.IntN(2) == 0 {
		failsAfter = retryDelay
		const format = `{"healthyRetryPolicy":{"minDelayTarget":%[1]d,"maxDelayTarget":%[1]d,"numRetries":1}}`
		policy := map[string]string{"DeliveryPolicy": fmt.Sprintf(format, retryDelay/time.Second)}
		subscription = client.Subscription{NotifyContentFormat: client.FormatSNSRaw, SNS: client.SNSSettings{
			Confirmation: client.Confirmed, AWSAttributes: &client.Entries{Values: policy},
		}}
	}
	var works, attempted atomic.Bool
	b := a.newBook()
	accepts := func() bool {
		attempted.Store(true)
		return works.Load()
	}
	topic := a.newWebhook(b, accepts, subscription)
	a.setRetention(topic, shortRetention)
	failed := a.now() + failsAfter // at the earliest
	a.produce(1, "", func(ctx context.Context, bodies []string) error {
		err := errorOf(a.topic(topic).BatchPublish(ctx, bodies, client.PublishOptions{}))
		if err != nil && !hadNoEffect(err) {
			failed = -shortRetention // an attempt may then be that of another message
		}
		return err
	}, b)
	a.maybeMove(adminapi.Subject{Name: topic, Topic: true})
	<-time.After(shortRetention + shortRetention/4)

	a.awaitNoneWaits(topic, "hook")
	a.expect(attempted.Load() || a.apps.disturbed.Load(), "a push is attempted")
	certain := a.recordsAges() && attempted.Load()
	works.Store(true)
	redriven := a.now()
	a.must("failed messages are redriven", func(ctx context.Context) error {
		return errorOf(a.topic(topic).RedriveFailed(ctx, "hook", client.FailedOptions{}))
	})
	certain = certain && a.inTime(failed, shortRetention)
	a.awaitNoneWaits(topic, "hook")
	a.demand(b, certain && a.inTime(redriven, shortRetention), "failed messages redriven beyond their first retention")
}
