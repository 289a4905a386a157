package httpcall

import (
	"errors"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/http1"
	"github.com/opencmq/cmq/internal/frontend/proxy"
)

// Call is the state of one request that does not depend on its protocol. It can be reused for another request after End.
type Call struct {
	Peer   Peer
	ID     uint64 // the request id
	Caller frontend.Caller
	Action frontend.Action
	Err    error // the outcome so far

	port     *Port
	reserved frontend.Reservation // of the copies of the request
	read     frontend.Read
	target   frontend.Target // the result of Authorize

	// The state of the backend request that the call has started:
	done     chan struct{} // signalled when reply and failure are set; empty between requests
	reply    *api.Reply
	failure  error
	pending  api.Pending
	render   func(*api.Reply) error // builds the response from the reply
	deadline time.Time
	poll     bool        // the request is a long poll
	attempt  bool        // the request is a receive that the client can repeat; see interruption
	counted  bool        // the request holds a slot in frontend.Polls
	wakeConn *http1.Conn // the connection to wake when the result arrives, or nil

	polling *trackedConn // the connection while a long poll lets it be evicted, or nil
}

// The values of Call.Err that are not failures.
var (
	// ErrStarted means that a backend request is in progress. Render waits for it and builds the response.
	ErrStarted = errors.New("started")
	// ErrDeferred means that the action runs after the earlier requests on the connection have been answered.
	ErrDeferred = errors.New("later")
	// ErrSent means that the response has already been written.
	ErrSent = errors.New("answered")
)

// Begin prepares the call for a new request. forwardedFor is the request's X-Forwarded-For header.
func (c *Call) Begin(port *Port, peer Peer, forwardedFor []byte) {
	if c.done == nil {
		c.done = make(chan struct{}, 1)
	}
	c.port, c.Peer, c.ID = port, peer, frontend.RequestID()
	c.Caller.RemoteAddr = port.Proxies.Client(proxy.RemoteAddr(peer.Conn()), forwardedFor)
	c.Caller.Plaintext = frontend.IsPlaintext(peer.Conn())
}

// End frees the call's memory and its slot among the long polls.
func (c *Call) End() {
	c.read.Free()
	c.Unreserve()
	if c.counted {
		c.port.Polls.Leave()
	}
}

// Cleared returns the value with which an ended call is reused. A call must not be reused if other goroutines may still
// refer to it, as after a panic.
func (c *Call) Cleared() Call { return Call{done: c.done} }

// CanPipeline reports whether the action may start while earlier requests on its connection are still in progress. The queue
// processes it after them.
func CanPipeline(a frontend.Action) bool {
	switch a {
	case frontend.SendMessage, frontend.BatchSendMessage, frontend.DeleteMessage, frontend.BatchDeleteMessage, frontend.ReceiveMessage, frontend.BatchReceiveMessage:
		return true
	}
	return false
}

// Barrier implements http1.Call.
func (c *Call) Barrier() bool {
	return c.Err != ErrStarted || c.Action == frontend.ChangeMessageVisibility || c.Action == frontend.BatchChangeMessageVisibility
}

// Ready implements http1.Call.
func (c *Call) Ready() bool { return c.Err != ErrDeferred && (c.Err != ErrStarted || len(c.done) > 0) }

// Waits implements http1.Call.
func (c *Call) Waits() bool {
	if isClosed(c.polling.eviction()) {
		return false
	}
	return c.Err == ErrStarted && c.poll && len(c.done) == 0 && !c.port.Polls.Ended() && !c.Caller.Principal.Ended() && time.Now().Before(c.deadline)
}

// Deadline implements http1.Call.
func (c *Call) Deadline() time.Time { return c.deadline }

// ClientClosed reports whether the client is known to have closed at least its sending half.
func (c *Call) ClientClosed() bool { return hasClosed(c.Peer) }

// LogFailure logs a failure that is the server's fault. A port writes at most one line a second: when the server is in trouble, every
// request may fail.
func (c *Call) LogFailure(err error) {
	now := time.Now().Unix()
	if last := c.port.lastFailure.Load(); last != now && c.port.lastFailure.CompareAndSwap(last, now) {
		c.port.Logger.Warn("a request failed", "action", c.Action.String(), "request_id", c.ID, "error", err)
	}
}
