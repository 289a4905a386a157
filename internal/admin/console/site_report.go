package console

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// maxReportEntries limits how many entries of the reconciliation report the console reads. The CLI streams any number.
const maxReportEntries = 100_000

// uncertainPage shows the reconciliation report: the messages on which the sites may disagree after a forced failover.
type uncertainPage struct {
	Paging
	Forced    bool // there has been a forced failover at some time
	Kinds     []api.DiscrepancyKind
	Tallies   map[api.DiscrepancyKind]api.DiscrepancyCounts
	Entries   []reportRow // for each site, the open entries come before the settled entries
	Notes     []string
	Gaps      int    // the number of queues and topics for which the old site has not returned yet
	Silent    string // the name of the other site, if it does not respond
	Truncated bool   // the report has more entries than were read

	MissingIDs api.MissingIDs
}

// reportRow is an entry with the id that an SQS or SNS client got if it sent the message. A report does not know the sender's protocol.
type reportRow struct {
	api.ReportEntry
	UUID    string `json:"msg_uuid,omitempty"`
	Lacking string `json:"lacks,omitempty"`
}

func newReportRow(entry api.ReportEntry, salt api.IDSalt) reportRow {
	switch {
	case entry.ID == 0:
		return reportRow{ReportEntry: entry, Lacking: entry.Lacks()}
	case entry.Topic != "":
		return reportRow{ReportEntry: entry, UUID: entry.ID.TopicUUID(salt)}
	}
	return reportRow{ReportEntry: entry, UUID: entry.ID.UUID(salt)}
}

func (v *pageRequest) uncertain() error {
	data := &uncertainPage{Kinds: api.DiscrepancyKinds(), Tallies: map[api.DiscrepancyKind]api.DiscrepancyCounts{}, Entries: []reportRow{}}
	other, err := v.readReport(data, false)
	if err != nil {
		return err
	}
	if other != "" {
		if _, err := v.readReport(data, true); err != nil {
			data.Silent = other
		}
	}
	v.Commands = []string{"cmq site reconcile" + formatFlags("kind", v.formValue("kind")), "cmq site reconcile --restore --dry-run", "cmq site reconcile --drop --dry-run"}
	switch {
	case v.exporting() && data.Truncated:
		return v.localizedError("uncertain.cut", formatNumber(maxReportEntries))
	case v.exporting():
		return v.export("uncertain", data.Entries, uncertainRows(data.Entries))
	}
	data.Entries, data.Paging = paged(v, data.Entries)
	return v.renderPage("uncertain", v.t("tab.uncertain"), data)
}

// readReport adds the report of this site to data, or that of the other site if there is true. It returns the name of that site's
// partner.
func (v *pageRequest) readReport(data *uncertainPage, there bool) (other string, err error) {
	ask := func(r adminapi.Reconcile) (adminapi.Reconciled, error) {
		r.OtherSite = there
		return adminapi.ReconcileSites.Call(v.r.Context(), v.admin(), &r)
	}
	who, err := ask(adminapi.Reconcile{})
	if err != nil || who.Site == nil {
		return "", err
	}
	data.Notes = append(data.Notes, who.Site.Notes...)
	if !who.Site.Forced {
		return who.Site.Other, nil
	}
	data.Forced = true
	for next := new(adminapi.GapsFrom); next != nil; {
		page, err := ask(adminapi.Reconcile{Gaps: next})
		if err != nil {
			return "", err
		}
		data.Gaps, next = data.Gaps+len(page.Gaps), page.NextGaps
	}
	for _, settled := range []bool{false, true} {
		for next := new(api.Position); next != nil && !data.Truncated; {
			page, err := ask(adminapi.Reconcile{Entries: &api.Reconcile{Settled: settled, From: *next}})
			if err != nil {
				return "", err
			}
			data.add(&page.Page, api.DiscrepancyKind(v.formValue("kind")))
			next = page.Page.Next
		}
	}
	return who.Site.Other, nil
}

// add adds the totals of one page of the report, and keeps its entries of the kind only, or all entries if only is empty.
func (p *uncertainPage) add(page *api.ReportPage, only api.DiscrepancyKind) {
	p.MissingIDs = p.MissingIDs.Plus(page.MissingIDs)
	var all uint64
	for kind, t := range page.Kinds {
		p.Tallies[kind] = p.Tallies[kind].Plus(t)
	}
	for _, t := range p.Tallies {
		all += t.Open + t.Settled
	}
	for _, entry := range page.Entries {
		if only == "" || entry.Kind == only {
			p.Entries = append(p.Entries, newReportRow(entry.ReportEntry, entry.IDSalt))
		}
	}
	p.Truncated = all > maxReportEntries && page.Next != nil
}

func uncertainRows(entries []reportRow) [][]any {
	at := func(t time.Time) string {
		if t.IsZero() {
			return ""
		}
		return t.UTC().Format(time.RFC3339Nano)
	}
	rows := [][]any{{"kind", "account", "queue", "topic", "subscription", "msg_id", "sent", "confirmed", "bytes", "count", "there", "here", "settled", "msg_uuid",
		"lacks"}}
	for _, u := range entries {
		rows = append(rows, []any{u.Kind, u.Account, u.Queue, u.Topic, u.Subscription, u.ID, at(u.Sent), u.Confirmed, u.Bytes, u.Messages(), u.OldSite, u.NewSite, u.Settled, u.UUID,
			u.Lacking})
	}
	return rows
}
