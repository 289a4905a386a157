package node

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cluster/drift"
	"github.com/opencmq/cmq/internal/cluster/hosting"
	"github.com/opencmq/cmq/internal/site"
	"github.com/opencmq/cmq/internal/site/lease"
	"github.com/opencmq/cmq/internal/site/link"
	"github.com/opencmq/cmq/internal/site/local"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// newSiteService builds the service for two sites. Package site describes when the node calls it. It is built before most
// other components, so the function literals read their fields of Node only when they are called.
func (n *Node) newSiteService() *site.Service {
	return site.New(site.Config{
		Node: local.Node{
			ID: n.opt.ID, Site: n.opt.Site, FirstBlock: n.opt.FirstBlock, SiteName: n.opt.SiteName,
			Clock: n.clock, Started: n.started, Log: n.log, Ctx: n.ctx, Go: n.wg.Go,
			LinkAddr: linkAddr(&n.opt.Link, func() *datadir.IdentityStore { return n.identity }, n.log),
		},
		Sets: local.Sets{
			Leader: n.sets.Leader,
			FirstIndex: func() uint64 {
				return n.opt.FirstBlock.Start() + n.identity.Load().IndexOffset + hosting.BootIndex
			},
			Replicas: func(yield func(local.Replica) bool) {
				for _, h := range n.sets.All() {
					if h.Service != nil && !yield(local.Replica{Set: h.ID, Host: h.Host, Machine: h.Service.Machine}) {
						return
					}
				}
			},
		},
		Secrets: local.Secrets{
			Encrypt: func(secret string, owner []string) string { return n.vault.MaybeEncrypt(secret, owner) },
			Decrypt: func(stored string, owner []string) (string, error) { return n.vault.Decrypt(stored, owner) },
		},
		Cache:              n.metadataCache,
		ClusterID:          func() uint64 { return uint64(n.identity.Load().ID) },
		HasMetadataReplica: n.sets.HasLiveMetadataReplica,
		CollectSettings:    func(ctx context.Context) drift.Site { return n.settings.Collect(ctx) },
		Link: link.Config{
			Listener: n.opt.Link.Listener, Dial: n.dialOtherSite, Rate: n.opt.Link.Rate, Clock: n.clock, Logger: n.log,
			Healthy: func() bool { return !n.contact.RejectsClients() }, Intercept: n.opt.TestServer.InterceptLink,
		},
		Lease: lease.Config{
			Duration: n.opt.LeaseTerm, Clock: n.opt.LeaseClock,
			DiskFull: func() bool { return !n.disk.HasRoom() },
			CallNode: func(to api.NodeID, request []byte, done func([]byte, error)) api.Pending {
				if t := n.network.Transport(); t != nil {
					return t.StartControl(to, request, time.Time{}, done, nil)
				}
				return nil
			},
		},
	})
}

// linkAddr describes the node's address for the other site, and keeps its setting in the data directory.
func linkAddr(l *Link, identity func() *datadir.IdentityStore, log *slog.Logger) local.LinkAddr {
	configured := cmp.Or(l.Configured, l.Advertise)
	accept := func(id *datadir.Identity) bool {
		changed := id.SiteAddr != configured
		id.SiteAddr = configured
		return changed
	}
	return local.LinkAddr{
		Advertised: l.Advertise, Configured: configured,
		Accepted: func() string { return identity().Load().SiteAddr },
		Accept: func() {
			if err := identity().Update(accept); err != nil { // the site service tries again
				log.Debug("cannot record the site address in the data directory", "error", err)
			}
		},
	}
}

// dialOtherSite connects to the other site or to the witness, unless this node may be a copy of a node of its site.
func (n *Node) dialOtherSite(ctx context.Context, network, addr string) (net.Conn, error) {
	if err := n.site.Pair.CheckAddr(); err != nil {
		return nil, err
	}
	switch {
	case n.network.AwaitsRegistration():
		return nil, errors.New("this node has a new peer address, which its own cluster has not accepted yet")
	case n.opt.Link.Dial != nil:
		return n.opt.Link.Dial(ctx, network, addr)
	}
	return new(net.Dialer).DialContext(ctx, network, addr)
}
