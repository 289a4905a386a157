package http1

import (
	"io"
	"net"
	"runtime"
	"sync"
	"time"
)

// Conn is one connection. At most one goroutine runs it at a time. A parked connection may have no goroutine; see park.go.
type Conn struct {
	server     *Server
	net        net.Conn
	prev, next *Conn // under Server.mu
	*connState       // nil while parked

	clientClosed bool // the client has closed at least its sending half
	hadRequest   bool // at least one request has been read
	bounded      bool // see boundUnsent
	last         bool // no request will be read after those in the pipeline
	http10       bool // the requests in the pipeline use HTTP/1.0

	notice notice // set by the first request

	lastResponseAt int64 // Unix milliseconds at which the wait for the next request began
	writeDeadline  int64 // in Unix seconds

	// Authenticated is set by the handler once the client has proved its identity.
	Authenticated bool
	// HandlerState is for the Handler, which may keep a value here between requests.
	HandlerState any

	mu           sync.Mutex
	reading      bool // a read is in progress, which Wake may interrupt
	woken        bool
	parked       bool
	fd           int32     // the descriptor under which the socketWatcher knows the parked connection
	readDeadline time.Time // the deadline currently set on the connection
	call         Call      // the call that the parked connection waits for; nil before the first request
	parkDeadline time.Time // when parking ends at the latest; also the deadline for the start of the first request
}

// connState holds the buffers and the pipeline of a connection that is not parked.
type connState struct {
	input
	output

	pipeline     []Call // the calls that have begun, in request order
	current      int    // index of the first unfinished call in pipeline
	mayStillSend bool   // the client may be in the middle of a request
}

var connStates = sync.Pool{New: func() any { return new(connState) }}

// releaseState returns the connection's state and buffers to their pools.
func (c *Conn) releaseState() {
	c.releaseBuffer()
	d := c.connState
	c.connState = nil
	*d = connState{host: d.host, path: d.path, out: d.out[:0], pipeline: d.pipeline[:0]}
	connStates.Put(d)
}

// Net returns the underlying connection.
func (c *Conn) Net() net.Conn { return c.net }

// Pipelined reports whether the request that begins has earlier requests that are not finished. Only the goroutine of
// the connection can finish them, so the request must not wait for what they hold.
func (c *Conn) Pipelined() bool { return c.current < len(c.pipeline) }

// CloseAfterPipeline makes the connection close once the requests that have begun are answered.
func (c *Conn) CloseAfterPipeline() { c.last = true }

// unwrap returns the connection below all layers, such as TLS and the PROXY protocol.
func unwrap(conn net.Conn) net.Conn {
	for {
		layer, ok := conn.(interface{ NetConn() net.Conn })
		if !ok {
			return conn
		}
		conn = layer.NetConn()
	}
}

// ClientClosed reports whether the client has closed at least its sending half. It also asks the kernel, so it detects a close that
// no read has seen yet.
func (c *Conn) ClientClosed() bool { return c.clientClosed || peerClosed(c.net) }

const (
	// maxPipelined is the maximum number of concurrent requests on one connection.
	maxPipelined = 64
	// parkDelay is how long a call waits before its connection is parked. Parking and resuming cost as much as half a request, so
	// most receives that find a message should complete within this time. Until it is parked, a connection uses 9 KiB.
	parkDelay = 25 * time.Millisecond
)

// unauthenticatedPause delays an unauthenticated client that has already sent its next request. Without it, thousands of pipelined
// requests could starve other clients.
const unauthenticatedPause = time.Millisecond

// run serves the connection until it is closed or parked.
func (c *Conn) run() {
	defer c.recoverPanic()
	for {
		for c.current < len(c.pipeline) {
			x := c.pipeline[c.current]
			if !c.waitForCall(x) {
				return
			}
			if len(c.out) > 0 && !x.Ready() {
				runtime.Gosched()
				if !x.Ready() { // calls that began together usually finish together, and can share a write
					c.Flush()
				}
			}
			x.Finish()
			c.pipeline[c.current] = nil
			c.current++
		}
		if c.Flush() != nil || c.last {
			break
		}
		if !c.Authenticated && c.pos < c.end {
			time.Sleep(unauthenticatedPause)
		}
		if err := c.begin(); err != nil {
			if err == errFallback {
				c.handOver()
				return
			}
			break
		}
	}
	c.close()
}

// begin waits for a request and begins it, together with the complete requests that are buffered after it.
func (c *Conn) begin() error {
	c.pipeline, c.current = c.pipeline[:0], 0
	r, err := c.awaitRequest()
	if reason, is := err.(refusal); is {
		c.refuse(reason)
	}
	if err != nil {
		return err
	}
	for r != nil {
		x := c.server.config.Handler.Begin(c, r, len(c.pipeline) == 0)
		c.pipeline = append(c.pipeline, x)
		if c.last || len(c.pipeline) == maxPipelined || c.http10 || x.Barrier() {
			return nil
		}
		r, _ = c.nextRequest(false) // an error is detected again when this request is first in the pipeline
	}
	return nil
}

