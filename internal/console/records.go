package console

import (
	"bytes"
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/access/adminapi"
	"github.com/opencmq/cmq/internal/cmq"
)

// auditPage is who has changed what, the newest first.
type auditPage struct {
	Paging
	Records       []cmq.Audited
	Since, Search string
	Bad           string
}

func (v *visit) audit() {
	data := &auditPage{Since: cmp.Or(v.r.FormValue("since"), "1d"), Search: v.r.FormValue("search")}
	v.Menu, v.Commands = "audit", []string{"cmq audit list --from " + quote(data.Since)}
	back, ok := parseSpan(data.Since)
	if !ok {
		data.Bad, back = v.t("bad.span"), 24*time.Hour
	}
	text, err := v.raw(http.MethodGet, adminapi.AuditPath+"?from="+url.QueryEscape(time.Now().Add(-back).UTC().Format(time.RFC3339)), nil)
	if err != nil {
		v.refuseAdmin(err)
		return
	}
	var lines [][]byte
	for line := range bytes.Lines(text) {
		if bytes.Contains(bytes.ToLower(line), []byte(strings.ToLower(data.Search))) {
			lines = append(lines, line)
		}
	}
	slices.Reverse(lines)
	page := v.pageAsked()
	from := min((page-1)*pageSize, len(lines))
	for _, line := range lines[from:min(from+pageSize, len(lines))] {
		if one, err := cmq.ReadPayload[cmq.Audited](line); err == nil {
			data.Records = append(data.Records, one)
		}
	}
	data.Paging = newPaging(page, len(data.Records), len(lines))
	v.show(http.StatusOK, "audit", v.t("menu.audit"), data)
}

// usagePage is how much went through queues and topics, those with most first.
type usagePage struct {
	Paging
	Since string
	By    string // account or queue
	Rows  []adminapi.UsageRow
	Sum   cmq.Counts
	Bad   string
}

func (v *visit) usage() {
	data := &usagePage{Since: cmp.Or(v.r.FormValue("since"), "7d"), By: v.r.FormValue("by")}
	if data.By != "account" {
		data.By = "queue"
	}
	v.Menu, v.Commands = "usage", []string{"cmq usage --from " + quote(data.Since) + " --by " + data.By}
	back, ok := parseSpan(data.Since)
	if !ok {
		data.Bad, back = v.t("bad.span"), 7*24*time.Hour
	}
	now := time.Now().UTC()
	ask := url.Values{"from": {now.Add(-back).Format(time.RFC3339)}, "to": {now.Format(time.RFC3339)}, "per": {"day"}, "by": {data.By}}
	usage, err := admin[adminapi.Usage](v, http.MethodGet, adminapi.UsagePath+"?"+ask.Encode(), nil)
	if err != nil {
		v.refuseAdmin(err)
		return
	}
	sums := map[[5]string]*adminapi.UsageRow{}
	for _, r := range usage.Rows {
		data.Sum.Add(&r.Counts)
		of := [...]string{r.Account, r.Queue, r.Topic, r.Subscription, r.ID}
		if sum := sums[of]; sum != nil {
			sum.Add(&r.Counts)
		} else {
			sums[of] = &r
		}
	}
	for _, r := range sums {
		data.Rows = append(data.Rows, *r)
	}
	slices.SortFunc(data.Rows, func(a, b adminapi.UsageRow) int {
		return cmp.Or(cmp.Compare(b.Requests, a.Requests), strings.Compare(nameOf(&a), nameOf(&b)))
	})
	page, all := v.pageAsked(), len(data.Rows)
	from := min((page-1)*pageSize, all)
	data.Rows = data.Rows[from:min(from+pageSize, all)]
	data.Paging = newPaging(page, len(data.Rows), all)
	v.show(http.StatusOK, "usage", v.t("menu.usage"), data)
}

// nameOf is what a row is about. Of what was deleted long ago only the id is known.
func nameOf(r *adminapi.UsageRow) string {
	switch {
	case r.Subscription != "":
		return r.Topic + "/" + r.Subscription
	case r.Topic != "":
		return r.Topic
	}
	return cmp.Or(r.Queue, r.ID, r.Account)
}
