package cmqtcp

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// poll holds the parameters of a receive.
type poll struct {
	batch       bool
	num         int
	lock        time.Duration // 0 selects the queue's setting
	wait        time.Duration
	defaultWait bool // the queue's setting replaces wait
	counted     bool // it is a long poll and holds a slot in frontend.Polls
	noMemory    bool // at its deadline it still waited for memory, so its queue may have messages
}

func (p *poll) mayWait() bool { return p.wait != 0 || p.defaultWait }

// pollGrace is how long a poll may take beyond its wait, for example while the Backend looks for a leader. Clients allow three
// seconds.
const pollGrace = 1500 * time.Millisecond

// receive handles commands 1023 and 1024.
func (c *conn) receive() {
	v := &c.views.receive
	*v = receiveView{batch: c.envelope.cmd == cmdBatchReceive}
	action := frontend.ReceiveMessage
	if v.batch {
		action = frontend.BatchReceiveMessage
	}
	r := c.newRequest(action)
	r.oneWay = false // a receive always needs its response
	r.receive, r.poll = poll{batch: v.batch, num: 1}, &r.receive
	if refused := c.checkReceive(r, v); refused != nil {
		r.respond(refused)
		return
	}
	if waits := r.poll.mayWait(); waits && !c.mayPoll() {
		r.respond(api.ErrThrottled)
		return
	} else {
		r.poll.counted = waits
	}
	if !c.begin(r) {
		if r.poll.counted {
			c.server.config.Polls.Leave()
		}
		return
	}
	if v.batch {
		r.startSingle()
	} else {
		c.join(r)
	}
}

// mayPoll reserves a slot for a long poll, and returns false if the connection or the node is at its limit.
func (c *conn) mayPoll() bool {
	c.mu.Lock()
	n := c.polls.n
	c.mu.Unlock()
	return n < maxPolls && c.server.config.Polls.Enter()
}

// checkReceive reads and checks the body.
func (c *conn) checkReceive(r *request, v *receiveView) (refused *api.Error) {
	if v.batch {
		refused = c.body(fieldBatchReceive, "tcp_batch_pull_msg", v)
	} else {
		refused = c.body(fieldReceive, "tcp_pull_msg", v)
	}
	if refused != nil {
		return refused
	}
	refused = r.authorizeQueue(v.queue, v.hasQueue)
	if refused != nil {
		return refused
	}
	limits := &c.server.config.Limits
	if v.batch {
		switch {
		case !v.hasNum:
			return api.ErrParameterMissing("num_msg")
		case v.num < 1:
			return api.ErrParameterRange("num_msg")
		}
		r.poll.num = min(int(v.num), limits.ReceiveEntries) // clamped and not refused: the published client's own example asks for 20
	}
	if v.hasLock {
		if !limits.VisibilityTimeout.Contains(int64(v.lock)) {
			return api.ErrParameterRange("visible_timeout")
		}
		r.poll.lock = time.Duration(v.lock) * time.Second
	}
	return r.setWait(v, limits.PollingWaitSeconds.Max)
}

// setWait sets the wait time and the deadline of the poll.
func (r *request) setWait(v *receiveView, limit int64) *api.Error {
	now := r.c.reader.now
	switch {
	case !v.hasWait:
		r.poll.defaultWait = true
		r.deadline = now.Add(time.Duration(limit)*time.Second + pollGrace)
	case v.wait < 0:
		return api.ErrParameterRange("poll_wait_seconds")
	case v.wait > 0:
		r.poll.wait = frontend.ClampWait(int64(v.wait), limit)
		r.deadline = now.Add(r.poll.wait + pollGrace)
	}
	return nil
}

