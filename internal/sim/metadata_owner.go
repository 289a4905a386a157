package sim

import (
	"context"
	"errors"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/site/globalmeta"
)

// In the operations workload each site accepts metadata changes, and adopts the global metadata from the site that owns it, as in
// package node. Packages meta and globalmeta make the decisions. Unlike a real node, which keeps a long poll open, a simulated node
// asks for changes several times per lease duration and after each change.

// table reads the metadata from set 0.
func (c *siteTask) table(ctx context.Context) (*meta.Table, error) {
	if err := c.reachSetZero(ctx); err != nil {
		return nil, err
	}
	table := c.site.metadata.table()
	c.node.observeTable(table)
	c.Sleep(ctx, c.w.net.latency())
	return table, ctx.Err()
}

// commit applies a command in set 0 of this site.
func (c *siteTask) commit(ctx context.Context, command meta.Command) error {
	c.Sleep(ctx, c.w.knobs.diskLatency)
	if err := c.reachSetZero(ctx); err != nil {
		return err
	}
	m := c.site.metadata
	result := m.do(command)
	c.w.operations().committed(c.site, command, result)
	m.runTasks()
	c.node.observeTable(m.table())
	c.Sleep(ctx, c.w.net.latency())
	switch {
	case ctx.Err() != nil || c.w.loseReply():
		return api.ErrUnknownOutcome
	case result.Err != nil:
		return result.Err
	}
	return nil
}

// atOtherSite is overLink for a call that returns only an error.
func (c *siteTask) atOtherSite(ctx context.Context, serve func(context.Context, *siteTask) error) error {
	_, err := overLink(ctx, c, func(ctx context.Context, peer *siteTask) (struct{}, error) { return struct{}{}, serve(ctx, peer) })
	return err
}

// change applies an operator's command: at this site, or at the other site if the command changes global metadata and that site owns
// it.
func (c *siteTask) change(ctx context.Context, command meta.Command) error {
	switch known := c.node.knownTable(); {
	case known.SharesRevocations() && meta.Revokes(command):
		return c.revoke(ctx, command)
	case !known.ChangesGlobalMetadata(command):
		return c.commit(ctx, command)
	case known.IsMetadataFollower():
		return c.atOtherSite(ctx, func(ctx context.Context, peer *siteTask) error { return peer.changeAsOwner(ctx, command) })
	}
	return c.changeAsOwner(ctx, command)
}

// changeAsOwner applies a change at the site that owns the metadata. It rejects the change if the whole site is fenced, or if the
// change would delete messages that the other site has not reported yet.
func (c *siteTask) changeAsOwner(ctx context.Context, command meta.Command) error {
	if !meta.Revokes(command) && c.node.fenced(0) {
		return errors.New("the site is fenced")
	}
	if _, deletes := command.(*meta.DeleteQueue); deletes {
		if err := c.mayDelete(ctx, command); err != nil {
			c.w.stats.hit("deletions of queues refused")
			return err
		}
	}
	return c.commit(ctx, command)
}

func (c *siteTask) mayDelete(ctx context.Context, command meta.Command) error {
	table, err := c.table(ctx)
	if err != nil {
		return err
	}
	for _, f := range globalmeta.UnitsDeletedBy(table, command) {
		here, err := globalmeta.MirrorStatusAt(ctx, c.Here, f)
		if err != nil {
			return err
		}
		verdict := globalmeta.MayDelete(table, f, &here)
		if verdict == globalmeta.DeleteWithPeer {
			peer, err := globalmeta.MirrorStatusAt(ctx, c.There, f)
			if err != nil {
				return err
			}
			if peer.Role == api.MirrorDemoted && !peer.Reported {
				verdict = globalmeta.DeleteLater
			}
		}
		if verdict == globalmeta.DeleteLater {
			return errors.New("the old site has not reported its uncertain messages yet")
		}
	}
	return nil
}

// handOverMetadata makes the other site the owner of the metadata, and returns when that site knows it.
func (c *siteTask) handOverMetadata(ctx context.Context, order api.SwitchID) error {
	table, err := c.table(ctx)
	if err == nil && !table.IsMetadataFollower() {
		err = c.commit(ctx, &meta.SetMetadataOwner{Owner: table.Sites().Other.Number, OwnerSince: order})
	}
	for ownerSince := c.node.knownTable().Sites().OwnerSince; err == nil; c.Sleep(ctx, wanHeartbeat) {
		var peer api.SwitchID
		peer, err = overLink(ctx, c, func(_ context.Context, peer *siteTask) (api.SwitchID, error) {
			return peer.node.knownTable().Sites().OwnerSince, nil
		})
		if peer >= ownerSince {
			break
		}
	}
	return err
}

// startMetadataSync makes the leader of set 0 fetch changes from the other site until there are no more. It does nothing if a sync
// is running.
func (n *node) startMetadataSync() {
	sites := n.knownTable().Sites()
	if n.syncingMetadata || !sites.Linked() || sites.WentBack() {
		return
	}
	n.syncingMetadata = true
	n.startSiteTask(func(ctx context.Context, c *siteTask) {
		for again := true; again && ctx.Err() == nil; c.Sleep(ctx, 10*time.Millisecond) {
			var err error
			if again, err = c.syncMetadata(ctx); err != nil {
				n.lastMetadataSync = 0
				break
			}
		}
		n.syncingMetadata = false
	})
}

// metadataResponse is the state of the other site's global metadata.
type metadataResponse struct {
	owner         api.SiteID
	ownerSince    api.SwitchID
	syncState     meta.GlobalSyncState
	records       globalmeta.View // nil if there are no changes
	revocationSum *uint64
	restored      bool // the site had started from an older copy
}

