package sqs

import (
	"strings"
	"testing"
	"time"
)

const (
	fifo       = "f.fifo"
	createFIFO = `{"QueueName":%q,"Attributes":{"FifoQueue":"true"%s}}`
)

// newFIFORig returns a rig that also has the queue fifo, with content-based deduplication and a visibility timeout of 30 s.
func newFIFORig(t *testing.T) *rig {
	r := newRig(t)
	r.ok("CreateQueue", createFIFO, fifo, `,"ContentBasedDeduplication":"true"`)
	return r
}

// sendTo sends a message with further members, and returns the result.
func (r *rig) sendTo(queue, group, body string, members ...string) sendResult {
	r.t.Helper()
	more := strings.Join(append([]string{""}, members...), ",")
	return parse[sendResult](r.t, r.ok("SendMessage", `{"QueueUrl":%q,"MessageGroupId":%q,"MessageBody":%q%s}`, queue, group, body, more))
}

// fill sends a message to the queue fifo for each word. The first letter of the word is the group.
func (r *rig) fill(words string) {
	r.t.Helper()
	for _, body := range strings.Fields(words) {
		r.sendTo(fifo, body[:1], body)
	}
}

// take receives up to n messages from the queue fifo.
func (r *rig) take(n int) []receivedMessage {
	r.t.Helper()
	return parse[receiveResult](r.t, r.ok("ReceiveMessage", `{"QueueUrl":%q,"MaxNumberOfMessages":%d,"AttributeNames":["All"]}`, fifo, n)).Messages
}

// remove deletes messages from the queue fifo.
func (r *rig) remove(messages ...receivedMessage) {
	r.t.Helper()
	for _, m := range messages {
		r.ok("DeleteMessage", deleteOne, fifo, m.ReceiptHandle)
	}
}

// hide changes the visibility timeout of a message of the queue fifo.
func (r *rig) hide(m receivedMessage, seconds int) {
	r.t.Helper()
	r.ok("ChangeMessageVisibility", changeOne, fifo, m.ReceiptHandle, seconds)
}

// pass advances the clock in steps, with a write after each, because the cluster would count a long pause as downtime.
func (r *rig) pass(seconds int) {
	for ; seconds > 0; seconds -= 10 {
		r.clock.Advance(time.Duration(min(seconds, 10)) * time.Second)
		r.ok("PurgeQueue", `{"QueueUrl":"q"}`)
	}
}
