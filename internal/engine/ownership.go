package engine

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
)

// SetOwnership overwrites a unit's ownership record in the broker, and drops the references of the shards that this removes. It is
// for offline tools: no Raft driver may be using the machine.
func (m *Machine) SetOwnership(want broker.Ownership, members ...broker.Member) {
	m.b.ForceOwnership(want, members, &m.out)
	for _, id := range m.out.Dropped {
		m.refs.Load().DropShard(uint64(id))
	}
}

// SkipNumbers implements set.Recoverable.
func (m *Machine) SkipNumbers(gap api.NumberGap) { m.b.SkipNumbers(gap) }

// usedTransfers returns api.OpenShard.SkipTransfers for a shard that the leader opens.
//
// A recovery without current metadata cannot create the shards that the set has opened in its lost history. So once the
// log has skipped indexes, a new shard derives its first number from the index.
func (m *Machine) usedTransfers(call *api.OpenShard) uint64 {
	if call.Attributes.Site.Home == 0 && m.b.Index() >= m.cfg.IndexOffset+api.IndexIncrement {
		return m.b.Index() * api.CountersPerEntry
	}
	if call.Subscriber == nil {
		return 0
	}
	topic, _ := m.b.Mirror(call.Subscriber.Topic)
	return topic.Position.Messages
}
