package cmqtcp

import "time"

const (
	// copiesPerByte is the memory that a send needs for each byte of its messages: for the body itself, and for the
	// forwarded request or the log entry.
	copiesPerByte = 2
	// requestOverhead is the memory of a request's state in the front end, the router and the leader.
	requestOverhead = 1 << 10
	// fewCalls is the number of requests that a connection may have in progress although the node's memory is exceeded.
	// Requests without messages are never refused for memory, so only this backpressure limits them.
	fewCalls = 4
	// heavyConnection is the size of the messages in progress from which a connection waits for its own sends to free
	// memory. A send on a lighter connection is refused instead, because the deletes behind it must not wait for the
	// requests of other clients.
	heavyConnection = 1 << 20
)

// chargeTo makes the connection use the memory of an account. The account's HTTP requests count as another sender:
// they wait for memory, and would always get it before a send that cannot wait.
func (c *conn) chargeTo(account string) {
	memory, sender := c.server.config.Memory, account+" over TCP"
	c.reader.buffers = memory.Buffers.Of(sender)
	c.memory = memory.Copies.Of(sender)
}

// reserveCopies sets r.reserved for a request with messages, and reports whether it has found room.
func (c *conn) reserveCopies(r *request) (ok bool) {
	bytes := int64(copiesPerByte*r.size + requestOverhead)
	r.reserved, ok = c.memory.TryReserve(bytes)
	if ok {
		return true
	}
	// Requests that wait to be joined would never free their memory.
	c.startJoined()
	if r.oneWay { // its client would not see a refusal
		r.reserved = c.memory.Await(bytes)
		c.reader.now = time.Now() // the wait does not count for the timeouts of this request and the next
		r.deadline = c.reader.now.Add(c.server.config.CallTimeout)
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		r.reserved, ok = c.memory.TryReserve(bytes)
		if ok || c.bytes < heavyConnection || c.closed || c.draining.Load() {
			return ok
		}
		c.changed.Wait()
	}
}
