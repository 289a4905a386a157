package random

import (
	"context"
	"strings"
	"time"

	"github.com/opencmq/cmq/client"
)

// longApplications need much time or data, so only some episodes use them.
var longApplications = map[string]func(*app){
	"slow-endpoint": (*app).slowEndpoint, "attachments": (*app).attachments, "long-term": (*app).longTerm,
	"busy-topic": (*app).busyTopic, "busy-sns-topic": (*app).busySNSTopic,
	"failing-pushes": (*app).failingPushes, "pauses-over-upgrade": (*app).pausesOverUpgrade,
}

func application(name string) func(*app) {
	if program := longApplications[name]; program != nil {
		return program
	}
	return applications[name]
}

// slowEndpoint gets one push at a time, and takes so long that a fault finds one in progress.
func (a *app) slowEndpoint() {
	const publishes, work = 4, 700 * time.Millisecond
	b := a.newBook()
	accept := func() bool {
		<-time.After(work)
		return true
	}
	topic := a.newWebhook(b, accept, client.Subscription{
		NotifyContentFormat: client.FormatSimplified, NotifyStrategy: client.ExponentialRetry,
		Push: client.PushSettings{Concurrency: new(1)},
	})
	messages := 0
	for range publishes {
		messages += len(a.publish(topic, client.PublishOptions{}, b))
	}
	b.await(time.Duration(messages) * work)
	a.awaitDelivered(topic)
}

// sendLarge sends messages that together exceed a log segment.
func (a *app) sendLarge(queue string, books ...*book) {
	for range 4 {
		padding := strings.Repeat(" ", 300_000+a.choice.IntN(100_000))
		a.produce(1, "", func(ctx context.Context, bodies []string) error {
			return errorOf(a.queue(queue).SendWith(ctx, bodies[0]+padding, client.SendOptions{}))
		}, books...)
	}
}

// takeLarge is take for messages that are padded with white space.
func (b *book) takeLarge(ctx context.Context, q *client.Queue, messages []client.Message) error {
	for i := range messages {
		messages[i].Body = strings.TrimSpace(messages[i].Body)
	}
	return b.take(ctx, q, messages)
}

// attachments publishes to a deleted queue. The dead letters get envelopes, and then exceed the size of one transfer.
func (a *app) attachments() {
	large := client.Settings{MaxMsgSize: new(1 << 20)}
	queue, dead, b := a.prefix+"deleted", a.newQueue("dead", large), a.newBook()
	a.createQueue(queue, large)
	topic := a.newTopic("files", client.TopicSettings{MaxMsgSize: *large.MaxMsgSize})
	a.subscribe(topic, "wrapped", client.Subscription{
		Protocol: client.ToQueue, Endpoint: queue, NotifyContentFormat: client.FormatSNS,
		Push: client.PushSettings{DeadLetter: &dead},
	})
	a.deleteQueue(queue)
	a.produce(4, "", func(ctx context.Context, bodies []string) error {
		var padded []string
		for _, body := range bodies {
			padded = append(padded, body+strings.Repeat("\n", 150_000)) // an envelope needs two bytes for each
		}
		return errorOf(a.topic(topic).BatchPublish(ctx, padded, client.PublishOptions{}))
	}, b)
	a.consume(dead, func(ctx context.Context, q *client.Queue, messages []client.Message) error {
		for i := range messages {
			messages[i].Body = a.unwrap(client.FormatSNS, messages[i].Body)
		}
		return b.takeLarge(ctx, q, messages)
	})
	b.await(0)
}

// longTerm is the time for three snapshots, after which the old segments of a log have been compacted.
const longTerm = 100 * time.Second

// longTerm keeps a prepared and a delayed message, while the other messages in their files come and go.
func (a *app) longTerm() {
	settings := client.Settings{Transactional: new(true), FirstQuery: new(time.Hour), MaxMsgSize: new(1 << 20)}
	queue, b := a.newQueueWithShards("contracts", settings, 1), a.newBook()
	producer := a.connect(client.WithTCP(), client.WithRetries(0))
	defer producer.Close()
	var ids []string
	prepared := a.produce(1, "", func(ctx context.Context, bodies []string) (err error) {
		ids, err = producer.Queue(queue).BatchSendPrepared(ctx, bodies, time.Hour)
		return err
	})
	a.send(queue, 1, client.SendOptions{Delay: longTerm}, b)
	a.consume(queue, b.takeLarge)
	for range 3 {
		a.sendLarge(queue, b)
		<-time.After(longTerm / 3)
	}
	b.owe(prepared...)
	a.must("a decision succeeds", func(ctx context.Context) error {
		return a.queue(queue).Confirm(ctx, client.Decision{ID: ids[0], State: client.Commit})
	}, client.ErrNotPrepared)
	b.await(0)
}
