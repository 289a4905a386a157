//go:build integration

package golden

import (
	"encoding/pem"
	"net/http/httptest"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/support/awsclient"
)

// defaultsScene exists only for release 0.9.0, because a later release may refuse to create its objects.
const defaultsScene = "defaults-killed"

// defaults runs one server with objects that depend on the defaults of release 0.9.0, or have settings without an
// effect, and kills it. One part is in a snapshot, and the other only in the log.
func (m *maker) defaults() {
	f := m.singleServer("")
	m.r.Backup = false
	f.awaitMetadataPurge()
	for _, part := range []string{"first", "second"} {
		if part != "first" {
			m.beginLogs(f.servers)
		}
		f.part = part
		f.pausedBacklogs()
		f.failedMessages()
		f.ineffectiveQueueSubscriptions()
		f.ineffectivePushSettings()
		f.objectsWithOldDefaults()
	}
	m.killAndRecordLogs(f, f.servers.Nodes)
	m.restart = func() [2]addresses {
		restart(f.servers)
		return [2]addresses{f.at()}
	}
}

// pausedBacklogs leaves a paused queue with a short retention and an age limit, and a paused subscription. Both have
// messages from before and during the pause.
func (f *features) pausedBacklogs() {
	overdue := f.createQueue("overdue", client.Settings{})
	queue := f.createQueue("halted", client.Settings{
		MsgRetention: new(2 * time.Hour),
		DeadLetter:   &client.DeadLetterPolicy{Queue: overdue, ByAge: true, MaxTimeToLive: time.Hour},
	})
	f.send(queue, 3, 0)
	f.receive(queue, 1, 45*time.Minute)
	f.ok(f.c.Queue(queue).Pause(f.ctx))
	id := f.sendWith(queue, "during the pause", client.SendOptions{})
	f.note(message{Place: queue, ID: id, Text: "during the pause"})
	f.add(queueQuery("GetQueueAttributes", queue), `"paused":true`, `"activeMsgNum":3`)
	f.useReceive(queue, nil, empty)
	f.use(queueQuery("SetQueueAttributes", queue, "paused", "0").ignoring("lastModifyTime"), succeeds)

	topic, _ := f.agentTopic("suspended", client.PushSettings{})
	f.publishTo(topic, "copy", "before the pause")
	pause := client.Subscription{Push: client.PushSettings{Paused: new(true)}}
	f.ok(f.c.Topic(topic).SetSubscription(f.ctx, "copy", pause))
	f.publishTo(topic, "copy", "during the pause")
	f.add(subscriptionQuery("GetSubscriptionAttributes", topic), `"paused":true`, `"msgCount":2`)
}

// publishTo publishes a message that stays in a subscription.
func (f *features) publishTo(topic, subscription, text string) {
	id := f.publish(topic, text, client.PublishOptions{})
	f.note(message{Place: topic + "/" + subscription, ID: id, Text: text + " " + f.part})
}

// ineffectiveQueueSubscriptions leaves subscriptions to queues, each with a setting that has no effect. Each has
// delivered a message that its filter, if it counted, would reject. The uses publish another.
func (f *features) ineffectiveQueueSubscriptions() {
	for _, c := range []struct {
		name   string
		filter client.Filter
		sub    client.Subscription
	}{
		{"key", client.ByTags, client.Subscription{BindingKeys: []string{"order.#"}}},
		{"tag", client.ByKey, client.Subscription{BindingKeys: []string{"#"}, FilterTags: []string{"paid"}}},
		{"rate", client.ByTags, client.Subscription{Push: client.PushSettings{Rate: new(5)}}},
		{"concurrency", client.ByTags, client.Subscription{Push: client.PushSettings{Concurrency: new(5)}}},
		{"pacing", client.ByTags, client.Subscription{Push: client.PushSettings{Pacing: new("fixed")}}},
		{"strategy", client.ByTags, client.Subscription{NotifyStrategy: client.BackoffRetry}},
		{"secret", client.ByTags, client.Subscription{Push: client.PushSettings{Secret: new("0123456789abcdef")}}},
		{"format", client.ByTags, client.Subscription{NotifyContentFormat: client.FormatCloudEvents}},
		{"own", client.ByTags, client.Subscription{Push: client.PushSettings{DeadLetter: new(f.name("own"))}}},
	} {
		name := f.createQueue(c.name, client.Settings{})
		_, err := f.c.CreateTopic(f.ctx, name, client.TopicSettings{Filter: c.filter})
		f.ok(err)
		c.sub.Protocol, c.sub.Endpoint = client.ToQueue, name
		f.subscribe(name, "copy", c.sub)
		publish := query{Action: "PublishMessage", Params: params("topicName", name, "msgBody", "new")}
		var o client.PublishOptions
		if c.filter == client.ByKey {
			o.RoutingKey = "other"
			publish.Params = append(publish.Params, params("routingKey", o.RoutingKey)...)
		}
		f.publish(name, "old", o)
		f.awaitActive(name, 1)

		f.useReceive(name, nil, "old "+f.part)
		f.use(publish.ignoring("msgId"), succeeds)
		f.useReceive(name, newInQueue, "new")
	}
}

// ineffectivePushSettings leaves a message in an ordered subscription with a concurrency, and in one that has a CA and
// an endpoint without TLS.
func (f *features) ineffectivePushSettings() {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	ca := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	ordered, _ := f.agentTopic("ordered", client.PushSettings{Ordered: new(true), Concurrency: new(10)})
	plain, _ := f.agentTopic("plain", client.PushSettings{CA: &ca})
	f.publishTo(ordered, "copy", "waits")
	f.publishTo(plain, "copy", "waits")
}

// objectsWithOldDefaults leaves a subscription that skips the delay of its queue, a FIFO queue that ignores
// deduplication ids, and a queue with a KmsMasterKeyId on a server without a storage key.
func (f *features) objectsWithOldDefaults() {
	delaying := f.createQueue("delaying", client.Settings{Delay: new(15 * time.Minute)})
	topic, _ := f.longTopic("undelayed", client.Subscription{Protocol: client.ToQueue, Endpoint: delaying})
	publish := query{Action: "PublishMessage", Params: params("topicName", topic, "msgBody", "at once")}
	f.use(publish.ignoring("msgId"), succeeds)
	f.useReceive(delaying, newInQueue, "at once")

	fifo := f.createQueue("repeating", client.Settings{FIFO: new(true)})
	send := []string{"QueueUrl", fifo, "MessageBody", "paid", "MessageGroupId", "g", "MessageDeduplicationId", "reused"}
	f.aws("sqs SendMessage", send...)
	f.use(awsQuery("sqs SendMessage", send...).ignoring("MessageId", "SequenceNumber"), "MD5OfMessageBody")
	count := queueQuery("GetQueueAttributes", fifo)
	count.Only = "activeMsgNum"
	f.use(count, "2")

	withKey := awsclient.Attributes{"KmsMasterKeyId": "alias/aws/sqs"}.ForSQS("QueueName", f.name("kms"))
	f.aws("sqs CreateQueue", withKey...)
	f.addQueueAttributes(f.name("kms"), "alias/aws/sqs")
}
