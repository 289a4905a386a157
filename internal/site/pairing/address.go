package pairing

import (
	"context"
	"errors"
	"maps"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

var errMoveUnconfirmed = errors.New("this node has a new site address, so its site may be a test copy; " +
	"if it is the real site, run: cmq site link --confirm-move")

// CheckAddr returns an error if this node may be a copy, and so must dial neither the other site nor the witness. See
// local/address.go.
func (p *Pair) CheckAddr() error {
	switch sites := p.meta.Table().Sites(); {
	case p.node.LinkAddr.Advertised == "" && sites.Addrs[p.node.ID] != "":
		return errors.New("site.addr was turned off, so this node may be a test copy; if it is not, set site.addr again")
	case p.node.HasNewAddr(sites):
		return errMoveUnconfirmed
	}
	return nil
}

// recordLinkAddr brings this node's address in the site record up to date, unless the whole site has moved.
func (p *Pair) recordLinkAddr(ctx context.Context) error {
	table := p.meta.Table()
	if table.Version() == 0 {
		return nil
	}
	isNew := p.node.HasNewAddr(table.Sites())
	if isNew && !p.cfg.AnyNodeKeptItsAddr(ctx) {
		return errMoveUnconfirmed
	}
	return p.storeLinkAddr(ctx, "", isNew)
}

// storeLinkAddr writes this node's address to the site record, and its setting to the data directory. It stores a new
// address of a linked node only if mayBeNew is set.
func (p *Pair) storeLinkAddr(ctx context.Context, action string, mayBeNew bool) error {
	addr := p.node.LinkAddr.Advertised
	// A linked node without site.addr may be a test copy. The stored address keeps it from dialing the other site.
	keep := func(s *api.Sites) bool { return s.Addrs[p.node.ID] == addr || (addr == "" && s.Linked()) }
	change := func(s *api.Sites) error { // it checks again, because the table of a starting node may be older than the link
		if keep(s) {
			return nil
		}
		if p.node.HasNewAddr(s) && !mayBeNew {
			return errMoveUnconfirmed
		}
		addrs := map[api.NodeID]string{}
		maps.Copy(addrs, s.Addrs)
		addrs[p.node.ID] = addr
		if addr == "" {
			delete(addrs, p.node.ID)
		}
		s.Addrs = addrs
		return nil
	}
	if !keep(p.meta.Table().Sites()) {
		if err := p.meta.ChangeSites(ctx, action, change); err != nil {
			return err
		}
	}
	if addr != "" {
		p.node.LinkAddr.Accept()
	}
	return nil
}

// confirmMove records this node's address. The other nodes of the site then find a node with a recorded address, and
// record theirs.
func (l *Linker) confirmMove(ctx context.Context, c *adminapi.LinkChange, result *adminapi.Link) error {
	if l.node.LinkAddr.Advertised == "" {
		return refuse("this node does not listen for the other site: confirm the move at a node that has site.addr")
	}
	// Without a new address there is nothing to record. That is success only if the link works, as after an earlier run.
	if sites := l.meta.Table().Sites(); !l.node.HasNewAddr(sites) && !l.awaitLink(ctx) {
		return refuse("this site has no move to confirm, and its link is down for another reason: see cmq site status. "+
			"If %s has moved, run the command there", sites.Other.Name)
	}
	if c.DryRun {
		return nil
	}
	if err := l.pair.storeLinkAddr(ctx, "ConfirmSiteMove", true); err != nil {
		return err
	}
	result.Reached = l.awaitLink(ctx)
	return nil
}
