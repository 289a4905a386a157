package httpcall

import (
	"context"
	"errors"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// Message requests are started asynchronously, and this file waits for their results. A blocking call into the backend would need a
// context with a deadline, which costs as much as parsing and verifying the request. It would also hold the whole call stack for as
// long as a poll waits.
//
//	Start ──► Backend ──► complete ──► done ──► wait ──► render
//	            ▲                                │ timeout, client disconnected, or server stops
//	            └──────────── Cancel ◄───────────┘

// Start sends a request to the backend and returns ErrStarted. render later builds the response from the reply.
func (c *Call) Start(b *frontend.Backend, to frontend.Target, req api.Call, render func(*api.Reply) error) error {
	if c.deadline.IsZero() {
		c.deadline = time.Now().Add(c.port.CallTimeout)
	}
	c.render = render
	c.pending = b.Start(to, req, c.complete)
	return ErrStarted
}

// complete is the backend's callback. It must not touch c after signalling c.done, because c may then be reused for another request.
func (c *Call) complete(reply *api.Reply, err error) {
	c.reply, c.failure = reply, err
	conn := c.wakeConn
	c.done <- struct{}{} // never blocks: complete is called once per request, and wait empties the channel
	if conn != nil {
		conn.Wake()
	}
}

// StartAndWait sends a message request to the backend and waits for the reply.
func (c *Call) StartAndWait(b *frontend.Backend, to frontend.Target, req api.Call) (*api.Reply, error) {
	c.deadline, c.poll, c.wakeConn = time.Time{}, false, nil
	c.Start(b, to, req, nil)
	return c.awaitResult()
}

// Render waits for the started request and builds its response.
func (c *Call) Render() error {
	reply, err := c.awaitResult()
	if err != nil {
		return err
	}
	return c.render(reply)
}

// awaitResult waits for the reply to the started request.
func (c *Call) awaitResult() (*api.Reply, error) {
	ended := c.wait()
	c.leavePoll()
	if ended != nil && errors.Is(c.failure, context.Canceled) {
		c.failure = ended
	}
	return c.reply, c.failure
}

// waitLong marks the request as one whose connection is parked while it waits, for at most the given time.
func (c *Call) waitLong(timeout time.Duration) {
	c.deadline, c.poll = time.Now().Add(timeout), true
	if p, ok := c.Peer.(HTTP1Peer); ok {
		c.wakeConn = p.HTTP1
	}
}

// halfClosedGrace is how long a poll continues after the client has closed its sending half. Such a client may still be reading.
const halfClosedGrace = 200 * time.Millisecond

// wait blocks until the result has arrived. If it had to cancel the request, it returns the reason; the request may have succeeded
// nevertheless.
func (c *Call) wait() (ended error) {
	select {
	case <-c.done:
		return nil
	default:
	}
	var disconnected, stopped, refused <-chan struct{}
	if c.poll { // other requests complete even if the client disconnects
		disconnected, stopped, refused = c.Peer.disconnected(), c.port.Polls.Done(), c.Caller.Principal.Done()
	}
	timer := c.port.startTimer(time.Until(c.deadline))
	defer c.port.stopTimer(timer)
	select {
	case <-c.done:
		return nil
	case <-timer.C:
		ended = context.DeadlineExceeded
	case <-disconnected:
		// The client may have closed only its sending half and still be reading. It should get messages that are already available.
		timer.Reset(halfClosedGrace)
		select {
		case <-c.done:
			return nil
		case <-timer.C:
		case <-stopped:
		}
		ended = c.interruption()
	case <-stopped:
		ended = c.interruption()
	case <-c.polling.eviction():
		ended = c.interruption()
	case <-refused:
		ended = c.Caller.Principal.Refusal()
	}
	c.pending.Cancel()
	<-c.done
	return ended
}

// startTimer takes a timer from the pool. A call has no timer of its own, because thousands of calls may be parked.
func (p *Port) startTimer(d time.Duration) *time.Timer {
	timer, found := p.timers.Get().(*time.Timer)
	if !found {
		return time.NewTimer(d)
	}
	timer.Reset(d)
	return timer
}

func (p *Port) stopTimer(timer *time.Timer) {
	timer.Stop()
	p.timers.Put(timer)
}
