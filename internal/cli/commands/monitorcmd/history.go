package monitorcmd

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/api/terms"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
	"github.com/opencmq/cmq/internal/cli/interrupt"
	"github.com/opencmq/cmq/internal/cli/output"
)

// tablePoints is the default number of rows in a table, chosen to fit a terminal.
const tablePoints = 30

// History builds cmq history.
func History(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "history", Short: "show the metrics of the last 14 days",
		Long: "Shows metrics over time: in steps of 10 seconds for the last hour, 2 minutes for the last day, and 30 minutes for the last 14\n" +
			"days. For a rate, each step shows the mean; for other metrics, it shows the worst value. The metrics are:\n",
	}
	for m := api.MetricActive; m < api.MetricEnd; m++ {
		cmd.Long += fmt.Sprintf("\n    %-24s%s", metricTerm(m), m.Info().Help)
	}
	messages := []api.Metric{api.MetricActive, api.MetricLocked, api.MetricDelayed, api.MetricDead, api.MetricOldest, api.MetricIn, api.MetricOut, api.MetricWait}
	node := []api.Metric{api.MetricDown, api.MetricIn, api.MetricOut, api.MetricDiskFree, api.MetricSync, api.MetricMemory, api.MetricConnections}
	cmd.AddCommand(
		historyOf(a, api.ScopeQueue, "a queue", messages, "QUEUE"),
		historyOf(a, api.ScopeSubscription, "a subscription", messages, "TOPIC", "SUBSCRIPTION"),
		historyOf(a, api.ScopeAccount, "all queues and subscriptions of an account", messages),
		historyOf(a, api.ScopeNode, "a node (needs operator permissions)", node, "ID"),
		historyOf(a, api.ScopeCluster, "the cluster (needs operator permissions)", append(messages, api.MetricDown)))
	return cmdline.Group(cmd)
}

// metricTerm returns the name of a metric in flags and tables.
func metricTerm(m api.Metric) string { return terms.Of(m.String()) }

// historyOf builds the command for one scope. columns are the metrics that its table shows by default.
func historyOf(a *app.App, scope api.Scope, what string, columns []api.Metric, names ...string) *cobra.Command {
	cmd := &cobra.Command{
		Use: strings.Join(append([]string{string(scope)}, names...), " "), Short: "show the history of " + what, Args: cmdline.ExactArgs(names...),
		Annotations: map[string]string{app.WritesCSV: "yes"},
	}
	o, query, subject := a.OperatorFlags(cmd), historyFlags(a, cmd, scope), api.Subject{Scope: scope}
	ofAccount := scope != api.ScopeNode && scope != api.ScopeCluster
	if ofAccount {
		a.TargetFlags(cmd)
		cmd.Flags().StringVar(&subject.Account, "account", "",
			"`ACCOUNT` whose metrics to show, by name or number; needs operator permissions (default: the account of the access key)")
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		withKey := ofAccount && !slices.ContainsFunc([]string{"account", "admin", "operator-id", "secret-file"}, cmd.Flags().Changed)
		now := o.Now
		if withKey {
			now = a.Now
		}
		q, err := query(now())
		if err != nil {
			return err
		}
		if slices.Contains(args, "") {
			return exit.Usagef("the name of the %s is empty", scope)
		}
		if a.Output != "json" && a.Output != "csv" {
			q.Points = cmp.Or(q.Points, tablePoints)
			if len(q.Metrics) == 0 {
				q.Metrics = columns
			}
		}
		var h api.History
		subject.Name = strings.Join(args, "/")
		if withKey {
			h, err = ownHistory(a, cmd, subject, q)
		} else if slices.ContainsFunc([]string{"secret-id", "secret-key", "role-arn"}, cmd.Flags().Changed) {
			return exit.Usagef("an access key can read only its own account; leave out either --secret-id and --secret-key, or --account and the operator flags")
		} else {
			h, err = app.Change(cmd, o, adminapi.QueryHistory, &adminapi.HistoryQuery{Subjects: []api.Subject{subject}, HistoryQuery: q})
		}
		if err != nil {
			return err
		}
		return showHistory(a, &h)
	}
	return cmd
}

