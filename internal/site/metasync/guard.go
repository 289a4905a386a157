package metasync

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/site/failover"
	"github.com/opencmq/cmq/internal/site/globalmeta"
	"github.com/opencmq/cmq/internal/site/link"
	"github.com/opencmq/cmq/internal/site/local"
)

// This file has the checks that run before and after a change of the global metadata at a linked site.

const (
	// fenceWait is how long a change waits for a fence that will probably be lifted soon: while the link is up, or within
	// startPeriod of the node's start.
	fenceWait   = 3 * time.Second
	startPeriod = 10 * time.Second
	// deleteTimeout is how long a deletion that needs the other site waits for each of its responses.
	deleteTimeout = 4 * time.Second
)

// unavailablef returns api.ErrSiteDown with a reason. It means that nothing was done, and that the request may be retried at either
// site.
func unavailablef(format string, args ...any) error {
	return api.ErrSiteDown.Variant("site_unavailable", api.Phrasef(format, args...))
}

// Admit implements controller.OtherSite. Revocations pass even at a fenced site, because the sites merge them and no switch undoes
// them. Records that the follower offers pass too.
func (s *Syncer) Admit(ctx context.Context, c meta.Command) (needsOther bool, err error) {
	if _, offered := c.(*meta.ImportRecords); offered || meta.Revokes(c) {
		return false, nil
	}
	if err := s.awaitUnfenced(ctx); err != nil {
		return false, err
	}
	if err := s.awaitNewOwner(ctx); err != nil || s.meta.Table().IsMetadataFollower() {
		return false, err
	}
	return s.mayDelete(ctx, c)
}

// awaitUnfenced refuses a change at a site that is fenced as a whole. The other site may own the metadata by now, and would undo the
// change.
func (s *Syncer) awaitUnfenced(ctx context.Context) error {
	for until := s.node.Clock.Now().Add(fenceWait); ; clock.Wait(ctx, s.node.Clock, local.RetryInterval/5, nil) {
		table, fence, now := s.meta.Table(), s.lease.Fence(), s.node.Clock.Now()
		why := fence.Reason(s.lease.Now)
		switch {
		case s.meta.WentBack(table.Sites()):
			why = failover.WentBack
		case !table.Sites().Linked(), !fence.Fenced(0, s.lease.Now): // only a site-wide fence covers unit 0
			return nil
		case table.IsMetadataFollower() && s.link.Up(): // the metadata owner decides
			return nil
		case (s.link.Up() || now.Sub(s.node.Started) < startPeriod) && now.Before(until) && ctx.Err() == nil:
			continue
		}
		return unavailablef("site %s currently accepts no changes of accounts, keys, queues and topics: %s. Nothing was done; make the change at %s, or see: "+
			"cmq site status",
			s.node.SiteName, why, table.Sites().Other.Name)
	}
}

// awaitNewOwner is for the time after a complete failover of the other site. The fence here may end before Run has
// learned of the new owner, which would undo a change. Only the other site knows whether it has given the failover up.
func (s *Syncer) awaitNewOwner(ctx context.Context) error {
	table := s.meta.Table()
	sites := table.Sites()
	failedOver := sites.PeerFailover.ID() > sites.OwnerSince && len(sites.PeerFailover.Only) == 0
	if !failedOver || !sites.Linked() || table.IsMetadataFollower() || !s.link.Up() {
		return nil
	}
	asking, cancel := clock.WithTimeout(ctx, s.node.Clock, fenceWait)
	defer cancel()
	a, err := link.CallJSON[Response](asking, s.link, link.Metadata, &Request{Await: true, NoWait: true})
	if err == nil {
		knowsOwner := func(t *meta.Table) bool { return t.Sites().OwnerSince >= a.OwnerSince }
		if _, known := s.meta.AwaitTable(asking, fenceWait, knowsOwner); known {
			return nil
		}
	}
	return unavailablef("site %s has forced a failover, and may own the metadata now. Nothing was done; "+
		"try again, or make the change there", sites.Other.Name)
}

