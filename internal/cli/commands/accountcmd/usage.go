package accountcmd

import (
	"cmp"
	"math/big"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/hours"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
	"github.com/opencmq/cmq/internal/cli/output"
)

// Usage builds cmq usage.
func Usage(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "usage", Short: "show the requests, traffic and storage of queues and topics, per hour or day", Args: cmdline.ExactArgs(),
		Long: "Shows requests, messages, traffic and stored data of accounts or queues, per hour or day (UTC), including deleted queues. The\n" +
			"counters are replicated, so nothing is lost or counted twice when a node fails. The current hour shows the usage acknowledged so\n" +
			"far. With a price file (--prices) such as this one, each row also shows its cost:\n\n" +
			"    currency: EUR\n" +
			"    million_requests: 0.40\n" +
			"    gb_in: 0\n" +
			"    gb_out: 0.08\n" +
			"    gb_hour: 0.0001\n\n" +
			"A GB is 1,000,000,000 bytes. Operators see all accounts, and an account's administrator sees that account.",
		Annotations: map[string]string{app.WritesCSV: "yes"},
	}
	o := a.AccountAdminFlags(cmd)
	f := cmd.Flags()
	hour, day := f.Bool("hour", false, "show one row of usage for each hour (the default)"), f.Bool("day", false, "a row for each day")
	by := f.String("by", "queue", "group the rows by queue (including topics and subscriptions) or by account")
	from := f.String("since", "24h", "start with the hour that contains this `TIME`: a timestamp, or a duration ago")
	to := f.String("until", "", "end at this `TIME`; a time in the past is rounded down to the hour")
	account := f.String("account", "", "show only the usage of this `ACCOUNT`, by name or number")
	prices := f.String("prices", "", "`FILE` with prices, in YAML")
	cmd.MarkFlagsMutuallyExclusive("hour", "day")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		ask := url.Values{"by": {*by}, "per": {"hour"}}
		if *by != "queue" && *by != "account" {
			return exit.Usagef("--by must be queue or account, not %q", *by)
		}
		if *account != "" {
			ask.Set("account", *account)
		}
		if *day && !*hour {
			ask.Set("per", "day")
		}
		period, err := setUsagePeriod(ask, *from, *to, o.Now())
		if err != nil {
			return err
		}
		book, err := readPrices(cmd.Context(), a, *prices)
		if err != nil {
			return err
		}
		usage, err := app.Fetch(cmd, o, adminapi.GetUsage, ask)
		if err != nil {
			return err
		}
		rowsHidePeriod := *day || *to != ""
		if rowsHidePeriod && a.Output != "json" && a.Output != "csv" {
			a.PrintProgress(period)
		}
		return showUsage(a, usage, book, *by == "account")
	}
	return cmd
}

// setUsagePeriod adds the whole hours for --since and --until to a request, and describes them. Either may be empty.
func setUsagePeriod(ask url.Values, since, until string, now time.Time) (description string, err error) {
	from, to := time.Unix(0, 0), now
	if since != "" {
		from, err = flagvalue.ParseTime("since", since, now)
	}
	if err == nil && until != "" {
		to, err = flagvalue.ParseTime("until", until, now)
	}
	if err != nil {
		return "", err
	}
	from, to = hours.Of(from, to, now)
	start, end := from.UTC().Format(time.RFC3339), to.UTC().Format(time.RFC3339)
	if since != "" {
		ask.Set("from", start)
	}
	if until != "" {
		ask.Set("to", end)
	}
	return "usage is recorded by the hour; this report covers " + start + " to " + end, nil
}

// usageView is the JSON form of a usage row.
type usageView struct {
	adminapi.UsageRow
	Amount   string `json:"amount,omitempty"`
	Currency string `json:"currency,omitempty"`
}

// showUsage prints the rows as JSON, as a table, or as CSV.
func showUsage(a *app.App, u adminapi.Usage, book *priceBook, accounts bool) error {
	if a.Output == "json" {
		return a.Show(output.Map(u.Rows, func(r adminapi.UsageRow) usageView {
			if book == nil {
				return usageView{UsageRow: r}
			}
			return usageView{r, book.amount(&r), book.Currency}
		}), nil, nil)
	}
	head := []string{"TIME", "ACCOUNT", "REQUESTS", "MESSAGES IN", "MESSAGES OUT", "BYTES IN", "BYTES OUT", "GB-HOURS"}
	if !accounts {
		head = append([]string{"TIME", "ACCOUNT", "KIND", "NAME"}, head[2:]...)
	}
	if book != nil {
		head = append(head, strings.TrimSpace("AMOUNT "+book.Currency))
	}
	if a.Output == "csv" { // programs read CSV by position, so the name is the last column there, and ACCOUNT is the number
		head = append(head, "ACCOUNT NAME")
	}
	var rows [][]string
	for _, r := range u.Rows {
		row := []string{r.Time.Format(time.RFC3339), cmp.Or(r.Account, "-")}
		if !accounts {
			kind, name := nameOfUsage(&r)
			if a.Output != "csv" {
				name = api.WithDestination(name, r.Destination)
				if r.Gone {
					name += " (deleted)"
				}
			}
			row = append(row, kind, name)
		}
		for _, n := range []uint64{r.Requests, r.In, r.Out, r.InBytes, r.OutBytes} {
			row = append(row, strconv.FormatUint(n, 10))
		}
		row = append(row, new(big.Rat).SetFrac(bigOf(r.ByteSeconds), bigOf(3600e9)).FloatString(6))
		if book != nil {
			row = append(row, book.amount(&r))
		}
		if a.Output == "csv" {
			row = append(row, r.AccountName)
		} else {
			row[1] = cmp.Or(r.AccountName, row[1])
		}
		rows = append(rows, row)
	}
	if a.Output != "csv" {
		return output.Table(a.Stdout, head, rows)
	}
	return output.CSV(a.Stdout, head, rows)
}

// nameOfUsage returns the kind and name of a row's object. For a queue that was deleted so long ago that its name is no longer kept,
// it returns the id.
func nameOfUsage(r *adminapi.UsageRow) (kind, name string) {
	switch {
	case r.Subscription != "":
		return "subscription", r.Topic + "/" + r.Subscription
	case r.Topic != "":
		return "topic", r.Topic
	}
	return "queue", cmp.Or(r.Queue, r.ID)
}

func bigOf(n uint64) *big.Int { return new(big.Int).SetUint64(n) }
