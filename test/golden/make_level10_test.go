//go:build integration

package golden

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/client"
)

// level10 runs one server with everything that level 10 stores on a single node without shortages, and kills it.
func (m *maker) level10() {
	f := m.singleServer("")
	m.playParts(f, func() {
		f.recordedPauses()
		f.failedMessages() // its shard records the times of the failures
		f.waitingRetries()
		f.replayThatSkipsAGroup()
		f.replayCancelledDuringAPush()
		f.repairedEndpoint()
		f.timedSessionsOfQueue()
		f.timedSessionsOfTopic()
		f.topicDeduplication()
		f.rememberedDecisions()
	})
	m.killSingleServer(f)
}

// recordedPauses leaves a queue with a pause that has ended and one that lasts, and a paused subscription.
func (f *features) recordedPauses() {
	queue := f.createQueue("halted", client.Settings{})
	q := f.c.Queue(queue)
	f.sendWith(queue, "waits", client.SendOptions{})
	f.ok(q.Pause(f.ctx))
	f.ok(q.Resume(f.ctx))
	f.ok(q.Pause(f.ctx))
	f.add(queueQuery("GetQueueAttributes", queue), `"paused":true`, `"activeMsgNum":1`)
	f.useReceive(queue, nil, empty)
	f.use(queueQuery("SetQueueAttributes", queue, "paused", "0").ignoring("lastModifyTime"), succeeds)
	f.useReceive(queue, nil, "waits")

	topic, _ := f.agentTopic("suspended", client.PushSettings{Paused: new(true)})
	f.publish(topic, "waits", client.PublishOptions{})
	f.add(subscriptionQuery("GetSubscriptionAttributes", topic), `"paused":true`, `"msgCount":1`)
}

// waitingRetries leaves a queue in which a group's waiting retries do not count for its fair share.
func (f *features) waitingRetries() {
	queue := f.createQueue("retrying", client.Settings{RetryDelay: new(time.Hour), MaxRetryDelay: new(time.Hour)})
	q := f.c.Queue(queue)
	for _, text := range []string{"fails", "is postponed", "waits"} {
		f.sendWith(queue, text, client.SendOptions{GroupID: "g"})
	}
	failed, err := q.Receive(f.ctx, 0)
	f.ok(err)
	f.ok(q.ChangeVisibility(f.ctx, failed.Handle, 0))
	next, err := q.Receive(f.ctx, 0) // this receive marks the retry
	f.ok(err)
	f.ok(q.BatchRetry(f.ctx, []string{next.Handle}, 10*time.Hour))
	f.add(queueQuery("GetQueueAttributes", queue), `"activeMsgNum":1`, `"inactiveMsgNum":2`)
	f.useReceive(queue, nil, "waits")
}

// replayThatSkipsAGroup leaves a paused replay into a queue that has yet to read the last message of a deleted group.
func (f *features) replayThatSkipsAGroup() {
	topic, from := f.topicWithWindow("tenants")
	handle := f.c.Topic(topic)
	publish := func(group string, n int) {
		_, err := handle.BatchPublish(f.ctx, slices.Repeat([]string{group}, n), client.PublishOptions{GroupID: group})
		f.ok(err)
	}
	publish("gone", client.MaxBatch) // as many as a paused replay reads ahead
	publish("stays", client.MaxBatch)
	publish("gone", 1)
	queue := f.createQueue("tenants", client.Settings{})
	late := client.Subscription{Protocol: client.ToQueue, Endpoint: queue, From: from}
	late.Push.Paused = new(true)
	f.subscribe(topic, "copy", late)
	status := subscriptionQuery("GetSubscriptionAttributes", topic)
	f.awaitOnly(status, `"replayAcceptedMsgNum":16`)
	_, err := handle.DeleteWaiting(f.ctx, "copy", client.WaitingOptions{GroupID: new("gone")})
	f.ok(err)
	f.await(status, `"replayState":"running"`, `"replayAcceptedMsgNum":32`, `"replaySkippedGroupNum":1`)
	resume := subscriptionQuery("SetSubscriptionAttributes", topic, "paused", "false")
	resume.Only = "code"
	f.use(resume, "0")
	f.useReceive(queue, newInQueue, "stays")
}

// replayCancelledDuringAPush leaves a cancelled replay that has skipped nothing, because an agent had its only message.
func (f *features) replayCancelledDuringAPush() {
	topic, id, _ := f.replayToAgent("interrupted", client.PushSettings{})
	_, err := f.c.Agent(topic).Receive(f.ctx, id, client.ReceiveOptions{Max: client.MaxBatch})
	f.ok(err)
	_, err = f.c.Topic(topic).CancelReplay(f.ctx, "copy")
	f.ok(err)
	status := subscriptionQuery("GetSubscriptionAttributes", topic)
	f.await(status, `"replayState":"cancelled"`, `"replayRemainingMsgNum":0`)
}

// repairedEndpoint leaves a subscription with an endpoint's error response in its traces, a retry that a redrive has
// made due, and a resent message. A subscription to a queue has got that message again too.
func (f *features) repairedEndpoint() {
	topic, _ := f.topicWithWindow("repaired")
	handle := f.c.Topic(topic)
	id, err := handle.Subscribe(f.ctx, "copy", client.Subscription{
		Protocol: client.ToHTTP, Endpoint: "http://127.0.0.1:9/", Push: client.PushSettings{Agent: new(topic)},
	})
	f.ok(err)
	queue := f.createQueue("resent", client.Settings{})
	f.subscribe(topic, "inbox", client.Subscription{Protocol: client.ToQueue, Endpoint: queue})
	receive := agentReceive(topic, id)
	attempt := func(text string) (messageID, receiptHandle string) {
		messageID = f.publish(topic, text, client.PublishOptions{})
		var received struct {
			MsgInfoList []struct{ ReceiptHandle string }
		}
		f.ok(f.c.Call(f.ctx, receive.Action, receive.Params, &received))
		return messageID, received.MsgInfoList[0].ReceiptHandle
	}

	agent := f.c.Agent(topic)
	resent, lock := attempt("is resent")
	f.ok(agent.Finish(f.ctx, id, lock, &client.PushResult{Delivered: true, Answer: "200"}))
	hurried, lock := attempt("is hurried")
	f.ok(agent.RecordResponse(f.ctx, id, lock, "the database is down"))
	f.ok(agent.Retry(f.ctx, id, lock, soon, &client.PushResult{Answer: "status 500"}))
	redrive := subscriptionQuery("SetSubscriptionMessageState", topic, "failedMessages", "change", "state", "ready")
	f.awaitOnly(redrive, `"hurriedMsgCount":1`)
	f.ok(handle.Resend(f.ctx, "copy", resent))
	f.ok(handle.Resend(f.ctx, "inbox", resent))
	f.awaitActive(queue, 3)

	deliveries := subscriptionQuery("ListSubscriptionDelivery", topic)
	deliveries.NotInBackup = true
	f.add(deliveries, resent, hurried, "status 500", "the database is down")
	f.add(queueQuery("PeekMessage", queue), resent, hurried)
	receive = receive.ignoring("receiptHandle", "firstDequeueTimeMs", "nextVisibleTimeMs")
	f.use(receive, hurried)
	f.use(receive, resent)
}
