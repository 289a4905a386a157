package membership

import (
	"context"
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cluster/bootstrap"
)

// CheckFloor returns an error if this member's data is below api.FloorLevel, and another member still runs an older
// program. Call it before the replicas are opened, and before the node listens: the older program can then start again.
//
// A node that does not answer counts as stopped. If it runs after all, the transport refuses it, or package upgrade stops
// this node.
func (m *Member) CheckFloor(ctx context.Context) error {
	self, sites := m.bootstrapInfo(), m.cfg.Meta.Table().Sites()
	otherSiteBelow := sites.Linked() && sites.PeerLevel < api.FloorLevel
	if self.ActiveLevel >= api.FloorLevel && !otherSiteBelow {
		return nil
	}
	answers, _ := m.askNodes(ctx, m.cfg.Network.KnownNodes(), nil)
	members := slices.DeleteFunc(answers, func(n bootstrap.Node) bool { return n.Cluster != self.Cluster })
	older := bootstrap.OlderNodes(members)
	var why string
	switch {
	case len(older) == 0:
		return nil
	case !bootstrap.HasFloor(append(members, self)):
		why = bootstrap.BelowFloor(older[0].ID, older[0].Version)
	case otherSiteBelow:
		why = bootstrap.OtherSiteBelowFloor(sites.Other.Name, older[0].ID, older[0].Version)
	default:
		return nil
	}
	return fmt.Errorf("%s; nothing was changed", why)
}
