package controller

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// belowFloor reports whether the metadata, or the level that it shares with the other site, is below api.FloorLevel.
func (m *Machine) belowFloor() bool {
	return m.state.Bootstrapped() && m.state.SharedLevel() < api.FloorLevel
}

// maybeRaiseToFloor makes the raise of old metadata the first commands of this leader. All earlier entries have been
// applied, so the site record cannot change before them.
func (m *Machine) maybeRaiseToFloor() {
	if !m.belowFloor() {
		return
	}
	if m.cfg.MayRaiseToFloor != nil && !m.cfg.MayRaiseToFloor(m.state.Table()) {
		return
	}
	sites := *m.state.Table().Sites()
	if !sites.Linked() || sites.PeerLevel >= api.FloorLevel {
		m.propose(&meta.RaiseLevel{Level: api.FloorLevel})
		return
	}
	// The other site is refused until it has the floor, so it may be assumed to have it. The release of the floor would
	// not refuse it, and would send it data that it cannot read. The newest level keeps that release from returning.
	//
	// RaiseLevel comes first, because it notes from the real PeerLevel whether FIFO queues have long sequence numbers.
	sites.PeerLevel = api.FloorLevel
	m.propose(&meta.RaiseLevel{Level: api.NewestLevel})
	m.propose(&meta.PutSites{Sites: sites})
}