// requestMetadata asks a node of the other site, which answers from its own, possibly stale, table.
func (c *siteTask) requestMetadata(ctx context.Context, table *meta.Table) (metadataResponse, error) {
	return overLink(ctx, c, func(_ context.Context, peer *siteTask) (metadataResponse, error) {
		t, ownerSince := peer.node.knownTable(), table.Sites().OwnerSince
		a := metadataResponse{owner: t.Sites().MetadataOwner, ownerSince: t.Sites().OwnerSince, syncState: t.GlobalSync(), revocationSum: globalmeta.RevocationSum(t)}
		if table.IsMetadataFollower() && (a.ownerSince > ownerSince || a.ownerSince == ownerSince && !t.IsMetadataFollower() && table.GlobalSync().Version.Before(a.syncState.Version)) {
			a.records, a.restored = viewOf(t), peer.site.restored != nil
			peer.node.markChanged()
		}
		return a, nil
	})
}

// syncMetadata asks the other site for changes once, and applies them. It reports whether it must be called again at once.
func (c *siteTask) syncMetadata(ctx context.Context) (again bool, err error) {
	n := c.node
	table, err := c.table(ctx)
	if err != nil {
		return false, err
	}
	a, err := c.requestMetadata(ctx, table)
	if err != nil {
		return false, err
	}
	if globalmeta.MustMerge(table, a.revocationSum) {
		return true, c.exchangeRevocations(ctx)
	}
	// A real node's long poll would have failed if the link had been down in the meantime.
	inContact, later := n.lastMetadataSync > c.w.pair.wan.directions[c.site].wasDown, a.ownerSince > table.Sites().OwnerSince
	n.lastMetadataSync = 0
	if a.records != nil && (!later || a.owner == table.Site()) {
		local := viewOf(table)
		if offers := globalmeta.Offers(local, a.records, table.Site()); len(offers) > 0 && !later {
			c.w.stats.hit("queues offered to the leading site")
			return true, c.offer(ctx, &meta.ImportRecords{Records: offers})
		}
		if !inContact && !later {
			if restored, err := c.restoreServed(ctx, table, local, a.records); restored || err != nil {
				return true, err
			}
		}
		if a.restored {
			c.w.pair.reportOverwrite(c.site.other, "global metadata")
		}
		n.markChanged()
		adopt := &meta.AdoptRecords{OwnerSince: table.Sites().OwnerSince, After: table.Adoptions(), Records: globalmeta.Steps(local, a.records), Sync: &a.syncState}
		if err := c.commit(ctx, overTheWire(adopt)); err != nil {
			return false, err
		}
	}
	if later {
		return true, c.commit(ctx, &meta.SetMetadataOwner{Owner: a.owner, OwnerSince: a.ownerSince})
	}
	n.lastMetadataSync = c.w.now
	return false, nil
}

// overTheWire encodes and decodes a command, so that the result shares no memory with the tables from which it was built.
func overTheWire(command meta.Command) meta.Command {
	decoded, err := meta.Decode(meta.Encode(command))
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return decoded
}

func (c *siteTask) offer(ctx context.Context, keep *meta.ImportRecords) error {
	err := c.atOtherSite(ctx, func(ctx context.Context, peer *siteTask) error { return peer.commit(ctx, overTheWire(keep)) })
	c.Sleep(ctx, 50*time.Millisecond) // otherwise records that the other site skips would be offered in a tight loop
	return err
}

// restoreServed asks the metadata owner to restore the deleted queues that are active at this site, and reports whether there were
// any.
func (c *siteTask) restoreServed(ctx context.Context, table *meta.Table, local, ownerView globalmeta.View) (bool, error) {
	deleted, served := globalmeta.Deleted(local, ownerView), map[api.QueueID]bool{}
	for _, f := range table.Units() {
		if !deleted[f.Shard.Queue()] || !table.SharesRevocations() {
			continue
		}
		here, err := globalmeta.MirrorStatusAt(ctx, c.Here, f)
		if err != nil {
			return false, err
		}
		if here.Role != api.MirrorActive {
			continue
		}
		served[f.Shard.Queue()] = true
		promote := &api.MirrorControl{Step: api.MirrorPromote, SwitchID: globalmeta.RestoredFailoverEpoch}
		_, err = api.RefusalToError(c.Here(ctx, api.Request{Shard: f.Shard, Call: promote}))
		if err != nil {
			return false, err
		}
	}
	if len(served) == 0 {
		return false, nil
	}
	c.w.stats.hit("deleted queues taken back")
	return true, c.offer(ctx, &meta.ImportRecords{Records: globalmeta.Restores(local, ownerView, table.Site(), served), Restore: true})
}

// exchangeRevocations returns nil when each site has all revocations that the other site had before the call.
func (c *siteTask) exchangeRevocations(ctx context.Context) error {
	local := c.node.knownTable().Revocations()
	other, err := overLink(ctx, c, func(ctx context.Context, peer *siteTask) (meta.Revocations, error) {
		_, err := peer.table(ctx)
		if err == nil {
			err = peer.mergeRevocations(ctx, local)
		}
		return peer.node.knownTable().Revocations(), err
	})
	if err != nil {
		return err
	}
	return c.mergeRevocations(ctx, other)
}

func (c *siteTask) mergeRevocations(ctx context.Context, records meta.Revocations) error {
	table := c.node.knownTable()
	for _, command := range globalmeta.Merges(table, records) {
		if err := c.commit(ctx, command); err != nil {
			return err
		}
		c.node.markChanged()
	}
	return nil
}
