package cmqhttp

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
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
	delay, err := c.delay()
	if err != nil {
		return err
	}
	session, err := c.session()
	if err != nil {
		return err
	}
	headers, err := c.headers(len(bodies))
	if err != nil {
		return err
	}
	return c.start(queue, &api.Send{Bodies: bodies, Headers: headers, Delay: delay, Session: session}, answer)
}

// headers reads the headers and the keys of n messages, and returns them in the stored form.
func (c *call) headers(n int) ([][]byte, error) {
	var lists [4][][]byte
	for i, name := range [...]string{"msgHeaders", "groupId", "dedupId", "priority"} {
		var err error
		lists[i], err = c.perMessage(name, n)
		if err != nil {
			return nil, err
		}
	}
	keys := frontend.KeyLists{GroupIDs: lists[1], DedupIDs: lists[2], Priorities: lists[3]}
	c.hasKeys = keys.Given()
	headers, refusal := frontend.ReadHeaders(lists[0], n)
	if refusal == nil {
		headers, refusal = keys.AddTo(headers, n)
	}
	if refusal != nil {
		return nil, refusal
	}
	return headers, nil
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
	c.flagIfSet("keysAccepted", c.hasKeys)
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
	c.flagIfSet("keysAccepted", c.hasKeys)
	return nil
}

// oneBody returns a copy of the request's message body. The Backend may keep the body, while the call's buffer is reused.
func (c *call) oneBody() ([][]byte, error) {
	body, err := c.required("msgBody")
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
	bodies, err := c.list("msgBody")
	if err != nil {
		return nil, err
	}
	total, err := frontend.CheckBatch(&c.server.config.Limits, bodies)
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
