package rawhttp

import (
	"bytes"
	"context"
	"math/rand/v2"
	"strconv"

	"github.com/opencmq/cmq/internal/cli/bench/load"
)

// SQSBatch is the number of messages in a full batch of SQS.
const SQSBatch = 10

// SQSBatches sends, receives and deletes in batches over one connection, as frameworks do. It is a load.Consumer with long polls of one
// second, and the batch that it has received last.
type SQSBatches struct {
	conn   *Conn
	queue  *sqsQueue
	groups int

	members         []string // the parts of a request
	bodies, handles [][]byte // parts of conn.Response
}

// SQSBatches returns the driver for a queue. If groups is not 0, it is a FIFO queue, and each message goes to a random one of that many groups.
func (c *Conn) SQSBatches(name string, groups int, key Key) *SQSBatches {
	return &SQSBatches{conn: c, queue: SQSQueue(c.Host, name, key).(*sqsQueue), groups: groups}
}

// Send is a load.SendFunc.
func (b *SQSBatches) Send(_ context.Context, bodies []string) error {
	return b.call("SendMessageBatch", len(bodies), func(i int) {
		b.members = append(b.members, `"MessageBody":"`, bodies[i], `"`)
		if b.groups > 0 {
			b.members = append(b.members, `,"MessageGroupId":"`, strconv.Itoa(rand.IntN(b.groups)),
				`","MessageDeduplicationId":"`, strconv.FormatUint(rand.Uint64(), 36), `"`)
		}
	})
}

// call sends a batch of n entries, all of which must succeed. addEntry appends the members of an entry other than its Id.
func (b *SQSBatches) call(action string, n int, addEntry func(i int)) error {
	b.members = b.members[:0]
	opening := `"Entries":[{"Id":"`
	for i := range n {
		b.members = append(b.members, opening, strconv.Itoa(i), `",`)
		addEntry(i)
		opening = `},{"Id":"`
	}
	b.members = append(b.members, `}]`)
	err := b.conn.RoundTrip(b.queue.request(action, b.members...))
	if err == nil && bytes.Contains(b.conn.Response, []byte(`"SenderFault"`)) {
		return b.conn.unexpected(action)
	}
	return err
}

// Receive implements load.Consumer.
func (b *SQSBatches) Receive(context.Context) (load.Batch, error) {
	return b.receive(`"WaitTimeSeconds":1`)
}

// receive asks for a full batch. options are further members of the request.
func (b *SQSBatches) receive(options string) (load.Batch, error) {
	err := b.conn.RoundTrip(b.queue.request("ReceiveMessage", options, `,"MaxNumberOfMessages":`, strconv.Itoa(SQSBatch)))
	if err != nil || b.queue.empty(b.conn.Response) {
		return nil, err
	}
	b.bodies, b.handles = b.bodies[:0], b.handles[:0]
	for message := range bytes.SplitSeq(b.conn.Response, []byte(`},{"MessageId"`)) {
		body, handle := b.queue.received(message)
		if body == nil || handle == nil {
			return nil, b.conn.unexpected("receive")
		}
		b.bodies, b.handles = append(b.bodies, body), append(b.handles, handle)
	}
	return b, nil
}

// Len implements load.Batch.
func (b *SQSBatches) Len() int { return len(b.bodies) }

// Body implements load.Batch.
func (b *SQSBatches) Body(i int) string { return string(b.bodies[i]) }

// Delete implements load.Batch.
func (b *SQSBatches) Delete(context.Context) error {
	return b.call("DeleteMessageBatch", len(b.handles), func(i int) {
		b.members = append(b.members, `"ReceiptHandle":"`, string(b.handles[i]), `"`)
	})
}

// CreateFIFOQueue creates the queue through SQS, or leaves it as it is.
func (b *SQSBatches) CreateFIFOQueue() error {
	return b.conn.RoundTrip(b.queue.request("CreateQueue", `"QueueName":"`, b.queue.name, `","Attributes":{"FifoQueue":"true"}`))
}
