package sqsclient

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Limits of SQS for a receive or a batch.
const (
	MaxBatchEntries = 10
	maxBatchBytes   = 1 << 20
)

// The system attributes that a sender can set.
const (
	traceHeader = "AWSTraceHeader"
	groupID     = "MessageGroupId"
	dedupID     = "MessageDeduplicationId"
	deadSource  = "DeadLetterQueueSourceArn" // only at cmq
)

// Message is a received message.
type Message struct {
	ID               string `json:"MessageId"`
	ReceiptHandle    string
	Body             string
	Attributes       Attributes        `json:"MessageAttributes"`
	SystemAttributes map[string]string `json:"Attributes"`

	MD5OfBody, MD5OfMessageAttributes string

	// SourceLost is set by a send if the message is a dead letter, and its copy does not know the queue that it came from.
	SourceLost bool `json:"-"`
}

// ReplaceARNPrefix changes the account and region of the queue that a dead letter came from.
func (m *Message) ReplaceARNPrefix(old, prefix string) {
	if name, found := strings.CutPrefix(m.SystemAttributes[deadSource], old); found {
		m.SystemAttributes[deadSource] = prefix + name
	}
}

// GroupID returns the id of the message's group, or "".
func (m *Message) GroupID() string { return m.SystemAttributes[groupID] }

// Receive returns up to n messages with all their attributes. The caller checks each with Verify.
func (c *Client) Receive(ctx context.Context, url string, n int, wait, visibilityTimeout time.Duration) ([]*Message, error) {
	var result struct{ Messages []*Message }
	err := c.call(ctx, "ReceiveMessage", receiveInput(url, n, wait, visibilityTimeout), &result)
	return result.Messages, err
}

// ReceiveOnce is Receive without retries, for a caller that reports outages. After a temporary failure, the client uses the next endpoint.
func (c *Client) ReceiveOnce(ctx context.Context, url string, n int, wait, visibilityTimeout time.Duration) ([]*Message, error) {
	var result struct{ Messages []*Message }
	failures := c.failures.Load()
	err := c.callOnce(ctx, c.endpoint(), "ReceiveMessage", receiveInput(url, n, wait, visibilityTimeout), &result)
	if IsTemporary(err) {
		c.failures.CompareAndSwap(failures, failures+1)
	}
	return result.Messages, err
}

// receiveInput returns a struct with int64 numbers, because awswire encodes other types much more slowly.
func receiveInput(url string, n int, wait, visibilityTimeout time.Duration) any {
	all := []string{"All"}
	return struct {
		QueueURL                                                string `json:"QueueUrl"`
		MaxNumberOfMessages, WaitTimeSeconds, VisibilityTimeout int64
		MessageAttributeNames, MessageSystemAttributeNames      []string
		AttributeNames                                          []string // the former name of MessageSystemAttributeNames, which older servers need
	}{url, int64(n), int64(wait.Seconds()), int64(visibilityTimeout.Seconds()), all, all, all}
}

// Verify returns an error if a received message does not match its digests.
func (c *Client) Verify(m *Message) error {
	return c.checkDigests(m, m.MD5OfBody, m.MD5OfMessageAttributes)
}

func (c *Client) checkDigests(m *Message, ofBody, ofAttributes string) error {
	switch {
	case ofBody != md5Hex([]byte(m.Body)):
		return fmt.Errorf("the MD5 digest from %s does not match the body", c.config.Name)
	case len(m.Attributes) > 0 && ofAttributes != m.Attributes.Digest():
		return fmt.Errorf("the MD5 digest from %s does not match the message attributes", c.config.Name)
	}
	return nil
}

// Send sends copies of up to 10 messages, without a delay. It returns a result for each message, which is nil only if the service has
// acknowledged the message with the right digests. If err is not nil, a whole request has failed; the results are still valid.
func (c *Client) Send(ctx context.Context, url string, messages []*Message) (results []error, err error) {
	for len(messages) > 0 && err == nil {
		n := fitInBatch(messages)
		var batchResults []error
		batchResults, err = c.batch(ctx, "SendMessageBatch", url, messages[:n], sendEntry, c.checkSent)
		results, messages = append(results, batchResults...), messages[n:]
	}
	for range messages {
		results = append(results, err)
	}
	return results, err
}

// Size returns the bytes of the body and the attributes.
func (m *Message) Size() int { return len(m.Body) + m.Attributes.size() }

// fitInBatch returns how many of the first messages fit into one batch; at least 1.
func fitInBatch(messages []*Message) int {
	size := 0
	for i, m := range messages {
		size += m.Size()
		if size > maxBatchBytes {
			return max(1, i)
		}
	}
	return len(messages)
}

func sendEntry(m *Message) object {
	entry := object{"MessageBody": m.Body, "DelaySeconds": 0} // an explicit 0 overrides the queue's delay
	if len(m.Attributes) > 0 {
		entry["MessageAttributes"] = m.Attributes
	}
	if system := m.sendableSystemAttributes(); system != nil {
		entry["MessageSystemAttributes"] = system
	}
	if group := m.GroupID(); group != "" {
		entry[groupID] = group
	}
	if arn := m.SystemAttributes[deadSource]; arn != "" {
		entry[deadSource] = arn
	}
	return entry
}

func (m *Message) sendableSystemAttributes() Attributes {
	if trace := m.SystemAttributes[traceHeader]; trace != "" {
		return Attributes{traceHeader: {DataType: "String", StringValue: trace}}
	}
	return nil
}

func (c *Client) checkSent(m *Message, result *successfulEntry) error {
	m.SourceLost = m.SystemAttributes[deadSource] != "" && result.DeadLetterQueueSourceArn == ""
	if system := m.sendableSystemAttributes(); system != nil && result.MD5OfMessageSystemAttributes != system.Digest() {
		return fmt.Errorf("the MD5 digest from %s does not match %s", c.config.Name, traceHeader)
	}
	return c.checkDigests(m, result.MD5OfMessageBody, result.MD5OfMessageAttributes)
}

// Delete deletes up to 10 messages. results and err are as for Send.
func (c *Client) Delete(ctx context.Context, url string, messages []*Message) (results []error, err error) {
	entry := func(m *Message) object { return object{"ReceiptHandle": m.ReceiptHandle} }
	return c.batch(ctx, "DeleteMessageBatch", url, messages, entry, nil)
}

// ChangeVisibility makes received messages visible after a timeout. It ignores the failures of single messages, such as an expired
// receipt handle.
func (c *Client) ChangeVisibility(ctx context.Context, url string, messages []*Message, timeout time.Duration) error {
	entry := func(m *Message) object {
		return object{"ReceiptHandle": m.ReceiptHandle, "VisibilityTimeout": int(timeout.Seconds())}
	}
	for batch := range slices.Chunk(messages, MaxBatchEntries) {
		if _, err := c.batch(ctx, "ChangeMessageVisibilityBatch", url, batch, entry, nil); err != nil {
			return err
		}
	}
	return nil
}
