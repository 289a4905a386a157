package engine

import (
	"math"

	"github.com/opencmq/cmq/internal/api"
)

const (
	// throttleBurst is how many milliseconds of unused rate may accumulate, so that a leader that wakes late loses no throughput.
	throttleBurst = 100
	// throttleWait is the longest time, in milliseconds, that a request may have to wait. A request that would wait longer is
	// refused as busy.
	throttleWait = 1000

	// While the new references take twice the memory at which a snapshot is due, the set stores at most slowedRate messages a second.
	// That happens when sends to a million groups arrive faster than a large merge of the index ends.
	slowedRate = 10_000
)

// throttle limits a leader to Config.MaxRate, and at times to slowedRate. Requests with messages wait here in order, before any work
// is done for them. A Clear waits behind them, so that it also removes the messages of a sender that has stopped waiting, but is
// never refused. All other requests bypass the throttle.
type throttle struct {
	*replicaState
	alarms *alarms
	submit func(now int64, c *Call, req api.Request, done resultHandler) // continues with a call that has waited

	nextAt    float64 // cluster time from which the next request may pass
	waiting   []*Call
	messages  int   // total in waiting
	admitting *Call // the call that admitWaiting is submitting, which must not be throttled again
}

// takes reports whether the throttle has taken the call, either to delay it or to refuse it.
func (t *throttle) takes(c *Call) bool {
	switch n := len(api.BodiesIn(c.req.Call)); {
	case n == 0 && (len(t.waiting) == 0 || c.req.Call.Kind() != api.KindClear):
		return false
	case c == t.admitting || len(t.waiting) == 0 && t.rate() == 0:
		return false
	case len(t.waiting) == 0 && t.nextAt <= float64(t.now):
		t.charge(n)
		return false
	case n > 0 && t.nextAt+t.timeFor(t.messages) > float64(t.now+throttleWait):
		t.stats.Busy.Add(1)
		c.finish(nil, api.ErrBusy)
	default:
		t.messages, c.arrival = t.messages+n, 0
		t.waiting = append(t.waiting, c)
		if len(t.waiting) == 1 {
			t.awaitTurn()
		}
	}
	return true
}

// rate returns the limit in messages per second, or 0 if there is none.
func (t *throttle) rate() float64 {
	rate := float64(t.cfg.MaxRate)
	if (rate == 0 || rate > slowedRate) && refsOverflow(t.refs.Load()) {
		return slowedRate
	}
	return rate
}

// timeFor returns how many milliseconds the given number of messages takes at the current rate.
func (t *throttle) timeFor(messages int) float64 {
	rate := t.rate()
	if rate == 0 {
		return 0
	}
	return 1000 * float64(messages) / rate
}

func (t *throttle) charge(messages int) {
	t.nextAt = max(t.nextAt, float64(t.now-throttleBurst)) + t.timeFor(messages)
}

func (t *throttle) awaitTurn() { t.alarms.set(int64(math.Ceil(t.nextAt)), t.admitWaiting) }

// admitWaiting submits the waiting calls that the rate now allows.
func (t *throttle) admitWaiting(now int64) {
	for len(t.waiting) > 0 && t.nextAt <= float64(now) {
		c := t.waiting[0]
		n := len(api.BodiesIn(c.req.Call))
		t.waiting[0] = nil
		t.waiting, t.messages, t.admitting = t.waiting[1:], t.messages-n, c
		t.charge(n)
		t.submit(now, c, c.req, c.done)
	}
	t.admitting = nil
	if len(t.waiting) > 0 {
		t.awaitTurn()
	}
}

// clear resets the throttle and returns the calls that were waiting.
func (t *throttle) clear() []*Call {
	waiting := t.waiting
	t.nextAt, t.waiting, t.messages, t.admitting = 0, nil, 0, nil
	return waiting
}
