//go:build integration

package golden

import (
	"time"

	"github.com/opencmq/cmq/client"
)

// level8 runs one server with everything that level 8 stores on a single node without shortages, and kills it.
func (m *maker) level8() {
	f := m.singleServer("")
	m.playParts(f, func() {
		f.fixedPacing()
		f.reportedSlowdown()
		f.webhookSalt()
		f.replays()
	})
	m.killSingleServer(f)
}

// fixedPacing leaves a subscription that was created with fixed pacing, which an agent of level 7 gets too, and one that
// went back to adaptive pacing.
func (f *features) fixedPacing() {
	fixed := client.PushSettings{Pacing: new(client.FixedPacing)}
	topic, _ := f.agentTopic("fixed", fixed)
	f.add(subscriptionQuery("GetSubscriptionAttributes", topic), `"pacing":"fixed"`)
	list := query{Action: "ListSubscriptionByAgent", Params: params("agent", topic, "instance", "1", "agentLevel", "7")}
	f.use(list.ignoring("agents", "version"), `"pacing":"fixed"`)

	topic, _ = f.agentTopic("adaptive", fixed)
	adaptive := client.Subscription{Push: client.PushSettings{Pacing: new(client.AdaptivePacing)}}
	f.ok(f.c.Topic(topic).SetSubscription(f.ctx, "copy", adaptive))
	f.add(subscriptionQuery("GetSubscriptionAttributes", topic), `"msgCount":0`)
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

// webhookSalt leaves a subscription with a salt for its webhook ids, which an agent of level 7 gets too, and a message
// whose UUID has the other salt.
func (f *features) webhookSalt() {
	signed := client.PushSettings{Secret: new("whsec_MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIz"), StandardWebhooks: new(true)}
	topic, id := f.agentTopic("salted", signed)
	f.publish(topic, "notice", client.PublishOptions{})
	list := query{Action: "ListSubscriptionByAgent", Params: params("agent", topic, "instance", "1", "agentLevel", "7")}
	f.use(list.ignoring("agents", "version"), `"webhookSalt":"`)
	receive := query{
		Action: "ReceiveSubscriptionMessage",
		Params: params("agent", topic, "subscriptionId", id, "agentLevel", "8", "pollingWaitSeconds", "20"),
	}
	f.use(receive.ignoring("receiptHandle", "firstDequeueTimeMs", "nextVisibleTimeMs"), `"msgUuid":"c2`)
}

// replays leaves a topic with a rewind window and two replays that have not delivered their copies: one for an agent, and
// one for a queue. A later message waits behind each.
func (f *features) replays() {
	topic, _ := f.agentTopic("history", client.PushSettings{Ordered: new(true)})
	handle := f.c.Topic(topic)
	f.ok(handle.SetAttributes(f.ctx, client.TopicSettings{Rewind: new(15 * 24 * time.Hour)}))
	from := time.Now().Add(-time.Minute)
	f.publish(topic, "earlier", client.PublishOptions{})
	_, err := handle.RewindSubscription(f.ctx, "copy", from)
	f.ok(err)
	queue := f.createQueue("late", client.Settings{})
	late := client.Subscription{Protocol: client.ToQueue, Endpoint: queue, From: from, Push: client.PushSettings{Paused: new(true)}}
	_, err = handle.Subscribe(f.ctx, "late", late)
	f.ok(err)
	f.publish(topic, "later", client.PublishOptions{})

	for _, name := range []string{"copy", "late"} {
		status := subscriptionQuery("GetSubscriptionAttributes", topic)
		status.Params = params("topicName", topic, "subscriptionName", name)
		f.awaitOnly(status, `"replayAcceptedMsgNum":1`)
		f.add(status, `"replayState":"running"`)
	}
	f.add(query{Action: "GetTopicAttributes", Params: params("topicName", topic)}, `"rewindMsgNum":2`)
	f.use(subscriptionQuery("PeekSubscriptionMessage", topic), "earlier", "later")
}
