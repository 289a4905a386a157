package cmqhttp

import (
	"time"
	"unicode/utf8"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

func (c *call) receiveMessage() error {
	queue, err := c.queue("queueName")
	if err != nil {
		return err
	}
	return c.receive(queue, 1, func(messages []api.Message) error {
		c.envelope(nil)
		c.out = append(c.out, ',')
		c.appendMessage(&messages[0])
		return c.send(true)
	})
}

func (c *call) batchReceiveMessage() error {
	queue, err := c.queue("queueName")
	if err != nil {
		return err
	}
	limit := api.Range{Min: 1, Max: int64(c.server.config.Limits.BatchEntries)}
	max, err := c.requiredInteger("numOfMsg", limit)
	if err != nil {
		return err
	}
	wideMax, err := c.wideReceiveLimit()
	if err != nil {
		return err
	}
	if wideMax > 0 {
		return c.receive(queue, wideMax, c.sendPulled)
	}
	return c.receive(queue, int(max), func(messages []api.Message) error {
		c.envelope(nil)
		c.key("msgInfoList")
		for i := range messages {
			c.out = append(c.out, "[,"[min(i, 1)], '{')
			c.appendMessage(&messages[i])
			c.out = append(c.out, '}')
		}
		c.out = append(c.out, ']')
		return c.send(true)
	})
}

// receive requests messages and calls send to write the response if there is at least one. It ends early if the client
// disconnects, and ends without a message if the server stops. The parameter visibilityTimeout is an extension; without
// it, the queue's setting applies.
func (c *call) receive(from frontend.Target, limit int, send func([]api.Message) error) error {
	seconds, waitGiven, err := c.decimal("pollingWaitSeconds")
	if err != nil {
		return err
	}
	if seconds < 0 {
		return api.ErrParameterRange("pollingWaitSeconds")
	}
	wait := frontend.ClampWait(seconds, c.server.config.Limits.PollingWaitSeconds.Max)
	lock, err := c.integerOr("visibilityTimeout", c.server.config.Limits.VisibilityTimeout, 0)
	if err != nil {
		return err
	}
	req := &api.Receive{Max: limit, Wait: wait, DefaultWait: !waitGiven, Lock: time.Duration(lock) * time.Second}
	return c.StartReceive(c.backend(), from, req, func(reply *api.Reply) error {
		if len(reply.Messages) == 0 {
			return api.ErrNoMessage
		}
		return c.Deliver(c.backend(), from, reply.Messages, func() error { return send(reply.Messages) })
	})
}

// appendMessage writes the fields of a delivery, without braces: the seven published fields, and the extensions for attributes, dead
// letters and binary bodies. For a binary body, the exact Base64 form directly follows the lossy text form.
func (c *call) appendMessage(m *api.Message) {
	c.out = append(c.out, `"msgBody":`...)
	c.out = appendBytes(c.out, m.Body)
	if !utf8.Valid(m.Body) {
		c.base64("msgBodyBase64", m.Body)
	}
	c.key("msgId")
	c.out = appendQuotedUint(c.out, uint64(m.ID))
	if m.Handle != 0 { // a peeked message has no handle
		c.key("receiptHandle")
		c.out = appendQuotedUint(c.out, uint64(m.Handle))
	}
	c.unix("enqueueTime", m.Enqueued)
	c.unix("firstDequeueTime", m.FirstDequeue)
	c.unix("nextVisibleTime", m.NextVisible)
	c.number("dequeueCount", int64(m.DequeueCount))
	c.appendFields(m)
	if s := m.Source; s != nil {
		c.text("originalQueueId", s.Queue.String())
		c.unix("originalEnqueueTime", s.Enqueued)
		c.number("originalDequeueCount", int64(s.DequeueCount))
		if s.Cause != "" {
			c.text("originalDeadLetterReason", string(s.Cause))
		}
		if s.Why != "" {
			c.text("originalDeadLetterError", s.Why)
		}
	}
}

// appendFields writes those api.MessageFields that a message has.
func (c *call) appendFields(m *api.Message) {
	if m.Attributes.IsZero() {
		return
	}
	fields := m.Fields(c.backend().IDSalts().Of(m.ID))
	c.appendFieldList(&fields)
}

// appendFieldList writes the fields that are not empty.
func (c *call) appendFieldList(fields *api.MessageFields) {
	for _, field := range fields.List() {
		switch {
		case *field.Value == "":
		case field.IsJSON:
			c.key(field.Name)
			c.out = append(c.out, api.ASCII([]byte(*field.Value))...)
		default:
			c.text(field.Name, *field.Value)
		}
	}
}
