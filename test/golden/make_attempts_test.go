//go:build integration

package golden

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/support/awsclient"
)

// The methods of this file try features that the cluster's level may lack, and accept any answer. A node refuses most
// of them by itself. Others become log entries, which are refused, or applied by the rules of the old level. The
// requests avoid the checks of the SDK, so that as many as possible reach the log.

// tryFeatures tries the features of all levels up to 9. A queue is created after each kind of them, whose id would
// shift if a refused creation succeeded in a replay.
func (f *features) tryFeatures() {
	for i, try := range []func(){
		f.tryMessages, f.tryNames, f.tryQueueSettings, f.tryTopics, f.tryDeadLetterQueues, f.tryAccess, f.tryPlacement,
	} {
		try()
		f.send(f.createQueue(fmt.Sprint("between", i), client.Settings{}), 1, 0)
	}
}

// try sends a request of the CMQ API once.
func (f *features) try(action string, list ...string) {
	c := f.servers.Client(0, false, client.WithTimeout(time.Minute))
	err := c.Call(f.ctx, action, params(list...), new(map[string]any))
	f.t.Logf("%s %.80q: %v", action, list, err)
}

// tryAWS is like features.aws, but accepts a refusal.
func (f *features) tryAWS(action string, list ...string) awsclient.Response {
	service, name, _ := strings.Cut(action, " ")
	response, err := f.at().aws().Call(f.ctx, service, name, list...)
	f.t.Logf("%s %.80q: %v %s", action, list, err, response["Error.Code"])
	return response
}

// tryCommands runs operator's commands, whose arguments are separated by spaces.
func (f *features) tryCommands(lines ...string) {
	for _, line := range lines {
		ctx, cancel := context.WithTimeout(f.ctx, 10*time.Second)
		_, err := f.servers.Try(ctx, strings.Fields(line)...)
		cancel()
		f.t.Logf("%.80s: %.300q", line, fmt.Sprint(err))
	}
}

// tryNames creates queues and topics with names that need level 3.
func (f *features) tryNames() {
	for _, name := range []string{f.name("9-starts-with-digit"), f.name(strings.Repeat("long", 17))} {
		f.try("CreateQueue", "queueName", name)
		f.try("CreateQueue", "queueName", name+"2", "awsRules", "true")
		f.try("CreateTopic", "topicName", name)
		f.try("CreateTopic", "topicName", name+"2", "awsRules", "true")
		f.tryAWS("sqs CreateQueue", "QueueName", name+"3")
		f.tryAWS("sns CreateTopic", "Name", name+"3")
	}
	f.try("CreateQueue", "queueName", f.name("suffix")+".fifo", "fifo", "true")
	f.try("CreateTopic", "topicName", f.name("suffix")+".fifo", "fifo", "true")
	f.send(f.createQueue("named", client.Settings{}), 1, 0)
}

// tryQueueSettings tries each setting of a queue that level 1 lacks.
func (f *features) tryQueueSettings() {
	f.try("CreateQueue", "queueName", "tuned")
	for i, setting := range [][]string{
		{"sitePolicy", "sync"}, {"visibilityTimeout", "0", "awsRules", "true"}, {"delaySeconds", "5"},
		{"fifo", "true", "shards", "4"}, {"shards", "2"}, {"maxInFlightPerGroup", "1"},
		{"dedupWindowSeconds", "300", "dedupIdOptional", "true"}, {"retryDelaySeconds", "5"}, {"paused", "true"},
		{"awaitedDeadLetterPolicy", `{"deadLetterQueue":"absent","policy":0,"maxReceiveCount":3}`},
		{"delaySeconds", "5", "maxInFlightPerGroup", "1"}, {"sqsExtensions", "true"},
	} {
		f.try("CreateQueue", append([]string{"queueName", fmt.Sprint("setting", i)}, setting...)...)
		f.try("SetQueueAttributes", append([]string{"queueName", "tuned"}, setting...)...)
	}
	f.tryAWS("sqs TagQueue", "QueueUrl", "tuned", "Tag.1.Key", "team", "Tag.1.Value", "orders")
	f.tryAWS("sqs CreateQueue", awsclient.FIFOQueueAttributes().ForSQS("QueueName", "ordered.fifo")...)
}

