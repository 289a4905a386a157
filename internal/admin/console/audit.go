package console

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// auditPage lists audit records, newest first.
type auditPage struct {
	Paging
	Records []api.Audited
	Since   string
}

// auditSince returns the raw audit records since from, one per line.
func (v *pageRequest) auditSince(from time.Time) ([]byte, error) {
	var log bytes.Buffer
	err := adminapi.GetAuditLog.Stream(v.r.Context(), v.admin(), queryOf("from", from.UTC().Format(time.RFC3339)), &log)
	return log.Bytes(), err
}

// newestLines returns the lines that keep accepts, newest first. It does not parse them, because there may be many.
func newestLines(text []byte, keep func(line []byte) bool) (list [][]byte) {
	for line := range bytes.Lines(text) {
		if keep(line) {
			list = append(list, line)
		}
	}
	slices.Reverse(list)
	return list
}

// isChange reports whether an audit record describes a change, as opposed to a count of requests.
func isChange(line []byte) bool { return !bytes.Contains(line, []byte(`"times":`)) }

func parseAuditRecords(lines [][]byte) (list []api.Audited) {
	for _, line := range lines {
		if item, err := api.ReadPayload[api.Audited](line); err == nil {
			list = append(list, item)
		}
	}
	return list
}

func (v *pageRequest) audit() error {
	return v.showAudit(v.t("menu.audit"), "1d", "", func([]byte) bool { return true })
}

// activity shows the audit records of one queue.
func (v *pageRequest) activity(q *queueHead) error {
	pipe := " | grep -iE " + shellQuote("queue ("+v.Account+"/)?"+strings.ReplaceAll(q.Name, ".", "[.]")+"([^a-z0-9._-]|$)")
	if v.operator == nil {
		v.Commands = []string{"cmq audit list --from 7d" + pipe}
		return v.renderPage("audit", q.Name, nil)
	}
	name := strings.ToLower(q.Name)
	return v.showAudit(q.Name, "7d", pipe, func(line []byte) bool {
		has := func(text string) bool { return bytes.Contains(line, []byte(text)) }
		on := `"on":"queue ` + v.Account + "/" + name // records of refusals have the account in a separate field
		return has(on+`"`) || has(on+" ") || has(`"on":"queue `+name+`"`) && has(`"account":"`+v.Account+`"`)
	})
}

// showAudit shows the records that match the request's search text and that keep accepts. keep gets each line in lower case. pipe is
// the shell pipeline that filters the output of the displayed commands in the same way.
func (v *pageRequest) showAudit(title, since, pipe string, keep func(line []byte) bool) error {
	data := &auditPage{Since: cmp.Or(v.formValue("since"), since)}
	v.Commands = []string{"cmq audit list --from " + shellQuote(data.Since) + pipe, "cmq audit export --from " + shellQuote(data.Since) + pipe}
	from, ok := v.parseTime(data.Since)
	if !ok {
		v.Bad = v.t("bad.moment")
		return v.renderPage("audit", title, data)
	}
	text, err := v.auditSince(from)
	if err != nil {
		return err
	}
	search := []byte(strings.ToLower(v.formValue("search")))
	list := newestLines(text, func(line []byte) bool {
		line = bytes.ToLower(line)
		return bytes.Contains(line, search) && keep(line)
	})
	if v.exporting() {
		records := append([]api.Audited{}, parseAuditRecords(list)...)
		rows := [][]any{{"time", "action", "on", "account", "user", "key", "address", "request", "refused", "times"}}
		for _, r := range records {
			rows = append(rows, []any{r.Time, r.Action, r.On, r.Account, r.User, r.Key, r.Address, r.Request, r.Refused, r.Times})
		}
		return v.export("audit", records, rows)
	}
	list, data.Paging = paged(v, list)
	data.Records = parseAuditRecords(list)
	return v.renderPage("audit", title, data)
}

// Own shortens "queue 1/orders" to "queue orders" for a user of account 1.
func (v *pageRequest) Own(on string) string {
	kind, rest, _ := strings.Cut(on, " ")
	if name, own := strings.CutPrefix(rest, v.Account+"/"); own {
		return kind + " " + name
	}
	return on
}
