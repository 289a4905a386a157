package engine

import (
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/flow"
)

const (
	// maxCommitBacklog is how many milliseconds of work a congested leader accepts, including its proposed entries. Half
	// of that may always wait for the next entry, so that the link to the followers does not run idle.
	maxCommitBacklog = 2000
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

// congestedFor reports whether a call with bodies would wait too long at the rate at which entries are being committed.
// The backlog of one shard does not close the queue for shards that ask for little.
func (m *Machine) congestedFor(c *Call) bool {
	if len(m.pending) == 0 {
		return false
	}
	oldest, bytes := m.pending[0].queuedAt, m.queue.bytes()
	if !m.commits.Exceeds(m.now, oldest, bytes, maxCommitBacklog/2) || len(api.BodiesIn(c.req.Call)) == 0 {
		return false
	}
	for i := range m.pending {
		bytes += m.pending[i].bytes()
	}
	if !m.commits.Exceeds(m.now, oldest, bytes, maxCommitBacklog) {
		return false
	}
	l := &m.queue.regular
	if l.isShared() {
		return !l.wouldOvertake(c)
	}
	return c.size > smallCallBytes || slices.ContainsFunc(l.calls, func(o *Call) bool { return flowOf(o) == flowOf(c) })
}

// earliestQueued returns when the oldest of the calls was queued, or now if there is none.
func earliestQueued(calls []*Call, now int64) int64 {
	for _, c := range calls {
		now = min(now, c.queued)
	}
	return now
}
