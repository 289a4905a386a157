package protocol

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func (r *sqsRig) fifoAttributes(queue string) string {
	r.t.Helper()
	all := r.attributes(queue)
	return strings.Join([]string{all["FifoQueue"], all["ContentBasedDeduplication"], all["DeduplicationScope"], all["FifoThroughputLimit"]}, " ")
}

func TestSQSFIFOAttributes(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		r.ok("CreateQueue", `{"QueueName":%q,"Attributes":{"FifoQueue":"True"}}`, fifo)
		require.Equal(t, "true false queue perQueue", r.fifoAttributes(fifo))
		for name, value := range map[string]string{
			"FifoQueue": "false", "ContentBasedDeduplication": "yes", "DeduplicationScope": "Queue", "FifoThroughputLimit": "perMessageGroupId",
		} {
			r.fails("400 InvalidAttributeValue", "SetQueueAttributes", setOne, fifo, name, value)
		}
		r.set(fifo, "FifoQueue", "true")
		r.set(fifo, "ContentBasedDeduplication", "True")
		r.set(fifo, "DeduplicationScope", "messageGroup")
		r.set(fifo, "FifoThroughputLimit", "perMessageGroupId")
		require.Equal(t, "true true messageGroup perMessageGroupId", r.fifoAttributes(fifo))

		r.fails("400 InvalidAttributeValue", "SetQueueAttributes", setOne, fifo, "DeduplicationScope", "queue")
		r.ok("SetQueueAttributes", `{"QueueUrl":%q,"Attributes":{"DeduplicationScope":"queue","FifoThroughputLimit":"perQueue"}}`, fifo)
		r.set(fifo, "DeduplicationScope", "messageGroup")
		require.Equal(t, "true true messageGroup perQueue", r.fifoAttributes(fifo))

		r.fails("400 UnsupportedOperation", "SetQueueAttributes", `{"QueueUrl":%q,"Attributes":{"DelaySeconds":"60","MessageRetentionPeriod":"60"}}`, fifo)
	})
}

func TestSQSCreateQueueComparesFIFOAttributes(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		const all = `,"ContentBasedDeduplication":"true","DeduplicationScope":"messageGroup","FifoThroughputLimit":"perMessageGroupId"`
		for _, attributes := range []string{all, all, ""} {
			r.ok("CreateQueue", createFIFO, fifo, attributes)
		}
		for name, value := range map[string]string{"ContentBasedDeduplication": "false", "DeduplicationScope": "queue", "FifoThroughputLimit": "perQueue"} {
			require.Contains(t, r.fails("400 QueueAlreadyExists", "CreateQueue", createFIFO, fifo, fmt.Sprintf(",%q:%q", name, value)), name)
		}
	})
}

func TestSQSNamesOfFIFOQueues(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		longest := strings.Repeat("a", 75) + ".fifo"
		for _, name := range []string{".fifo", "a.FIFO", "a.fifo.fifo", "a.b.fifo", "a" + longest} {
			r.fails("400 InvalidParameterValue", "CreateQueue", createFIFO, name, "")
		}
		r.ok("CreateQueue", createFIFO, longest, "")
		r.ok("CreateQueue", createFIFO, "q.fifo", "")
		require.Contains(t, r.ok("GetQueueUrl", `{"QueueName":"q.fifo"}`), `/000000000001/q.fifo"`)
		page := parse[struct{ NextToken string }](t, r.ok("ListQueues", `{"MaxResults":1}`))
		require.Regexp(t, `/q",".*/q\.fifo"\]`, r.ok("ListQueues", `{"NextToken":%q}`, page.NextToken))
		r.fails("400 InvalidBatchEntryId", "SendMessageBatch", `{"QueueUrl":"q","Entries":[{"Id":"a.fifo","MessageBody":"a"}]}`)

		r.cmq().refuses(api.ErrQueueName, "CreateQueue", "queueName=standard.fifo")
	})
}

// Such a queue has no suffix, may have no deduplication window, and may have messages without a group id.
func TestSQSFIFOQueueOfACMQClient(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		r.cmq().ok("CreateQueue", "queueName=orders", "fifo=true", "dedupWindowSeconds=0")
		require.Equal(t, "true false queue perQueue", r.fifoAttributes("orders"))
		r.cmq().ok("SendMessage", "queueName=orders", "msgBody=plain")
		r.sendTo("orders", "g", "a")
		r.sendTo("orders", "g", "b", sameID)
		r.sendTo("orders", "g", "c", sameID)
		r.set("orders", "ContentBasedDeduplication", "true") // which starts the window
		r.sendTo("orders", "g", "d")
		r.sendTo("orders", "g", "d")
		got := r.receive("orders")
		require.Equal(t, "plain a b c d", bodies(got))
		require.Subset(t, got[0].Attributes, map[string]string{"MessageGroupId": "cmq.default", "MessageDeduplicationId": got[0].MessageID})
	})
}
