package reconcile

import (
	"context"
	"errors"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/queue"
)

// Read returns some entries of a ledger of this site, starting at from, and the position of the next page, or nil after the last
// page. It does not fill in the state of the messages at this site.
func Read(ctx context.Context, sites Sites, ledger api.QueueID, from api.Position, bodies bool) (entries []*Entry, next *api.Position, err error) {
	seen, reply, err := payload[api.PeekResult](ctx, sites.Here, ledger.Shard(0), &api.ReadForReport{From: &from, WithoutBodies: !bodies})
	if errors.Is(err, api.ErrQueueNotExist) { // this site has never failed over
		return nil, nil, nil
	} else if err != nil {
		return nil, nil, err
	}
	for i := range reply.Messages {
		l, err := readEntry(&reply.Messages[i])
		if err != nil {
			return nil, nil, err
		}
		l.seq = seen.Messages[i].At.Seq
		if l.Account == "" { // the queue was deleted at the old site
			l.setNames(sites.Describe(l.Shard))
		}
		if l.Subscription != "" {
			l.Destination = sites.Describe(l.Shard).SNSDestination
		}
		entries = append(entries, &l)
	}
	return entries, seen.Next, nil
}

// CountOpen counts the entries at this site that are not settled, and those among them that wait for Settler.CompletePending.
func CountOpen(ctx context.Context, sites Sites) (entries, ordered int64, err error) {
	reply, err := site(sites.Here).ask(ctx, api.ReportLedger.Shard(0), new(api.Status))
	if err != nil {
		return 0, 0, err
	}
	return reply.Status.Active + reply.Status.Inactive, reply.Status.Inactive, nil
}

// Page returns a page of this site's report, and settles its entries if the request says so.
func Page(ctx context.Context, here Settler, ask *api.Reconcile) (page api.ReportPage, err error) {
	ledger := api.ReportLedger
	if ask.Settled {
		ledger = api.SettledLedger
	}
	restores := ask.Settle == api.Restored && !ask.Settled
	all, next, err := Read(ctx, here, ledger, ask.From, ask.Bodies || restores) // the keys are stored with the bodies
	if err != nil {
		return page, err
	}
	if restores {
		all, next = here.limitGroups(all, next)
	}
	page.MissingIDs = countMissingIDs(ask, all)
	entries := slices.DeleteFunc(slices.Clone(all), func(l *Entry) bool { return !ask.Matches(&l.ReportEntry) })
	switch {
	case restores:
		err = here.prepareRestore(ctx, ask, all, entries)
	case ask.Settle != api.Dismissed:
		err = locate(ctx, here, entries)
	}
	if err != nil {
		return page, err
	}
	page.Next = next
	if ask.Settle != "" && !ask.Settled {
		err := here.settle(ctx, ask, entries, &page)
		return page, err
	}
	page.Kinds = tally(entries)
	for _, l := range entries {
		if !ask.Summary {
			page.Entries = append(page.Entries, l.message(ask.Bodies))
		}
	}
	return page, nil
}

// countMissingIDs counts the entries without an id in the queues that a request selects. They matter whichever kinds
// and ids it selects: such an entry may be of any id, and may duplicate one of the kind only-there.
func countMissingIDs(ask *api.Reconcile, entries []*Entry) (missing api.MissingIDs) {
	queues := api.Reconcile{Account: ask.Account, Resources: ask.Resources}
	for _, l := range entries {
		if !l.LacksID() || !queues.Matches(&l.ReportEntry) {
			continue
		}
		missing.Entries++
		if api.DueTimeOf(l.At.Lane) != 0 {
			missing.Delayed++
		}
	}
	return missing
}

func (l *Entry) message(whole bool) api.ReportEntryWithMessage {
	if !whole {
		return api.ReportEntryWithMessage{ReportEntry: l.ReportEntry}
	}
	return api.ReportEntryWithMessage{ReportEntry: l.ReportEntry, Body: l.body, Attributes: l.attributes, Publication: l.Publication}
}

func tally(entries []*Entry) map[api.DiscrepancyKind]api.DiscrepancyCounts {
	kinds := make(map[api.DiscrepancyKind]api.DiscrepancyCounts)
	for _, l := range entries {
		one := api.DiscrepancyCounts{Open: l.Messages()}
		if l.Settled != "" {
			one = api.DiscrepancyCounts{Settled: l.Messages()}
		} else if l.NewSite == api.NewSiteWaiting {
			one.Waiting = 1
		}
		kinds[l.Kind] = kinds[l.Kind].Plus(one)
	}
	return kinds
}

// forEachRun visits each run of adjacent entries that belong to one shard, and whose messages were either all stored after the fork
// point or all before it.
func forEachRun(entries []*Entry, visit func([]*Entry) error) error {
	return forEachGroup(entries, sameRun, visit)
}

func sameRun(a, b *Entry) bool {
	return a.Shard == b.Shard && a.Kind.StoredAfterFork() == b.Kind.StoredAfterFork()
}

