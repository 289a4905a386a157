package plainpost

import (
	"errors"
	"net/http"
	"runtime/debug"
	"strconv"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/http1"
	"github.com/opencmq/cmq/internal/frontend/httpcall"
	"github.com/opencmq/cmq/internal/iam/quota"
)

// call is the state of one request. It implements http1.Call.
type call struct {
	httpcall.Call
	config  *Config
	request http1.Request // empty while the call waits for a delayed refusal
	key     credentials   // may point into request
	name    string        // of the queue or topic
	result  success

	filtered api.FilteredRule // of a publish
}

// success is the body of a response with status 200.
type success struct {
	ID        string `json:"msgId,omitempty"`
	Duplicate bool   `json:"duplicate,omitempty"` // ID is that of the first message with the same deduplication id
	Filtered  bool   `json:"filtered,omitempty"`  // every filter has rejected the message, and it was not stored
}

// run sets c.Err to the outcome of a step.
func (c *call) run(step func() error) {
	defer func() {
		if value := recover(); value != nil {
			c.config.Port.Logger.Error("BUG: a plain POST made the server panic",
				"panic", value, "stack", string(debug.Stack()))
			c.Err = api.ErrInternal
		}
	}()
	c.Err = step()
	if excess, over := c.Err.(*quota.Excess); over {
		c.Err = c.DelayRefusal(excess.Hold, excess.Refusal())
	}
}

// identify checks the path, the method, the client and its key.
func (c *call) identify() error {
	r := &c.request
	var found bool
	c.Action, c.name, found = parsePath(r.Path)
	switch {
	case !found:
		return errPath
	case r.Method != http.MethodPost:
		return errMethod
	case isFromBrowser(r.Headers):
		return errBrowser
	}
	if err := c.checkTransport(); err != nil {
		return err
	}
	if c.config.Unavailable() {
		return api.ErrTryAnotherNode
	}
	return c.authenticate()
}

// serve does all checks, and starts the send.
func (c *call) serve() error {
	if err := c.identify(); err != nil {
		return err
	}
	if c.key.appearIn([]byte(c.name)) { // a refused name would appear in the audit log
		return errKeyInURL
	}
	if err := c.Admit(len(c.request.Query) + len(c.request.Body)); err != nil {
		return err
	}
	target, err := c.Authorize(c.config.Backend, c.name, "")
	if err != nil {
		return err
	}
	message, err := c.message(target)
	if err != nil {
		return err
	}
	return c.Start(c.config.Backend, target, message, func(reply *api.Reply) error {
		c.result = success{strconv.FormatUint(uint64(reply.IDs[0]), 10), reply.Duplicates > 0, reply.Discarded}
		if reply.Discarded && c.filtered != api.FilteredIfConfirmed { // unmatched=accept promises an id
			c.result.ID = ""
		}
		return nil
	})
}

// Barrier implements http1.Call. Senders of webhooks do not pipeline requests.
func (c *call) Barrier() bool { return true }

// ReleaseMemory implements http1.Call.
func (c *call) ReleaseMemory() { c.request, c.key = http1.Request{}, credentials{} }

// Finish implements http1.Call.
func (c *call) Finish() {
	defer c.End()
	if c.Err == httpcall.ErrDeferred {
		c.run(c.serve)
	}
	if c.Err == httpcall.ErrStarted {
		c.run(c.Render)
	}
	if c.Err == nil {
		c.respond(http.StatusOK, "", c.result)
		return
	}
	f := c.failureOf(c.Err)
	c.report(f)
	c.respond(f.status, f.headers(), f)
}

// failureOf converts any error of this request to the error for the client, and logs failures of the server.
func (c *call) failureOf(err error) *failure {
	if f, is := errors.AsType[*failure](err); is {
		return f
	}
	if size, is := errors.AsType[*api.SizeError](err); is {
		return c.errTooLarge(size)
	}
	refusal, internal := frontend.Refusal(c.Action, err)
	if internal && !c.ClientClosed() {
		c.LogFailure(err)
	}
	refusal = c.Advise(c.config.Backend, refusal)
	status := statusOf(refusal)
	if internal || api.EffectOf(err) != api.EffectNone { // never 503, which a proxy passes to another node
		status = http.StatusInternalServerError
	}
	return &failure{status, refusal.Reason, c.textOf(refusal), max(refusal.RetryAfter, time.Second)}
}

// report tells the owner about the failure f of this request, because nobody may read the sender's responses.
func (c *call) report(f *failure) {
	b := c.config.Backend
	switch {
	case f == errKeyInURL: // the name may be the secret
		b.LogRefusal(&c.Caller, frontend.RefusedSend{Action: c.Action, Reason: "key_in_url"})
	case f.status != http.StatusRequestEntityTooLarge:
		c.RecordRefusal(b, c.Err)
		c.LogRefusal(b, c.name, f.Reason, f.Message)
	case f == c.Err: // the body was not read, so its size is unknown
		c.RecordRefusal(b, api.ErrMsgSize)
	default:
		c.RecordRefusal(b, c.Err)
	}
}

func (c *call) respond(status int, headers string, body any) {
	kind := frontend.RequestKind{Protocol: "plain-post", Action: c.Action.String()}
	if status != http.StatusOK {
		kind.Name = strconv.Itoa(status)
	}
	c.config.Port.Requests.Count(kind)
	headers += "Content-Type: application/json\r\nx-cmq-request-id: " + strconv.FormatUint(c.ID, 10) + "\r\n"
	_ = c.Peer.Respond(status, headers, append(api.CompactJSON(body), '\n'), false) // the client may have disconnected
}
