// Package cmqtcp is the TCP front end. It implements CMQ's binary protocol as the published Java client uses it
// (docs/reference/cmq/tcp-protocol.md). Its Server, which package node starts, parses frames, authenticates connections, calls the
// frontend.Backend and writes the responses. It makes no decisions about queues.
//
//	socket ──► reader: frame ──► request ──► Backend.Start ─ ─ ─► callback ──► outbox ──► writer ──► socket
//	           one goroutine per connection          any goroutine of the Backend         one per connection
//
// The requests of one connection run concurrently and are answered in any order. A response repeats the sequence number of its
// request. No request has its own goroutine: a waiting long poll is a small record on its connection and an entry at the queue's
// leader.
//
// A slow client never blocks the server. The reader pauses while its connection has too many unanswered requests or unread
// responses. A connection is closed if it does not read its responses, does not log in, or is idle for too long. Messages whose
// response could not be written to the client are released.
//
// A malformed frame or envelope closes the connection, because the server cannot tell where the next frame begins or which request
// to answer. Every other error gets a response with a result code, also a frame that is too long (oversized.go).
//
// The files are frame.go (bytes to frames), field.go, envelope.go and body.go (frames to values, without copies), response.go
// (values to frames), outbox.go (frames to the socket), conn.go and request.go (one connection and its requests), join.go (combining
// the requests of one read into one call), server.go and connections.go (all connections), and one file per group of commands.
package cmqtcp
