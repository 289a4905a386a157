package monitorcmd

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
	"github.com/opencmq/cmq/internal/cli/output"
	"github.com/opencmq/cmq/internal/observe/alarm/runbook"
)

// Alarm builds cmq alarm.
func Alarm(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "alarm", Short: "manage alarms, their rules, and the channels to which they are sent",
		Long: "The cluster raises an alarm when a metric stays beyond the threshold of a rule. Some built-in rules are enabled by default. Add a\n" +
			"channel to be notified by webhook, email or chat.\n\n" + app.AccountAdminHelp + "\n\n" +
			"Each account has its own rules, channels and silences, which do not affect those of the cluster. Operators see them with --owner.",
	}
	cmd.PersistentFlags().String("owner", "", "use the alarms, rules, channels and silences of this `ACCOUNT` (default: the administrator's account; for an operator, the cluster)")
	cmd.AddCommand(alarmList(a), alarmHistory(a), alarmAck(a), alarmSilence(a), alarmSilences(a), alarmUnsilence(a), alarmRuleCommand(a), alarmChannelCommand(a))
	return cmdline.Group(cmd)
}

// ownerFlag returns the value of --owner.
func ownerFlag(o *app.Operator, cmd *cobra.Command) (string, error) {
	if owner := cmd.Flag("owner").Value.String(); owner != "" {
		// A node without this endpoint would ignore the owner, and change or delete the rules of the whole cluster.
		_, err := app.Fetch(cmd, o, adminapi.GetCaller, nil)
		return owner, err
	}
	return "", cmdline.RejectEmptyFlags(cmd, "owner")
}

// fetchOfOwner is app.Fetch for the owner that --owner names.
func fetchOfOwner[Response any](cmd *cobra.Command, o *app.Operator, endpoint adminapi.Get[Response], query url.Values) (none Response, _ error) {
	owner, err := ownerFlag(o, cmd)
	if err != nil {
		return none, err
	}
	query.Set("owner", owner)
	return app.Fetch(cmd, o, endpoint, query)
}

func alarms(o *app.Operator, cmd *cobra.Command, limit int) (adminapi.Alarms, error) {
	return fetchOfOwner(cmd, o, adminapi.ListAlarms, url.Values{"limit": {strconv.Itoa(limit)}})
}

func changeAlarms(o *app.Operator, cmd *cobra.Command, c *adminapi.AlarmChange) (adminapi.Alarms, error) {
	owner, err := ownerFlag(o, cmd)
	if err != nil {
		return adminapi.Alarms{}, err
	}
	c.Owner = owner
	after, err := app.Change(cmd, o, adminapi.ChangeAlarms, c)
	for _, warning := range after.Warnings {
		fmt.Fprintln(o.App.Stderr, "cmq:", warning)
	}
	return after, err
}

// patternsValue is a flag with comma-separated patterns. Repeating the flag appends to the list.
type patternsValue string

func (p *patternsValue) String() string { return string(*p) }

func (p *patternsValue) Type() string { return "string" }

func (p *patternsValue) Set(text string) error {
	*p = patternsValue(strings.Trim(string(*p)+","+text, ","))
	return nil
}

// GetSlice implements pflag.SliceValue, like Append and Replace.
func (p *patternsValue) GetSlice() []string { return strings.Split(string(*p), ",") }

// Append adds patterns.
func (p *patternsValue) Append(text string) error { return p.Set(text) }

// Replace replaces all patterns.
func (p *patternsValue) Replace(patterns []string) error {
	*p = patternsValue(strings.Join(patterns, ","))
	return nil
}

func parseListedID(text string) (uint64, error) {
	id, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, exit.Usagef("%q is not an ID; use the number in the first column of the list of alarms or silences", text)
	}
	return id, nil
}

// alarmAction builds a command that applies the change c to the object that its single argument, NAME or ID, identifies.
func alarmAction(a *app.App, verb, arg, short, done string, c *adminapi.AlarmChange) *cobra.Command {
	cmd := &cobra.Command{Use: verb + " " + arg, Short: short, Args: cmdline.ExactArgs(arg)}
	o := a.AccountAdminFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if arg == "NAME" {
			c.Name = args[0]
		} else {
			c.ID, err = parseListedID(args[0])
			if err != nil {
				return err
			}
		}
		after, err := changeAlarms(o, cmd, c)
		if err != nil {
			return err
		}
		if c.Do == adminapi.DeleteRule && len(rulesNamed(&after, c.Name)) > 0 {
			done = "reset"
		}
		return a.Show(map[string]string{done: args[0]}, nil, [][]string{{done, args[0]}})
	}
	return cmd
}

