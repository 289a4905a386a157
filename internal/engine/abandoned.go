package engine

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
)

// A call that its caller has given up must not enter the log after the calls that the caller makes next. A caller on this node
// cancels the call. A caller on another node may be unable to do that, and waits until the call has expired. See
// internal/route/DESIGN.md.

// givenUp reports whether the caller no longer waits for the result.
func (c *Call) givenUp() bool { return c.cancelled || (c.settled != nil && c.settled.Load()) }

// expiredOnArrival reports whether a call has reached the leader too late. A call that leaves the throttle has passed this check
// already, and has kept its place among the sends.
func (m *Machine) expiredOnArrival(c *Call) bool {
	return c != m.throttle.admitting && c.req.Expired(m.cfg.Instant)
}

// dropIfAbandoned ends a call that is about to enter the log if its caller may have given it up, and reports whether it did.
//
// Two kinds of calls do not expire once they have arrived. A poll is meant to wait, and its messages are released if nobody takes
// them. A call that stores messages is never overtaken by another such call for its shard or by a Clear, and a busy leader would
// only get it again. Behind a narrow link, the leader refuses it as busy instead.
func (m *Machine) dropIfAbandoned(c *Call, s *shard) bool {
	if c.req.Call.Kind().Waits() {
		return false
	}
	switch {
	case c.givenUp() && c.req.CanExpire():
		s.sends -= int64(c.expected)
		c.finish(nil, context.Canceled)
	case m.commits.overdue(c, m.now) && !m.queue.regular.addsLittle(c):
		s.sends -= int64(c.expected)
		m.refuseForBacklog(c)
	case len(api.BodiesIn(c.req.Call)) == 0 && c.req.Expired(m.cfg.Instant):
		c.finish(nil, api.ErrExpired)
	default:
		return false
	}
	m.dropUnusedView(s)
	return true
}

// dropUnusedView drops a view that has neither a shard nor waiting calls. Nothing else would drop a topic's view.
func (m *Machine) dropUnusedView(s *shard) {
	if !m.b.Has(s.id) && s.waitState == nil && s.sends == 0 && s.reserved == 0 {
		delete(m.views.byID, s.id)
	}
}
