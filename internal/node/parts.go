package node

import (
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/cluster/hosting"
	"github.com/opencmq/cmq/internal/cluster/peers"
	"github.com/opencmq/cmq/internal/route"
	"github.com/opencmq/cmq/internal/site"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// Parts gives tests access to the components of a running node; see package nodetest. Node describes the fields.
type Parts struct {
	Options Options // with the defaults

	Identity      *datadir.IdentityStore
	Sets          *hosting.Registry
	MetadataCache *controller.MetadataCache
	Meta          *controller.Meta
	Router        *route.Router
	Network       *peers.Network
	Site          *site.Service
}

// Parts returns the node's components.
func (n *Node) Parts() Parts {
	return Parts{
		Options: n.opt, Identity: n.identity, Sets: n.sets, MetadataCache: n.metadataCache, Meta: n.meta,
		Router: n.router, Network: n.network, Site: n.site,
	}
}
