package reports

import (
	"context"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// ListUncertain returns one page of the reports of both sites.
func (r *Reporter) ListUncertain(ctx context.Context, c *adminapi.ListUncertain) (api.ReportPage, error) {
	return r.reportPage(ctx, &c.ReportQuery, api.Reconcile{Settled: c.Settled, Summary: c.Summary})
}

// SettleUncertain settles one page of the selected entries, in the reports of both sites.
func (r *Reporter) SettleUncertain(ctx context.Context, c *adminapi.SettleUncertain) (api.ReportPage, error) {
	if c.Settle == "" || len(c.Kinds)+len(c.IDs) == 0 {
		return api.ReportPage{}, adminapi.Errorf(adminapi.CodeInvalidRequest, "give the action in \"settle\", and select the entries with \"kinds\" or \"ids\"")
	}
	return r.reportPage(ctx, &c.ReportQuery, api.Reconcile{Settle: c.Settle, DryRun: c.DryRun, OutOfOrder: c.OutOfOrder})
}

func (r *Reporter) reportPage(ctx context.Context, query *adminapi.ReportQuery, ask api.Reconcile) (api.ReportPage, error) {
	ask.From, ask.Kinds, ask.Resources = query.From, query.Kinds, query.Queues
	for _, text := range query.IDs {
		id, ok := api.ParseMsgID(text)
		if !ok || id == 0 {
			return api.ReportPage{}, adminapi.Errorf(adminapi.CodeInvalidRequest, "%.40q is not a message id", text)
		}
		if err := r.meta.Table().Sites().IDSalts.CheckOrigin(text); err != nil {
			return api.ReportPage{}, adminapi.Errorf(adminapi.CodeInvalidRequest, "%v", err)
		}
		ask.IDs = append(ask.IDs, id)
	}
	if err := r.checkResourceNames(ctx, query); err != nil {
		return api.ReportPage{}, err
	}
	return r.pageOfEitherSite(ctx, query.Account, ask)
}

// checkResourceNames rejects a misspelt queue or topic, which would otherwise seem to have no uncertain messages.
func (r *Reporter) checkResourceNames(ctx context.Context, query *adminapi.ReportQuery) error {
	if len(query.Queues) == 0 {
		return nil
	}
	ask := adminapi.Reconcile{Account: query.Account}
	for _, place := range query.Queues {
		name, _, _ := strings.Cut(place, "/")
		ask.Names = append(ask.Names, name)
	}
	here, err := r.Reconcile(ctx, &ask)
	if err == nil && len(here.Site.Missing) > 0 {
		return adminapi.Errorf(adminapi.CodeNotFound, "there is no queue or topic %.80q", here.Site.Missing[0])
	}
	return err
}

// peerLane marks a paging position as belonging to the other site's report. A ledger itself uses only lane 0.
const peerLane = 1

// pageOfEitherSite returns the pages of this site's report, followed by those of the other site's report.
func (r *Reporter) pageOfEitherSite(ctx context.Context, account string, ask api.Reconcile) (api.ReportPage, error) {
	sites := r.meta.Table().Sites()
	if ask.From.Lane != peerLane {
		here, err := r.Reconcile(ctx, &adminapi.Reconcile{Entries: &ask, Account: account})
		page := here.Page
		if err != nil || page.Next != nil || !sites.Linked() || sites.Failover != nil && !peerHasFailedOver(sites) {
			return page, err
		}
		if len(page.Kinds)+len(page.Skipped) > 0 || page.Done > 0 || page.MissingIDs.Entries > 0 {
			page.Next = &api.Position{Lane: peerLane}
			return page, nil
		}
		ask.From = api.Position{}
	}
	ask.From.Lane = 0
	there, err := r.Reconcile(ctx, &adminapi.Reconcile{OtherSite: true, Entries: &ask, Account: account})
	if err != nil {
		return api.ReportPage{}, adminapi.Errorf(adminapi.CodeUnavailable, "%s may hold a reconciliation report, but cannot be reached: %v", sites.Other.Name, err)
	}
	if next := there.Page.Next; next != nil {
		next.Lane = peerLane
	}
	return there.Page, nil
}
