package sqs

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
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

// startReceive sends a receive for the queue fifo in the background. The channel gets the body of the response, or the error.
func (r *rig) startReceive(members string, result chan<- string) {
	request := r.request("POST", "/", "ReceiveMessage", fmt.Sprintf(`{"QueueUrl":%q,%s}`, fifo, members))
	go func() {
		response, err := r.client.Do(request)
		if err != nil {
			result <- err.Error()
			return
		}
		defer response.Body.Close()
		body, _ := io.ReadAll(response.Body)
		result <- string(body)
	}()
}

func TestFIFOPollWakesWhenAGroupIsFreed(t *testing.T) {
	for name, c := range map[string]struct {
		free func(*rig, receivedMessage)
		want string
	}{
		"by a delete":            {func(r *rig, m receivedMessage) { r.remove(m) }, "a2"},
		"by a visibility of 0":   {func(r *rig, m receivedMessage) { r.hide(m, 0) }, "a1"},
		"by the end of the lock": {func(r *rig, _ receivedMessage) { r.clock.Advance(6 * time.Second) }, "a1"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newFIFORig(t)
			r.fill("a1 a2")
			locked := r.take(1)[0]
			r.hide(locked, 5)
			r.fake.Waiting = make(chan api.ShardID, 1)
			result := make(chan string, 1)
			r.startReceive(`"WaitTimeSeconds":20`, result)
			<-r.fake.Waiting
			c.free(r, locked)
			require.Equal(t, c.want, bodies(parse[receiveResult](t, <-result).Messages))
		})
	}
}
