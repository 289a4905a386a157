package cmqtcp

import (
	"context"
	"io"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/base/clock"
)

// A client cannot know the outcome of a request that it sends just before its connection closes. So a stopping server
// first ends all logins: it refuses each further request as not authorized. That is the protocol's only way to make a
// client leave a connection. The Go SDK then repeats the request elsewhere, and closes the connection when it has all
// its responses.

const textStopping = "the server is stopping, and has not executed the request; connect to another server"

const (
	// quietTime is how long a connection must have been unused before a stopping server closes it.
	quietTime = 150 * time.Millisecond
	// maxRefusing limits the wait for that, because a client may go on sending.
	maxRefusing = 2 * time.Second
)

// refuseUntilQuiet ends the logins and the long polls, and drains each connection when its client has stopped using it.
func refuseUntilQuiet(ctx context.Context, conns []*conn) {
	ctx, cancel := context.WithTimeout(ctx, maxRefusing)
	defer cancel()
	for _, c := range conns {
		c.refusing.Store(true)
		c.endPolls()
	}
	for ctx.Err() == nil {
		conns = slices.DeleteFunc(conns, (*conn).drainIfQuiet)
		if len(conns) == 0 {
			return
		}
		clock.Wait(ctx, clock.Real(), quietTime/10, nil)
	}
	for _, c := range conns {
		c.drain()
	}
}

// drainIfQuiet drains the connection if it is closed or unused, and reports whether it did.
func (c *conn) drainIfQuiet() bool {
	c.mu.Lock()
	if c.calls.n > 0 {
		c.usedAt = time.Now()
	}
	quiet := c.closed || time.Since(c.usedAt) >= quietTime
	c.mu.Unlock()
	if quiet {
		c.drain()
	}
	return quiet
}

// The last frame of a drained connection is a response to a heartbeat that nobody has sent. It tells the client that
// the requests without a response were not executed. A client that does not know it ignores it like a late response.
const (
	lastFrameSeqno = 0
	textLastFrame  = "the server closes the connection, and has not executed the unanswered requests"
)

// lingerTimeout limits the wait for a client to close a drained connection.
const lingerTimeout = time.Second

// announceClose queues the last frame. All requests that were read must have their responses in the outbox.
func (c *conn) announceClose() {
	if c.caller != nil {
		c.respond(head{lastFrameSeqno, cmdHeartbeat, resultNotAuthorized, textLastFrame, nil})
	}
}

// linger discards what the client still sends. Closing at once would answer that with a reset, which can destroy the
// last responses.
func (c *conn) linger() {
	half, ok := c.net.(interface{ CloseWrite() error })
	if ok && c.caller != nil && half.CloseWrite() == nil {
		c.net.SetReadDeadline(time.Now().Add(lingerTimeout))
		io.Copy(io.Discard, c.net) // ends with the client's close or the deadline
	}
}
