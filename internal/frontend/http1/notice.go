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
	noticeNone notice = iota // also before the first request, when the client is not known
	noticeForProxy
	noticeForGo // Config.NoticeForGo
)

// proxyNotice makes a proxy try another node. It has no body, because the proxy may pass it to a client of any
// protocol, and boto3 does not retry after a body that it cannot parse.
const proxyNotice = "HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"

// noticeFor returns the kind of notice for the client that has sent r.
func noticeFor(r *Request) notice {
	switch {
	case len(r.ForwardedFor) > 0:
		return noticeForProxy
	case bytes.HasPrefix(r.Headers.Get("user-agent"), []byte("Go-http-client/")):
		return noticeForGo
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
	case c.endedByShutdown(err):
		c.writeNotice()
	}
	return r, err
}

// endedByShutdown reports whether err ended the wait for a request during the shutdown.
func (c *Conn) endedByShutdown(err error) bool {
	return err != nil && c.server.closing.Load() && (err == io.EOF || timedOut(err))
}

func (c *Conn) writeNotice() {
	switch c.notice {
	case noticeNone:
		return
	case noticeForProxy:
		c.out = append(c.out, proxyNotice...)
	case noticeForGo:
		c.out = append(c.out, c.server.config.NoticeForGo...)
	}
	c.Flush()
	c.last = true // close lingers, because a reset could destroy the notice
}
