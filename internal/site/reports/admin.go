package reports

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/admin/lookup"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/site/link"
	"github.com/opencmq/cmq/internal/site/reconcile"
)

var errNoBodies = adminapi.Errorf(adminapi.CodeForbidden, "an operator key has no permission to read message bodies: "+
	"run the command on a node's machine without a key, or sign with the cluster secret (--secret-file)")

// Reconcile serves an operator's request for the report of either site. It returns message bodies only to a caller who has access to
// the machine or the cluster secret, and so could read them from the disks anyway.
func (r *Reporter) Reconcile(ctx context.Context, ask *adminapi.Reconcile) (answer adminapi.Reconciled, err error) {
	by := api.ActorOf(ctx)
	if lines := ask.Entries; lines != nil {
		if err := checkReconcile(lines); err != nil {
			return answer, err
		}
		if lines.Bodies && by.Key != "" && by.Key != adminapi.SecretID {
			return answer, errNoBodies
		}
	}
	if ask.Account != "" {
		account, err := lookup.Account(r.meta.Table(), ask.Account)
		if err != nil {
			return answer, err
		}
		ask.Account = account.Number
	}
	if !ask.OtherSite {
		answer, err = r.reconcileHere(ctx, ask)
		return r.withLookups(answer), err
	}
	there, err := link.CallJSON[adminapi.Reconciled](ctx, r.link, link.Reports, forwardedReconcile{by, *ask})
	if ask.Entries != nil && ask.Entries.Settle != "" && !ask.Entries.DryRun {
		link.RecordChange(ctx, err)
	}
	if err != nil {
		return answer, err
	}
	return r.withLookups(*there), nil
}

// withLookups adds account names and the salts of ids at this site. The other site does not send them.
func (r *Reporter) withLookups(answer adminapi.Reconciled) adminapi.Reconciled {
	table := r.meta.Table()
	for i, entry := range answer.Page.Entries {
		answer.Page.Entries[i].AccountName = table.AccountName(entry.Account)
		answer.Page.Entries[i].IDSalt = table.Sites().IDSalts.Of(entry.ID)
	}
	if answer.Site != nil {
		answer.Site.IDSalts = table.Sites().IDSalts
	}
	for i, gap := range answer.Gaps {
		answer.Gaps[i].AccountName = table.AccountName(gap.Account)
	}
	return answer
}

func checkReconcile(ask *api.Reconcile) error {
	if i := slices.IndexFunc(ask.Kinds, func(d api.DiscrepancyKind) bool { return !d.Valid() }); i >= 0 {
		return adminapi.Errorf(adminapi.CodeInvalidRequest, "the reconciliation report has no entries of the kind %q", ask.Kinds[i])
	}
	if !slices.Contains([]api.Settlement{"", api.Restored, api.Dropped, api.Dismissed}, ask.Settle) {
		return adminapi.Errorf(adminapi.CodeInvalidRequest, "the field \"settle\" must be brought, dropped or dismissed, not %q", ask.Settle)
	}
	return nil
}

// forwardedReconcile is a request that is forwarded to the other site. It names the caller, whom that site has not authenticated.
type forwardedReconcile struct {
	By  api.Actor          `json:"by"`
	Ask adminapi.Reconcile `json:"ask"`
}

// HandleForwarded serves link.Reports.
func (r *Reporter) HandleForwarded(ctx context.Context, forwarded *forwardedReconcile) (*adminapi.Reconciled, error) {
	if err := r.meta.Sync(ctx); err != nil {
		return nil, err
	}
	ctx, failure := api.Track(ctx)
	answer, err := r.reconcileHere(api.WithActor(ctx, forwarded.By), &forwarded.Ask)
	return &answer, failure(err)
}

// reconcileHere answers a request from this site's data.
func (r *Reporter) reconcileHere(ctx context.Context, ask *adminapi.Reconcile) (answer adminapi.Reconciled, err error) {
	switch {
	case ask.Entries != nil:
		ask.Entries.Account = ask.Account
		answer.Page, err = reconcile.Page(ctx, r.settler(), ask.Entries)
		auditErr := r.auditReconcile(ctx, ask.Entries, &answer.Page)
		if err == nil && auditErr != nil {
			return adminapi.Reconciled{}, fmt.Errorf("cannot write the audit record: %w", auditErr)
		}
	case ask.Gaps != nil:
		answer.Gaps, answer.NextGaps, err = r.gaps(ctx, *ask.Gaps)
		answer.Gaps = slices.DeleteFunc(answer.Gaps, func(g api.FailoverGap) bool { return ask.Account != "" && g.Account != ask.Account })
	case ask.Remaining:
		answer.Remaining, err = r.pendingReportWork(ctx)
	default:
		table := r.meta.Table()
		units := table.Units()
		answer.Site = &adminapi.ReconcileSite{
			Number: table.Site(), Other: table.Sites().Other.Name, Forced: table.QueueByID(api.ReportLedger) != nil, Notes: r.meta.Table().ConflictNotes(),
			Paused: table.Sites().Paused, Units: len(units), Missing: missingNames(units, ask.Account, ask.Names),
		}
		if forced := table.Sites().Failover; forced != nil && forced.LastContact != 0 {
			answer.Site.LastContact = time.UnixMilli(forced.LastContact).UTC()
		}
	}
	return answer, err
}

// missingNames returns the names that no queue or topic of the account has. An empty account means any account.
func missingNames(units []meta.Unit, account string, names []string) []string {
	return slices.DeleteFunc(names, func(name string) bool {
		return slices.ContainsFunc(units, func(f meta.Unit) bool {
			return api.FoldName(f.Name) == api.FoldName(name) && (account == "" || f.Owner == account)
		})
	})
}

// auditReconcile writes an audit record for a page that has settled entries or returns bodies.
func (r *Reporter) auditReconcile(ctx context.Context, ask *api.Reconcile, page *api.ReportPage) error {
	note := api.AuditCount{
		Actor: api.ActorOf(ctx), Action: "SettleUncertainMessages", On: strings.TrimSpace(string(ask.Settle) + " " + describeFilter(ask)), Times: page.Done,
	}
	if ask.Settle == "" && ask.Bodies {
		note.Action, note.Times = "ExportUncertainMessages", uint64(len(page.Entries))
	} else if ask.DryRun {
		return nil
	}
	if note.Times == 0 {
		return nil
	}
	return r.meta.RecordRequests(ctx, []api.AuditCount{note})
}

// maxFilterBytes limits the description of a filter in an audit record.
const maxFilterBytes = 200

// describeFilter describes which entries a request selects.
func describeFilter(ask *api.Reconcile) string {
	text := fmt.Sprintf("kinds %v account [%s] queues %v ids %v", ask.Kinds, ask.Account, ask.Resources, ask.IDs)
	return api.Shorten(text, maxFilterBytes)
}

// gaps returns one page of failover gaps. A page covers a single set.
func (r *Reporter) gaps(ctx context.Context, from adminapi.GapsFrom) ([]api.FailoverGap, *adminapi.GapsFrom, error) {
	sets := r.meta.Table().Sets()
	i := slices.IndexFunc(sets, func(s *api.Set) bool { return s.ID != api.ControllerSet && s.ID >= from.Set })
	if i < 0 {
		return nil, nil, nil
	}
	set := sets[i].ID
	gaps, next, err := reconcile.Gaps(ctx, r.sites, r.sites.at(set), r.meta.Table().Sites().Failover, from.Unit)
	if next == 0 {
		set++
	}
	return gaps, &adminapi.GapsFrom{Set: set, Unit: next}, err
}
