package cmqhttp

import (
	"bytes"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/iam/auth"
)

func (c *call) sendMessage() error {
	queue, err := c.queue("queueName")
	if err != nil {
		return err
	}
	bodies, err := c.oneBody()
	if err != nil {
		return err
	}
	return c.store(queue, bodies, c.msgID)
}

func (c *call) batchSendMessage() error {
	queue, err := c.queue("queueName")
	if err != nil {
		return err
	}
	bodies, err := c.batchBodies()
	if err != nil {
		return err
	}
	return c.store(queue, bodies, c.msgList)
}

// store sends the bodies to the queue, with deduplication if the request belongs to a session. answer writes their ids to the
// response.
func (c *call) store(queue frontend.Target, bodies [][]byte, answer func(*api.Reply) error) error {
	delay, delays, err := c.delays(len(bodies))
	if err != nil {
		return err
	}
	session, err := c.session()
	if err != nil {
		return err
	}
	attributes, err := c.attributes(bodies)
	if err != nil {
		return err
	}
	send := &api.Send{Bodies: bodies, Attributes: attributes, Delay: delay, Delays: delays, Session: session}
	return c.start(queue, send, answer)
}

// attributes reads everything but the bodies of the messages.
func (c *call) attributes(bodies [][]byte) ([]api.PackedAttributes, error) {
	var lists frontend.FieldLists
	fields := new(api.MessageFields).List()
	for i := range lists {
		var err error
		lists[i], err = c.perMessage(fields[i].Name, len(bodies))
		if err != nil {
			return nil, err
		}
	}
	c.hasKeys = lists.HasKeys()
	attributes, refusal := c.backend().ReadAttributes(&c.server.config.Limits, &lists, bodies)
	if refusal != nil {
		return nil, refusal
	}
	return attributes, nil
}

// perMessage reads an optional parameter of n messages, given as one value for all or, in a batch, as a list.
func (c *call) perMessage(name string, n int) ([][]byte, error) {
	single, err := c.find(name)
	switch {
	case single != nil:
		return [][]byte{single}, nil
	case err == nil || c.Action != frontend.BatchSendMessage && c.Action != frontend.BatchPublishMessage:
		return nil, err
	}
	c.values = nil // find has met a numbered entry, and the caller still uses the previous list
	list, err := c.entries(name, n)
	if err == errTooMany {
		return nil, api.ErrParameterBatch(name)
	}
	return list, err
}

// msgID writes the response with the id of a single message.
func (c *call) msgID(reply *api.Reply) error {
	c.envelope(nil)
	c.key("msgId")
	c.out = appendQuotedUint(c.out, uint64(reply.IDs[0]))
	c.confirmSend(reply)
	return nil
}

// msgList writes the response with the ids of a batch.
func (c *call) msgList(reply *api.Reply) error {
	c.envelope(nil)
	c.key("msgList")
	for i, id := range reply.IDs {
		c.out = append(c.out, "[,"[min(i, 1)])
		c.out = append(c.out, `{"msgId":`...)
		c.out = appendQuotedUint(c.out, uint64(id))
		c.out = append(c.out, '}')
	}
	c.out = append(c.out, ']')
	c.confirmSend(reply)
	return nil
}

// confirmSend writes the extensions of the response to a send or a publish.
func (c *call) confirmSend(reply *api.Reply) {
	c.flagIfSet("keysAccepted", c.hasKeys)
	if reply.Duplicates > 0 {
		c.number("duplicateCount", int64(reply.Duplicates))
	}
	if indexes := reply.DuplicateIndexes(); indexes != nil {
		c.key("duplicateIndexes")
		c.out = append(c.out, api.Payload(indexes)...)
	}
}

// bodyParameter returns the name under which the request has its bodies.
func (c *call) bodyParameter() string {
	return c.either(c.either("msgBody", "msgBodyWithAttributes"), "msgBodyInSession")
}

// either returns the name under which the request has a required parameter. A client that sends typed or system attributes uses the
// second name, so that a server that would ignore these attributes misses the parameter and stores nothing.
func (c *call) either(name, withAttributes string) string {
	if slices.ContainsFunc(c.params, func(p auth.Param) bool { return bytes.HasPrefix(p.Name, []byte(withAttributes)) }) {
		return withAttributes
	}
	return name
}

// oneBody returns a copy of the request's message body. The Backend may keep the body, while the call's buffer is reused.
func (c *call) oneBody() ([][]byte, error) {
	body, err := c.required(c.bodyParameter())
	if err != nil {
		return nil, err
	}
	if err := frontend.CheckBody(&c.server.config.Limits, body); err != nil {
		return nil, err
	}
	return [][]byte{append(make([]byte, 0, len(body)), body...)}, nil
}

// batchBodies is like oneBody, for a batch.
func (c *call) batchBodies() ([][]byte, error) {
	bodies, err := c.list(c.bodyParameter(), c.maxEntries())
	if err != nil {
		return nil, err
	}
	limits := &c.server.config.Limits
	if frontend.ExceedsWideShare(limits, len(bodies), c.server.config.MaxWide) {
		return nil, frontend.ErrTooWide
	}
	total, err := frontend.CheckBatch(limits, bodies, c.maxEntries())
	if err != nil {
		return nil, err
	}
	return copyAll(bodies, total), nil
}

// copyAll copies the bodies into one allocation. total is the sum of their lengths.
func copyAll(bodies [][]byte, total int) [][]byte {
	copies := make([][]byte, len(bodies))
	memory := make([]byte, 0, total)
	for i, body := range bodies {
		start := len(memory)
		memory = append(memory, body...)
		copies[i] = memory[start:len(memory):len(memory)]
	}
	return copies
}

func (c *call) delay() (time.Duration, error) {
	seconds, _, err := c.decimal("delaySeconds")
	if err != nil {
		return 0, err
	}
	delay, refusal := frontend.ReadDelay(&c.server.config.Limits, seconds)
	if refusal != nil {
		return 0, refusal
	}
	return delay, nil
}

// delays returns the delay of all n messages or, from a wide request, that of each.
func (c *call) delays(n int) (ofAll time.Duration, ofEach []time.Duration, err error) {
	if !c.hasList("delaySeconds") {
		ofAll, err = c.delay()
		return ofAll, nil, err
	}
	texts, err := c.listOf("delaySeconds", n)
	if err != nil {
		return 0, nil, err
	}
	seconds := make([]int64, n)
	for i, text := range texts {
		var isNumber bool
		seconds[i], isNumber = parseDecimal(text)
		if !isNumber {
			return 0, nil, api.ErrParameterType("delaySeconds")
		}
	}
	ofEach, refusal := frontend.ReadDelays(&c.server.config.Limits, seconds, n)
	if refusal != nil {
		return 0, nil, refusal
	}
	return 0, ofEach, nil
}
