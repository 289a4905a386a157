package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cluster/bootstrap"
	"github.com/opencmq/cmq/internal/raft/transport"
	"github.com/opencmq/cmq/internal/raft/transport/peerauth"
)

// CheckFloor returns an error if this member's data is below api.FloorLevel, and another member still runs an older
// program. Call it before the replicas are opened, and before the node listens: the older program can then start again.
//
// A node that does not answer counts as stopped. If it runs after all, the transport refuses it, or package upgrade
// stops this node. That package also judges the level of a linked site, of which this node's files may have outdated
// news.
func (m *Member) CheckFloor(ctx context.Context) error {
	self := m.bootstrapInfo()
	if self.ActiveLevel >= api.FloorLevel {
		return nil
	}
	answers, refusals := m.askNodes(ctx, m.cfg.Network.KnownNodes(), nil)
	members := slices.DeleteFunc(answers, func(n bootstrap.Node) bool { return n.Cluster != self.Cluster })
	older := bootstrap.OlderNodes(members)
	switch {
	case bootstrap.HasFloor(members):
		return nil
	case len(older) > 0:
		return fmt.Errorf("%s; nothing was changed", bootstrap.BelowFloor(older[0].ID, older[0].Version))
	}
	if i := slices.IndexFunc(refusals, hasOtherCredentials); i >= 0 {
		return cannotAsk(refusals[i].Error())
	}
	return nil
}

// hasOtherCredentials reports whether a program has answered, but could not be authenticated. A connection that is only
// closed or times out proves nothing: that may be a proxy in front of a stopped node, or a node that is starting too.
func hasOtherCredentials(err error) bool {
	silent := errors.Is(err, peerauth.ErrSilent) || errors.Is(err, peerauth.ErrInterrupted)
	return errors.As(err, new(*transport.AuthError)) && !silent
}

func cannotAsk(why string) error {
	return fmt.Errorf("the data is below feature level %d, and this node cannot ask the others whether they "+
		"still run an older release: %s. Give it the secret or certificate that the others have; nothing was changed",
		api.FloorLevel, why)
}
