package monitorcmd

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/api/terms"
	"github.com/opencmq/cmq/internal/base/quantity"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
	"github.com/opencmq/cmq/internal/cli/output"
)

func alarmRuleCommand(a *app.App) *cobra.Command {
	cmd := &cobra.Command{Use: "rule", Short: "manage the rules that raise alarms"}
	cmd.AddCommand(
		alarmConfigCommand(a, "list", "list the alarm rules, including the built-in rules", func(all *adminapi.Alarms) error { return showRules(a, all.Rules) }),
		alarmRuleSet(a),
		alarmAction(a, "delete", "NAME", "delete an alarm rule, or reset a built-in rule to its defaults", "deleted", &adminapi.AlarmChange{Do: adminapi.DeleteRule}))
	return cmdline.Group(cmd)
}

func rulesNamed(all *adminapi.Alarms, name string) []adminapi.AlarmRule {
	return slices.DeleteFunc(slices.Clone(all.Rules), func(r adminapi.AlarmRule) bool { return r.Name != name })
}

func showRules(a *app.App, list []adminapi.AlarmRule) error {
	return a.Show(list, []string{"NAME", "WATCHES", "FIRES", "CLEARS", "SEVERITY", "CHANNELS", "STATE"}, output.Map(list, func(r adminapi.AlarmRule) []string {
		var watches strings.Builder
		watches.WriteString(strings.Join(output.Map(r.Scopes, func(s api.Scope) string { return string(s) }), ","))
		for _, part := range [][2]string{{" ", r.Match}, {" except ", r.Except}, {" of account ", cmp.Or(r.AccountName, r.Account)}} {
			if part[1] != "" {
				watches.WriteString(part[0] + part[1])
			}
		}
		clears, state := "at "+r.Metric.Info().Unit.Format(*cmp.Or(r.Clear, &r.Threshold)), "ok"
		if r.ClearForSeconds > 0 {
			clears += " for " + api.UnitSeconds.Format(float64(r.ClearForSeconds))
		}
		if r.Disabled {
			state = "disabled"
		} else if r.Firing > 0 {
			state = fmt.Sprint(r.Firing, " firing")
		}
		fires := metricTerm(r.Metric) + strings.TrimPrefix(r.Condition(), r.Metric.String())
		return []string{r.Name, watches.String(), fires, clears, string(r.Severity), cmp.Or(strings.Join(r.Channels, ","), "all"), state}
	}))
}

func alarmRuleSet(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "set NAME", Short: "add or change an alarm rule", Args: cmdline.ExactArgs("NAME"),
		Long: "Adds a rule, or changes the given settings of an existing rule. A new rule needs --metric, and --above or --below; cmq history\n" +
			"--help lists the metrics. Write values in the metric's unit: 1000, 0.5, 10m or 20G.",
	}
	o, flags := a.AccountAdminFlags(cmd), newRuleFlags(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if flags.Changed("above") && flags.Changed("below") {
			return exit.Usagef("give --above or --below, not both; for an upper and a lower threshold, create two rules")
		}
		all, err := alarms(o, cmd, 0)
		if err != nil {
			return err
		}
		rule := api.AlarmRule{Name: args[0]}
		if old := rulesNamed(&all, rule.Name); len(old) > 0 {
			rule = old[0].AlarmRule
		}
		if err := flags.apply(&rule); err != nil {
			return err
		}
		if all, err = changeAlarms(o, cmd, &adminapi.AlarmChange{Do: adminapi.PutRule, Rule: rule}); err != nil {
			return err
		}
		return showRules(a, rulesNamed(&all, rule.Name))
	}
	return cmd
}

// ruleFlags holds the flags of cmq alarm rule set.
type ruleFlags struct {
	*pflag.FlagSet
	scopes, channels  []string
	fireFor, clearFor time.Duration
	disabled          bool
}