// stopWaiting handles command 10002, an extension. The long poll with the given sequence number is answered now with 10200, and the
// command has no response of its own. If there is no such long poll, the request has been answered or will be answered anyway.
func (c *conn) stopWaiting() {
	var v stopView
	refused := c.body(fieldStopWaiting, "stop_waiting", &v)
	if refused == nil && !v.hasSeqno {
		refused = api.ErrParameterMissing("seqno")
	}
	if refused != nil {
		c.respond(refusal(c.envelope.seqno, c.envelope.cmd, refused))
		return
	}
	if r := c.takeWaiting(v.seqno); r != nil {
		r.expired()
	}
}

// takeWaiting ends and returns the long poll with this sequence number, or returns nil.
func (c *conn) takeWaiting(seqno int64) *request {
	c.mu.Lock()
	defer c.mu.Unlock()
	for r := c.polls.root.next; r != &c.polls.root; r = r.next {
		if r.seqno == seqno && r.poll.counted && c.endLocked(r) {
			return r
		}
	}
	return nil
}

// Received implements frontend.Receiver. It releases the messages if the request has already ended.
func (r *request) Received(reply *api.Reply, err error) {
	if !r.end() {
		r.c.releaseMessages(r.target, reply.Deliveries())
		return
	}
	defer r.answered()
	switch {
	case err != nil:
		r.refuse(err)
	case len(reply.Messages) == 0:
		r.respond(api.ErrNoMessage)
	default:
		r.deliver(reply.Messages)
	}
}

// pollExpired answers a receive that this server ended before the Backend replied, for example after a timeout or a revoked key.
func (r *request) pollExpired() {
	switch {
	case r.caller.Principal.Ended():
		r.respond(r.caller.Principal.Refusal())
	case r.poll.noMemory:
		r.respond(frontend.ErrNoReplyMemory)
	case r.poll.counted:
		r.respond(api.ErrNoMessage)
	default:
		r.refuse(errTimeout)
	}
}

// waitsForMemory reports whether a request's call is a receive that waits for memory for its reply.
func waitsForMemory(call api.Pending) bool {
	if j, joined := call.(*joinedCall); joined {
		j.mu.Lock()
		call = j.pending
		j.mu.Unlock()
	}
	read, ok := call.(*frontend.Read)
	return ok && read.WaitsForMemory()
}

// deliver queues the response with the messages. If the client has disconnected, the messages are released, either now or by the
// writer.
func (r *request) deliver(messages []api.Message) {
	if r.caller.Principal.Ended() { // the key or its permissions changed during the wait
		r.c.releaseMessages(r.target, api.HandlesOf(messages))
		r.respond(r.caller.Principal.Refusal())
		return
	}
	b := r.c.out.lock()
	if b == nil {
		r.c.out.unlock()
		r.c.releaseMessages(r.target, api.HandlesOf(messages))
		return
	}
	salts := r.c.server.config.Backend.IDSalts()
	if r.poll.batch {
		b.messages(r.conclude(nil), salts, messages)
	} else {
		b.message(r.conclude(nil), salts, &messages[0])
	}
	handles := r.handle[:]
	handles[0] = messages[0].Handle
	if len(messages) > 1 {
		handles = api.HandlesOf(messages)
	}
	b.deliveries = append(b.deliveries, delivered{b.length(), r.target, handles})
	r.c.unlockOutbox()
}

// startReceive passes a receive to the Backend. Its reply counts towards the memory of replies until it is written.
func (c *conn) startReceive(from frontend.Target, call api.Receive, to frontend.Receiver) api.Pending {
	r := &read{frontend.Read{Memory: c.server.replies, Reader: &c.reads}, call, &c.out, to}
	return r.Receive(c.server.config.Backend, from, &r.call, r)
}

// read is the Backend call for one receive, or for joined receives.
type read struct {
	frontend.Read
	call api.Receive // here, to save an allocation
	out  *outbox
	to   frontend.Receiver
}

// Received implements frontend.Receiver.
func (r *read) Received(reply *api.Reply, err error) {
	r.to.Received(reply, err)
	b := r.out.lock()
	defer r.out.unlock()
	if b == nil {
		r.Free()
		return
	}
	b.reads = append(b.reads, r)
}
