// Package http1 is an HTTP/1.1 server optimized for small requests on persistent connections, many of which wait for minutes in long
// polls. A request is a form of a few hundred bytes to a few megabytes, and its response is usually short. Package cmqhttp uses it:
// it creates a Server, and implements Handler and Call.
//
//	listener ──► Conn ──► head.go: complete heads ──► chunks.go: complete bodies ──► Handler.Begin … Call.Finish ──► one write
//	               │
//	               └── unusual requests, with all bytes read so far ──► net/http (fallback.go)
//
// A connection has at most one goroutine. It begins all requests that one read returned, waits for their responses in order, and
// writes them together. A new connection that has sent nothing, or a connection in a long poll, is parked: it has no goroutine and
// no buffers (see park.go).
//
// A stopping server tries to leave no request with an unknown outcome: see acceptBacklog and notice.go.
//
// To prevent request smuggling, the server refuses requests that a proxy could parse differently, and closes the connection:
// Content-Length together with chunks, lines that end without CR, and folded headers. It also refuses malformed requests, and tells
// the client why. Rare methods and targets are handed to net/http, which answers one request and closes the connection.
package http1
