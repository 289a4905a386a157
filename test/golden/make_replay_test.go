//go:build integration

package golden

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/support/awsclient"
)

// The methods of this file leave the histories of topics and their replays, which level 8 has added.

// runningReplays leaves a topic with a rewind window and two replays that have not delivered their copies: one for an
// agent, and one for a queue. A later message waits behind each. The uses let the second replay finish.
func (f *features) runningReplays() (topic, queue string) {
	topic, _ = f.agentTopic("history", client.PushSettings{Ordered: new(true)})
	handle := f.c.Topic(topic)
	f.ok(handle.SetAttributes(f.ctx, client.TopicSettings{Rewind: new(15 * 24 * time.Hour)}))
	from := time.Now().Add(-time.Minute)
	f.publish(topic, "earlier", client.PublishOptions{})
	_, err := handle.RewindSubscription(f.ctx, "copy", from)
	f.ok(err)
	queue = f.createQueue("late", client.Settings{})
	late := client.Subscription{Protocol: client.ToQueue, Endpoint: queue, From: from}
	late.Push.Paused = new(true)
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
	resume := params("topicName", topic, "subscriptionName", "late", "paused", "false")
	f.use(query{Action: "SetSubscriptionAttributes", Params: resume, Only: "code"}, "0")
	f.useReceive(queue, newInQueue, "earlier")
	f.useReceive(queue, newInQueue, "later")
	return topic, queue
}

// topicWithWindow creates a topic with a rewind window and no subscription. from is a time before its first message.
func (f *features) topicWithWindow(base string) (topic string, from time.Time) {
	topic = f.name(base)
	_, err := f.c.CreateTopic(f.ctx, topic, client.TopicSettings{Rewind: new(7 * 24 * time.Hour)})
	f.ok(err)
	return topic, time.Now().Add(-time.Minute)
}

// finishedReplay leaves a replay that has delivered one of three messages: its filter has rejected one, and one was
// deleted from the history. The uses replay the history again.
func (f *features) finishedReplay() (topic, queue string) {
	topic, from := f.topicWithWindow("finished")
	europe := client.PublishOptions{Tags: []string{"europe"}}
	erased := f.publish(topic, "erased", europe)
	f.publish(topic, "rejected", client.PublishOptions{Tags: []string{"asia"}})
	f.publish(topic, "accepted", europe)
	history := params("topicName", topic, "subscriptionName", client.TopicHistory)
	erase := append(params("msgId", erased, "state", client.ChangeDelete), history...)
	f.ok(f.c.Call(f.ctx, "SetSubscriptionMessageState", erase, &struct{}{}))
	queue = f.createQueue("caught-up", client.Settings{})
	f.subscribe(topic, "copy", client.Subscription{
		Protocol: client.ToQueue, Endpoint: queue, FilterTags: europe.Tags, From: from,
	})
	f.awaitActive(queue, 1)

	status := subscriptionQuery("GetSubscriptionAttributes", topic)
	f.await(status, `"replayState":"finished"`, `"replayAcceptedMsgNum":1`)
	f.use(query{Action: "PeekSubscriptionMessage", Params: history}, "rejected", "accepted")
	f.useReceive(queue, nil, "accepted")
	f.useReceive(queue, nil, empty)
	again := subscriptionQuery("RewindSubscription", topic, "startConsumeTime", fmt.Sprint(from.Unix()))
	again.Only = "replayMsgNum"
	f.use(again, "2")
	f.useReceive(queue, newInQueue, "accepted")
	return topic, queue
}

// replaysFromBeforeTheHistory leaves a new and a rewound subscription whose replays start before the topic got its
// window. It needs level 9.
func (f *features) replaysFromBeforeTheHistory() adminapi.Subject {
	topic, _ := f.agentTopic("short-history", client.PushSettings{})
	handle, from := f.c.Topic(topic), time.Now().Add(-time.Minute)
	f.ok(handle.SetAttributes(f.ctx, client.TopicSettings{Rewind: new(15 * 24 * time.Hour)}))
	_, err := handle.RewindSubscription(f.ctx, "copy", from)
	f.ok(err)
	f.subscribe(topic, "late", client.Subscription{
		Protocol: client.ToHTTP, Endpoint: "http://127.0.0.1:9/late", From: from,
		Push: client.PushSettings{Agent: &topic},
	})
	for _, name := range []string{"copy", "late"} {
		status := subscriptionQuery("GetSubscriptionAttributes", topic)
		status.Params = params("topicName", topic, "subscriptionName", name)
		f.add(status, "replayHistoryBeginTime")
	}
	return adminapi.Subject{Name: topic, Topic: true}
}

// replayToAgent leaves a running replay of one message, which the subscription has read from the history.
func (f *features) replayToAgent(base string, push client.PushSettings) (topic, subscriptionID, messageID string) {
	topic, from := f.topicWithWindow(base)
	messageID = f.publish(topic, "replayed", client.PublishOptions{Tags: []string{"europe"}})
	push.Agent = &topic
	subscriptionID, err := f.c.Topic(topic).Subscribe(f.ctx, "copy", client.Subscription{
		Protocol: client.ToHTTP, Endpoint: "http://127.0.0.1:9/", From: from, Push: push,
	})
	f.ok(err)
	f.awaitOnly(subscriptionQuery("GetSubscriptionAttributes", topic), `"replayAcceptedMsgNum":1`)
	return topic, subscriptionID, messageID
}

