package engine

import "github.com/opencmq/cmq/internal/api"

var errWaitingDeadLetters = api.ErrUnsupported("a purge would delete dead letters that wait for earlier messages " +
	"of their groups; delete those earlier messages first, or finish the upgrade: cmq cluster version --finalize")

// clearCall returns the command to log for a purge, or a refusal.
func (m *Machine) clearCall(id api.ShardID) (api.Call, *api.Error) {
	keeps := m.sharedLevel() >= api.FeatureKeptDeadLetters
	if !keeps && m.b.WaitingDead(id) > 0 {
		return nil, errWaitingDeadLetters
	}
	return &api.Clear{KeepLeaving: keeps}, nil
}

// warnOfDeferredPurge tells the operator if new attributes have a purge that release 0.5.0 has reported as done.
func (m *Machine) warnOfDeferredPurge(id api.ShardID, call *api.SetShard) {
	if a, _, ok := m.b.Attributes(id); ok && call.Attributes.PurgedBefore > a.PurgedBefore {
		m.cfg.Logger.Warn("a purge that release 0.5.0 deferred is dropped, because it could delete later messages; "+
			"purge the queue again if necessary", "set", m.cfg.Set, "queue", m.cfg.queueName(id.Queue()))
	}
}
