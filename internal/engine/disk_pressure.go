package engine

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/set"
)

// SetSpace implements set.Machine.
func (m *Machine) SetSpace(level set.Space) {
	if level == m.space {
		return
	}
	m.cfg.Logger.Warn("the replica set's free disk space has crossed a threshold; the fields sends and receives say whether the set now accepts those requests", "set", m.cfg.Set, "sends", level < set.SpaceSoft, "receives", level < set.SpaceHard)
	m.space = level
	for _, id := range sortedShards(m.views.byID) {
		if !m.b.Serves(id) { // at most a watch waits there, for the shard to arrive
			continue
		}
		s := m.views.byID[id]
		m.maybeRemoveFailed(s)
		if !m.diskTooFullFor(api.KindReceive) {
			m.polls.wake(s)
			m.queries.schedule(s)
			continue
		}
		for s.parkedCount() > 0 {
			m.refuseFull(s.waitState.unpark())
		}
	}
}

func (m *Machine) refuseFull(c *Call) {
	m.stats.Full.Add(1)
	c.refuse(api.ErrDiskFull)
}
