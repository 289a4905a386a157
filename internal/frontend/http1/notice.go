package http1

import (
	"bytes"
	"io"
)

// A request may already be in transit when a stopping server closes an idle connection. Its client could not know that
// it was not executed. So the server first writes a notice: a response that refuses the next request. A client without
// a request in transit discards it with the connection.
//
// That requires a client that watches its idle connections. Others would take the notice for the response to a much
// later request, instead of reconnecting. They get no notice, and depend on shutdownGrace.

// notice is the kind of notice that a connection's client understands.
type notice uint8

const (
	// noticeTimeout has status 408. It is usual on a connection that was never used, and it is the only status that
	// Go's net/http discards without a log line.
	noticeTimeout notice = iota
	// noticeUnavailable has status 503, after which a proxy tries another node.
	noticeUnavailable
	noticeNone
)

// noticeFor returns the kind of notice for the client that has sent r.
func noticeFor(r *Request) notice {
	switch {
	case len(r.ForwardedFor) > 0:
		return noticeUnavailable
	case bytes.HasPrefix(r.Headers.Get("user-agent"), []byte("Go-http-client/")):
		return noticeTimeout
	}
	return noticeNone
}

// awaitRequest is like nextRequest(true). If the shutdown ends the wait, it writes the notice.
func (c *Conn) awaitRequest() (*Request, error) {
	isFirst := !c.hadRequest
	r, err := c.nextRequest(true)
	if isFirst && c.endedByShutdown(err) { // a TLS handshake may have used up shutdownGrace
		r, err = c.nextRequest(true)
	}
	switch {
	case isFirst && err == nil:
		c.notice = noticeFor(r)
	case c.endedByShutdown(err) && !c.mayBeginTLS():
		c.writeNotice()
	}
	return r, err
}

// endedByShutdown reports whether err ended the wait for a request during the shutdown.
func (c *Conn) endedByShutdown(err error) bool {
	return err != nil && c.server.closing.Load() && (err == io.EOF || timedOut(err))
}

// mayBeginTLS reports whether the client may yet begin a handshake. It would take a notice for a server without TLS.
func (c *Conn) mayBeginTLS() bool {
	layer, ok := c.net.(interface{ IsTLS() bool })
	return ok && !c.hadRequest && !layer.IsTLS()
}

func (c *Conn) writeNotice() {
	switch c.notice {
	case noticeNone:
		return
	case noticeTimeout:
		c.out = append(c.out, c.server.config.Notice408...)
	case noticeUnavailable:
		c.out = append(c.out, c.server.config.Notice503...)
	}
	c.Flush()
	c.last = true // close lingers, because a reset could destroy the notice
}