// tryTopics tries each setting of a topic and of a subscription that level 1 lacks, and SNS.
func (f *features) tryTopics() {
	f.try("CreateTopic", "topicName", "tried")
	f.try("CreateQueue", "queueName", "inbox")
	for i, setting := range [][]string{
		{"sitePolicy", "sync"}, {"fifo", "true"}, {"msgRetentionSeconds", "345600"}, {"rewindSeconds", "3600"},
	} {
		f.try("CreateTopic", append([]string{"topicName", fmt.Sprint("setting", i)}, setting...)...)
		f.try("SetTopicAttributes", append([]string{"topicName", "tried"}, setting...)...)
	}
	url := "http://user:password@shop.invalid/" // is stored encrypted from level 3 on
	if f.r.Release == "0.2.0" {                 // its responses show the password, and those of later releases do not
		url = "http://shop.invalid/"
	}
	subscribe := func(name string, more ...string) {
		list := []string{"topicName", "tried", "subscriptionName", name, "protocol", "http", "agent", "plant"}
		f.try("Subscribe", append(append(list, "endpoint", url+name), more...)...)
	}
	subscribe("tuned")
	for i, setting := range [][]string{
		{"filterHeader.1", "region=eu"}, {"maxInFlightPerGroup", "1"}, {"filterPolicy", `{"kind":["paid"]}`},
		{"awaitedDeadLetterQueueName", "absent"}, {"notifyContentFormat", "SCF"}, {"pacing", "fixed"},
		{"standardWebhooks", "true", "pushSecret", "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3"},
		{"newEndpoint", "http://shop.invalid/new"}, {"startConsumeTime", fmt.Sprint(time.Now().Unix() - 1)},
	} {
		subscribe(fmt.Sprint("setting", i), setting...)
		f.tryTunedSubscription(setting...)
	}
	f.try("Subscribe", "topicName", "tried", "subscriptionName", "delayed", "protocol", "queue", "endpoint", "inbox",
		"queueDelay", "true")
	subscribe("removed")
	f.try("PublishMessage", "topicName", "tried", "msgBody", "news")
	f.try("Unsubscribe", "topicName", "tried", "subscriptionName", "removed")

	topic := awsclient.ARN("sns", "of-sns")
	f.tryAWS("sns CreateTopic", "Name", "of-sns", "Tags.member.1.Key", "team", "Tags.member.1.Value", "orders")
	sub := f.tryAWS("sns Subscribe", "TopicArn", topic, "Protocol", "sqs", "Endpoint", awsclient.ARN("sqs", "inbox"))
	f.tryAWS("sns Publish", "TopicArn", topic, "Message", "news")
	f.tryAWS("sns Unsubscribe", "SubscriptionArn", sub["SubscriptionArn"])
	f.tryAWS("sns DeleteTopic", "TopicArn", topic)
}

// tryTunedSubscription tries to change a subscription of tryTopics.
func (f *features) tryTunedSubscription(setting ...string) {
	list := []string{"topicName", "tried", "subscriptionName", "tuned"}
	f.try("SetSubscriptionAttributes", append(list, setting...)...)
}

// deadLetterPolicy returns the parameter for a dead-letter queue that gets a message after one receive.
func deadLetterPolicy(queue string) string {
	return fmt.Sprintf(`{"deadLetterQueue":%q,"policy":0,"maxReceiveCount":1}`, queue)
}

// tryDeadLetterQueues repeats a binding, chains dead-letter queues, and deletes one that is in use. It also tries
// a delay beyond the age limit for dead letters, which only the levels from 4 on refuse.
func (f *features) tryDeadLetterQueues() {
	f.try("CreateQueue", "queueName", "doomed")
	f.try("CreateQueue", "queueName", "bound", "deadLetterPolicy", deadLetterPolicy("doomed"))
	f.try("SetQueueAttributes", "queueName", "bound", "deadLetterPolicy", deadLetterPolicy("doomed"))
	f.try("CreateQueue", "queueName", "chained", "deadLetterPolicy", deadLetterPolicy("bound"), "awsRules", "true")
	f.tryTunedSubscription("deadLetterQueueName", "doomed")
	f.try("DeleteQueue", "queueName", "doomed")
	f.tryAWS("sqs DeleteQueue", "QueueUrl", "doomed")
	f.try("CreateQueue", "queueName", "doomed")

	f.try("CreateQueue", "queueName", "overdue", "fifo", "true")
	f.try("CreateQueue", "queueName", "too-late", "fifo", "true", "delaySeconds", "900",
		"deadLetterPolicy", `{"deadLetterQueue":"overdue","policy":1,"maxTimeToLive":300}`)
}

