//go:build integration

package golden

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// level8 runs one server with everything that level 8 stores on a single node without shortages, and kills it.
func (m *maker) level8() {
	f := m.singleServer("")
	m.playParts(f, func() {
		f.fixedPacing()
		f.reportedSlowdown()
		f.webhookSalt()
		f.runningReplays()
		f.finishedReplay()
		f.cancelledReplay()
		f.replayedDeadLetter()
		f.replayPolicy()
		f.rewindPermission()
		f.handlerError()
		f.indexedPublishes()
		f.sharedCopy()
		f.awaitOnly(auditedReplays(), f.name("archive"))
	})
	f.add(auditedReplays(), "replayFrom", "history-first", "archive-third")
	m.killSingleServer(f)
}

// mirroredLevel8 is the part of features.mirrored for level 8.
func (f *features) mirroredLevel8() (subjects []adminapi.Subject) {
	running, late := f.runningReplays()
	finished, inbox := f.finishedReplay()
	shared, copies := f.sharedCopy()
	for _, topic := range []string{f.fixedPacing(), f.webhookSalt(), running, finished, shared} {
		subjects = append(subjects, adminapi.Subject{Name: topic, Topic: true})
	}
	for _, queue := range append(copies, late, inbox) {
		subjects = append(subjects, adminapi.Subject{Name: queue})
	}
	return subjects
}

// fixedPacing leaves a subscription that was created with fixed pacing, and one that went back to adaptive pacing.
func (f *features) fixedPacing() (topic string) {
	fixed := client.PushSettings{Pacing: new(client.FixedPacing)}
	topic, _ = f.agentTopic("fixed", fixed)
	f.add(subscriptionQuery("GetSubscriptionAttributes", topic), `"pacing":"fixed"`)
	list := query{Action: "ListSubscriptionByAgent", Params: params("agent", topic, "instance", "1", "agentLevel", agentLevel)}
	f.use(list.ignoring("agents", "version"), `"pacing":"fixed"`)

	changed, _ := f.agentTopic("adaptive", fixed)
	adaptive := client.Subscription{Push: client.PushSettings{Pacing: new(client.AdaptivePacing)}}
	f.ok(f.c.Topic(changed).SetSubscription(f.ctx, "copy", adaptive))
	f.add(subscriptionQuery("GetSubscriptionAttributes", changed), `"msgCount":0`)
	return topic
}

// reportedSlowdown leaves in the log a successful delivery whose agent has reported why it slows down.
func (f *features) reportedSlowdown() {
	topic, id := f.agentTopic("slowed", client.PushSettings{})
	message := f.publish(topic, "delivered", client.PublishOptions{})
	var received struct {
		MsgInfoList []struct{ ReceiptHandle string }
	}
	receive := agentReceive(topic, id)
	f.ok(f.c.Call(f.ctx, receive.Action, receive.Params, &received))
	f.publish(topic, "waits", client.PublishOptions{})
	result := &client.PushResult{Delivered: true, Answer: "200", Concurrency: 2, Slowdown: client.SlowedByErrors}
	f.ok(f.c.Agent(topic).Finish(f.ctx, id, received.MsgInfoList[0].ReceiptHandle, result))
	status := query{Action: "GetSubscriptionAttributes", Params: params("topicName", topic, "subscriptionName", "copy")}
	f.awaitOnly(status, `"slowdown":"errors"`)

	f.add(subscriptionQuery("GetSubscriptionAttributes", topic), `"msgCount":1`)
	f.add(query{Action: "TraceMessage", Params: params("msgId", message), NotInBackup: true}, "200")
}

// webhookSalt leaves a subscription with a salt for its webhook ids, and a message whose UUID has the other salt.
func (f *features) webhookSalt() (topic string) {
	signed := client.PushSettings{Secret: new("whsec_MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIz"), StandardWebhooks: new(true)}
	topic, id := f.agentTopic("salted", signed)
	f.publish(topic, "notice", client.PublishOptions{})
	list := query{Action: "ListSubscriptionByAgent", Params: params("agent", topic, "instance", "1", "agentLevel", agentLevel)}
	f.use(list.ignoring("agents", "version"), `"webhookSalt":"`)
	receive := query{
		Action: "ReceiveSubscriptionMessage",
		Params: params("agent", topic, "subscriptionId", id, "agentLevel", agentLevel, "pollingWaitSeconds", "20"),
	}
	f.use(receive.ignoring("receiptHandle", "firstDequeueTimeMs", "nextVisibleTimeMs"), `"msgUuid":"c2`)
	return topic
}

