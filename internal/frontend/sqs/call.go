package sqs

import (
	"context"
	"errors"
	"math/bits"
	"net/http"
	"runtime/debug"
	"strconv"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/awswire"
	"github.com/opencmq/cmq/internal/frontend/http1"
	"github.com/opencmq/cmq/internal/frontend/httpcall"
	"github.com/opencmq/cmq/internal/iam/auth"
	"github.com/opencmq/cmq/internal/iam/quota"
)

// call is the state of one request. It implements http1.Call. Calls are pooled, so no reference to a call may outlive Finish.
type call struct {
	httpcall.Call
	server  *Server
	request *http1.Request // nil while the call waits for a message
	params  []auth.Param   // of the Query protocol; they point into request

	json      bool // the request uses the JSON protocol, and otherwise the Query protocol
	scope     auth.Scope
	name      string // of the action
	namespace string // of the XML response

	result   any // a struct; nil if the action has no result
	sent     bool
	panicked bool // other goroutines may still refer to the call, so it is not reused
}

const (
	sqsNamespace = "http://queue.amazonaws.com/doc/2012-11-05/"
	stsNamespace = "https://sts.amazonaws.com/doc/2011-06-15/"
)

// begin processes the request until it is complete or waits for the Backend.
func (c *call) begin() {
	defer c.recoverPanic()
	c.Err = c.serve()
	if excess, over := c.Err.(*quota.Excess); over {
		c.Err = c.DelayRefusal(excess.Hold, frontend.OverQuota(excess))
	}
}

// Barrier implements http1.Call. AWS clients do not pipeline requests, so each request on a connection waits for the previous one.
func (c *call) Barrier() bool { return true }

// ReleaseMemory implements http1.Call.
func (c *call) ReleaseMemory() { c.request, c.params = nil, nil }

// Finish implements http1.Call.
func (c *call) Finish() {
	defer c.release()
	if c.Err == httpcall.ErrDeferred {
		c.begin()
	}
	if c.Err == httpcall.ErrStarted {
		c.render()
	}
	if c.name == "ReceiveMessage" && errors.Is(c.Err, api.ErrTooMany) {
		c.Err = c.pauseReceive()
		c.render()
	}
	switch {
	case c.sent:
	case c.Err == nil:
		c.respond(false)
	case errors.Is(c.Err, api.ErrNoMessage) && c.name == "ReceiveMessage":
		c.result = &receiveResult{}
		c.respond(false)
	default:
		c.respondWithError(c.Err)
	}
}

func (c *call) release() {
	c.End(!c.panicked)
	if !c.panicked {
		pool := &c.server.calls
		*c = call{Call: c.Call}
		pool.Put(c)
	}
}

func (c *call) render() {
	defer c.recoverPanic()
	c.Err = c.Render()
}

// recoverPanic turns a panic of a handler into an internal error.
func (c *call) recoverPanic() {
	if panicValue := recover(); panicValue != nil {
		c.server.config.Port.Logger.Error("BUG: an SQS request made the server panic", "action", c.name, "panic", panicValue, "stack", string(debug.Stack()))
		c.Err, c.panicked = api.ErrInternal, true
	}
}

func (c *call) now() time.Time { return c.server.config.Clock.Now() }

func (c *call) backend() *frontend.Backend { return c.server.config.Backend }

// context limits a blocking call into the Backend. It does not depend on the connection, because a client that has closed its sending
// half may still wait for the response.
func (c *call) context() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), c.server.config.Port.CallTimeout)
}

// decode reads the action's parameters into a struct.
func (c *call) decode(into any) error {
	var err error
	if c.json {
		err = awswire.DecodeJSON(c.request.Body, into)
	} else {
		err = awswire.DecodeQuery(c.params, into)
	}
	if err != nil {
		return invalidParameter.with("The request is invalid: %v.", err)
	}
	return nil
}

// requestID returns the request id as a UUID. Its first half is random too, because clients may show only the first digits.
func (c *call) requestID() string { return api.FormatUUID(bits.RotateLeft64(c.ID, 16), c.ID) }

// respond sends c.result.
func (c *call) respond(flush bool) error {
	id := c.requestID()
	switch {
	case !c.json:
		return c.send(http.StatusOK, id, "", awswire.EncodeResponse(c.name, c.namespace, id, c.result), flush)
	case c.result == nil:
		return c.send(http.StatusOK, id, "", []byte("{}"), flush)
	}
	b := c.server.takeBuffers()
	defer c.server.returnBuffers(b)
	b.body = awswire.AppendJSON(b.body, c.result)
	return c.send(http.StatusOK, id, "", b.body, flush)
}

// respondWithError sends an error response, and logs failures that are the server's fault.
func (c *call) respondWithError(err error) {
	e, id := c.translate(err), c.requestID()
	if c.json {
		body := awswire.EncodeJSON(struct {
			Type    string `json:"__type"`
			Message string `json:"message"`
		}{"com.amazonaws.sqs#" + e.shape, e.message})
		c.send(e.status, id, "x-amzn-query-error: "+e.code+";"+e.fault()+"\r\n", body, false)
		return
	}
	type detail struct{ Type, Code, Message string }
	c.send(e.status, id, "", awswire.EncodeXML("ErrorResponse", c.namespace, struct {
		Error     detail
		RequestID string `query:"RequestId"`
	}{detail{e.fault(), e.code, e.message}, id}), false)
}

// translate converts any error of this request to the error for the client.
func (c *call) translate(err error) *awsError {
	if e, is := errors.AsType[*awsError](err); is {
		return e
	}
	refusal, internal := frontend.Refusal(c.Action, err)
	if internal && !c.ClientClosed() {
		c.LogFailure(err)
	}
	e := translateRefusal(err, refusal)
	if e.errorType == internalError {
		e.message += " The node's log names the request as " + strconv.FormatUint(c.ID, 10) + "."
	}
	return e
}

func (c *call) send(status int, requestID, headers string, body []byte, flush bool) error {
	c.sent = true
	contentType := "text/xml"
	if c.json {
		contentType = "application/x-amz-json-1.0"
	}
	return c.Peer.Respond(status, "Content-Type: "+contentType+"\r\nx-amzn-RequestId: "+requestID+"\r\n"+headers, body, flush)
}
