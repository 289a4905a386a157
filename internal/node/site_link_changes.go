package node

import (
	"context"
	"fmt"
	"net/http"

	"github.com/opencmq/cmq/internal/access/adminapi"
	"github.com/opencmq/cmq/internal/clock"
	"github.com/opencmq/cmq/internal/cmq"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/site/switching"
)

// changeLink serves adminapi.LinkPath.
func (n *Node) changeLink(ctx context.Context, c *adminapi.LinkChange) (*adminapi.Link, error) {
	table := n.meta.Table()
	done := &adminapi.Link{DryRun: c.DryRun}
	if sites := table.Sites(); sites.Linked() {
		done.Other = &sites.Other
	}
	var err error
	switch {
	case c.Do == adminapi.Invite:
		err = n.invite(ctx, c, done)
	case c.Do == adminapi.Join:
		err = n.joinSite(ctx, c, done)
	case c.Do != adminapi.Unlink && c.Do != adminapi.Pause && c.Do != adminapi.Resume:
		return nil, &refused{http.StatusBadRequest, fmt.Sprintf("there is no change %q of the link", c.Do)}
	case done.Other == nil:
		err = errNoLink()
	case c.Do == adminapi.Unlink:
		err = n.unlink(ctx, c, done)
	case n.wentBack(table.Sites()):
		err = switching.ErrWentBack
	default:
		err = n.pauseLink(ctx, c, done)
	}
	if refusal, ok := err.(*cmq.Error); ok && refusal.Is(cmq.ErrSite("")) {
		return nil, &refused{http.StatusConflict, refusal.Text}
	}
	if err != nil {
		return nil, err
	}
	table = n.meta.Table()
	done.Site, done.Paused = n.ownSite(table), table.Sites().Paused
	return done, n.setPair()
}

func errNoLink() error {
	return cmq.ErrSite("this cluster is not linked with another; see: cmq site link --help")
}

// pauseLink stops the shipments of both sites, or lets them go on. One that is out of reach hears of it when it is back.
func (n *Node) pauseLink(ctx context.Context, c *adminapi.LinkChange, done *adminapi.Link) error {
	_, err := n.exchangeNews(ctx)
	if done.Reached = err == nil; c.DryRun {
		return nil
	}
	paused, action := true, "PauseSite"
	if c.Do == adminapi.Resume {
		paused, action = false, "ResumeSite"
	}
	err = n.changeSites(ctx, action, func(s *cmq.Sites) error {
		if !s.Linked() {
			return errNoLink()
		}
		if s.Paused != paused {
			s.CountPauses(s.Pauses + 1)
		}
		return nil
	})
	if err != nil {
		return err
	}
	_, err = n.exchangeNews(ctx)
	done.Reached = err == nil
	return nil
}

// unlink makes this site a cluster of its own. The other one is not told: it has nothing but copies, and may be gone.
func (n *Node) unlink(ctx context.Context, c *adminapi.LinkChange, done *adminapi.Link) (err error) {
	if n.wentBack(n.meta.Table().Sites()) {
		return n.goOnAlone(ctx, c.DryRun)
	}
	sites := n.meta.Table().Sites()
	if err := n.mayUnlink(ctx, sites); err != nil {
		return err
	}
	if done.GivenUp, err = n.mayLeaveList(ctx, sites); err != nil || c.DryRun {
		return err
	}
	err = n.changeSites(ctx, "UnlinkSite", func(s *cmq.Sites) error {
		err := n.mayUnlink(ctx, s)
		*s = s.Unlinked()
		return err
	})
	if err == nil {
		n.awaitShards(ctx)
	}
	return err
}

// awaitShards waits until the sets have been told what the metadata has decided, or ctx ends. Before that synchronous queues wait for a site that is gone.
func (n *Node) awaitShards(ctx context.Context) {
	for changed := n.board.Changed(); len(n.meta.Table().Tasks()) > 0 && ctx.Err() == nil; changed = n.board.Changed() {
		clock.Wait(ctx, n.clock, callLimit, changed)
	}
}

func (n *Node) mayUnlink(ctx context.Context, s *cmq.Sites) error {
	switchHere := "cmq site switch --to " + n.opt.SiteName
	switch {
	case !s.Linked():
		return errNoLink()
	case s.Switch != nil && s.Switch.Ended == 0 && s.Switch.Why == "":
		return siteRefusal("a switch is under way; wait for its end, see: cmq site status")
	case s.Leader != n.opt.Site:
		return siteRefusal("%s leads the accounts, queues and topics: unlink there, or bring all here first: %s", s.Other.Name, switchHere)
	}
	elsewhere, err := n.activeElsewhere(ctx, n.meta.Table())
	if len(elsewhere) > 0 {
		return siteRefusal("not all queues and topics are active here, such as %s (%d in all); bring them here first: %s", elsewhere[0].Name, len(elsewhere), switchHere)
	}
	return err
}

// activeElsewhere lists the families that this site does not serve.
func (n *Node) activeElsewhere(ctx context.Context, table *meta.Table) (list []meta.Family, err error) {
	roles := make(map[cmq.SetID]map[cmq.ShardID]cmq.TwinRole)
	for _, f := range table.Families() {
		if roles[f.Set] == nil {
			twins, err := n.twinsOn(ctx, f.Set)
			if err != nil {
				return nil, err
			}
			roles[f.Set] = make(map[cmq.ShardID]cmq.TwinRole, len(twins))
			for _, s := range twins {
				roles[f.Set][s.Family] = s.Role
			}
		}
		if role := roles[f.Set][f.Shard]; role != cmq.TwinActive && (role != cmq.TwinNone || f.Policy.Home != table.Site()) {
			list = append(list, f)
		}
	}
	return list, nil
}
