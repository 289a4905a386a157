package awsclient

import (
	"fmt"
	"io"
	"strings"
)

// FIFO is the queue that the methods of this file use. The test creates it.
const FIFO = "f.fifo"

// SendTo sends a message with further members, and returns the result.
func (c SQS) SendTo(queue, group, body string, members ...string) SendResult {
	c.T.Helper()
	more := strings.Join(append([]string{""}, members...), ",")
	return Parse[SendResult](c.T, c.OK("SendMessage", `{"QueueUrl":%q,"MessageGroupId":%q,"MessageBody":%q%s}`, queue, group, body, more))
}

// Fill sends a message to the queue FIFO for each word. The first letter of the word is the group.
func (c SQS) Fill(words string) {
	c.T.Helper()
	for body := range strings.FieldsSeq(words) {
		c.SendTo(FIFO, body[:1], body)
	}
}

// Take receives up to n messages from the queue FIFO.
func (c SQS) Take(n int) []ReceivedMessage {
	c.T.Helper()
	return Parse[ReceiveResult](c.T, c.OK("ReceiveMessage", `{"QueueUrl":%q,"MaxNumberOfMessages":%d,"AttributeNames":["All"]}`, FIFO, n)).Messages
}

// Remove deletes messages from the queue FIFO.
func (c SQS) Remove(messages ...ReceivedMessage) {
	c.T.Helper()
	for _, m := range messages {
		c.OK("DeleteMessage", DeleteOne, FIFO, m.ReceiptHandle)
	}
}

// Hide changes the visibility timeout of a message of the queue FIFO.
func (c SQS) Hide(m ReceivedMessage, seconds int) {
	c.T.Helper()
	c.OK("ChangeMessageVisibility", ChangeOne, FIFO, m.ReceiptHandle, seconds)
}

// StartReceive sends a receive for the queue FIFO in the background. The channel gets the body of the response, or the error.
func (c SQS) StartReceive(members string, result chan<- string) {
	request := c.Request("POST", "/", "ReceiveMessage", fmt.Sprintf(`{"QueueUrl":%q,%s}`, FIFO, members))
	go func() {
		response, err := c.HTTP.Do(request)
		if err != nil {
			result <- err.Error()
			return
		}
		defer response.Body.Close()
		body, _ := io.ReadAll(response.Body)
		result <- string(body)
	}()
}
