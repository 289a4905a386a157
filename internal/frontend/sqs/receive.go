package sqs

import (
	"cmp"
	"encoding/base64"
	"errors"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/awscall"
	"github.com/opencmq/cmq/internal/frontend/awswire"
	"github.com/opencmq/cmq/internal/frontend/httpcall"
)

type receiveInput struct {
	queueInput
	MaxNumberOfMessages         *int64
	WaitTimeSeconds             *int64
	VisibilityTimeout           *int64
	AttributeNames              []string `query:"AttributeName"`
	MessageSystemAttributeNames []string `query:"MessageSystemAttributeName"`
	MessageAttributeNames       []string `query:"MessageAttributeName"`
	AttemptID                   *string  `json:"ReceiveRequestAttemptId" query:"ReceiveRequestAttemptId"`
}

// source is what a waiting receive keeps of its queue, in place of the queue's attributes.
type source struct {
	id     api.QueueID
	target frontend.Target
	fifo   bool
	numbering
}

type receiveResult struct {
	Messages []receivedMessage `json:",omitempty" query:"Message"`
}

type receivedMessage struct {
	MessageID              string `json:"MessageId" query:"MessageId"`
	ReceiptHandle          string
	MD5OfBody              string
	Body                   string
	Attributes             map[string]string `json:",omitempty" query:"Attribute,Name,Value"`
	MD5OfMessageAttributes string            `json:",omitempty"`
	MessageAttributes      messageAttributes `json:",omitempty" query:"MessageAttribute,Name,Value"`
}

func (c call) receiveMessage(in *receiveInput) error {
	if in.MaxNumberOfMessages != nil && *in.MaxNumberOfMessages > 1 {
		c.Action = frontend.BatchReceiveMessage
	}
	q, err := c.queueAt(in.QueueURL)
	if err != nil {
		return err
	}
	from := source{q.ID, q.target, q.Attributes.Groups.FIFO, numberingOf(q.Queue)}
	if !from.fifo {
		in.AttemptID = nil // SQS ignores it
	}
	request, err := in.validate()
	if err != nil {
		return err
	}
	err = c.StartReceive(c.Backend(), from.target, request, func(reply *api.Reply) error {
		if len(reply.Messages) == 0 {
			return api.ErrNoMessage
		}
		result := &receiveResult{make([]receivedMessage, len(reply.Messages))}
		for i := range reply.Messages {
			result.Messages[i] = c.present(in, from, &reply.Messages[i])
		}
		c.Result = result
		return c.Deliver(c.Backend(), from.target, reply.Messages, func() error { return c.Respond(true) })
	})
	switch {
	case err != httpcall.ErrTooManyPolls:
		return err
	case in.AttemptID != nil: // the receive may repeat one that has locked messages, so an empty result could be wrong
		return c.DelayRefusal(receivePause, api.ErrTryAnotherNode)
	}
	return c.pauseReceive()
}

// recoverReceive turns the failures of a receive that only mean "no messages now" into an empty result.
func recoverReceive(c *awscall.Call, err error) error {
	switch {
	case errors.Is(err, api.ErrTooMany):
		return call{c}.pauseReceive()
	case errors.Is(err, api.ErrNoMessage):
		c.Result = &receiveResult{}
		return nil
	}
	return err
}

// pauseReceive ends a receive without messages after a pause. It is for a node that has too many long polls, and for a queue at its
// limit of in-flight messages. An error would make some clients stop, and an immediate response would make them ask again at once.
func (c call) pauseReceive() error { return c.DelayRefusal(receivePause, api.ErrNoMessage) }

const receivePause = 500 * time.Millisecond

// maxNameBytes limits the attribute names of a receive, which it keeps in memory while it waits.
const maxNameBytes = 4 << 10

