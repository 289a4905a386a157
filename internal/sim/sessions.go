package sim

import (
	"errors"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/sim/check"
)

// A producer with a session retries a send until it knows the outcome. Occasionally it also repeats a send that was answered long
// ago.

// session is an actor's producer session.
type session struct {
	id     uint64
	epoch  uint64
	number uint64 // of the newest request

	fenced      uint64 // the producer has abandoned all epochs up to this one
	openUnknown bool   // an attempt to open the session has an unknown outcome, so any epoch may still be fenced
}

// openSession opens a new epoch of the actor's session, and retries until that succeeds.
func (a *actor) openSession() {
	if a.session == nil {
		a.session = &session{id: 1 + uint64(a.number)}
	}
	a.session.fenced = a.session.epoch
	a.ask(&api.OpenSession{ID: a.session.id}, time.Second, func(ans answer) {
		if ans.outcome != check.OK {
			a.session.openUnknown = a.session.openUnknown || ans.outcome == check.Info
			a.afterThinkTime(a.openSession)
			return
		}
		if ans.reply.SessionEpoch == a.session.epoch || ans.reply.SessionEpoch < a.session.epoch &&
			!a.w.pair.excusedByFailover(a.q, "a producer session") {
			a.w.violation("session", "%s: session %d got epoch %d after epoch %d", a.q.name, a.session.id, ans.reply.SessionEpoch, a.session.epoch)
		}
		a.session.epoch, a.session.number = ans.reply.SessionEpoch, 0
		a.afterThinkTime(a.sendInSession)
	})
}

// sendInSession is the loop of a producer with a session.
func (a *actor) sendInSession() {
	a.session.number++
	op := &check.Op{Kind: check.Send, Session: true}
	send := &api.Send{Session: api.Session{
		ID: a.session.id, Epoch: a.session.epoch, Number: a.session.number,
	}}
	if a.rng.chance(30) { // this producer has only one request in flight
		send.Session.Acked = a.session.number
	}
	for range 1 + a.rng.IntN(4) {
		b := a.body()
		op.Bodies, send.Bodies = append(op.Bodies, b), append(send.Bodies, []byte(b))
	}
	send.Attributes = a.makeHeaders(send.Bodies)
	a.addSendKeys(send, op)
	a.attemptSend(op, send, func(again, lost bool) {
		switch {
		case lost, !again && a.w.knobs.relocates && a.rng.chance(3):
			a.afterThinkTime(a.openSession)
		case again:
			a.repeat(op, send)
		default:
			if op.Outcome == check.OK && a.rng.chance(20) { // a duplicate that was delayed for a long time
				a.w.after(a.rng.skewedLow(0, 2*time.Second), func() { a.resend(op, send, func(bool, bool) {}) })
			}
			a.afterThinkTime(a.sendInSession)
		}
	})
}

// repeat resends the request until its outcome is known.
func (a *actor) repeat(op *check.Op, send *api.Send) {
	a.afterThinkTime(func() {
		a.resend(op, send, func(again, lost bool) {
			switch {
			case lost:
				a.openSession()
			case again:
				a.repeat(op, send)
			default:
				a.afterThinkTime(a.sendInSession)
			}
		})
	})
}

func (a *actor) resend(op *check.Op, send *api.Send, then func(again, lost bool)) {
	if a.w.phase != loading {
		return
	}
	a.w.stats.hit("sends repeated")
	a.attemptSend(&check.Op{Kind: check.Resend, Bodies: op.Bodies, Session: true}, send, then)
}

// attemptSend makes one attempt to send. It calls then with again set if the outcome is unknown, and with lost set if the session
// can no longer tell the outcome.
func (a *actor) attemptSend(op *check.Op, send *api.Send, then func(again, lost bool)) {
	a.invoke(op)
	a.ask(send, time.Second, func(ans answer) {
		lost := false
		switch {
		case ans.outcome == check.OK:
			op.IDs = ans.reply.IDs
		case ans.reply != nil && ans.reply.Err != nil:
			lost = errors.Is(ans.reply.Err, api.ErrSession) || errors.Is(ans.reply.Err, api.ErrRequestOld)
		}
		if s := a.session; lost && errors.Is(ans.reply.Err, api.ErrSession) && send.Session.Epoch > s.fenced &&
			!a.w.exempt(s.openUnknown, "a lost producer session was opened with an unknown outcome") &&
			!a.w.pair.excusedByFailover(a.q, "a producer session") {
			a.w.violation("session", "%s: session %d is not known any more in epoch %d", a.q.name, s.id, send.Session.Epoch)
		}
		if lost {
			ans.outcome = check.Info
		}
		a.finish(op, ans)
		then(ans.outcome == check.Info, lost)
	})
}