// handlerError leaves a dead letter that has run out of receives, with the last error of its handler.
func (f *features) handlerError() {
	dead := f.createQueue("unhandled", client.Settings{})
	policy := &client.DeadLetterPolicy{Queue: dead, MaxReceiveCount: 1}
	queue := f.createQueue("handled", client.Settings{DeadLetter: policy})
	id := f.sendWith(queue, "order", client.SendOptions{})
	ctx, stop := context.WithCancel(f.ctx)
	defer stop()
	fail := func(context.Context, *client.Message) error { return errors.New("no such customer") }
	// The delay lets the report of the error reach the leader before the message becomes a dead letter.
	delay := func(*client.Message, error) time.Duration { return 5 * time.Second }
	ended := make(chan error, 1)
	go func() { ended <- f.c.Queue(queue).Consume(ctx, fail, client.ConsumerOptions{RetryDelay: delay}) }()
	f.await(queueQuery("PeekMessage", dead), id, "maxReceiveCount", "handler failed: no such customer")
	stop()
	<-ended
}

// indexedPublishes leaves a topic with many subscriptions, of which each publish matches few. The index is not stored,
// so the counts of filtered messages must be right without it. The uses continue them.
func (f *features) indexedPublishes() {
	const subscriptions = 24
	agent := client.PushSettings{Agent: new(f.name("tenants"))}
	forTenant := func(i int) client.Subscription {
		return client.Subscription{
			Protocol: client.ToHTTP, Endpoint: "http://127.0.0.1:9/", Push: agent,
			FilterTags: []string{fmt.Sprint("tenant", i)},
		}
	}
	topic, _ := f.longTopic("tenants", forTenant(0))
	for i := 1; i < subscriptions; i++ {
		f.subscribe(topic, fmt.Sprint("tenant", i), forTenant(i))
	}
	published := make(chan error, subscriptions)
	for i := range subscriptions { // at the same time, so that publishes can share an entry
		go func() {
			_, err := f.c.Topic(topic).Publish(f.ctx, "bill", client.PublishOptions{Tags: forTenant(i).FilterTags})
			published <- err
		}()
	}
	for range subscriptions {
		f.ok(<-published)
	}

	status := subscriptionQuery("GetSubscriptionAttributes", topic)
	f.await(status, `"msgCount":1`, fmt.Sprint(`"filteredMsgNum":`, subscriptions-1))
	publish := query{Action: "PublishMessage", Params: params("topicName", topic, "msgBody", "x", "msgTag.1", "tenant1")}
	f.use(publish.ignoring("msgId"), succeeds)
	f.use(status, `"msgCount":1`, fmt.Sprint(`"filteredMsgNum":`, subscriptions))
}

// sharedCopy leaves a published message in queues on the topic's set, which share its stored body. The first queue
// has deleted it.
func (f *features) sharedCopy() (topic string, queues []string) {
	for i := range 3 {
		queues = append(queues, f.createQueue(fmt.Sprint("sharing", i), client.Settings{}))
	}
	topic, _ = f.longTopic("stored-once", client.Subscription{Protocol: client.ToQueue, Endpoint: queues[0]})
	for _, queue := range queues[1:] {
		f.subscribe(topic, queue, client.Subscription{Protocol: client.ToQueue, Endpoint: queue})
	}
	body := strings.Repeat("stored once ", 20)
	f.publish(topic, body, client.PublishOptions{})
	for _, queue := range queues {
		f.awaitActive(queue, 1)
	}
	first := f.c.Queue(queues[0])
	m, err := first.Receive(f.ctx, 0)
	f.ok(err)
	f.ok(first.Delete(f.ctx, m.Handle))

	f.useReceive(queues[0], nil, empty)
	for _, queue := range queues[1:] {
		f.useReceive(queue, nil, body)
	}
	return topic, queues
}
