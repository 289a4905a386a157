package cmqtcp

import (
	"bytes"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// send handles commands 1021 and 1022. owned tells whether the frame's memory may be kept.
func (c *conn) send(owned bool) {
	var r *request
	v := &c.views.send
	*v = sendView{batch: c.envelope.cmd == cmdBatchSend} // the slice of bodies is not reused, because the Backend keeps it
	if v.batch {
		r = c.newRequest(frontend.BatchSendMessage)
	} else {
		r = c.newRequest(frontend.SendMessage)
		v.bodies = r.body[:0]
	}
	delay, refused := c.checkSend(r, v)
	var delays []time.Duration
	if refused == nil {
		delays, refused = c.readDelays(v)
	}
	if refused == nil {
		refused = r.readAttributes(&v.lists, v.bodies)
	}
	if refused != nil {
		r.respond(refused)
		return
	}
	if !c.beginSend(r) {
		return
	}
	owned = c.mayKeepFrame(r, owned)
	hasOpenedSession := v.session.given && v.session.time == 0
	if !v.batch && v.transaction == 0 && v.delay == 0 && !hasOpenedSession && (len(r.attributes) == 0 || r.hasKeys) {
		r.session = v.session.session()
		r.body[0], r.aliasesBuffer = v.bodies[0], !owned
		c.join(r)
		return
	}
	c.startJoined()
	if !owned { // the Backend keeps the bodies
		copyAll(v.bodies)
	}
	if v.transaction != 0 {
		c.prepare(r, v)
		return
	}
	r.start(&api.Send{
		Bodies: v.bodies, Attributes: r.attributes, Delay: delay, Delays: delays, Session: v.session.session(),
	}, r.sent)
}

// readDelays returns the delay of each message, or nil if the request has one delay for all.
func (c *conn) readDelays(v *sendView) ([]time.Duration, *api.Error) {
	switch {
	case len(v.delays) == 0:
		return nil, nil
	case v.transaction != 0, v.delay != 0:
		return nil, api.ErrNotAllowed
	}
	seconds := make([]int64, len(v.delays))
	for i, s := range v.delays {
		seconds[i] = int64(s)
	}
	return frontend.ReadDelays(&c.server.config.Limits, seconds, len(v.bodies))
}

// readAttributes validates everything but the bodies of the request's messages, and sets r.attributes.
func (r *request) readAttributes(lists *frontend.FieldLists, bodies [][]byte) (refused *api.Error) {
	config := &r.c.server.config
	r.hasKeys = lists.HasKeys()
	r.attributes, refused = config.Backend.ReadAttributes(&config.Limits, lists, bodies)
	return refused
}

// copyAll replaces the parts with copies that do not point into the frame.
func copyAll(parts [][]byte) {
	buf := bytes.Join(parts, nil)
	for i, p := range parts {
		parts[i], buf = buf[:len(p):len(p)], buf[len(p):]
	}
}

// beginSend is like begin for a request with messages. It refuses the request if they find no memory.
func (c *conn) beginSend(r *request) bool {
	for _, attributes := range r.attributes {
		r.size += attributes.Len()
	}
	if !c.reserveCopies(r) {
		r.refusalDelay = frontend.ErrNoRequestMemory.RetryAfter
		r.respond(frontend.ErrNoRequestMemory)
		return false
	}
	if !c.begin(r) {
		r.reserved.Free()
		return false
	}
	return true
}

// mayKeepFrame reports whether the request's bodies may keep pointing into the frame. owned tells whether its memory may be kept at all.
// A frame that is mostly padding would hold memory that is not reserved.
func (c *conn) mayKeepFrame(r *request, owned bool) bool {
	return owned && len(c.envelope.frame) <= r.size+r.size/4+minPartialSize
}

// checkSend reads and checks the body.
func (c *conn) checkSend(r *request, v *sendView) (delay time.Duration, refused *api.Error) {
	if v.batch {
		refused = c.body(fieldBatchSend, "tcp_batch_send_msg", v)
	} else {
		refused = c.body(fieldSend, "tcp_send_msg", v)
	}
	if refused != nil {
		return 0, refused
	}
	refused = r.authorizeQueue(v.queue, v.hasQueue)
	if refused != nil {
		return 0, refused
	}
	r.size, refused = c.checkBodies(v.bodies, v.batch)
	if refused != nil {
		return 0, refused
	}
	delay, refused = frontend.ReadDelay(&c.server.config.Limits, int64(v.delay))
	switch {
	case refused != nil:
		return 0, refused
	case v.transaction != 0 && delay != 0:
		return 0, api.ErrNotAllowed // a prepared message becomes visible when it is committed
	case v.transaction != 0 && v.session.given:
		return 0, api.ErrNotAllowed // sessions have no prepared messages
	case v.session.given:
		return delay, v.session.check()
	}
	return delay, nil
}

// checkBodies checks the bodies of a send or publish request, and returns their total size. A request that is not a batch has at most
// one body.
func (c *conn) checkBodies(bodies [][]byte, batch bool) (size int, refused *api.Error) {
	maxEntries, refused := c.checkWidth(len(bodies))
	if refused != nil {
		return 0, refused
	}
	var err error
	switch limits := &c.server.config.Limits; {
	case batch:
		size, err = frontend.CheckBatch(limits, bodies, maxEntries)
	case len(bodies) == 0:
		err = api.ErrBodyEmpty
	default:
		size, err = len(bodies[0]), frontend.CheckBody(limits, bodies[0])
	}
	if err != nil {
		refused, _ = frontend.Refusal(frontend.SendMessage, err) // the protocol has only the published text of ErrMsgSize
		return 0, refused
	}
	return size, nil
}

// sent is the Backend's callback for a send. It responds with the message ids.
func (r *request) sent(reply *api.Reply, err error) {
	if !r.end() {
		return
	}
	defer r.answered()
	switch {
	case err != nil:
		r.refuse(err)
	case r.oneWay:
		r.respond(nil)
	default:
		if b := r.c.out.lock(); b != nil {
			b.ids(r.conclude(nil), reply.IDs, r.hasKeys, int(reply.Duplicates), reply.DuplicateIndexes())
		}
		r.c.unlockOutbox()
	}
}