// mayDelete checks a command that deletes a queue, topic or subscription, and lets all others pass. See globalmeta.MayDelete.
func (s *Syncer) mayDelete(ctx context.Context, c meta.Command) (needsOther bool, err error) {
	switch c.(type) {
	case *meta.DeleteQueue, *meta.DeleteTopic, *meta.Unsubscribe:
	default:
		return false, nil
	}
	if err := s.meta.Sync(ctx); err != nil {
		return false, err
	}
	ctx, cancel := clock.WithTimeout(ctx, s.node.Clock, deleteTimeout)
	defer cancel()
	table := s.meta.Table()
	other := table.Sites().Other.Name
	for _, unit := range globalmeta.UnitsDeletedBy(table, c) {
		here, err := globalmeta.MirrorStatusAt(ctx, s.sets.Here, unit)
		if err != nil {
			return false, unavailablef("nothing was deleted: replica set %d, which stores %s, does not answer: %s", unit.Set, unit.Name, api.ErrorText(err))
		}
		verdict := globalmeta.MayDelete(table, unit, &here)
		if verdict == globalmeta.DeleteWithPeer {
			needsOther = true
			there, err := globalmeta.MirrorStatusAt(ctx, s.sets.There, unit)
			if err != nil {
				return false, unavailablef("nothing was deleted: %[1]s does not answer, and may still accept or hold messages for %[2]s. "+
					"Delete it when %[1]s is back, or after: cmq site unlink", other, unit.Name)
			}
			if there.Role == api.MirrorDemoted && !there.Reported {
				verdict = globalmeta.DeleteLater
			}
		}
		if verdict == globalmeta.DeleteLater {
			return false, unavailablef("nothing was deleted: %s had a forced failover, and the old site has not added its messages to the reconciliation report "+
				"yet. Delete it when the link to %s is up and the report is complete, or after: cmq site unlink", unit.Name, other)
		}
	}
	return needsOther, nil
}

// Await implements controller.OtherSite.
func (s *Syncer) Await(ctx context.Context, version meta.MetadataVersion, needsOther bool) error {
	limit := propagateTimeout
	if needsOther {
		limit = deleteTimeout
	}
	call, cancel := clock.WithTimeout(ctx, s.node.Clock, limit)
	defer cancel()
	for s.link.Up() {
		a, err := link.CallJSON[Response](call, s.link, link.Metadata, &Request{Version: version, Await: true})
		if err != nil || a.Owner != s.node.Site && a.OwnerSince > version.OwnerSince && a.Sync.ForkPoint.Before(version) {
			break // the call has failed, or the other site took the ownership without this change
		}
		if !a.Sync.Version.Before(version) {
			return nil
		}
	}
	other := s.meta.Table().Sites().Other.Name
	if needsOther {
		return fmt.Errorf("the deletion is done at %s, but %s has not confirmed it, so the deletion may be undone; check the result when the link is back: %w",
			s.node.SiteName, other, api.ErrUnknownOutcome)
	}
	adminapi.Warn(ctx, fmt.Sprintf("the change applies at %[1]s, but %[2]s does not have it yet. A forced failover to %[2]s would undo it; in that case, "+
		"run the command again there",
		s.node.SiteName, other))
	return nil
}

// restoreServed asks the metadata owner to restore what it has deleted from the queues and topics that are active here. This site
// was out of contact, and may have acknowledged messages for them since the deletion. The result reports whether there was anything
// to restore.
func (s *Syncer) restoreServed(ctx context.Context, table *meta.Table, own, owner globalmeta.View) (bool, error) {
	deleted, served := globalmeta.Deleted(own, owner), map[api.QueueID]bool{}
	if len(deleted) == 0 || !table.SharesRevocations() {
		return false, nil
	}
	var active []meta.Unit
	for _, unit := range table.Units() {
		if !deleted[unit.Shard.Queue()] {
			continue
		}
		here, err := globalmeta.MirrorStatusAt(ctx, s.sets.Here, unit)
		if err != nil {
			return false, err
		}
		if here.Role == api.MirrorActive {
			active, served[unit.Shard.Queue()] = append(active, unit), true
		}
	}
	list := globalmeta.Restores(own, owner, table.Site(), served)
	for _, unit := range active {
		s.node.Log.Warn("the site that owns the metadata deleted a queue, topic or subscription that this site was serving while the link was down; the deletion is not applied, and this site keeps it",
			"account", unit.Owner, "name", unit.Name)
		if !slices.ContainsFunc(list, func(x meta.GlobalRecord) bool { return x.ID() == unit.Shard.Queue() }) {
			continue // only a subscription was deleted
		}
		promote := &api.MirrorControl{Step: api.MirrorPromote, SwitchID: globalmeta.RestoredFailoverEpoch, Topic: unit.Topic}
		_, err := api.RefusalToError(s.sets.Here(ctx, api.Request{Shard: unit.Shard, Call: promote}))
		if err != nil {
			return false, err
		}
	}
	if len(list) == 0 {
		return false, nil
	}
	return true, s.offerMetadata(ctx, list, true)
}
