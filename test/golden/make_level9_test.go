//go:build integration

package golden

import (
	"time"

	"github.com/opencmq/cmq/client"
)

// level9 runs one server with everything that level 9 stores on a single node without shortages, and kills it.
func (m *maker) level9() {
	f := m.singleServer("")
	m.playParts(f, func() {
		f.sqsExtensions()
		f.replaysBehindBacklogs()
	})
	m.killSingleServer(f)
}

// sqsExtensions leaves a standard queue whose SQS messages have a long delay, a deduplication id and a priority.
func (f *features) sqsExtensions() (queue string) {
	queue = f.createQueue("extended", client.Settings{SQSExtensions: new(true), DedupWindow: new(24 * time.Hour)})
	coupon := []string{
		"QueueUrl", queue, "MessageBody", "coupon", "DelaySeconds", "7776000", "MessageDeduplicationId", "once",
	}
	f.use(awsQuery("sqs SendMessage", coupon...), f.aws("sqs SendMessage", coupon...)["MessageId"])
	f.aws("sqs SendMessage", "QueueUrl", queue, "MessageBody", "backlog")
	f.aws("sqs SendMessage", "QueueUrl", queue, "MessageBody", "alert", "MessageAttribute.1.Name", "cmq.priority",
		"MessageAttribute.1.Value.DataType", "String", "MessageAttribute.1.Value.StringValue", "urgent")
	f.add(queueQuery("GetQueueAttributes", queue), `"sqsExtensions":true`, `"delayMsgNum":1`)
	f.useReceive(queue, nil, "alert", "cmq.priority")
	return queue
}