func newRuleFlags(set *pflag.FlagSet) *ruleFlags {
	f := &ruleFlags{FlagSet: set}
	f.StringSliceVar(&f.scopes, "scope", nil, "`SCOPES` to watch: queue, subscription, account, node or cluster (default: the first of these scopes that has the metric)")
	f.String("account", "", "watch only this `ACCOUNT`, by name or number")
	f.Var(new(patternsValue), "match", "watch only queues, subscriptions or nodes whose name matches one of these `PATTERNS`, such as orders-*,billing")
	f.Var(new(patternsValue), "except", "exclude queues, subscriptions or nodes whose name matches one of these `PATTERNS`")
	f.String("metric", "", "`NAME` of the metric")
	f.String("above", "", "fire when the metric is above this `VALUE`")
	f.String("below", "", "fire when the metric is below this `VALUE`")
	flagvalue.DurationVar(set, &f.fireFor, "for", 0, "how long the metric must stay beyond the threshold before the alarm fires")
	f.String("clear", "", "clear the alarm only when the metric is back at this `VALUE` (default: the threshold; giving --above or --below restores this default)")
	flagvalue.DurationVar(set, &f.clearFor, "clear-for", 0, "how long the metric must stay at the --clear value, or on its normal side, before the alarm clears")
	f.String("severity", "", "severity of the rule's alarms: warning (the default) or critical")
	f.StringSliceVar(&f.channels, "channel", nil, "send the rule's alarms only to the channels with these `NAMES` (default: all)")
	f.String("advice", "", "`TEXT` that is sent with the alarm, and says what to do")
	f.BoolVar(&f.disabled, "disabled", false, "disable the rule; --disabled=false enables it again")
	return f
}

func (f *ruleFlags) text(name string) string { return f.Lookup(name).Value.String() }

// apply copies into r the values of the flags that were given.
func (f *ruleFlags) apply(r *api.AlarmRule) error {
	f.Visit(func(flag *pflag.Flag) {
		switch text := flag.Value.String(); flag.Name {
		case "scope":
			r.Scopes = output.Map(f.scopes, func(s string) api.Scope { return api.Scope(s) })
		case "account":
			r.Account = text
		case "match":
			r.Match = text
		case "except":
			r.Except = text
		case "for":
			r.ForSeconds = int64(f.fireFor / time.Second)
		case "clear-for":
			r.ClearForSeconds = int64(f.clearFor / time.Second)
		case "severity":
			r.Severity = api.Severity(text)
		case "channel":
			r.Channels = f.channels
		case "advice":
			r.Advice = text
		case "disabled":
			r.Disabled = f.disabled
		}
	})
	return f.applyCondition(r)
}

func (f *ruleFlags) applyCondition(r *api.AlarmRule) error {
	before := r.Metric
	if err := r.Metric.UnmarshalText([]byte(cmp.Or(terms.MetricName(f.text("metric")), before.String()))); err != nil {
		return exit.Usagef("--metric: %v", err)
	}
	switch {
	case r.Metric == 0:
		return exit.Usagef("there is no rule %q yet; a new one needs --metric, and --above or --below", r.Name)
	case r.Metric != before && !f.Changed("above") && !f.Changed("below"):
		return exit.Usagef("--metric needs a threshold: --above or --below")
	case len(r.Scopes) == 0:
		r.Scopes = r.Metric.Info().Scopes[:1]
	}
	for _, name := range []string{"above", "below", "clear"} {
		if !f.Changed(name) {
			continue
		}
		switch v, err := parseValue(r.Metric.Info().Unit, f.text(name)); {
		case err != nil:
			return exit.Usagef("--%s %s: %v", name, f.text(name), err)
		case name == "clear":
			r.Clear = &v
		default:
			r.Threshold, r.Below, r.Clear = v, name == "below", nil
		}
	}
	return nil
}

func parseValue(unit api.Unit, text string) (float64, error) {
	switch unit {
	case api.UnitSeconds:
		d, err := quantity.ParseDuration(text)
		return d.Seconds(), err
	case api.UnitBytes:
		var bytes flagvalue.Size
		err := bytes.Set(text)
		return float64(bytes), err
	}
	v, err := strconv.ParseFloat(strings.TrimSuffix(text, "/s"), 64)
	if err != nil || math.IsNaN(v) || math.IsInf(v, 0) {
		return 0, errors.New("write a number, such as 1000 or 0.5")
	}
	return v, nil
}
