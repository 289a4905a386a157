package engine

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
)

// completeSetShard answers a change of a shard's attributes. If stored messages are past the new retention, rewind window or time to
// live, the reply waits until the new watermarks are in the log too. No later request then sees these messages in their old state,
// except in the lanes beyond scanLimit, for which a round begins at once.
func (m *Machine) completeSetShard(c *Call, r *broker.Result) {
	done := &Result{Reply: api.Reply{Err: r.Err}}
	s := m.views.byID[c.req.Shard]
	if s == nil || !m.leading || r.Err != nil {
		c.finish(done, nil)
		return
	}
	m.expiry.restartRound(s)
	expire, next, complete := m.expiry.computeMarks(s) // the earlier watermarks were computed from the old attributes
	if len(expire.Watermarks) == 0 && complete {
		s.marksAt = next
		c.finish(done, nil)
		return
	}
	// A status request logs the watermarks. If it fails, the attributes are still changed, and the next leader logs the watermarks.
	s.marksAt = m.now
	req := api.Request{Shard: s.id, Call: &api.Status{}}
	m.enqueue(newCall(req, resultHandlerFunc(func(*Result, error) { c.finish(done, nil) })))
}
