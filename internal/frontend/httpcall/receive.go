package httpcall

import (
	"context"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/frontend"
)

// pollGrace is how long a poll may take beyond its wait. Clients allow one second.
const pollGrace = 500 * time.Millisecond

// ErrTooManyPolls is ErrThrottled for a receive that would exceed the limit on long polls.
var ErrTooManyPolls error = new(*api.ErrThrottled)

// StartReceive is Start for a receive. The receive ends early if the client disconnects, if the server stops, or if
// its connection is evicted; see interruption. It can fail with ErrTooManyPolls.
func (c *Call) StartReceive(b *frontend.Backend, from frontend.Target, req *api.Receive, render func(*api.Reply) error) error {
	c.attempt = req.Attempt != api.DedupHash{}
	if req.Wait != 0 || req.DefaultWait {
		if !c.port.Polls.Enter() {
			return ErrTooManyPolls
		}
		c.counted = true
	}
	if c.port.Polls.Ended() {
		return c.interruption()
	}
	wait := req.Wait
	if req.DefaultWait {
		wait = c.port.MaxPollWait
	}
	c.waitLong(max(wait+pollGrace, c.port.CallTimeout)) // only a safeguard: a healthy Backend ends the wait itself
	if c.counted {
		c.polling = c.port.conns.enterPoll(c.Peer.Conn(), c.wakeConn)
	}
	c.render = render
	c.pending = c.newRead().Receive(b, from, req, c)
	return ErrStarted
}

// leavePoll ends the time in which the connection can be evicted. If it was evicted, it closes after the response.
func (c *Call) leavePoll() {
	if c.polling == nil {
		return
	}
	c.port.conns.leavePoll(c.polling)
	if c.wakeConn != nil && isClosed(c.polling.eviction()) { // net/http closes every connection
		c.wakeConn.CloseAfterPipeline()
	}
	c.polling = nil
}

// Received implements frontend.Receiver.
func (c *Call) Received(reply *api.Reply, err error) { c.complete(reply, err) }

// Peek is frontend.Read.Peek. The reply counts towards the port's memory until the call ends.
func (c *Call) Peek(from frontend.Target, batch int, ask func(batch int) (*api.Reply, error)) (*api.Reply, error) {
	ctx, cancel := clock.WithTimeout(context.Background(), clock.OrReal(c.port.Clock), c.port.CallTimeout)
	defer cancel()
	return c.newRead().Peek(ctx, from, batch, func(batch int) (*api.Reply, error) {
		reply, err := ask(batch)
		c.reply = nil // a peek that waits for room must not keep the reply that had none
		return reply, err
	})
}

// WriteResponse is Peer.Respond for a response that may contain the messages of a receive or peek.
func (c *Call) WriteResponse(status int, headers string, body []byte, flush bool) error {
	c.read.Encoded(len(body))
	return c.Peer.Respond(status, headers, body, flush)
}

func (c *Call) newRead() *frontend.Read {
	c.read = frontend.Read{Memory: c.port.replies, Reader: readerOf(c.Peer), Text: true}
	return &c.read
}

func readerOf(peer Peer) *frontend.Reader {
	p, ok := peer.(HTTP1Peer)
	if !ok { // net/http serves one request of a connection at a time
		return new(frontend.Reader)
	}
	if p.HTTP1.HandlerState == nil {
		p.HTTP1.HandlerState = new(frontend.Reader)
	}
	return p.HTTP1.HandlerState.(*frontend.Reader)
}

// interruption returns the outcome of a receive that ends before its queue has answered. That is normally "no messages". But a
// receive with an attempt id may repeat one that has locked messages, and a client that is told "no messages" does not use the id
// again. It gets an error that makes it retry.
func (c *Call) interruption() error {
	if c.attempt {
		return api.ErrTryAnotherNode
	}
	return api.ErrNoMessage
}

// Deliver calls send, which must write the response with the messages to the connection. If the client disconnects before or during
// the write, Deliver undoes the receive, so that the messages do not stay locked without a consumer.
//
// Once the response is written completely, its messages are never released, whatever happens to the connection.
func (c *Call) Deliver(b *frontend.Backend, from frontend.Target, messages []api.Message, send func() error) error {
	if c.Caller.Principal.Ended() { // the key or its permissions changed during the wait
		c.release(b, from, messages)
		return c.Caller.Principal.Refusal()
	}
	if send() != nil {
		c.release(b, from, messages)
	}
	return ErrSent
}

// release undoes a receive on behalf of the client.
func (c *Call) release(b *frontend.Backend, at frontend.Target, messages []api.Message) {
	api.ReleaseDeliveries(api.HandlesOf(messages), func(call api.Call, done func(*api.Reply, error)) { done(c.StartAndWait(b, at, call)) }, c.LogFailure)
}
