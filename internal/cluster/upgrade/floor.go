package upgrade

import (
	"context"
	"errors"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/bootstrap"
	"github.com/opencmq/cmq/internal/core/meta"
)

// This file stops a node that has passed membership.Member.CheckFloor only because the older nodes did not answer then.

func belowFloor(table *meta.Table) bool {
	return table.Version() > 0 && table.SharedLevel() < api.FloorLevel
}

// MayRaiseToFloor implements controller.MachineConfig.MayRaiseToFloor. If the answer is no, it stops the node. The table
// must be current, and below the floor.
func (m *Manager) MayRaiseToFloor(table *meta.Table) bool {
	for _, o := range table.Nodes() {
		peer := m.cfg.Network.NodeLevel(o.ID)
		if !peer.Reachable || !bootstrap.IsOlderProgram(peer.Level) {
			continue
		}
		why := bootstrap.BelowFloor(o.ID, peer.Version)
		if table.Level() >= api.FloorLevel {
			why = bootstrap.OtherSiteBelowFloor(table.Sites().Other.Name, o.ID, peer.Version)
		}
		m.cfg.Fail(errors.New(why))
		return false
	}
	return true
}

// stopIfKeptBelowFloor stops the node if set 0 has a leader that does not raise it. This node's own table proves nothing,
// because it may come from the disk, or from the beginning of the log.
func (m *Manager) stopIfKeptBelowFloor(ctx context.Context) {
	ctx, cancel := clock.WithTimeout(ctx, m.cfg.Clock, setCallTimeout)
	defer cancel()
	err := m.cfg.Meta.Sync(ctx)
	if table := m.cfg.Meta.Table(); err == nil && belowFloor(table) {
		m.MayRaiseToFloor(table)
	}
}
