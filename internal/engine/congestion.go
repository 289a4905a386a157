package engine

import (
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/flow"
	"github.com/opencmq/cmq/internal/engine/backlog"
)

const (
	// If the limit on the size of entries grows by limitJump times, the smaller entries did not fill the link.
	limitJump = 4
	// Once queued sends have waited maxWaitForSends milliseconds, a receive takes only the stored messages, and does not
	// wait for those sends to fill its batch.
	maxWaitForSends = 500
	// unmeasuredLimit is the limit on the size of entries while the speed of the links is unknown.
	unmeasuredLimit = 64 << 10
	// smallCallBytes is the size up to which a call adds little to the backlog.
	smallCallBytes = 4 << 10
)

var errBacklog = fmt.Errorf("%w: %w", api.ErrBusy, flow.ErrBacklog)

func (p *proposal) bytes() (sum int) {
	for _, c := range p.calls {
		sum += c.size
	}
	return sum
}

// commitMeter measures a leader's capacity. Only consecutive full entries show it. The rate of other entries is the rate
// that clients have offered, however long a slow disk or a busy processor delays them.
type commitMeter struct {
	backlog.Meter
	entryLimit int // of the latest entry; package set lowers it behind a narrow link
}

func (cm *commitMeter) setEntryLimit(limit int, now int64) {
	if limit >= limitJump*cm.entryLimit {
		cm.Reset(now)
	}
	cm.entryLimit = limit
}

func (cm *commitMeter) committed(p *proposal, now int64) {
	if !p.full || cm.entryLimit >= limitJump*p.limit {
		cm.Reset(now)
		return
	}
	cm.Done(now, p.queuedAt, p.bytes())
}

// overdue reports whether a client's messages have waited too long for a narrow link. That happens to a burst that was
// accepted before the capacity was known.
func (cm *commitMeter) overdue(c *Call, now int64) bool {
	switch c.req.Call.(type) {
	case *api.Send, *api.Publish, *api.Prepare:
		return now-c.queued > maxQueuedFor && cm.entryLimit < fifoCost && cm.Congested(now, c.queued)
	}
	return false
}

// narrowLimit returns the limit on the size of the next entry if a full link is its cause, and otherwise 0.
func (m *Machine) narrowLimit() int {
	if m.cfg.EntryLimit == nil {
		return 0
	}
	limit := m.cfg.EntryLimit(m.queue.bytes())
	if limit < unmeasuredLimit || (limit < fifoCost && m.commits.Congested(m.now, m.now)) {
		return limit
	}
	return 0
}

// refuseForBacklog ends a call that the leader cannot commit in time.
func (m *Machine) refuseForBacklog(c *Call) {
	m.batchLimits.noteRefusal(c, m.commits.entryLimit, m.now)
	m.stats.Busy.Add(1)
	if m.cfg.OnBacklogRefusal != nil {
		m.cfg.OnBacklogRefusal()
	}
	c.finish(nil, errBacklog)
}

// congestedFor reports whether a call with bodies would wait longer than maxQueuedFor, at the rate at which entries are
// being committed. Earlier refusals do not lower that limit: a steady load between two limits would be refused for ever.
// It admits a call of a shard that has little queued, and a small call if the backlog consists of large ones.
func (m *Machine) congestedFor(c *Call) bool {
	bytes := m.queue.bytes()
	if len(m.pending) == 0 || bytes <= m.commits.entryLimit || len(api.BodiesIn(c.req.Call)) == 0 {
		return false
	}
	oldest := m.pending[0].queuedAt
	// Half of the limit may always wait for the next entry, so that the link to the followers does not run idle.
	if !m.commits.Exceeds(m.now, oldest, bytes, maxQueuedFor/2) {
		return false
	}
	for i := range m.pending {
		bytes += m.pending[i].bytes()
	}
	l := &m.queue.regular
	switch {
	case !m.commits.Exceeds(m.now, oldest, bytes, maxQueuedFor):
		return false
	case l.addsLittle(c):
		return false
	case l.isShared():
		return !l.wouldOvertake(c)
	}
	return c.size > smallCallBytes || slices.ContainsFunc(l.calls, func(o *Call) bool { return flowOf(o) == flowOf(c) })
}

// addsLittle reports whether a call is small, and has under a quarter of the average size of the waiting calls.
func (l *callList) addsLittle(c *Call) bool {
	return c.size <= smallCallBytes && 4*c.size*len(l.calls) < l.bytes
}

// earliestQueued returns when the oldest of the calls was queued, or now if there is none.
func earliestQueued(calls []*Call, now int64) int64 {
	for _, c := range calls {
		now = min(now, c.queued)
	}
	return now
}
