//go:build integration

package golden

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/support/awsclient"
	"github.com/opencmq/cmq/test/support/cluster"
)

// The methods of this file use SQS and SNS. Each leaves data, and adds the queries that read it and the uses that depend on it.

const (
	longLock = "43200" // seconds
	empty    = `"` + emptyResponse + `":true`
)

// aws sends a request that must succeed. The action has the form "sqs SendMessage".
func (f *features) aws(action string, params ...string) awsclient.Response {
	service, name, _ := strings.Cut(action, " ")
	response, err := f.at().aws().Call(f.ctx, service, name, params...)
	f.ok(err)
	require.False(f.t, response.Refused(), "%s %v: %v", action, params, response)
	return response
}

func awsQuery(action string, list ...string) query {
	service, name, _ := strings.Cut(action, " ")
	return query{Service: service, Action: name, Params: params(list...)}
}

// ignoring returns the query without the members of the response that differ between runs.
func (q query) ignoring(members ...string) query {
	q.Ignore = slices.Concat(q.Ignore, members)
	return q
}

// receiveAll returns the parameters of a receive that asks for one message with all its attributes.
func receiveAll(queue string, more ...string) []string {
	return append([]string{"QueueUrl", queue, "AttributeName.1", "All", "MessageAttributeName.1", "All", "VisibilityTimeout", longLock}, more...)
}

// useReceive adds a receive whose response has the texts. If that is empty, no message may be available.
func (f *features) useReceive(queue string, ignore []string, wanted ...string) {
	wait := "1"
	if wanted[0] == empty {
		wait = "0"
	}
	q := awsQuery("sqs ReceiveMessage", receiveAll(queue, "WaitTimeSeconds", wait)...)
	f.use(q.ignoring("Message.ReceiptHandle", "Message.Attribute.ApproximateFirstReceiveTimestamp").ignoring(ignore...), wanted...)
}

// newInQueue are the members of a message that differ between runs if the message arrives in its queue after the nodes have started again.
var newInQueue = []string{"Message.MessageId", "Message.Attribute.SentTimestamp"}

// typedAttributes returns the parameters for a message attribute of each type. entry is the path of the list's entries.
func typedAttributes(entry, kind string) (list []string) {
	for i, a := range [][4]string{
		{"kind", "String", "StringValue", kind}, {"amount", "Number.cents", "StringValue", "1250"}, {"seal", "Binary.png", "BinaryValue", "AP8Q"},
	} {
		at := fmt.Sprintf("%s.%d.", entry, i+1)
		list = append(list, at+"Name", a[0], at+"Value.DataType", a[1], at+"Value."+a[2], a[3])
	}
	return list
}

func (f *features) addQueueAttributes(queue string, wanted ...string) {
	f.add(awsQuery("sqs GetQueueAttributes", "QueueUrl", queue, "AttributeName.1", "All"), wanted...)
}

// withoutKMSKey removes the attribute that a server without a storage key refuses. The data of release 0.9.0 has it.
func withoutKMSKey(attributes awsclient.Attributes) awsclient.Attributes {
	delete(attributes, "KmsMasterKeyId")
	return attributes
}

