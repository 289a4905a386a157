package cmqtcp

import (
	"context"
	"errors"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// request is a request in progress. The reader begins it. It is ended exactly once, by whichever comes first: the Backend's reply,
// its deadline, or the end of the connection.
type request struct {
	c            *conn
	caller       *frontend.Caller
	seqno        int64
	cmd          int32
	oneWay       bool // the client wants no response
	hasKeys      bool // it has api.MessageKeys, which the response confirms
	action       frontend.Action
	target       frontend.Target // the queue or topic
	deadline     time.Time
	refusalDelay time.Duration        // how long its refusal is delayed, because of a quota or the memory
	size         int                  // bytes of its bodies and attributes
	reserved     frontend.Reservation // guarded by c.mu once it has begun
	poll         *poll

	body       [1][]byte              // inline storage for the body of a single send
	attributes []api.PackedAttributes // of a send or publish: nil, or one item for each message
	session    api.Session            // of a send that may be joined
	handle     [1]api.Handle          // inline storage for a single handle
	receive    poll                   // inline storage that poll points to

	// Only the reader uses these, until the request is started:
	joined        *request // the next request of its joinGroup
	aliasesBuffer bool     // its body points into the reader's buffer

	// Guarded by c.mu:
	pending    api.Pending
	ended      bool
	overdue    bool // its call was cancelled at its first deadline
	prev, next *request
}

// requestList is a doubly linked ring of the requests in progress, oldest first.
type requestList struct {
	root request // sentinel
	n    int
}

func (l *requestList) init() { l.root.prev, l.root.next = &l.root, &l.root }

func (l *requestList) add(r *request) {
	r.prev, r.next = l.root.prev, &l.root
	r.prev.next, l.root.prev = r, r
	l.n++
}

func (l *requestList) remove(r *request) {
	r.prev.next, r.next.prev = r.next, r.prev
	r.prev, r.next = nil, nil
	l.n--
}

func (l *requestList) all() (requests []*request) {
	for r := l.root.next; r != &l.root; r = r.next {
		requests = append(requests, r)
	}
	return requests
}

// listOf returns the list that a request belongs to. Long polls have their own list, because they wait long and their deadlines are
// not in order.
func (c *conn) listOf(r *request) *requestList {
	if r.poll != nil && r.poll.counted {
		return &c.polls
	}
	return &c.calls
}

// begin registers a request as in progress. It returns false if the connection is closed.
func (c *conn) begin(r *request) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return false
	}
	list := c.listOf(r)
	list.add(r)
	if list == &c.calls && !r.reserved.Held() {
		r.reserved = c.memory.Count(requestOverhead)
	}
	c.bytes += r.size
	if c.nextDeadline.IsZero() || r.deadline.Before(c.nextDeadline) {
		c.setTimer(r.deadline)
	}
	return true
}

// setPending stores the handle that cancels the request. If the request has ended in the meantime, it cancels the call, whose reply
// has either arrived or is no longer wanted.
func (r *request) setPending(p api.Pending) {
	r.c.mu.Lock()
	ended := r.ended
	if !ended {
		r.pending = p
	}
	r.c.mu.Unlock()
	if ended {
		p.Cancel()
	}
}

// start sends the request to its queue or topic.
func (r *request) start(req api.Call, done func(*api.Reply, error)) {
	r.setPending(r.c.server.config.Backend.Start(r.target, req, done))
}

// end ends the request, and returns false if it had already ended. After a true result, the caller must respond and then call
// answered.
func (r *request) end() bool {
	c := r.c
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.endLocked(r)
}

func (c *conn) endLocked(r *request) bool {
	r.reserved.Free() // also if the request has ended; see close
	if r.ended {
		return false
	}
	r.ended = true
	c.listOf(r).remove(r)
	c.bytes -= r.size
	if r.poll != nil && r.poll.counted {
		c.server.config.Polls.Leave()
	}
	c.unanswered.Add(1)
	c.changed.Signal()
	return true
}

