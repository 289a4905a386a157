package http1

import (
	"net"
	"strconv"
	"time"
)

// output buffers the bytes to be written to a connection.
type output struct {
	out      []byte
	writeErr error // the first write error; nothing is written after it
}

// maxCopiedBody is the largest response body that is copied into the output buffer. Larger bodies are written directly.
const maxCopiedBody = 32 << 10

// Respond queues the response of the call that is being finished. status includes the status text, and each line of headers ends
// with CRLF. After a status of 500 or above, the connection reads no more requests.
func (c *Conn) Respond(status, headers string, body []byte) {
	c.RespondHead(status, headers, len(body))
	c.RespondBody(body)
}

// RespondHead is the first half of Respond. RespondBody or Abort must follow.
func (c *Conn) RespondHead(status, headers string, bodySize int) {
	c.last = c.last || status[0] == '5' || c.server.closing.Load()
	if c.http10 {
		c.out = append(c.out, "HTTP/1.0 "...)
	} else {
		c.out = append(c.out, "HTTP/1.1 "...)
	}
	c.out = append(append(append(c.out, status...), "\r\n"...), headers...)
	c.out = append(append(c.out, "Date: "...), c.server.date(time.Now())...)
	c.out = strconv.AppendInt(append(c.out, "\r\nContent-Length: "...), int64(bodySize), 10)
	switch {
	case c.last && c.current == len(c.pipeline)-1:
		c.out = append(c.out, "\r\nConnection: close"...)
	case c.http10:
		c.out = append(c.out, "\r\nConnection: keep-alive"...)
	}
	c.out = append(c.out, "\r\n\r\n"...)
}

// Abort ends the connection because of err. Nothing more is written.
func (c *Conn) Abort(err error) { c.writeErr = err }

// RespondBody is the second half of Respond.
func (c *Conn) RespondBody(body []byte) {
	if len(body) <= maxCopiedBody {
		c.out = append(c.out, body...)
	} else {
		c.write(body)
	}
}

// Flush writes the queued responses. An error means that some of them may not have reached the client.
func (c *Conn) Flush() error {
	if len(c.out) > 0 {
		c.write(nil)
	}
	return c.writeErr
}

// A client may read slowly, as long as it accepts writeChunkSize bytes within each stallTimeout.
const (
	writeChunkSize = 32 << 10
	stallTimeout   = 30 * time.Second
)

// write writes c.out, followed by rest.
func (c *Conn) write(rest []byte) {
	if !c.bounded && len(c.out)+len(rest) > writeChunkSize {
		c.bounded = true
		boundUnsent(c.net)
	}
	n := min(len(rest), max(0, writeChunkSize-len(c.out)))
	c.out = append(c.out, rest[:n]...)
	for _, b := range [...][]byte{c.out, rest[n:]} {
		for len(b) > 0 && c.writeErr == nil {
			chunk := b[:min(len(b), writeChunkSize)]
			b = b[len(chunk):]
			c.extendWriteDeadline()
			_, c.writeErr = c.net.Write(chunk)
		}
	}
	c.out = c.out[:0]
	if cap(c.out) > maxCopiedBody {
		c.out = nil
	}
}

// extendWriteDeadline sets the deadline for writing one chunk. During shutdown it uses the shorter ShutdownTimeout.
func (c *Conn) extendWriteDeadline() {
	if !c.server.closing.Load() {
		deadline := time.Now().Add(stallTimeout)
		if deadline.Add(-stallTimeout/3).Unix() < c.writeDeadline {
			return // the current deadline is close enough, and setting a new one has a cost
		}
		c.writeDeadline = deadline.Unix()
		c.net.SetWriteDeadline(deadline)
	}
	if c.server.closing.Load() { // checked again, because the code above may have overwritten the deadline that stop set
		c.net.SetWriteDeadline(time.Now().Add(c.server.config.ShutdownTimeout))
	}
}

// abort makes the kernel discard unsent data on close. Otherwise the kernel would keep trying to send it for minutes.
func abort(conn net.Conn) {
	if tcp, ok := unwrap(conn).(interface{ SetLinger(int) error }); ok {
		tcp.SetLinger(0)
	}
}