// standardQueue leaves a queue that has all attributes, with a locked, an available and a delayed message.
func (f *features) standardQueue() {
	queue, dead := f.name("orders"), f.name("dead")
	f.aws("sqs CreateQueue", "QueueName", dead)
	attributes := withoutKMSKey(awsclient.QueueAttributes(dead))
	f.aws("sqs CreateQueue", attributes.ForSQS("QueueName", queue, "Tag.1.Key", "team", "Tag.1.Value", "payments")...)
	f.aws("sqs AddPermission", "QueueUrl", queue, "Label", "partner", "AWSAccountId.1", "000000000002", "ActionName.1", "SendMessage")
	send := func(body, delay string) {
		const trace = "MessageSystemAttribute.1."
		f.aws("sqs SendMessage", append(typedAttributes("MessageAttribute", body), "QueueUrl", queue, "MessageBody", body, "DelaySeconds", delay,
			trace+"Name", "AWSTraceHeader", trace+"Value.DataType", "String", trace+"Value.StringValue", "Root=1-5759e988-bd862e3fe1be46a994272793")...)
	}
	send("locked", "0")
	handle := f.aws("sqs ReceiveMessage", receiveAll(queue)...)["Message.ReceiptHandle"]
	send("available", "0")
	send("delayed", "900")

	f.addQueueAttributes(queue, "partner", `Delayed":"1"`, `NotVisible":"1"`)
	f.add(awsQuery("sqs ListQueueTags", "QueueUrl", queue), "payments")
	f.add(awsQuery("sqs ListDeadLetterSourceQueues", "QueueUrl", dead), queue)
	f.add(query{Action: "PeekMessage", Params: params("queueName", queue)}, "Number.cents", "AP8Q")
	f.add(awsQuery("sqs CreateQueue", redriveTo(queue).ForSQS("QueueName", "not-allowed")...), "InvalidParameterValue")

	f.useReceive(queue, nil, "available", "Number.cents", "AP8Q", "Root=1-", "SenderId")
	f.use(awsQuery("sqs ChangeMessageVisibility", "QueueUrl", queue, "ReceiptHandle", handle, "VisibilityTimeout", "0"), empty)
	f.useReceive(queue, nil, "locked", `ReceiveCount":"2"`)
	f.useReceive(queue, nil, empty)
}

func redriveTo(queue string) awsclient.Attributes {
	return awsclient.Attributes{"RedrivePolicy": fmt.Sprintf(`{"deadLetterTargetArn":%q,"maxReceiveCount":1}`, awsclient.ARN("sqs", queue))}
}

// deadLetters leaves a finished move task, which has moved a dead letter back and has skipped an ordinary message, and another dead letter.
func (f *features) deadLetters() {
	queue, failed := f.name("work"), f.name("failed")
	f.aws("sqs CreateQueue", "QueueName", failed)
	f.aws("sqs CreateQueue", redriveTo(failed).ForSQS("QueueName", queue)...)
	f.aws("sqs SendMessage", "QueueUrl", failed, "MessageBody", "no dead letter")
	fail := func(body string) {
		f.aws("sqs SendMessage", append(typedAttributes("MessageAttribute", body), "QueueUrl", queue, "MessageBody", body)...)
		handle := f.aws("sqs ReceiveMessage", receiveAll(queue)...)["Message.ReceiptHandle"]
		f.aws("sqs ChangeMessageVisibility", "QueueUrl", queue, "ReceiptHandle", handle, "VisibilityTimeout", "0")
		f.awaitActive(failed, 2)
	}
	fail("moved back")
	task := f.aws("sqs StartMessageMoveTask", "SourceArn", awsclient.ARN("sqs", failed), "MaxNumberOfMessagesPerSecond", "50")["TaskHandle"]
	f.ok(awaitJob(f.ctx, f.c, failed, func(j client.Job) bool { return j.State == client.JobDone && j.Skipped() == 1 }))
	require.Equal(f.t, "moved back", f.aws("sqs ReceiveMessage", receiveAll(queue)...)["Message.Body"])
	fail("stays dead")

	tasks := awsQuery("sqs ListMessageMoveTasks", "SourceArn", awsclient.ARN("sqs", failed))
	f.add(tasks.ignoring("ListMessageMoveTasksResultEntry.FailureReason"), "FAILED", `Moved":"1"`) // because of the skipped message
	f.add(awsQuery("sqs CancelMessageMoveTask", "TaskHandle", task), "Error.Code")
	f.useReceive(failed, nil, "no dead letter")
	f.useReceive(failed, nil, "stays dead", "DeadLetterQueueSourceArn", "Number.cents")
}