func forEachGroup(entries []*Entry, sameGroup func(a, b *Entry) bool, visit func([]*Entry) error) error {
	for len(entries) > 0 {
		n := 1
		for n < len(entries) && sameGroup(entries[0], entries[n]) {
			n++
		}
		if err := visit(entries[:n]); err != nil {
			return err
		}
		entries = entries[n:]
	}
	return nil
}

// locate fills in the state of each entry's message at this site.
//
// A message that was stored after the fork point may still be here, under the same id. A dead letter or a published message comes
// from another unit, which may have had it at its own fork point, and then sends it again.
func locate(ctx context.Context, sites Sites, entries []*Entry) error {
	return forEachRun(entries, func(run []*Entry) error {
		for _, l := range run {
			l.NewSite = api.NewSiteGone
			if l.Kind.StoredAfterFork() {
				l.NewSite = api.NewSiteNeverReceived
			}
		}
		if !run[0].Kind.StoredAfterFork() {
			return locateAtForkPositions(ctx, sites, run)
		}
		if err := search(ctx, sites, run[0].Shard, run); err != nil {
			return err
		}
		return locateDeadLetters(ctx, sites, run)
	})
}

// locateDeadLetters looks for the dead letters that were in transit at the fork point: first at their old positions, and then in the
// dead-letter queues.
func locateDeadLetters(ctx context.Context, sites Sites, run []*Entry) error {
	missing := func() []*Entry {
		return slices.DeleteFunc(slices.Clone(run), func(l *Entry) bool { return len(l.Targets) == 0 || l.NewSite != api.NewSiteNeverReceived })
	}
	letters := missing()
	if len(letters) == 0 {
		return nil
	}
	if err := locateAtForkPositions(ctx, sites, letters); err != nil {
		return err
	}
	for _, target := range letters[0].Targets {
		if err := search(ctx, sites, target.Shard(0), missing()); err != nil {
			return err
		}
	}
	return nil
}

// search looks for messages by id, in all destinations of a queue or subscription.
func search(ctx context.Context, sites Sites, place api.ShardID, entries []*Entry) error {
	if len(entries) == 0 {
		return nil
	}
	for _, dest := range sites.Describe(place).Destinations {
		if err := searchShard(ctx, sites, dest, entries); err != nil {
			return err
		}
	}
	return nil
}

func searchShard(ctx context.Context, sites Sites, shard api.ShardID, entries []*Entry) error {
	ids := make([]api.MsgID, len(entries))
	for i, l := range entries {
		ids[i] = l.ID
	}
	positions, _, err := payload[[]*api.Position](ctx, sites.Here, shard, &api.ReadForReport{IDs: ids})
	var found []*Entry
	var at []api.Position
	for i, p := range positions {
		if p != nil && entries[i].ID != 0 {
			found, at = append(found, entries[i]), append(at, *p)
		}
	}
	if len(found) == 0 {
		return ignoreDeleted(err)
	}
	return locateAt(ctx, sites, shard, found, at)
}

// locateAtForkPositions asks the entries' shard about the positions that their messages had at the fork point.
func locateAtForkPositions(ctx context.Context, sites Sites, entries []*Entry) error {
	at := make([]api.Position, len(entries))
	for i, l := range entries {
		at[i] = l.At
	}
	return locateAt(ctx, sites, entries[0].Shard, entries, at)
}

// locateAt asks a shard for the states at the given positions, and stores them in the entries.
func locateAt(ctx context.Context, sites Sites, shard api.ShardID, entries []*Entry, at []api.Position) error {
	states, _, err := payload[[]api.State](ctx, sites.Here, shard, &api.ReadForReport{States: at})
	for i, state := range states {
		if here := newSiteState(state); here != api.NewSiteGone || !entries[i].predatesFork(shard, at[i]) {
			entries[i].NewSite = here
		}
	}
	return ignoreDeleted(err)
}

// predatesFork reports whether the entry's message got the given position before the sites diverged. A message keeps its id when it
// dies and when a job moves it back. So its absence from such a position does not show that this site has delivered it, and must not
// prevent restoring it.
//
// After a forced failover the two sites assign positions from different failover epochs. A position in the entry's own epoch is
// therefore from before the failover.
func (l *Entry) predatesFork(shard api.ShardID, at api.Position) bool {
	if l.prepared() || shard.Queue() != l.Shard.Queue() && len(l.Targets) == 0 {
		return false
	}
	return at.Seq>>failoverEpochShift == l.At.Seq>>failoverEpochShift
}

func newSiteState(s api.State) api.NewSiteState {
	switch s {
	case api.StateReady, api.StateDelayed, api.StateFailed:
		return api.NewSiteWaiting
	case api.StateLocked:
		return api.NewSiteLocked
	case api.StatePrepared:
		return api.NewSitePrepared
	case api.StateDead:
		return api.NewSiteLeaving
	}
	return api.NewSiteGone
}

func ignoreDeleted(err error) error {
	if errors.Is(err, api.ErrQueueNotExist) {
		return nil
	}
	return err
}

func (l *Entry) prepared() bool { return l.At.Lane == queue.PreparedLane }
