package engine

import "github.com/opencmq/cmq/internal/api"

// warnOfDeferredPurge tells the operator if new attributes have a purge that release 0.5.0 has reported as done.
func (m *Machine) warnOfDeferredPurge(id api.ShardID, call *api.SetShard) {
	if a, _, ok := m.b.Attributes(id); ok && call.Attributes.PurgedBefore > a.PurgedBefore {
		m.cfg.Logger.Warn("a purge that release 0.5.0 deferred is dropped, because it could delete later messages; "+
			"purge the queue again if necessary", "set", m.cfg.Set, "queue", m.cfg.queueName(id.Queue()))
	}
}