// fifoQueue leaves a FIFO queue with two groups, one of which waits for a locked message, with deduplication ids and a receive attempt.
func (f *features) fifoQueue() string {
	queue := f.name("jobs") + ".fifo"
	f.aws("sqs CreateQueue", awsclient.FIFOQueueAttributes().ForSQS("QueueName", queue)...)
	send := func(group, body string, more ...string) {
		list := append(more, "QueueUrl", queue, "MessageGroupId", group, "MessageBody", body)
		f.use(awsQuery("sqs SendMessage", list...), f.aws("sqs SendMessage", list...)["MessageId"]) // a duplicate gets the id of the original
	}
	send("a", "a1", "MessageDeduplicationId", "same")
	attempt := receiveAll(queue, "ReceiveRequestAttemptId", "attempt")
	handle := f.aws("sqs ReceiveMessage", attempt...)["Message.ReceiptHandle"]
	send("a", "a2")
	send("b", "b1", "MessageDeduplicationId", "same")

	f.addQueueAttributes(queue, "perMessageGroupId", `NotVisible":"1"`)
	f.add(query{Action: "ListMessageGroups", Params: params("queueName", queue)}, `"blockedCount":1`)
	f.use(awsQuery("sqs ReceiveMessage", attempt...), handle)
	f.useReceive(queue, nil, "b1", "SequenceNumber")
	f.useReceive(queue, nil, empty)
	f.use(awsQuery("sqs DeleteMessage", "QueueUrl", queue, "ReceiptHandle", handle), empty)
	f.useReceive(queue, nil, "a2")
	return queue
}

func (f *features) subscribeSNS(topic, protocol, endpoint string, attributes awsclient.Attributes) (arn string) {
	list := attributes.ForSNS("TopicArn", topic, "Protocol", protocol, "Endpoint", endpoint, "ReturnSubscriptionArn", "true")
	arn = f.aws("sns Subscribe", list...)["SubscriptionArn"]
	f.add(awsQuery("sns GetSubscriptionAttributes", "SubscriptionArn", arn))
	return arn
}

// signedEnvelope leaves a topic that has all attributes, with a message in a paused subscription. RSA signatures depend only on the key and the text,
// so the message must arrive with the same signature as the release gives it.
func (f *features) signedEnvelope() (topicName, queue string) {
	topicName, queue = f.name("events"), f.name("envelopes")
	attributes := withoutKMSKey(awsclient.TopicAttributes())
	list := attributes.ForSNS("Name", topicName, "Tags.member.1.Key", "team", "Tags.member.1.Value", "payments")
	topic := f.aws("sns CreateTopic", list...)["TopicArn"]
	f.aws("sqs CreateQueue", "QueueName", queue)
	filter := awsclient.Attributes{"FilterPolicy": `{"kind":[{"prefix":"paid"}],"amount":[{"numeric":[">",1000]}]}`}
	arn := f.subscribeSNS(topic, "sqs", awsclient.ARN("sqs", queue), filter)
	subscriptions, err := f.c.Topic(topicName).Subscriptions(f.ctx, client.ListOptions{})
	f.ok(err)
	name := subscriptions.Subscriptions[0].Name
	f.ok(f.c.Topic(topicName).SetSubscription(f.ctx, name, client.Subscription{Push: client.PushSettings{Paused: new(true)}}))
	publish := func(kind string, more ...string) []string {
		return slices.Concat(typedAttributes("MessageAttributes.entry", kind), more, []string{"TopicArn", topic, "Subject", "Payment"})
	}
	f.aws("sns Publish", publish("paid", "MessageStructure", "json", "Message", `{"default":"for others","sqs":"for queues"}`)...)

	f.add(awsQuery("sns GetTopicAttributes", "TopicArn", topic), "geometric")
	f.add(awsQuery("sns ListTagsForResource", "ResourceArn", topic), "payments")
	f.add(awsQuery("sns Subscribe", "TopicArn", topic, "Protocol", "sqs", "Endpoint", awsclient.ARN("sqs", queue)), arn) // finds the subscription
	f.use(query{Action: "SetSubscriptionAttributes", Params: params("topicName", topicName, "subscriptionName", name, "paused", "0")}, `"code":0`)
	inEnvelope := append([]string{"Message.MD5OfBody"}, newInQueue...)
	f.useReceive(queue, inEnvelope, "for queues", "Payment", "AP8Q", `"SignatureVersion":"2"`, `"Signature"`)
	f.use(awsQuery("sns Publish", publish("refunded", "Message", "is filtered")...).ignoring("MessageId"))
	f.use(awsQuery("sns Publish", publish("paid again", "Message", "passes")...).ignoring("MessageId"))
	f.useReceive(queue, slices.Concat(inEnvelope, newInEnvelope), "passes")
	f.useReceive(queue, nil, empty)
	return topicName, queue
}