func alarmList(a *app.App) *cobra.Command {
	cmd := &cobra.Command{Use: "list", Short: "list the active alarms, critical ones first", Args: cmdline.ExactArgs()}
	o := a.AccountAdminFlags(cmd)
	f := cmd.Flags()
	f.Int("limit", 100, "maximum number of alarms to list")
	f.String("rule", "", "only alarms of the rule with this `NAME`")
	f.String("severity", "", "only alarms of this `SEVERITY`: warning or critical")
	f.String("account", "", "only alarms of this `ACCOUNT`, by name or number")
	f.Var(new(patternsValue), "match", "only alarms of queues, subscriptions or nodes whose name matches one of these `PATTERNS`, such as orders-*,billing")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		query := url.Values{}
		for _, name := range []string{"limit", "rule", "severity", "account", "match"} {
			query.Set(name, f.Lookup(name).Value.String())
		}
		all, err := fetchOfOwner(cmd, o, adminapi.ListAlarms, query)
		if err != nil {
			return err
		}
		defer alarmNotes(a, &all)
		return a.Show(all.Active, []string{"ID", "SEVERITY", "RULE", "SUBJECT", "CURRENT VALUE", "VALUE WHEN FIRED", "SINCE", "NOTE"},
			alarmRows(all.Active, !f.Changed("rule") && !f.Changed("match")))
	}
	return cmd
}

// alarmRows returns the table of alarms. With combine, the alarms of one rule for subscriptions with the same
// destination share a row, unless their notes differ.
func alarmRows(alarms []api.Alarm, combine bool) (rows [][]string) {
	causeOf := func(a *api.Alarm) [4]string { return [4]string{a.Rule, a.Account, a.Destination, alarmNote(a)} }
	counts, shown := map[[4]string]int{}, map[[4]string]bool{}
	for _, one := range alarms {
		counts[causeOf(&one)]++
	}
	for _, one := range alarms {
		subject, cause := one.SubjectName(), causeOf(&one)
		if combine && one.Destination != "" && counts[cause] > 1 {
			if shown[cause] {
				continue
			}
			shown[cause] = true
			subject += fmt.Sprintf(" and %d more; see --rule %s", counts[cause]-1, one.Rule)
		}
		unit, current := one.Metric.Info().Unit, "-"
		if one.CurrentValue != nil {
			current = unit.Format(*one.CurrentValue)
		}
		rows = append(rows, []string{fmt.Sprint(one.ID), string(one.Severity), one.Rule, subject, current,
			unit.Format(one.Value), output.Time(one.Since), alarmNote(&one)})
	}
	return rows
}

// alarmNotes prints what the table of alarms does not show: runbooks, omitted alarms, and missing or failing channels.
func alarmNotes(a *app.App, all *adminapi.Alarms) {
	for _, rule := range all.Rules {
		link := runbook.URL(rule.Name)
		if link != "" && slices.ContainsFunc(all.Active, func(one api.Alarm) bool { return one.Rule == rule.Name }) {
			fmt.Fprintf(a.Stderr, "cmq: runbook for %s: %s\n", rule.Name, link)
		}
	}
	if all.Total > len(all.Active) {
		fmt.Fprintf(a.Stderr, "cmq: showing %d of %d alarms; raise --limit to see more\n", len(all.Active), all.Total)
	}
	if all.LeftOut > 0 {
		fmt.Fprintf(a.Stderr, "cmq: %d more alarms would fire, but the cluster keeps at most %d active alarms, and %d for the rules of each account\n",
			all.LeftOut, api.MaxAlarms, api.MaxAccountAlarms)
	}
	if !slices.ContainsFunc(all.Channels, func(ch api.AlarmChannel) bool { return ch.Kind != api.ChannelHeartbeat }) {
		fmt.Fprintln(a.Stderr, "cmq: alarms are sent nowhere, because no channel is configured; see: cmq alarm channel set --help")
	}
	for _, ch := range all.Channels {
		if ch.Failure != "" {
			fmt.Fprintf(a.Stderr, "cmq: channel %s is failing: %s\n", ch.Name, output.OneLine(ch.Failure, 200))
		}
	}
}

func alarmNote(one *api.Alarm) string {
	var notes []string
	switch {
	case one.Silenced:
		notes = append(notes, "silenced")
	case !one.SilencedUntil.IsZero():
		notes = append(notes, "silenced after it fired")
	}
	switch {
	case one.Comment != "":
		notes = append(notes, "acknowledged: "+output.OneLine(one.Comment, 60))
	case !one.Acknowledged.IsZero():
		notes = append(notes, "acknowledged")
	}
	return strings.Join(notes, "; ")
}