// validate returns the call for the receive.
func (in *receiveInput) validate() (*api.Receive, error) {
	err := cmp.Or(
		inRange("MaxNumberOfMessages", in.MaxNumberOfMessages, api.Range{Min: 1, Max: awscall.MaxBatchEntries}),
		inRange("WaitTimeSeconds", in.WaitTimeSeconds, waitRange),
		inRange("VisibilityTimeout", in.VisibilityTimeout, visibilityRange),
		checkKey("ReceiveRequestAttemptId", in.AttemptID),
	)
	if err != nil {
		return nil, err
	}
	size := 0
	for _, name := range slices.Concat(in.AttributeNames, in.MessageSystemAttributeNames, in.MessageAttributeNames) {
		size += len(name) + 1
	}
	if size > maxNameBytes {
		return nil, invalidParameter.With("The lists of attribute names have %d bytes together. At most %d are allowed.", size, maxNameBytes)
	}
	request := &api.Receive{Max: 1, DefaultWait: in.WaitTimeSeconds == nil}
	request.ReceiveOptions = api.ReceiveOptions{AllowNoLock: true, DeadLetterExhausted: true, BatchGroups: true}
	if in.MaxNumberOfMessages != nil {
		request.Max = int(*in.MaxNumberOfMessages)
	}
	if in.AttemptID != nil {
		request.Attempt = api.NewDedupHash(*in.AttemptID)
	}
	if in.WaitTimeSeconds != nil {
		request.Wait = time.Duration(*in.WaitTimeSeconds) * time.Second
	}
	if in.VisibilityTimeout != nil {
		request.Lock, request.NoLock = time.Duration(*in.VisibilityTimeout)*time.Second, *in.VisibilityTimeout == 0
	}
	return request, nil
}

// encodingAttribute marks a message whose body SQS cannot carry, and which is therefore delivered as Base64. Only CMQ clients can send
// such a body. The attribute is returned even if the receive does not ask for it.
const encodingAttribute = "cmq.bodyEncoding"

// present converts a message to the form that the receive asks for.
func (c call) present(in *receiveInput, from source, m *api.Message) receivedMessage {
	var stored api.MessageAttributes
	wantsSystem := len(in.AttributeNames)+len(in.MessageSystemAttributeNames) > 0
	if wantsSystem || len(in.MessageAttributeNames) > 0 {
		stored = m.Attributes.Unpack()
	}
	body, attributes := m.Body, selectAttributes(stored.Typed, in.MessageAttributeNames)
	if !awswire.ValidText(body) {
		body = base64.StdEncoding.AppendEncode(nil, body)
		if attributes == nil {
			attributes = make(messageAttributes)
		}
		attributes[encodingAttribute] = awscall.AttributeValue{DataType: "String", StringValue: "base64"}
	}
	handle := receiptHandle{queue: from.id, handle: m.Handle, receipt: m.Receipt}
	if in.AttemptID == nil { // a repeated attempt must get the same handle, and does not know the time of the first attempt
		handle.received = c.Now().Unix()
	}
	out := receivedMessage{
		MessageID: m.UUID(c.Backend().IDSalts().Of(m.ID)), ReceiptHandle: handle.text(),
		Body: awswire.StringOf(body), MD5OfBody: md5Hex(body),
		MessageAttributes: attributes, MD5OfMessageAttributes: attributes.digest(),
	}
	if wantsSystem {
		out.Attributes = c.systemAttributes(from, m, &stored)
		maps.DeleteFunc(out.Attributes, func(name, value string) bool { return value == "" || !in.asksFor("All") && !in.asksFor(name) })
	}
	return out
}

func (in *receiveInput) asksFor(systemAttribute string) bool {
	return slices.Contains(in.AttributeNames, systemAttribute) || slices.Contains(in.MessageSystemAttributeNames, systemAttribute)
}

// systemAttributes returns all system attributes of a message; those that it lacks are empty. As in SQS, a dead letter keeps its send
// time, and its receive count continues. Only the count starts again when a task moves the message.
func (c call) systemAttributes(from source, m *api.Message, stored *api.MessageAttributes) map[string]string {
	all := map[string]string{"MessageGroupId": stored.GroupID, traceAttribute: stored.TraceHeader}
	if from.fifo {
		c.addFIFOAttributes(all, from.numbering, m, stored.MessageKeys)
	}
	if stored.Sender != "" {
		all["SenderId"] = c.AWSNumber(stored.Sender)
	}
	sent, receives := m.Enqueued, m.DequeueCount
	if s := m.Source; s != nil && s.Queue != 0 && s.Since.IsZero() {
		sent, receives = s.Enqueued, receives+s.DequeueCount
		if name := c.Backend().QueueName(from.target, s.Queue); name != "" {
			all["DeadLetterQueueSourceArn"] = c.arn(c.ownAddress(name))
		}
	}
	all["SentTimestamp"] = strconv.FormatInt(sent.UnixMilli(), 10)
	all["ApproximateFirstReceiveTimestamp"] = strconv.FormatInt(m.FirstDequeue.UnixMilli(), 10)
	all["ApproximateReceiveCount"] = strconv.Itoa(receives)
	return all
}
