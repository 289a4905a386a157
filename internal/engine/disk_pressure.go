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

// diskRefuses reports whether the disks are too full for a call. A shard that a linked queue has left must still say
// what it has stored, or its sources and sessions could not continue on the set with room.
func (m *Machine) diskRefuses(call api.Call) bool {
	if transfer, ok := call.(*api.Transfer); ok && transfer.Query {
		return false
	}
	if send, ok := call.(*api.Send); ok && send.RepeatOnly { // its bodies enter the log
		return m.space >= set.SpaceHard
	}
	return m.diskTooFullFor(call.Kind())
}

func (m *Machine) refuseFull(c *Call) {
	m.stats.Full.Add(1)
	c.refuse(api.ErrDiskFull)
}