func alarmHistory(a *app.App) *cobra.Command {
	cmd := &cobra.Command{Use: "history", Short: "list when alarms fired and cleared, newest first", Args: cmdline.ExactArgs()}
	o := a.AccountAdminFlags(cmd)
	rule := cmd.Flags().String("rule", "", "only alarm events (fired, cleared) of the rule with this `NAME`")
	limit := cmd.Flags().Int("limit", 100, "maximum number of alarm events (fired, cleared) to list")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		page, err := fetchOfOwner(cmd, o, adminapi.ListAlarmEvents, url.Values{"rule": {*rule}, "limit": {strconv.Itoa(*limit)}})
		if err != nil {
			return err
		}
		if *rule != "" && len(page.Events) == 0 && !page.More { // a deleted rule may still have events
			if all, err := alarms(o, cmd, 0); err == nil && len(rulesNamed(&all, *rule)) == 0 {
				return fmt.Errorf("there is no rule %q; see: cmq alarm rule list", *rule)
			}
		}
		if page.More {
			defer fmt.Fprintln(a.Stderr, "cmq: there are older events; raise --limit to see more")
		}
		return a.Show(page.Events, []string{"TIME", "EVENT", "ID", "RULE", "SUBJECT", "NOTE"}, output.Map(page.Events, func(e api.AlarmEvent) []string {
			return []string{output.Time(e.Time), string(e.Change), fmt.Sprint(e.Alarm.ID), e.Alarm.Rule, e.Alarm.SubjectName(),
				cmp.Or(string(e.Reason), alarmNote(&e.Alarm))}
		}))
	}
	return cmd
}

func alarmAck(a *app.App) *cobra.Command {
	cmd := &cobra.Command{Use: "ack ID...", Short: "acknowledge alarms, so that others see they are being handled", Args: cmdline.MinArgs("ID")}
	o, comment := a.AccountAdminFlags(cmd), cmd.Flags().String("comment", "", "`TEXT` of a comment that other operators see with the alarm (default: keep the existing comment)")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		ids := make([]uint64, len(args))
		for i := range args {
			ids[i], err = parseListedID(args[i])
			if err != nil {
				return err
			}
		}
		done := []uint64{}
		for _, id := range ids {
			if _, err = changeAlarms(o, cmd, &adminapi.AlarmChange{Do: adminapi.Acknowledge, ID: id, Comment: *comment}); err != nil {
				break
			}
			done = append(done, id)
		}
		rows := output.Map(done, func(id uint64) []string { return []string{"acknowledged", fmt.Sprint(id)} })
		return errors.Join(err, a.Show(map[string][]uint64{"acknowledged": done}, nil, rows))
	}
	return cmd
}

func alarmSilence(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "silence", Short: "suppress the notifications of new alarms for a while", Args: cmdline.ExactArgs(),
		Long: "Suppresses the notifications of new alarms for a while: of all alarms, or of those that the flags select. Silenced alarms are\n" +
			"still listed. If an alarm is still active when the silence ends, it is sent then.",
	}
	o, f, c := a.AccountAdminFlags(cmd), cmd.Flags(), &adminapi.AlarmChange{Do: adminapi.Silence}
	var length time.Duration
	flagvalue.DurationVar(f, &length, "for", time.Hour, "duration of the silence, at most 90d")
	f.StringVar(&c.Silence.Rule, "rule", "", "only alarms of the rule with this `NAME`")
	f.StringVar(&c.Silence.Account, "account", "", "only alarms of this `ACCOUNT`, by name or number")
	f.Var((*patternsValue)(&c.Silence.Match), "match", "silence only alarms of queues, subscriptions or nodes whose name matches one of these `PATTERNS`, such as orders-*,billing")
	f.StringVar(&c.Silence.Comment, "comment", "", "`TEXT` that explains the silence")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		for _, name := range []string{"rule", "account", "match"} {
			if f.Changed(name) && f.Lookup(name).Value.String() == "" {
				return exit.Usagef("--%s is empty; give it a value, or leave the flag out to silence alarms without this filter", name)
			}
		}
		c.Silence.Until = o.Now().Add(length)
		after, err := changeAlarms(o, cmd, c)
		if err != nil {
			return err
		}
		return showSilences(a, slices.DeleteFunc(after.Silences, func(s api.Silence) bool { return s.Until.UnixMilli() != c.Silence.Until.UnixMilli() }))
	}
	return cmd
}

// alarmConfigCommand builds a command that shows one part of the alarm configuration.
func alarmConfigCommand(a *app.App, use, short string, show func(*adminapi.Alarms) error) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Args: cmdline.ExactArgs()}
	o := a.AccountAdminFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		all, err := alarms(o, cmd, 0)
		if err != nil {
			return err
		}
		return show(&all)
	}
	return cmd
}

func alarmSilences(a *app.App) *cobra.Command {
	return alarmConfigCommand(a, "silences", "list the active silences", func(all *adminapi.Alarms) error { return showSilences(a, all.Silences) })
}

func showSilences(a *app.App, list []api.Silence) error {
	return a.Show(list, []string{"ID", "RULE", "ACCOUNT", "MATCH", "UNTIL", "COMMENT"}, output.Map(list, func(s api.Silence) []string {
		return []string{fmt.Sprint(s.ID), cmp.Or(s.Rule, "*"), cmp.Or(s.AccountName, s.Account, "*"), cmp.Or(s.Match, "*"), output.Time(s.Until), output.OneLine(s.Comment, 60)}
	}))
}

func alarmUnsilence(a *app.App) *cobra.Command {
	return alarmAction(a, "unsilence", "ID", "end a silence", "ended", &adminapi.AlarmChange{Do: adminapi.Unsilence})
}
