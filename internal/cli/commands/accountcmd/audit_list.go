package accountcmd

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/output"
)

// auditPageSize is the largest page that the server returns.
const auditPageSize = 1000

func auditList(a *app.App) *cobra.Command {
	cmd := &cobra.Command{Use: "list", Short: "list audit records with their old and new values, newest last", Args: cmdline.ExactArgs()}
	o, from := auditFlags(a, cmd, "24h")
	f := cmd.Flags()
	only := f.String("only", "", "only the records of one category (`WHAT`): changes, refusals or messages")
	f.String("account", "", "only records whose caller or resource belongs to this `ACCOUNT`, by name or number")
	f.String("queue", "", "only records about the queue with this `NAME`; an operator must also give --account")
	f.String("search", "", "only records that contain this `TEXT`, such as a subject, a user or a setting")
	limit := f.Int("limit", 0, "list only this number of the newest records; 0 lists all")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *only != "" && !slices.Contains(api.AuditCategories, *only) {
			return exit.Usagef("%q is not a category of audit records; --only takes %s", *only, strings.Join(api.AuditCategories, ", "))
		}
		if *limit < 0 {
			return exit.Usagef("--limit cannot be negative")
		}
		query, err := auditQuery(o, *from)
		if err != nil {
			return err
		}
		for _, name := range []string{"only", "account", "queue", "search"} {
			query.Set(name, f.Lookup(name).Value.String())
		}
		records, err := auditRecords(o, cmd, query, *limit)
		if err != nil {
			return err
		}
		return a.Show(records, []string{"TIME", "CALLER", "KEY", "FROM", "ACTION", "TARGET", "CHANGES"}, output.Map(records, auditRow))
	}
	return cmd
}

// auditRecords returns the newest limit records that match the query, or all if limit is 0. The newest is the last.
func auditRecords(o *app.Operator, cmd *cobra.Command, query url.Values, limit int) ([]adminapi.AuditRecord, error) {
	records := []adminapi.AuditRecord{}
	for {
		size := auditPageSize
		if limit > 0 {
			size = min(size, limit-len(records))
		}
		query.Set("limit", strconv.Itoa(size))
		page, err := app.Fetch(cmd, o, adminapi.ListAuditRecords, query)
		if err != nil {
			return nil, err
		}
		records = append(records, page.Records...)
		if page.Next == "" || limit > 0 && len(records) >= limit {
			slices.Reverse(records)
			return records, nil
		}
		query.Set("cursor", page.Next)
	}
}

// maxChangesWidth limits the column of changes. The JSON output has the complete values.
const maxChangesWidth = 200

func auditRow(r adminapi.AuditRecord) []string {
	r.Target = api.WithDestination(r.Target, r.Destination)
	if r.Subscription != "" {
		r.Target += " subscription " + r.Subscription
	}
	if r.MsgID != "" {
		r.Target += " message " + r.MsgID
	}
	switch r.Category() {
	case api.AuditRefusals:
		r.Target = strings.TrimSpace(fmt.Sprintf("%s refused %d times: %s", r.Target, r.Times, r.Refused))
	case api.AuditMessages:
		r.Target = fmt.Sprintf("%s %d times", r.Target, r.Times)
	}
	return []string{r.Time, auditCaller(&r), cmp.Or(api.DescribeKey(r.Key), "-"), cmp.Or(r.Address, "-"), cmp.Or(r.Action, "-"), r.Target, output.OneLine(r.DescribeChanges(), maxChangesWidth)}
}

// auditCaller names the caller of a record.
func auditCaller(r *adminapi.AuditRecord) string {
	switch {
	case r.Account != "":
		return cmp.Or(r.CallerName(), r.Account)
	case r.Times > 0:
		return "unknown"
	case r.Actor != api.Actor{}: // only the links in SNS messages make changes without an account
		return "SNS link"
	}
	return "the cluster"
}
