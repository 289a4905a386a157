package console

import (
	"cmp"
	"errors"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// auditView lists a page of audit records, newest first.
type auditView struct {
	adminapi.AuditPage
	Since      string
	Categories []string
}

// maxExportedRecords limits a download, which is built in memory. The command line exports any number of records.
const maxExportedRecords = 100_000

// auditPage returns the page of the records since from that the query selects.
func (v *pageRequest) auditPage(from time.Time, query url.Values) (adminapi.AuditPage, error) {
	query.Set("from", from.UTC().Format(time.RFC3339))
	return adminapi.ListAuditRecords.Call(v.r.Context(), v.admin(), query)
}

func (v *pageRequest) audit() error {
	return v.showAudit(v.t("menu.audit"), "1d", v.formValue("account"), "")
}

// activity shows the audit records of one queue.
func (v *pageRequest) activity(q *queueHead) error {
	if !v.Manages {
		v.Commands = []string{"cmq audit list --since 7d" + formatFlags("account", v.Account, "queue", q.Name)}
		return v.renderPage("audit", q.Name, nil)
	}
	return v.showAudit(q.Name, "7d", v.Account, q.Name)
}

// showAudit shows the records that match the request's filters. account and queue may be empty.
func (v *pageRequest) showAudit(title, since, account, queue string) error {
	data := &auditView{Since: cmp.Or(v.formValue("since"), since), Categories: api.AuditCategories}
	only, search := v.formValue("only"), v.formValue("search")
	v.Commands = []string{
		"cmq audit list" + formatFlags("since", data.Since, "account", account, "queue", queue, "only", only, "search", search),
		"cmq audit export" + formatFlags("since", data.Since),
	}
	from, ok := v.parseTime(data.Since)
	if !ok {
		v.Bad = v.t("bad.moment")
		return v.renderPage("audit", title, data)
	}
	query := queryOf("account", account, "queue", queue, "only", only, "search", search)
	if v.exporting() {
		return v.exportAudit(from, query)
	}
	query.Set("limit", strconv.Itoa(pageSize))
	query.Set("cursor", v.formValue("cursor"))
	var err error
	data.AuditPage, err = v.auditPage(from, query)
	if refusal, ok := errors.AsType[*adminapi.Error](err); ok && refusal.Code == adminapi.CodeNotFound {
		v.Bad = v.errorText(err) // the form stays, so that the account can be corrected
	} else if err != nil {
		return err
	}
	return v.renderPage("audit", title, data)
}

func (v *pageRequest) exportAudit(from time.Time, query url.Values) error {
	records := []adminapi.AuditRecord{}
	query.Set("limit", "1000")
	for {
		page, err := v.auditPage(from, query)
		if err != nil {
			return err
		}
		records = append(records, page.Records...)
		if page.Next == "" {
			break
		}
		if len(records) >= maxExportedRecords {
			return v.localizedError("audit.tooMany", formatNumber(maxExportedRecords))
		}
		query.Set("cursor", page.Next)
	}
	rows := [][]any{{
		"time", "action", "on", "account", "user", "key", "address", "request", "refused", "times", "accountName", "userName",
		"target", "changes", "msgId", "subscription", "subject",
	}}
	for i := range records {
		r := &records[i]
		rows = append(rows, []any{
			r.Time, r.Action, r.On, r.Account, r.User, r.Key, r.Address, r.Request, r.Refused, r.Times, r.AccountName, r.UserName, r.Target, r.DescribeChanges(),
			r.MsgID, r.Subscription, r.Subject,
		})
	}
	return v.export("audit", records, rows)
}

// Own shortens "queue shop/orders" to "queue orders" for a user of the account shop.
func (v *pageRequest) Own(target string) string {
	kind, rest, _ := strings.Cut(target, " ")
	if name, own := strings.CutPrefix(rest, v.AccountName(v.Account)+"/"); own {
		return kind + " " + name
	}
	return target
}
