package cmqhttp

import (
	"strconv"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

func (c *call) deleteMessage() error {
	queue, err := c.queue("queueName")
	if err != nil {
		return err
	}
	return c.onHandle(queue, &api.Delete{})
}

func (c *call) batchDeleteMessage() error {
	queue, err := c.queue("queueName")
	if err != nil {
		return err
	}
	return c.onHandles(queue, &api.Delete{}, api.ErrDeletePart, api.ErrDeleteBatch)
}

// onHandle starts req with the single receipt handle of the request.
func (c *call) onHandle(to frontend.Target, req api.Call) error {
	handle, err := c.handle()
	if err != nil {
		return err
	}
	return c.startWithHandle(handle, to, req)
}

// handle reads the single receipt handle of the request.
func (c *call) handle() (api.Handle, error) {
	text, err := c.required("receiptHandle")
	if err != nil {
		return 0, err
	}
	handle, refusal := parseHandle(text)
	if refusal != nil {
		return 0, refusal
	}
	return handle, nil
}

func (c *call) startWithHandle(handle api.Handle, to frontend.Target, req api.Call) error {
	*api.HandlesIn(req) = []api.Handle{handle}
	return c.start(to, req, func(reply *api.Reply) error {
		if reply.Errors[0] != nil {
			return reply.Errors[0]
		}
		c.envelope(nil)
		return nil
	})
}

// onHandles starts req with the list of receipt handles of the request. A malformed handle fails individually, like an invalid one.
func (c *call) onHandles(queue frontend.Target, req api.Call, some, all *api.Error) error {
	texts, err := c.list("receiptHandle", c.maxEntries())
	if err != nil {
		return err
	}
	return c.startWithHandles(queue, texts, some, all, func(handles []api.Handle, _ []int) api.Call {
		*api.HandlesIn(req) = handles
		return req
	})
}

// startWithHandles starts the call that build returns for the well-formed handles, whose indexes in texts it gets too.
func (c *call) startWithHandles(
	queue frontend.Target, texts [][]byte, some, all *api.Error, build func([]api.Handle, []int) api.Call,
) error {
	refusals := make([]*api.Error, len(texts))
	positions := make([]int, 0, len(texts)) // indexes in texts of the well-formed handles
	handles := make([]api.Handle, 0, len(texts))
	for i, text := range texts {
		handle, refusal := parseHandle(text)
		refusals[i] = refusal
		if refusal == nil {
			positions = append(positions, i)
			handles = append(handles, handle)
		}
	}
	return c.start(queue, build(handles, positions), func(reply *api.Reply) error {
		for i, refusal := range reply.Errors {
			refusals[positions[i]] = refusal
		}
		c.partialReply("receiptHandle", texts, refusals, some, all)
		return nil
	})
}

// partialReply writes the response to a batch. The code is 0 if all entries succeeded. Otherwise it is the error some or all, and
// errorList holds each failed entry, under the key name, with its error.
func (c *call) partialReply(name string, texts [][]byte, refusals []*api.Error, some, all *api.Error) {
	failed := 0
	for _, refusal := range refusals {
		if refusal != nil {
			failed++
		}
	}
	switch failed {
	case 0:
		c.envelope(nil)
		return
	case len(refusals):
		c.envelope(all)
	default:
		c.envelope(some)
	}
	c.key("errorList")
	separator := byte('[')
	for i, refusal := range refusals {
		if refusal == nil {
			continue
		}
		c.out = append(c.out, separator)
		separator = ','
		c.out = strconv.AppendInt(append(c.out, `{"code":`...), int64(refusal.Code), 10)
		c.out = appendString(append(c.out, `,"message":`...), refusal.Error())
		c.key(name)
		c.out = appendBytes(c.out, texts[i])
		c.reason(refusal)
		c.out = append(c.out, '}')
	}
	c.out = append(c.out, ']')
}

// maxHandleDigits is the length of the largest 64-bit number.
const maxHandleDigits = 20

// parseHandle parses a receipt handle, which is a decimal number exactly as this server writes it. Any other text is malformed. The
// Backend detects well-formed handles that were never issued.
func parseHandle(text []byte) (api.Handle, *api.Error) {
	if len(text) == 0 || len(text) > maxHandleDigits || text[0] == '0' && len(text) > 1 {
		return 0, api.ErrHandleFormat
	}
	for _, c := range text {
		if c < '0' || c > '9' {
			return 0, api.ErrHandleFormat
		}
	}
	n, err := strconv.ParseUint(string(text), 10, 64)
	if err != nil {
		return 0, api.ErrHandleFormat
	}
	return api.Handle(n), nil
}
