package httpcall

import (
	"net"
	"time"

	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/http1"
)

const (
	// MemoryWait is how long a request waits for its buffer, and then for its copies. It outlasts an election, and both
	// waits together leave a client with a timeout of 10 s time for the answer.
	MemoryWait = 3 * time.Second
	// copiesPerByte is the memory that a request needs for each of its bytes, besides its buffer. The worst case is API
	// 3.0, which is decoded and translated. Other requests are decoded, packed, and then forwarded or logged.
	copiesPerByte = 4
	// callOverhead is the memory of a request's state in the front end, the router and the leader.
	callOverhead = 1 << 10
	// unreservedBytes is the memory that a call may use for a computation without reserving it.
	unreservedBytes = 256 << 10
)

// ReserveBody reserves the buffer for a request from conn, which may be nil. It returns nil if it finds no room.
func (p *Port) ReserveBody(conn net.Conn, bytes int64) http1.Reservation {
	name, isAccount := p.senderOf(conn)
	of := p.Memory.Buffers.OfUnverified
	if isAccount {
		of = p.Memory.Buffers.Of
	}
	reserved, ok := of(name).ReserveUnread(bytes, MemoryWait)
	if !ok {
		return nil
	}
	return &reserved
}

// reserveCopies reserves all that a request of this size needs until the call ends. Only sends and large requests need
// a reservation, so receives and deletes always pass.
func (c *Call) reserveCopies(size int) error {
	if !c.Action.Sends() && size <= frontend.SmallRequest {
		return nil
	}
	wait := MemoryWait
	if p, ok := c.Peer.(HTTP1Peer); ok && p.HTTP1.Pipelined() {
		wait = 0
	}
	var ok bool
	c.reserved, ok = c.copies().Reserve(int64(copiesPerByte*size+callOverhead), wait)
	if !ok {
		return frontend.ErrNoRequestMemory
	}
	return nil
}

// Reserve reserves memory for a computation, until the call ends. It does not wait, and reports whether there was room.
func (c *Call) Reserve(bytes int) (ok bool) {
	switch {
	case bytes <= unreservedBytes:
		return true
	case c.reserved.Held():
		return c.reserved.Grow(int64(bytes))
	}
	c.reserved, ok = c.copies().TryReserve(int64(bytes))
	return ok
}

// copies returns the part of the caller's account. Requests without a signature share one part.
func (c *Call) copies() *frontend.Sender {
	if c.Caller.Principal == nil {
		return c.port.Memory.Copies.OfUnverified("")
	}
	return c.port.Memory.Copies.Of(c.Caller.Principal.Account())
}

// Unreserve frees the reserved memory early.
func (c *Call) Unreserve() { c.reserved.Free() }