// newInEnvelope are the members of an envelope that differ between runs if its message is published after the nodes have started again.
var newInEnvelope = []string{"MessageId", "Timestamp", "Signature"}

// confirmation waits for a request for confirmation at a path of the endpoint, and returns its envelope.
func (f *features) confirmation(kind string) (envelope struct{ SubscribeURL, SigningCertURL, Token string }) {
	f.ok(cluster.Eventually(time.Minute, func() error {
		request, err := f.subscriber.first(kind)
		if err != nil {
			return err
		}
		return json.Unmarshal([]byte(request["Body"]), &envelope)
	}))
	return envelope
}

// httpSubscriptions leaves a confirmed subscription that has all attributes and a password, a pending one, and one that its endpoint has ended.
func (f *features) httpSubscriptions() {
	topic := f.aws("sns CreateTopic", "Name", f.name("hooks"))["TopicArn"]
	confirmed, pending, ended := "/"+f.name("confirmed"), "/"+f.name("pending"), "/"+f.name("ended")
	open := func(link string) {
		response, err := f.at().aws().Open(f.ctx, link)
		f.ok(err)
		require.False(f.t, response.Refused(), "%s: %v", link, response)
	}
	arn := f.subscribeSNS(topic, "http", "http://shop:password@"+f.r.Subscriber+confirmed, awsclient.SubscriptionAttributes(f.name("dead")))
	token := f.confirmation("SubscriptionConfirmation " + confirmed).Token
	f.aws("sns ConfirmSubscription", "TopicArn", topic, "Token", token, "AuthenticateOnUnsubscribe", "true")
	f.subscribeSNS(topic, "http", "http://"+f.r.Subscriber+pending, nil)
	request := f.confirmation("SubscriptionConfirmation " + pending)
	const unsubscribe = awsclient.BaseURL + "/?Action=Unsubscribe&SubscriptionArn="
	endedARN := f.subscribeSNS(topic, "http", "http://"+f.r.Subscriber+ended, nil)
	open(f.confirmation("SubscriptionConfirmation " + ended).SubscribeURL)
	open(unsubscribe + endedARN)

	f.add(awsQuery("sns ListSubscriptionsByTopic", "TopicArn", topic), arn, "PendingConfirmation", "Deleted")
	f.add(query{Link: request.SigningCertURL}, "BEGIN CERTIFICATE")
	f.add(query{Link: unsubscribe + arn}, "AuthorizationError")
	f.use(query{Link: request.SubscribeURL}, "SubscriptionArn")
	f.use(query{Link: f.confirmation("UnsubscribeConfirmation " + ended).SubscribeURL}, endedARN)
	f.use(awsQuery("sns Publish", "TopicArn", topic, "Message", `{"region":"eu"}`).ignoring("MessageId"))
	f.use(query{Delivery: "Notification " + confirmed}, "Basic c2hvcDpwYXNzd29yZA==", "application/json", `"Body":{"region":"eu"}`)
	for _, path := range []string{pending, ended} {
		f.use(query{Delivery: "Notification " + path, Ignore: newInEnvelope}, request.SigningCertURL)
	}
}

// fifoTopic leaves a FIFO topic that remembers a deduplication id, and the message in a FIFO queue.
func (f *features) fifoTopic() {
	queue := f.name("ledger") + ".fifo"
	topic := f.aws("sns CreateTopic", awsclient.FIFOTopicAttributes().ForSNS("Name", f.name("payments")+".fifo")...)["TopicArn"]
	f.aws("sqs CreateQueue", awsclient.FIFOQueueAttributes().ForSQS("QueueName", queue)...)
	f.subscribeSNS(topic, "sqs", awsclient.ARN("sqs", queue), nil)
	publish := []string{"TopicArn", topic, "MessageGroupId", "g", "Message", "booked"}
	published := f.aws("sns Publish", publish...)
	f.awaitActive(queue, 1)

	f.add(awsQuery("sns GetTopicAttributes", "TopicArn", topic), "MessageGroup")
	f.use(awsQuery("sns Publish", publish...), published["MessageId"], published["SequenceNumber"])
	f.useReceive(queue, nil, "booked", published["SequenceNumber"])
}
