package upgrade

import (
	"context"
	"errors"
	"fmt"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/bootstrap"
	"github.com/opencmq/cmq/internal/core/meta"
)

// This file stops a node beside an older program, if the linked site is below the floor, or if the older nodes did not
// answer membership.Member.CheckFloor.

func belowFloor(table *meta.Table) bool {
	return table.Version() > 0 && table.SharedLevel() < api.FloorLevel
}

// MayRaiseToFloor implements controller.MachineConfig.MayRaiseToFloor. If the answer is no, it stops the node. The
// table must be current, and below the floor.
func (m *Manager) MayRaiseToFloor(table *meta.Table) bool {
	for _, o := range table.Nodes() {
		peer := m.cfg.Network.NodeLevel(o.ID)
		if !peer.Reachable || !bootstrap.IsOlderProgram(peer.Level) {
			continue
		}
		why := bootstrap.BelowFloor(o.ID, peer.Version)
		if table.Level() >= api.FloorLevel {
			why = fmt.Sprintf("this release needs feature level %d at both sites, but site %s has not reported that level, and "+
				"node %d of this site still runs cmq %s. Check the link with cmq site status, and unlink a site that will "+
				"not return. At each site below that level, %s",
				api.FloorLevel, table.Sites().Other.Name, o.ID, peer.Version, api.AdviceBelowFloor)
		}
		m.cfg.Fail(errors.New(why))
		return false
	}
	return true
}

// stopIfKeptBelowFloor stops the node if set 0 has a leader that does not raise it. This node's own table proves
// nothing, because it may come from the disk, or from the beginning of the log.
func (m *Manager) stopIfKeptBelowFloor(ctx context.Context) {
	isBelow := func() bool {
		ctx, cancel := clock.WithTimeout(ctx, m.cfg.Clock, setCallTimeout)
		defer cancel()
		return m.cfg.Meta.Sync(ctx) == nil && belowFloor(m.cfg.Meta.Table())
	}
	if !isBelow() {
		return
	}
	if m.cfg.Meta.Table().Level() >= api.FloorLevel { // the other site may have just been finalized
		clock.Wait(ctx, m.cfg.Clock, api.SiteInfoInterval, nil)
	}
	if isBelow() {
		m.MayRaiseToFloor(m.cfg.Meta.Table())
	}
}
