package sim

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/sim/check"
)

// Some producers and publishers use a timed session as soon as the level allows it. Their clocks run so fast that
// shards forget sessions during a run.

// sessionClockRate makes a second of a run a minute for the sessions.
const sessionClockRate = 60

// timedSession is the state of an actor's timed session.
type timedSession struct{ number uint64 }

// usesTimedSession reports whether the actor's next request belongs to a timed session.
func (a *actor) usesTimedSession() bool {
	return (uint64(a.number)+a.w.cfg.Seed)%3 != 0 && a.w.sharedLevel() >= api.FeatureTimedSessions
}

// nextTimedRequest numbers a request. Every tenth begins a new session, as a short job does.
func (a *actor) nextTimedRequest() api.Session {
	a.timed.number++
	n := a.timed.number
	at := 1 + uint64(a.w.now.Milliseconds())*sessionClockRate
	return api.Session{ID: uint64(a.number)<<32 | n/10 + 1, Number: n, Acked: n, Time: at}
}

// askInSession is ask for a call with a timed session. It repeats the call until its outcome is known, and sometimes
// once more. The history has all attempts as one operation, so the checker finds any message that is stored twice.
func (a *actor) askInSession(call api.Call, done func(answer)) {
	forks, uncertain := a.countForks(), false
	var attempt func()
	attempt = func() {
		a.ask(call, time.Second, func(ans answer) {
			uncertain = uncertain || ans.outcome == check.Info
			refused := ans.reply != nil && ans.reply.Err != nil
			switch {
			case ans.outcome == check.OK:
				a.checkLateRepeat(call, ans.reply.IDs)
				done(ans)
			case !uncertain:
				done(ans)
			case refused || a.w.phase != loading || a.countForks() != forks:
				done(answer{outcome: check.Info})
			default:
				a.w.stats.hit("requests repeated in a timed session")
				a.afterThinkTime(attempt)
			}
		})
	}
	attempt()
}

// checkLateRepeat sometimes delivers another copy of an acknowledged request, as a node does that was frozen.
func (a *actor) checkLateRepeat(call api.Call, ids []api.MsgID) {
	if !a.rng.chance(20) || a.w.pair != nil { // after a forced failover, the copy would be a new message
		return
	}
	a.w.after(a.rng.skewedLow(0, 2*time.Second), func() {
		if a.w.phase != loading {
			return
		}
		a.ask(call, time.Second, func(ans answer) {
			if ans.outcome == check.OK && !slices.Equal(ans.reply.IDs, ids) {
				a.w.violation("session", "%s: a repeat got the ids %v after %v", a.q.name, ans.reply.IDs, ids)
			}
		})
	})
}

// countForks counts the forced failovers of the actor's queue or topic.
func (a *actor) countForks() int {
	if a.w.pair == nil {
		return 0
	}
	return len(a.w.pair.unitOf(a.q.shard).forks)
}

// sendInTimedSession is the loop of a producer with a timed session.
func (a *actor) sendInTimedSession() {
	op := &check.Op{Kind: check.Send, Session: true}
	send := &api.Send{Session: a.nextTimedRequest()}
	for range 1 + a.rng.IntN(4) {
		b := a.body()
		op.Bodies = append(op.Bodies, b)
		send.Bodies = append(send.Bodies, []byte(b))
	}
	send.Attributes = a.makeHeaders(send.Bodies)
	a.addSendKeys(send, op)
	a.invoke(op)
	a.askInSession(send, func(ans answer) {
		if ans.outcome == check.OK {
			op.IDs = ans.reply.IDs
			a.w.stats.hit("sends in a timed session")
		}
		a.finish(op, ans)
		a.afterThinkTime(a.sendInTimedSession)
	})
}