// historyFlags adds the flags of a history query, and returns the function that reads them.
func historyFlags(a *app.App, cmd *cobra.Command, scope api.Scope) func(now time.Time) (api.HistoryQuery, error) {
	f := cmd.Flags()
	metrics := f.StringSlice("metric", nil, "`NAMES` of metrics, separated by commas (default: the main metrics for table output, all metrics for JSON and CSV)")
	from := f.String("since", "", "begin at this `TIME`: a timestamp, or a duration ago such as 2h (default: an hour before the end)")
	to := f.String("until", "", "end at this `TIME` (default: now)")
	points := f.Int("points", 0, "divide the period into at most this many steps, up to 1000 (default: 30 in a table, otherwise 360)")
	return func(now time.Time) (q api.HistoryQuery, err error) {
		if *from != "" {
			q.From, err = flagvalue.ParseTime("since", *from, now)
		}
		if *to != "" && err == nil {
			q.To, err = flagvalue.ParseTime("until", *to, now)
		}
		q.Points = *points
		switch {
		case err != nil:
			return q, err
		case !q.From.Before(cmp.Or(q.To, now)):
			return q, exit.Usagef("--since %s is not before the end of the period (--until, by default now)", *from)
		case q.Points < 0:
			return q, exit.Usagef("--points cannot be negative")
		case q.Points > api.MaxHistoryPoints:
			a.IfRefused("--points must be between 1 and %d, not %d", api.MaxHistoryPoints, q.Points)
		}
		for _, name := range *metrics {
			var m api.Metric
			if m.UnmarshalText([]byte(terms.MetricName(name))) != nil || scope.Check(m) != nil {
				return q, exit.Usagef("--metric: scope %s has no metric %q; it has %v", scope, name, output.Map(scope.Metrics(), metricTerm))
			}
			q.Metrics = append(q.Metrics, m)
		}
		return q, nil
	}
}

// ownHistory queries the history with an access key, which can read only its own account.
func ownHistory(a *app.App, cmd *cobra.Command, of api.Subject, q api.HistoryQuery) (h api.History, err error) {
	c, err := a.Client()
	if err != nil {
		return h, err
	}
	defer c.Close()
	ctx, stop := interrupt.Context(cmd.Context())
	defer stop()
	o := client.HistoryOptions{Metrics: output.Map(q.Metrics, api.Metric.String), From: q.From, To: q.To, Points: q.Points}
	if of.Scope == api.ScopeSubscription {
		o.Topic, o.Subscription, _ = strings.Cut(of.Name, "/")
	} else {
		o.Queue = of.Name
	}
	got, err := c.History(ctx, o)
	if err != nil {
		return h, err
	}
	h = api.History{From: got.From, StepSeconds: int64(got.Step / time.Second)}
	for _, s := range got.Series {
		if m := api.Metric(0); m.UnmarshalText([]byte(s.Metric)) == nil { // skip metrics that only a later release knows
			h.Series = append(h.Series, api.Series{Subject: of, Metric: m, Values: s.Values, LeftOut: s.LeftOut})
		}
	}
	return h, nil
}

func showHistory(a *app.App, h *api.History) error {
	if slices.ContainsFunc(h.Series, func(s api.Series) bool { return s.LeftOut }) {
		fmt.Fprintln(a.Stderr, "cmq: some samples are missing, because more queues were busy than monitor.max_queues allows")
	}
	head, first := []string{"TIME"}, math.MaxInt
	var rows [][]string
	for _, s := range h.Series {
		column := metricTerm(s.Metric)
		if a.Output == "csv" {
			column = s.Metric.String()
		}
		head = append(head, strings.ToUpper(column))
		for i, v := range s.Values {
			if i == len(rows) {
				rows = append(rows, []string{output.Time(h.At(i))})
			}
			rows[i] = append(rows[i], historyCell(a, s.Metric, v))
			if !math.IsNaN(v) {
				first = min(first, i)
			}
		}
	}
	if a.Output == "csv" {
		return output.CSV(a.Stdout, head, rows)
	}
	if first > len(rows) && a.Output != "json" {
		fmt.Fprintln(a.Stderr, "cmq: there are no values in this period; a sample is recorded every 10 seconds")
	} else if a.Output != "json" {
		defer fmt.Fprintf(a.Stderr, "cmq: each row covers %s\n", api.UnitSeconds.Format(float64(h.StepSeconds)))
	}
	return a.Show(h, head, rows[min(first, len(rows)):])
}

func historyCell(a *app.App, m api.Metric, v float64) string {
	switch csv := a.Output == "csv"; {
	case csv && math.IsNaN(v):
		return ""
	case csv:
		return strconv.FormatFloat(v, 'f', -1, 64)
	case math.IsNaN(v):
		return "-"
	}
	return m.Info().Unit.Format(v)
}
