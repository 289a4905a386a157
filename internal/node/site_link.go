package node

import (
	"context"
	"errors"

	"github.com/opencmq/cmq/internal/cmq"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/route/layout"
	"github.com/opencmq/cmq/internal/site/link"
)

// callSite calls a service at any node of the other site. cmq.ErrSiteDown says that the call was not delivered, cmq.ErrUnknownOutcome that its
// answer was lost. A *cmq.Error of the service arrives as such.
func (n *Node) callSite(context.Context, link.Service, []byte) ([]byte, error) {
	return nil, cmq.ErrSiteDown
}

// serveSite answers the other site's calls of a service, each in a goroutine. The context ends when the caller gives up.
func (n *Node) serveSite(link.Service, func(ctx context.Context, payload []byte) ([]byte, error)) {}

// doHere carries out a request at this site's set of its shard, and never passes it on. A refusal is in the reply.
func (n *Node) doHere(ctx context.Context, req cmq.Request) (*cmq.Reply, error) {
	shard, _ := layout.Find(n.meta.Table(), req.Shard)
	if shard.ID == 0 {
		return &cmq.Reply{Err: cmq.ErrQueueNotExist}, nil
	}
	return n.do(ctx, shard.Set, req)
}

// doThere is doHere at the other site.
func (n *Node) doThere(context.Context, cmq.Request) (*cmq.Reply, error) { return nil, cmq.ErrSiteDown }

// linkStatus is the link as this node sees it.
func (n *Node) linkStatus() link.State { return link.State{} }

// changeSites changes what the metadata says about the link. change gets a copy of the newest record, perhaps more than once; it must replace the
// lists and switches in it, and not write to them. An action that is not empty gets into the audit.
func (n *Node) changeSites(ctx context.Context, action string, change func(*cmq.Sites) error) error {
	for {
		if err := n.meta.Sync(ctx); err != nil {
			return err
		}
		sites := *n.meta.Table().Sites()
		if err := change(&sites); err != nil {
			return err
		}
		if err := n.meta.ChangeRights(ctx, &meta.PutSites{Sites: sites, Action: action}); !errors.Is(err, cmq.ErrSitesChanged) {
			return err
		}
	}
}
