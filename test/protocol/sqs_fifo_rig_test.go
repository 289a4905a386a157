package protocol

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	fifo       = "f.fifo"
	createFIFO = `{"QueueName":%q,"Attributes":{"FifoQueue":"true"%s}}`
)

// withFIFO is like withSQS. The server also has the queue fifo, with content-based deduplication and a visibility timeout of 30 s.
func withFIFO(t *testing.T, test func(*testing.T, *sqsRig)) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		r.ok("CreateQueue", createFIFO, fifo, `,"ContentBasedDeduplication":"true"`)
		test(t, r)
	})
}

// sendTo sends a message with further members, and returns the result.
func (r *sqsRig) sendTo(queue, group, body string, members ...string) sendResult {
	r.t.Helper()
	more := strings.Join(append([]string{""}, members...), ",")
	return parse[sendResult](r.t, r.ok("SendMessage", `{"QueueUrl":%q,"MessageGroupId":%q,"MessageBody":%q%s}`, queue, group, body, more))
}

// fill sends a message to the queue fifo for each word. The first letter of the word is the group.
func (r *sqsRig) fill(words string) {
	r.t.Helper()
	for _, body := range strings.Fields(words) {
		r.sendTo(fifo, body[:1], body)
	}
}

// take receives up to n messages from the queue fifo.
func (r *sqsRig) take(n int) []receivedMessage {
	r.t.Helper()
	return parse[receiveResult](r.t, r.ok("ReceiveMessage", `{"QueueUrl":%q,"MaxNumberOfMessages":%d,"AttributeNames":["All"]}`, fifo, n)).Messages
}

// remove deletes messages from the queue fifo.
func (r *sqsRig) remove(messages ...receivedMessage) {
	r.t.Helper()
	for _, m := range messages {
		r.ok("DeleteMessage", deleteOne, fifo, m.ReceiptHandle)
	}
}

// hide changes the visibility timeout of a message of the queue fifo.
func (r *sqsRig) hide(m receivedMessage, seconds int) {
	r.t.Helper()
	r.ok("ChangeMessageVisibility", changeOne, fifo, m.ReceiptHandle, seconds)
}

// requireRising checks that the sequence numbers rise, both as numbers and as text.
func requireRising(t *testing.T, numbers ...string) {
	t.Helper()
	for _, number := range numbers {
		require.Regexp(t, `^[1-9][0-9]{27}$`, number)
	}
	require.IsIncreasing(t, numbers)
}