// answered records that the response to an ended request, if it has one, is in the outbox.
func (r *request) answered() {
	if r.c.unanswered.Add(-1) == 0 && r.c.draining.Load() {
		r.c.wake()
	}
}

// setTimer schedules expire for time t. The caller holds c.mu.
func (c *conn) setTimer(t time.Time) {
	c.nextDeadline = t
	if c.timer == nil {
		c.timer = time.AfterFunc(time.Until(t), c.expire)
	} else {
		c.timer.Reset(time.Until(t))
	}
}

// expire ends the requests whose deadline has passed. A call other than a receive is only cancelled at first. The Backend answers it
// as soon as it can no longer be started, and the client must not get an outcome before that.
func (c *conn) expire() {
	expired, overdue := c.takeExpired(time.Now())
	for _, p := range overdue {
		p.Cancel()
	}
	for _, r := range expired {
		if waitsForMemory(r.pending) {
			r.poll.noMemory = true
		}
		r.expired()
	}
}

func (c *conn) takeExpired(now time.Time) (expired []*request, overdue []api.Pending) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nextDeadline = time.Time{}
	if c.closed {
		return nil, nil
	}
	var next time.Time
	check := func(r *request) (due bool) {
		due = !r.deadline.After(now)
		switch {
		case due && r.poll == nil && r.pending != nil && !r.overdue:
			overdue = append(overdue, r.pending)
			r.overdue, r.deadline = true, now.Add(c.server.config.CallTimeout)
			c.calls.remove(r)
			c.calls.add(r)
		case due:
			c.endLocked(r)
			expired = append(expired, r)
		case next.IsZero() || r.deadline.Before(next):
			next = r.deadline
		}
		return due
	}
	for c.calls.n > 0 && check(c.calls.root.next) { // all calls have the same timeout, so the rest expire later
	}
	for _, r := range c.polls.all() {
		check(r)
	}
	if !next.IsZero() {
		c.setTimer(next)
	}
	return expired, overdue
}

// expired cancels and answers a request that this server ended before the Backend replied. The request may still take effect.
func (r *request) expired() {
	defer r.answered()
	if r.pending != nil {
		r.pending.Cancel()
	}
	if r.poll != nil {
		r.pollExpired()
		return
	}
	r.refuse(errTimeout)
}

// refuse sends the API error for err, and logs failures that are the server's fault. The caller has ended the request.
func (r *request) refuse(err error) {
	if errors.Is(err, context.Canceled) { // see expire
		err = errTimeout
	}
	refused, internal := frontend.Refusal(r.action, err)
	refused = frontend.RefusalForName(r.target.Name(), refused)
	if internal {
		r.c.server.logFailure(r.action, err)
	}
	r.respond(refused)
}

// respond sends a response without a body. A nil error means success.
func (r *request) respond(e *api.Error) {
	h := r.conclude(e)
	switch {
	case r.refusalDelay > 0:
		r.c.respondLater(h, r.refusalDelay)
	case !r.oneWay:
		r.c.respond(h)
	}
}

// conclude counts the request with its result, and returns the head of its response. It must be called once, also for a one-way request.
func (r *request) conclude(e *api.Error) head {
	h := head{seqno: r.seqno, cmd: r.cmd}
	if e != nil {
		r.c.server.config.Backend.RecordRefusal(r.action, r.caller, r.target, e)
		h = refusal(r.seqno, r.cmd, r.c.server.config.Backend.Advise(r.target, e))
	}
	return r.c.counted(r.action, h)
}

// counted counts a request whose response has this head, and returns the head. action is 0 if the request was not examined.
func (c *conn) counted(action frontend.Action, h head) head {
	c.server.config.Requests.Count(frontend.RequestKind{Protocol: "cmq-tcp", Action: action.String(), Code: h.result})
	return h
}
