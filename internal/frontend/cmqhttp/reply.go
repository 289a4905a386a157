package cmqhttp

import (
	"encoding/base64"
	"iter"
	"net/http"
	"strconv"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// A response is one JSON object, written from left to right:
//
//	{"code":0,"message":"","requestId":"123"[,"clientRequestId":7] …fields of the action… }
//
// envelope starts the object, handlers append ",\"name\":value" with the methods in this file, and send closes and writes it.

const contentType = "application/json; charset=utf-8"

// envelope starts the response, discarding anything written before. A nil refusal means success.
func (c *call) envelope(refusal *api.Error) {
	if c.api3 != nil {
		c.api3.refusal = refusal
	}
	out := c.out[:0]
	c.code = 0
	if refusal == nil {
		out = append(out, `{"code":0,"message":"","requestId":`...)
	} else {
		c.code = refusal.Module
		out = append(out, `{"code":`...)
		out = strconv.AppendInt(out, int64(refusal.Code), 10)
		out = append(out, `,"message":`...)
		out = appendString(out, refusal.Error())
		out = append(out, `,"requestId":`...)
	}
	out = appendQuotedUint(out, c.ID)
	if c.hasClientID {
		out = append(out, `,"clientRequestId":`...)
		out = strconv.AppendUint(out, c.clientID, 10)
	}
	c.out = out
	c.reason(refusal)
}

// sdkPrefix begins the parameter RequestClient and the User-Agent of cmq's Go SDK. All of its releases ignore unknown
// members. Other clients may not, so they get errors in exactly the published form.
const sdkPrefix = "SDK_GO_CMQ_"

// reason writes the members that cmq adds to the published form of an error.
func (c *call) reason(refusal *api.Error) {
	if !c.fromSDK || !refusal.ShowsReason() {
		return
	}
	c.text("reason", refusal.Reason)
	if values := refusal.AppendValues(nil); len(values) > 0 {
		c.texts("reasonArgs", values)
	}
	if refusal.RetryAfter > 0 {
		c.number("retryAfterMs", refusal.RetryAfter.Milliseconds())
	}
}

func (c *call) key(name string) {
	c.out = append(append(append(c.out, `,"`...), name...), `":`...)
}

func (c *call) number(name string, value int64) {
	c.key(name)
	c.out = strconv.AppendInt(c.out, value, 10)
}

func (c *call) text(name, value string) {
	c.key(name)
	c.out = appendString(c.out, value)
}

// base64 writes bytes that need not be text.
func (c *call) base64(name string, value []byte) {
	c.key(name)
	c.out = append(base64.StdEncoding.AppendEncode(append(c.out, '"'), value), '"')
}

// texts writes a list of strings. An empty list is written as "[]", because one client fails on null.
func (c *call) texts(name string, values []string) {
	c.key(name)
	c.out = append(c.out, '[')
	for i, value := range values {
		if i > 0 {
			c.out = append(c.out, ',')
		}
		c.out = appendString(c.out, value)
	}
	c.out = append(c.out, ']')
}

// jsonArray writes the member name as an array. The body of the caller's loop writes each element.
func jsonArray[T any](c *call, name string, list []T) iter.Seq2[int, T] {
	return func(yield func(int, T) bool) {
		c.key(name)
		c.out = append(c.out, '[')
		for i, element := range list {
			if i > 0 {
				c.out = append(c.out, ',')
			}
			if !yield(i, element) {
				break
			}
		}
		c.out = append(c.out, ']')
	}
}

// flagIfSet writes a boolean only if it is true.
func (c *call) flagIfSet(name string, on bool) {
	if on {
		c.key(name)
		c.out = append(c.out, "true"...)
	}
}

// flag writes a boolean.
func (c *call) flag(name string, on bool) {
	c.key(name)
	c.out = strconv.AppendBool(c.out, on)
}

// unix writes a time as Unix seconds. One client fails on negative times, and the zero time is far before 1970.
func (c *call) unix(name string, t time.Time) { c.number(name, max(0, t.Unix())) }

// send closes the response object and passes it to the client. With flush, it writes to the connection before it returns, so that a
// connection known to be broken yields an error.
//
// If this node is unavailable, the status is 503. The published service reports errors with status 200, so clients never fail over
// on that status. On any other status, proxies and all clients that can fail over do so. "Retry-After: 0" makes some clients retry
// by themselves, and closing the connection lets a client behind a load balancer reach another node.
//
// Clients of API 3.0 read an error only with status 200. They get 503 only behind an HTTP proxy, which then
// tries another node.
func (c *call) send(flush bool) error {
	c.sent = true
	c.count()
	if c.api3 != nil {
		status := http.StatusOK
		if c.proxied && c.api3.refusal.Equal(api.ErrTryAnotherNode) {
			status = http.StatusServiceUnavailable
		}
		return c.WriteResponse(status, "Content-Type: "+api3Type+"\r\n", c.api3.response(c), flush)
	}
	c.out = append(c.out, '}')
	if c.unavailable {
		return c.Peer.Respond(http.StatusServiceUnavailable, "Content-Type: "+contentType+"\r\nRetry-After: 0\r\n", c.out, flush)
	}
	if c.fromSDK {
		return c.WriteResponse(http.StatusOK, "Content-Type: "+contentType+"\r\n"+wideHeader, c.out, flush)
	}
	return c.WriteResponse(http.StatusOK, "Content-Type: "+contentType+"\r\n", c.out, flush)
}

// count counts the request with the result that its response has.
func (c *call) count() {
	kind := frontend.RequestKind{Protocol: "cmq-http", Action: c.Action.String(), Code: c.code}
	if c.api3 != nil && c.api3.failure != nil {
		kind.Code, kind.Name = 0, c.api3.failure.Code
	}
	c.server.config.Requests.Count(kind)
}