// waitForCall waits for a long-running call, and detects if the client disconnects meanwhile. It returns false if it has parked the
// connection.
func (c *Conn) waitForCall(x Call) bool {
	for !c.clientClosed && x.Waits() {
		c.skipEmptyLines()
		if c.pos < c.end || c.current < len(c.pipeline)-1 {
			if !c.readAhead(x) {
				return true
			}
			continue
		}
		c.Flush()
		c.releaseBuffer() // thousands of connections may begin to wait at the same time
		if !c.watchClient(x, time.Now().Add(parkDelay)) {
			c.park(x)
			return false
		}
	}
	return true
}

// readAhead reads beyond the requests that are already buffered, because a close by the client is visible only after all its data.
// It returns false if the buffer is full.
func (c *Conn) readAhead(x Call) bool {
	runtime.Gosched()
	if !x.Waits() { // calls that began together usually finish together
		return true
	}
	if c.end == len(c.buf) && !c.switchBuffer() {
		return false
	}
	c.Flush()
	n, err := c.read(c.buf[c.end:], x.Deadline(), 0)
	c.end += n
	c.clientClosed = n == 0 && err != errWoken && !timedOut(err)
	return true
}

// watchClient waits until the call stops waiting, or the client sends data or closes. It returns false if the deadline comes first.
func (c *Conn) watchClient(x Call, deadline time.Time) bool {
	for x.Waits() {
		n, err := c.read(c.probeByte[:], deadline, 0)
		switch {
		case n > 0:
			c.bufferProbe(n)
			return true
		case err == errWoken:
		case timedOut(err):
			return false
		case err != nil:
			c.clientClosed = true
			return true
		}
	}
	return true
}

var past = time.Unix(1, 0)

// errWoken means that Wake interrupted a read, because the state of a call may have changed.
var errWoken error = wokenError{}

type wokenError struct{}

func (wokenError) Error() string { return "the connection was woken" }

// read reads with a deadline that may be late by up to slack. Setting a deadline has a cost, so an existing deadline within that
// range is kept.
func (c *Conn) read(into []byte, deadline time.Time, slack time.Duration) (n int, err error) {
	c.mu.Lock()
	if c.woken {
		c.woken = false
		c.mu.Unlock()
		return 0, errWoken
	}
	if later := c.readDeadline.Sub(deadline); later < 0 || later > slack {
		c.readDeadline = deadline.Add(slack)
		c.net.SetReadDeadline(c.readDeadline)
	}
	c.reading = true
	c.mu.Unlock()
	n, err = c.net.Read(into)
	c.mu.Lock()
	c.reading = false
	if c.woken {
		c.woken, c.readDeadline = false, time.Time{}
		if n == 0 && timedOut(err) {
			err = errWoken
		}
	}
	c.mu.Unlock()
	return n, err
}

// refuse sends a plain-text error response to a malformed request.
func (c *Conn) refuse(r refusal) {
	c.out = append(append(c.out, "HTTP/1.1 "...), r.status...)
	c.out = append(c.out, "\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n\r\n"...)
	c.out = append(append(append(append(c.out, r.status...), ": "...), r.reason...), '\n')
	c.Flush()
	c.mayStillSend = true
}

// Limits of a lingering close. Closing a socket with unread or arriving data resets the connection, and the client may lose the
// response. So the server first reads and discards what the client still sends. A client whose last request was complete usually
// sends nothing more, and gets the shorter timeout.
const (
	lingerBytes        = 128 << 20
	lingerTimeout      = 5 * time.Second
	shortLingerTimeout = time.Second
	// lingerRate limits the bytes per second that are discarded for all clients together, so that a client which sends endlessly
	// cannot use up the processor.
	lingerRate  = 128 << 20
	lingerChunk = 64 << 10
)

func (c *Conn) close() {
	linger := time.Duration(0)
	switch {
	case c.writeErr != nil:
		abort(c.net)
	case c.mayStillSend:
		linger = lingerTimeout
	case c.last:
		linger = shortLingerTimeout
	}
	c.releaseState()
	c.lingerAndClose(linger)
}

// lingerAndClose discards the client's data for at most the given time, and then closes the connection.
func (c *Conn) lingerAndClose(linger time.Duration) {
	if half, ok := c.net.(interface{ CloseWrite() error }); ok && linger > 0 && half.CloseWrite() == nil {
		c.net.SetReadDeadline(time.Now().Add(linger))
		for range lingerBytes / lingerChunk {
			if _, err := io.CopyN(io.Discard, c.net, lingerChunk); err != nil {
				break
			}
			time.Sleep(c.server.lingerPause())
		}
	}
	c.net.Close()
	c.server.config.Leave(c.net)
	c.server.removeConn(c)
}

// lingerPause returns how long a connection must sleep after discarding one lingerChunk, to keep to lingerRate.
func (s *Server) lingerPause() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if s.nextLingerRead.Before(now) {
		s.nextLingerRead = now
	}
	s.nextLingerRead = s.nextLingerRead.Add(time.Second * lingerChunk / lingerRate)
	return s.nextLingerRead.Sub(now)
}