// replaysBehindBacklogs leaves replays of level 9, to an ordered and a FIFO subscription. The copy of each waits for a
// message from before the rewind window, which the use receives.
func (f *features) replaysBehindBacklogs() (topics []adminapi.Subject) {
	for i, push := range []client.PushSettings{{Ordered: new(true)}, {FIFO: new(true)}} {
		topic, id := f.agentTopic(fmt.Sprint("backlog", i), push)
		inGroup := client.PublishOptions{GroupID: "g"}
		earlier := f.publish(topic, "earlier", inGroup)
		f.ok(f.c.Topic(topic).SetAttributes(f.ctx, client.TopicSettings{Rewind: new(15 * 24 * time.Hour)}))
		f.publish(topic, "replayed", inGroup)
		_, err := f.c.Topic(topic).RewindSubscription(f.ctx, "copy", time.Now().Add(-time.Minute))
		f.ok(err)

		status := subscriptionQuery("GetSubscriptionAttributes", topic)
		f.awaitOnly(status, `"replayAcceptedMsgNum":1`)
		f.add(status, `"replayState":"running"`)
		f.use(receiveBehindReplay(topic, id), earlier)
		topics = append(topics, adminapi.Subject{Name: topic, Topic: true})
	}
	return topics
}

// cancelledReplay leaves a cancelled replay, and the message that has waited behind it.
func (f *features) cancelledReplay() {
	topic, id, _ := f.replayToAgent("cancelled", client.PushSettings{})
	later := f.publish(topic, "later", client.PublishOptions{})
	_, err := f.c.Topic(topic).CancelReplay(f.ctx, "copy")
	f.ok(err)

	f.await(subscriptionQuery("GetSubscriptionAttributes", topic), `"replayState":"cancelled"`, `"msgCount":1`)
	f.use(receiveBehindReplay(topic, id), later)
}

// replayedDeadLetter leaves the dead letter of a replayed message, and its trace.
func (f *features) replayedDeadLetter() {
	dead := f.createQueue("undelivered", client.Settings{})
	topic, _, id := f.replayToAgent("given-up", client.PushSettings{DeadLetter: &dead})
	giveUp := subscriptionQuery("SetSubscriptionMessageState", topic, "msgId", id, "state", client.ChangeDeadLetter)
	f.awaitOnly(giveUp, succeeds)

	f.await(queueQuery("PeekMessage", dead), id, "replayed")
	f.await(subscriptionQuery("GetSubscriptionAttributes", topic), `"replayState":"finished"`)
	f.add(query{Action: "TraceMessage", Params: params("msgId", id), NotInBackup: true}, `"replayed"`)
}

// replayPolicy leaves a FIFO topic with an ArchivePolicy, and a queue that a ReplayPolicy has filled.
func (f *features) replayPolicy() {
	name, queue := f.name("archive")+".fifo", f.name("from-archive")+".fifo"
	attributes := awsclient.Attributes{
		"FifoTopic": "true", "ContentBasedDeduplication": "true", "ArchivePolicy": `{"MessageRetentionPeriod":7}`,
	}
	topic := f.aws("sns CreateTopic", attributes.ForSNS("Name", name)...)["TopicArn"]
	from := time.Now().Add(-time.Minute).UTC().Format(time.RFC3339)
	published := f.aws("sns Publish", append(typedAttributes("MessageAttributes.entry", "paid"),
		"TopicArn", topic, "MessageGroupId", "g", "Message", "archived")...)
	f.aws("sqs CreateQueue", awsclient.FIFOQueueAttributes().ForSQS("QueueName", queue)...)
	replay := awsclient.Attributes{"ReplayPolicy": `{"PointType":"Timestamp","StartingPoint":"` + from + `"}`}
	subscription := f.subscribeSNS(topic, "sqs", awsclient.ARN("sqs", queue), replay)
	f.awaitActive(queue, 1)

	f.await(awsQuery("sns GetSubscriptionAttributes", "SubscriptionArn", subscription), "StartingPoint", "Completed")
	f.add(awsQuery("sns GetTopicAttributes", "TopicArn", topic), "MessageRetentionPeriod", "BeginningArchiveTime")
	f.useReceive(queue, nil, "archived", published["MessageId"])
}

const rewindPolicy = `{"version": "2.0", "statement": [
	{"effect": "allow", "action": ["cmqtopic:RewindTopic", "cmqtopic:SetSubscriptionMessageState"], "resource": "*"}]}`

// rewindPermission leaves a user whose policy names RewindTopic, and a subscriber, who lacks that permission.
func (f *features) rewindPermission() {
	topic, _ := f.topicWithWindow("private")
	f.publish(topic, "secret", client.PublishOptions{})
	file := filepath.Join(f.t.TempDir(), "policy.json")
	f.ok(os.WriteFile(file, []byte(rewindPolicy), 0o600))
	f.servers.Run("policy", "import", f.name("rewind"), file)
	historian, subscriber := f.name("historian"), f.name("subscriber")
	for _, user := range []string{historian, subscriber} {
		f.run("user create %s", user)
		f.run("user grant %s subscriber", user)
	}
	f.run("policy attach %s %s", f.name("rewind"), historian)

	peek := query{Action: "PeekSubscriptionMessage"}
	peek.Params = params("topicName", topic, "subscriptionName", client.TopicHistory)
	f.await(peek.signedBy(f.createKey(adminapi.KeyChange{User: historian})), "secret")
	f.add(peek.signedBy(f.createKey(adminapi.KeyChange{User: subscriber})), fails)
}

// auditedReplays returns the query for the audit records of replays.
func auditedReplays() query {
	return query{Path: adminapi.ListAuditRecords.Path + "?search=RewindSubscription", Only: "records", Grows: true}
}

// receiveBehindReplay is an agent's receive without the members that depend on the time, such as the wait for a replay.
func receiveBehindReplay(topic, id string) query {
	return agentReceive(topic, id).ignoring("receiptHandle", "firstDequeueTimeMs", "nextVisibleTimeMs", "uncountedMs")
}
