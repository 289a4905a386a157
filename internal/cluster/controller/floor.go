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
		m.cfg.Logger.Info("raising the cluster to the lowest feature level of this release",
			"from_level", m.state.Level(), "to_level", api.FloorLevel)
		m.propose(&meta.RaiseLevel{Level: api.FloorLevel})
		return
	}
	// Record the other site as being at the floor: the link is refused until that is true. Release 0.9.0 has no such
	// check. After a rollback it would trust this record, and send the other site data that it cannot read. So raise
	// this site to the newest level, which prevents that rollback.
	//
	// RaiseLevel comes first, because it notes from the real PeerLevel whether FIFO queues have long sequence numbers.
	m.cfg.Logger.Warn("finalizing the upgrade, because the linked site has not reported the lowest feature level "+
		"of this release",
		"from_level", m.state.Level(), "to_level", api.NewestLevel, "other_site_level", sites.PeerLevel)
	sites.PeerLevel = api.FloorLevel
	m.propose(&meta.RaiseLevel{Level: api.NewestLevel})
	m.propose(&meta.PutSites{Sites: sites})
}
