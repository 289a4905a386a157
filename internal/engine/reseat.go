package engine

import "github.com/opencmq/cmq/internal/core/broker"

// Reseat does what the broker's does, on a machine that nobody drives.
func (m *Machine) Reseat(want broker.Seat, members ...broker.Member) {
	m.b.Reseat(want, members, &m.out)
	for _, id := range m.out.Dropped {
		m.refs.Load().DropShard(uint64(id))
	}
}
