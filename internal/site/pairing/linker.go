package pairing

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/site/failover"
	"github.com/opencmq/cmq/internal/site/link"
	"github.com/opencmq/cmq/internal/site/local"
)

// CheckReport returns an error if the other site's reconciliation report forbids an unlink. Otherwise it describes what the unlink
// abandons.
type CheckReport func(context.Context, *api.Sites) (abandoned []string, err error)

// Linker serves the operator's commands that change the link, and the join request of an invited cluster. It has no state of its own.
type Linker struct {
	node    *local.Node
	meta    *local.Metadata
	secrets local.Secrets
	link    *link.Link

	sets        *local.Sets
	pair        *Pair
	cluster     failover.Cluster
	checkReport CheckReport
}

// NewLinker returns a Linker for the node of a Pair.
func NewLinker(p *Pair, sets *local.Sets, cluster failover.Cluster, checkReport CheckReport) *Linker {
	return &Linker{node: p.node, meta: p.meta, secrets: p.secrets, link: p.link, sets: sets, pair: p, cluster: cluster, checkReport: checkReport}
}

// ChangeLink invites, joins, pauses, resumes, unlinks or confirms a move. After a join it also tells the operator what has become of
// the access keys that the cluster had before.
func (l *Linker) ChangeLink(ctx context.Context, c *adminapi.LinkChange) (*adminapi.Link, error) {
	before := l.meta.Table()
	result, err := l.changeLink(ctx, c)
	if err != nil || c.Do != adminapi.Join || c.DryRun {
		return result, err
	}
	table, arrived := l.meta.AwaitTable(ctx, local.CallTimeout, func(t *meta.Table) bool { return t.GlobalSync().Version != meta.MetadataVersion{} })
	var own, revoked []string
	for _, old := range before.Keys() {
		if key := table.Key(old.ID); key == nil || old.Enabled && !key.Enabled {
			revoked = append(revoked, old.ID)
		} else if key.Enabled && table.IsLocalKey(key.ID) {
			own = append(own, key.ID)
		}
	}
	here, other := l.node.SiteName, table.Sites().Other.Name
	if len(revoked) > 0 {
		adminapi.Warn(ctx, fmt.Sprintf("%s has deleted or disabled these access keys, so they no longer work at %s either: %s", other, here, abbreviateIDs(revoked)))
	}
	switch {
	case len(own) == 0:
	case !arrived: // the other site may have these keys too, or may have revoked them
		adminapi.Warn(ctx, fmt.Sprintf("the metadata of %s has not arrived yet, so it is not known which of these access keys will work only at %s, "+
			"with access to the queues and topics of both sites: %s. To find out, run this command again", other, here, abbreviateIDs(own)))
	default:
		adminapi.Warn(ctx, fmt.Sprintf("these access keys work only at %[1]s, where they now give access to the queues and topics of both sites: %[2]s. "+
			"If a key should not have that access, delete it at %[1]s: cmq key delete ID", here, abbreviateIDs(own)))
	}
	return result, nil
}

// abbreviateIDs lists the first key ids, and counts the remaining ones.
func abbreviateIDs(ids []string) string {
	const maxIDs = 20
	if len(ids) > maxIDs {
		ids = append(slices.Clone(ids[:maxIDs]), fmt.Sprintf("and %d more", len(ids)-maxIDs))
	}
	return strings.Join(ids, ", ")
}

// changeLink carries out the change, and applies the new site record to this node's link before it returns.
func (l *Linker) changeLink(ctx context.Context, c *adminapi.LinkChange) (*adminapi.Link, error) {
	table := l.meta.Table()
	result := &adminapi.Link{DryRun: c.DryRun}
	if sites := table.Sites(); sites.Linked() {
		result.Other = &sites.Other
	}
	var err error
	switch {
	case c.Do == adminapi.Invite:
		err = l.invite(ctx, c, result)
	case c.Do == adminapi.Join:
		err = l.joinSite(ctx, c, result)
	case c.Do != adminapi.Unlink && c.Do != adminapi.Pause && c.Do != adminapi.Resume && c.Do != adminapi.ConfirmMove:
		return nil, adminapi.Errorf(adminapi.CodeInvalidRequest, "%q is not a valid action for the link; use invite, join, unlink, pause, resume or confirm-move", c.Do)
	case result.Other == nil && c.Do == adminapi.Unlink:
		err = l.resumeUnlink(ctx, c, result)
	case result.Other == nil:
		err = errNoLink()
	case c.Do == adminapi.Unlink:
		err = l.unlink(ctx, c, result)
	case l.meta.WentBack(table.Sites()):
		err = failover.ErrWentBack
	case c.Do == adminapi.ConfirmMove:
		err = l.confirmMove(ctx, c, result)
	default:
		err = l.pauseLink(ctx, c, result)
	}
	if refusal, ok := err.(*api.Error); ok && refusal.Is(api.ErrSite("")) {
		return nil, adminapi.Errorf(adminapi.CodeConflict, "%s", refusal.Phrase)
	}
	if err != nil {
		return nil, err
	}
	table = l.meta.Table()
	result.Site, result.Paused = l.pair.localSite(table), table.Sites().Paused
	// With a lost cluster secret, the link stays down and WatchPair reports that. The operator must still be able to
	// end the link, which begins with a dry run.
	_ = l.pair.setPair()
	return result, nil
}

