package sim

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/pacing"
	"github.com/opencmq/cmq/internal/delivery/push/scheduler"
	"github.com/opencmq/cmq/internal/sim/check"
)

// endpoint simulates the receiver of a push subscription. For each message it accepts, rejects, hangs, or accepts and loses the
// answer. At times it keeps one of these behaviors for a while. It records every attempt in the history.
type endpoint struct {
	w        *world
	id       api.NodeID // its network address
	q        *queue
	rng      stream
	behavior endpointBehavior // how it answers at present; mixed chooses for each message
	dead     bool             // it rejects everything until the faults end
	blocks   stream           // decides which attempts the nodes' configuration prevents
	blocked  int              // the percentage of such attempts
}

// endpointBehavior is how an endpoint treats a message.
type endpointBehavior int

const (
	mixed       endpointBehavior = iota
	accepts                      // accepts the message and answers
	rejects                      // rejects the message and answers
	hangs                        // neither accepts the message nor answers
	losesAnswer                  // accepts the message, but the answer is lost
)

func newEndpoint(w *world, q *queue) *endpoint {
	e := &endpoint{w: w, id: 5000 + api.NodeID(q.id), q: q, rng: newStream(w.cfg.Seed, "endpoint "+q.name)}
	e.blocks = newStream(w.cfg.Seed, "blocked endpoint "+q.name)
	if e.blocks.chance(20) {
		e.blocked = 15
	}
	return e
}

// isBlocked chooses whether a node's configuration prevents the next attempt.
func (e *endpoint) isBlocked() bool { return e.w.phase == loading && e.blocks.chance(e.blocked) }

// begin starts the periodic changes of the endpoint's behavior.
func (e *endpoint) begin() {
	e.dead = e.rng.chance(35)
	e.change()
}

func (e *endpoint) change() {
	if e.w.phase > loading {
		return
	}
	e.behavior = pick(e.rng, []endpointBehavior{mixed, mixed, accepts, accepts, rejects, hangs, losesAnswer})
	e.w.after(e.rng.skewedLow(100*time.Millisecond, 4*time.Second), e.change)
}

// nextBehavior chooses how to treat the next message. After the faults the endpoint accepts all messages.
func (e *endpoint) nextBehavior() endpointBehavior {
	drawn := pick(e.rng, []endpointBehavior{accepts, accepts, accepts, rejects, rejects, hangs, losesAnswer})
	switch {
	case e.w.phase != loading:
		return accepts
	case e.dead:
		return rejects
	case e.behavior != mixed:
		return e.behavior
	}
	return drawn
}

// receive handles a push attempt. inc is the incarnation of the node that sent it.
func (e *endpoint) receive(t *pushAttempt, inc int) {
	w, m, how := e.w, t.Message, e.nextBehavior()
	op := w.history.Invoke(&check.Op{
		Client: int(e.id), Kind: check.Deliver, Queue: e.q.name, Call: w.now,
		IDs: []api.MsgID{m.ID}, Bodies: []string{string(m.Body)}, Handles: []api.Handle{m.Handle}, Attempt: m.DequeueCount,
	})
	var o scheduler.Outcome
	o.Accepted = how == accepts || how == losesAnswer
	o.Cause = pacing.Overloaded // an attempt without an answer has the cause Unavailable
	if e.dead {
		o.Cause = pacing.Unavailable
	}
	if how == rejects && e.rng.chance(20) {
		op.RetryAfter = e.rng.between(0, 2*time.Second).Truncate(time.Millisecond)
		o.After = toSchedulerTime(op.RetryAfter)
	}
	w.after(e.latency(), func() {
		outcome := check.Fail
		if o.Accepted {
			outcome = check.OK
		}
		op.Finish(w.now, outcome)
		w.trace.mix(10, uint64(w.now), uint64(m.ID), uint64(m.DequeueCount), uint64(how))
		w.trace.logf(w.now, "endpoint %s: message %d, try %d with handle %d: %s [%d, arrived at %.6f]", e.q.name, m.ID, m.DequeueCount, m.Handle, how, op.ID, op.Call.Seconds())
		if how == accepts || how == rejects {
			e.answer(t, inc, op, o)
		}
	})
}

// latency returns the endpoint's processing time. It is usually short, and sometimes longer than any timeout.
func (e *endpoint) latency() time.Duration {
	if e.w.phase == loading && e.rng.chance(5) {
		return e.rng.between(0, 4*time.Second)
	}
	return e.rng.skewedLow(0, 30*time.Millisecond)
}

func (e *endpoint) answer(t *pushAttempt, inc int, op *check.Op, o scheduler.Outcome) {
	n := t.c.node
	e.w.net.send(e.id, n.id, false, func() {
		if n.incarnation != inc {
			return
		}
		n.exec(func() {
			if !t.ended {
				op.AnswerReceived = e.w.now
			}
			t.end(o)
		})
	})
}

// String describes the behavior in the run's trace.
func (m endpointBehavior) String() string {
	return [...]string{"mixed", "taken", "refused", "no answer", "taken, and the answer is lost"}[m]
}