// tryMessages tries the operations on messages that level 1 lacks, in the CMQ API over HTTP and TCP, and in SQS.
func (f *features) tryMessages() {
	const queue = "worker"
	f.try("CreateQueue", "queueName", "buried")
	f.try("CreateQueue", "queueName", queue, "deadLetterPolicy", deadLetterPolicy("buried"),
		"visibilityTimeout", longLock)
	f.try("CreateQueue", "queueName", "rewindable", "rewindSeconds", "1")
	locked := func(queue string) (id, handle string) {
		f.sendWith(queue, "locked", client.SendOptions{})
		m, err := f.c.Queue(queue).Receive(f.ctx, 20*time.Second)
		f.ok(err)
		return m.ID, m.Handle
	}
	_, handle := locked("rewindable") // it leaves the rewind window while the scene goes on
	f.ok(f.c.Queue("rewindable").Delete(f.ctx, handle))
	for _, request := range [][]string{
		{"DeadLetterMessage", "reason", "no such customer"}, {"ChangeMessageVisibility", "visibilityTimeout", "0"},
		{"ChangeMessageVisibility", "visibilityTimeout", longLock, "hold", "true", "renewal", "true"},
	} {
		_, handle = locked(queue)
		f.try(request[0], append([]string{"queueName", queue, "receiptHandle", handle}, request[1:]...)...)
	}
	id, _ := locked(queue)
	f.try("SetMessageState", "queueName", queue, "msgId", id, "state", client.ChangeDelete, "force", "true")

	tcp := f.servers.SDK(true, client.WithRetries(0))
	_, handle = locked(queue)
	f.t.Log("DeadLetter over TCP:", tcp.Queue(queue).DeadLetter(f.ctx, handle, "no such order"))
	for _, o := range []client.SendOptions{
		{Headers: map[string]string{"region": "eu"}}, {GroupID: "ann"}, {Priority: client.PriorityHigh},
		{GroupID: "ann", Delay: time.Hour},
	} {
		for _, c := range []*client.Client{f.servers.Client(0, false), tcp} {
			_, err := c.Queue(queue).SendWith(f.ctx, "with options", o)
			f.t.Logf("send with %+v: %v", o, err)
		}
	}
	id = f.sendWith(queue, "delayed", client.SendOptions{Delay: time.Hour})
	f.try("SetMessageDelay", "queueName", queue, "msgId", id, "delaySeconds", "7200")
	attributes := typedAttributes("MessageAttribute", "paid")
	f.tryAWS("sqs SendMessage", append(attributes, "QueueUrl", queue, "MessageBody", "SQS")...)
	received := f.tryAWS("sqs ReceiveMessage", receiveAll(queue)...)
	f.tryAWS("sqs DeleteMessage", "QueueUrl", queue, "ReceiptHandle", received["Message.ReceiptHandle"])
	f.try("StartJob", "queueName", "buried", "jobType", "delete", "jobId", "5", "searchWord", "locked")
}

// tryAccess tries accounts, users, keys, shares, trust rules and alarms.
func (f *features) tryAccess() {
	f.tryCommands(
		"account create partner", "account create former", "account delete former --yes", "user create anna",
		"user grant anna viewer --topic "+strings.Repeat("t", 200), "user grant anna sender", "key create anna",
		"share add tried subscriber --topic --with partner --as offers", "trust add anna --from-account 1",
		"trust add anna --from-account 1 --external-id shop --max-duration 2h", "trust block leaver",
		"user delete anna --yes", "alarm rule set memory --scope node --metric memory-percent --above 99 --disabled",
	)
}

// tryPlacement tries to move and split queues, and to choose the number of replicas.
func (f *features) tryPlacement() {
	queue := f.createQueue("moved", client.Settings{})
	first := f.send(queue, 1, 0)[0]
	f.delete(f.receive(queue, 1, maxLock)...)
	if len(f.servers.Nodes) == 3 {
		move := fmt.Sprintf("queue move %s --to %d --seal --pin", queue, f.nextSet(first))
		f.tryCommands(move, "queue split inbox --to 1,2,3 --pin", "cluster replicas 3")
	}
	f.send(queue, 1, 0)
}

// tryStateThatOldSnapshotsLack deletes an account, and retires a shard that has discarded messages. Later levels keep
// the name and the count. If a replay kept them at an old level too, only a snapshot after a raise would show that.
func (f *features) tryStateThatOldSnapshotsLack(level api.Level) {
	f.tryCommands("account create former", "account delete former --yes")
	if level >= api.Level2 {
		f.retirePurgedShard()
	}
}