func errNoLink() error {
	return api.ErrSite("this cluster is not linked with another; see: cmq site link --help")
}

// pauseLink pauses or resumes replication at both sites. An unreachable site learns of it when it is back.
func (l *Linker) pauseLink(ctx context.Context, c *adminapi.LinkChange, result *adminapi.Link) error {
	_, err := l.pair.exchangeInfo(ctx)
	result.Reached = err == nil
	if c.DryRun {
		return nil
	}
	paused, action := true, "PauseSite"
	if c.Do == adminapi.Resume {
		paused, action = false, "ResumeSite"
	}
	err = l.meta.ChangeSites(ctx, action, func(s *api.Sites) error {
		if !s.Linked() {
			return errNoLink()
		}
		if s.Paused != paused {
			s.SetPauseToggles(s.PauseToggles + 1)
		}
		return nil
	})
	if err != nil {
		return err
	}
	_, err = l.pair.exchangeInfo(ctx)
	result.Reached = err == nil
	return nil
}

// unlink makes this site an independent cluster. Such a cluster needs no lease, so failover.Unlink first makes the other site unable
// to fail over.
func (l *Linker) unlink(ctx context.Context, c *adminapi.LinkChange, result *adminapi.Link) (err error) {
	if sites := l.meta.Table().Sites(); l.meta.WentBack(sites) { // after a restore, the record may not show this yet
		if err := failover.MarkWentBack(ctx, l.meta.Store(), sites.Other); err != nil {
			return err
		}
	}
	r := failover.UnlinkRequest{Name: l.node.SiteName, OperatorConfirmed: c.OperatorConfirmed, DryRun: c.DryRun, Check: func(s *api.Sites) (err error) {
		result.Abandoned, err = l.checkReport(ctx, s)
		return err
	}}
	r.OtherHasWitness = l.pair.otherHasWitness.Load()
	result.Warning, err = failover.Unlink(ctx, l.cluster, r)
	if err != nil || c.DryRun {
		return err
	}
	l.awaitShardTasks(ctx)
	result.UnusedNumber = l.meta.Table().Sites().UnusedNumber(l.node.Site)
	return nil
}

// resumeUnlink completes an interrupted unlink at a site that has no link any more. If nothing is left to do, it refuses the command.
func (l *Linker) resumeUnlink(ctx context.Context, c *adminapi.LinkChange, result *adminapi.Link) error {
	needed, err := failover.ResumeUnlink(ctx, l.cluster, c.DryRun)
	if err != nil {
		return err
	}
	if !needed {
		return errNoLink()
	}
	sites := l.meta.Table().Sites()
	result.Other = &api.Site{Name: "the former site"} // the record no longer has its name
	if !c.DryRun {
		l.awaitShardTasks(ctx)
		result.UnusedNumber = sites.UnusedNumber(l.node.Site)
	}
	return nil
}

// awaitShardTasks waits until the controller has delivered all pending metadata changes to the sets, or ctx ends. Until then,
// synchronous queues still wait for the site that was unlinked.
func (l *Linker) awaitShardTasks(ctx context.Context) {
	for changed := l.meta.Changed(); len(l.meta.Table().Tasks()) > 0 && ctx.Err() == nil; changed = l.meta.Changed() {
		clock.Wait(ctx, l.node.Clock, local.CallTimeout, changed)
	}
}

// refuse returns the error for a command that the state of the link does not allow.
func refuse(format string, args ...any) error { return api.ErrSite(format, args...) }
