package random

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/sim/check"
	"github.com/opencmq/cmq/test/support/awsclient"
)

// caller is a client that uses one resource through one node. It never retries.
type caller struct {
	*run
	res      *resource
	at       *machine
	protocol string
}

func (c caller) with(res *resource) caller {
	c.res = res
	return c
}

// sdk returns a client for CMQ's protocols. Close it if it uses TCP.
func (c caller) sdk() *client.Client {
	options := []client.Option{client.WithRetries(0), client.WithThrottleWait(0, nil)}
	if c.protocol == "tcp" {
		options = append(options, client.WithTCP())
	}
	return c.at.site.platform.sdkClient(c.at, options...)
}

// errRefused is a response of SQS or SNS other than InternalError, which promises that the request had no effect.
var errRefused = errors.New("refused")

func hadNoEffect(err error) bool {
	return errors.Is(err, errRefused) || errors.Is(err, syscall.ECONNREFUSED) || client.OutcomeOf(err) == client.NotStored
}

func (c caller) aws(service, action string, params ...string) (awsclient.Response, error) {
	return markRefusal(c.at.aws().Call(c.context(), service, action, params...))
}

// markRefusal returns errRefused for a request to SQS or SNS that had no effect.
func markRefusal(response awsclient.Response, err error) (awsclient.Response, error) {
	if response.Refused() {
		return nil, fmt.Errorf("%w: %v", errRefused, response)
	}
	if errors.Is(err, awsclient.ErrUnavailable) {
		return nil, fmt.Errorf("%w: %v", errRefused, err)
	}
	return response, err
}

func (c caller) sqs(action string, params ...string) (awsclient.Response, error) {
	return c.aws("sqs", action, append(params, "QueueUrl", c.res.queue)...)
}

// record adds a request to the history. The request stores its response in the operation that it gets.
func (c caller) record(op check.Op, request func(*check.Op, *client.Client) error) error {
	sdk := c.sdk()
	defer sdk.Close()
	op.Queue, op.Client, op.Call = cmp.Or(op.Queue, c.res.queue), int(c.at.Addr.ID), c.now()
	c.mu.Lock()
	op = *c.history.Invoke(new(op)) // a copy, because the rules may read the history during the request
	c.mu.Unlock()

	events := c.events.Load()
	err := request(&op, sdk)
	c.count("requests", 1)
	if c.now()-op.Call > 10*time.Microsecond {
		c.count("requests that took time", 1)
	}
	if c.events.Load() != events {
		c.count("requests that were in progress at a fault or an operator's step", 1)
	}
	switch {
	case err == nil:
		op.Finish(c.now(), check.OK)
	case hadNoEffect(err):
		op.Finish(c.now(), check.Fail)
	}
	c.log("    %s %d of %s at %v: %s %v %v %v", op.Kind, op.ID, op.Queue, c.at, op.Outcome, op.Bodies, op.IDs, op.Messages)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.history.Ops[op.ID] = &op
	return err
}

// A label, such as "msg-q0-7-100.", has a message's resource, number and size. The history has labels in place of
// bodies. A body has its label at both ends, so that a search of the files finds one that no block boundary divides.
const labelPrefix = "msg-"

func (res *resource) newLabel(size int) string {
	return fmt.Sprintf("%s%s-%d-%d.", labelPrefix, res.name, res.sent.Add(1), size)
}

func bodyOf(label string) string {
	size, _ := strconv.Atoi(label[strings.LastIndex(label, "-")+1 : len(label)-1])
	return label + strings.Repeat("x", max(size-2*len(label), 0)) + label
}

// labelOf returns the label of an intact body. For any other body, it returns a text that no client has sent.
func labelOf(body string) string {
	label, _, _ := strings.Cut(body, ".")
	if body != bodyOf(label+".") {
		return "damaged: " + body
	}
	return label + "."
}

// idsOf returns the message id of a response. The checker reports an acknowledged send that has none.
func idsOf(text string) []api.MsgID {
	if id, ok := api.ParseMsgID(text); ok {
		return []api.MsgID{id}
	}
	return nil
}
