package cmqhttp

import (
	"fmt"
	"runtime/debug"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/http1"
	"github.com/opencmq/cmq/internal/frontend/httpcall"
	"github.com/opencmq/cmq/internal/iam/auth"
	"github.com/opencmq/cmq/internal/iam/quota"
)

// call is the state of one request. Calls are pooled, so no reference to a call or its buffers may outlive the request.
//
//	begin ──► serve ──┬── ErrStarted ──► Finish: result, render ─────────────┐
//	                  ├── ErrDeferred: the action runs in Finish ────────────┤
//	                  └── refused, or done ──────────────────────────────────┴──► send
type call struct {
	httpcall.Call
	server   *Server
	*scratch // nil while the call waits for a message

	clientID    uint64 // clientRequestId, to be echoed if hasClientID
	hasClientID bool
	fromSDK     bool // see sdkPrefix; the parameters are no longer valid when a call that has waited is refused

	api3     *api3Call // nil unless the request uses API 3.0
	dryRun   bool      // the action is only checked, see serveDryRun
	wide     bool      // the request has wide=true
	hasKeys  bool      // the request has api.MessageKeys, which the response confirms
	accepted []string  // the settings that the response confirms; see api.Setting.Confirmed
	lastName string    // the last result of call.name, reused because most requests name the same queue

	parsed      bool // params has all parameters of the request
	foreignPage bool // see auth.Request.ForeignPage
	panicked    bool // the handler panicked, so other goroutines may still refer to the call, and it is not reused
	unavailable bool // the response tells the client to try another server
	proxied     bool // the request has X-Forwarded-For
	sent        bool
	code        int // api.Error.Module of the response; 0: success
}

// scratch holds the buffers for parsing a request and building its response.
type scratch struct {
	method, host, path string
	query, body        []byte // params point into them
	headers            http1.Headers
	encoded            bool

	params   []auth.Param
	signed   []auth.Param // the parameters as the client signed them; nil if they equal params
	numbered []numbered
	values   [][]byte
	out      []byte // the response
}

// maxPooledOut is the largest response buffer that is kept for reuse. It fits a wide receive of messages of 1 KiB.
const maxPooledOut = 512 << 10

func (s *Server) newCall(peer httpcall.Peer, r *http1.Request) *call {
	c, _ := s.calls.Get().(*call)
	if c == nil {
		c = &call{server: s}
	}
	c.Begin(s.port, peer, r.ForwardedFor)
	c.acquireScratch()
	c.method, c.host, c.path, c.query, c.body, c.encoded = r.Method, r.Host, r.Path, r.Query, r.Body, r.Encoded
	c.headers = r.Headers
	c.proxied = len(r.ForwardedFor) > 0
	return c
}

// acquireScratch takes the call's buffers from the pool.
func (c *call) acquireScratch() {
	c.scratch, _ = c.server.scratchPool.Get().(*scratch)
	if c.scratch == nil {
		c.scratch = new(scratch)
	}
}

// ReleaseMemory implements http1.Call.
func (c *call) ReleaseMemory() {
	r := c.scratch
	if r == nil {
		return
	}
	if cap(r.out) > maxPooledOut {
		r.out = nil
	}
	clear(r.params)
	clear(r.numbered)
	clear(r.values)
	*r = scratch{params: r.params[:0], numbered: r.numbered[:0], values: r.values[:0], out: r.out[:0]}
	c.server.scratchPool.Put(r)
	c.scratch = nil
}

// begin processes the request as far as possible without waiting for earlier requests on the connection.
func (c *call) begin(refusal error, first bool) {
	defer c.recoverPanic(false)
	c.Err = refusal
	if refusal == nil {
		c.Err = c.delayIfOverQuota(c.serve(first))
	}
}

// Finish implements http1.Call.
func (c *call) Finish() {
	defer c.release()
	defer c.recoverPanic(true)
	if c.scratch == nil {
		c.acquireScratch()
	}
	if c.Err == httpcall.ErrDeferred {
		c.Err = c.delayIfOverQuota(c.run())
	}
	if c.Err == httpcall.ErrStarted {
		c.Err = c.Render()
	}
	if c.Err != nil && c.Err != httpcall.ErrSent {
		c.refuse(c.Err)
	}
	if !c.sent {
		c.send(false)
	}
}

// recoverPanic turns a panic of a handler into an internal-error response. If now is true, it also sends the response.
func (c *call) recoverPanic(now bool) {
	panicValue := recover()
	if panicValue == nil {
		return
	}
	c.server.config.Logger.Error("BUG: an HTTP request made the server panic", "action", c.Action.String(), "panic", panicValue, "stack", string(debug.Stack()))
	c.panicked, c.Err = true, nil
	c.envelope(api.ErrInternal)
	if now && !c.sent {
		c.send(false)
	}
}

func (c *call) release() {
	c.End()
	if c.panicked {
		return
	}
	c.ReleaseMemory()
	*c = call{Call: c.Cleared(), server: c.server, lastName: c.lastName}
	c.server.calls.Put(c)
}

// start sends a request to the backend. render later builds the response from the reply.
func (c *call) start(to frontend.Target, req api.Call, render func(*api.Reply) error) error {
	return c.Start(c.backend(), to, req, render)
}

// startAndWait sends a message request to the backend and waits for the reply.
func (c *call) startAndWait(to frontend.Target, req api.Call) (*api.Reply, error) {
	return c.StartAndWait(c.backend(), to, req)
}

func (c *call) size() int { return len(c.query) + len(c.body) }

// delayIfOverQuota delays the refusal if err is a quota error, and otherwise returns err.
func (c *call) delayIfOverQuota(err error) error {
	e, is := err.(*quota.Excess)
	if !is {
		return err
	}
	if c.api3 != nil && e.Rate > 0 {
		c.RecordRefusal(c.backend(), e.Refusal())
		return c.DelayRefusal(e.Hold, &api3Error{"RequestLimitExceeded", fmt.Sprintf("Your current request times equals to `%d` in a second, "+
			"which exceeds the frequency limit `%d` for a second. Please reduce the frequency of calls. (%s)", e.Rate+1, e.Rate, e)})
	}
	return c.DelayRefusal(e.Hold, e.Refusal())
}
