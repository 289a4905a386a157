package console

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/quantity"
)

// requestedRule returns the rule named in the URL, or a new unnamed rule, and the names of all existing rules.
func (v *pageRequest) requestedRule() (rule api.AlarmRule, existing []string, err error) {
	all, err := v.activeAlarms(0, 1)
	rule = api.AlarmRule{Scopes: []api.Scope{api.ScopeQueue}, Metric: api.MetricActive, Threshold: 1000, ForSeconds: 60, Severity: api.Warning}
	for _, r := range all.Rules {
		existing = append(existing, r.Name)
		if r.Name == v.formValue("rule") {
			rule = r.AlarmRule
		}
	}
	if err == nil && rule.Name != v.formValue("rule") {
		err = v.errNotFound(v.formValue("rule"))
	}
	return rule, existing, err
}

// thresholdText formats a metric value without rounding, in the syntax of parseThreshold.
func thresholdText(m api.Metric, value float64) string {
	if m.Info().Unit != api.UnitSeconds {
		return strconv.FormatFloat(value, 'f', -1, 64)
	} else if value == math.Trunc(value) {
		return formatShortDuration(int64(value))
	}
	return strconv.FormatFloat(value, 'f', -1, 64) + "s"
}

// parseThreshold parses a value of the metric. A number without a unit is in the metric's unit.
func parseThreshold(m api.Metric, text string) (float64, bool) {
	value, err := strconv.ParseFloat(text, 64)
	switch unit := m.Info().Unit; {
	case err == nil:
	case unit == api.UnitSeconds:
		d, err := quantity.ParseDuration(text)
		return d.Seconds(), err == nil && d >= 0
	case unit == api.UnitBytes:
		n, err := quantity.ParseSize(text)
		return float64(n), err == nil && n >= 0
	}
	return value, err == nil && value >= 0 && !math.IsInf(value, 0)
}

func (v *pageRequest) ruleForm(r *api.AlarmRule) *form {
	var metrics []option
	for m := api.MetricActive; m < api.MetricEnd; m++ {
		metrics = append(metrics, option{m.String(), v.catalog.metricName(m)})
	}
	clears, side := "", "above"
	if r.Clear != nil {
		clears = thresholdText(r.Metric, *r.Clear)
	}
	if r.Below {
		side = "below"
	}
	all, known := v.t("form.all"), api.Scopes
	where := []*field{
		{Name: "match", Flag: "match", Label: v.t("rule.match"), Now: r.Match, Hint: v.t("rule.matchHint")},
		{Name: "except", Flag: "except", Label: v.t("rule.except"), Now: r.Except},
	}
	if v.operator != nil {
		where = append(where, &field{Name: "account", Flag: "account", Label: v.t("usage.account"), Now: r.Account, Hint: all})
	} else {
		known = []api.Scope{api.ScopeQueue, api.ScopeSubscription, api.ScopeAccount}
		metrics = slices.DeleteFunc(metrics, func(o option) bool {
			var m api.Metric
			return m.UnmarshalText([]byte(o.Value)) != nil || !slices.ContainsFunc(known, func(s api.Scope) bool { return s.Check(m) == nil })
		})
	}
	return v.form(
		group{v.t("rule.when"), []*field{
			{Name: "metric", Flag: "metric", Label: v.t("rule.metric"), Now: r.Metric.String(), Options: metrics},
			{Name: "side", Label: v.t("rule.side"), Now: side, Options: []option{{"above", v.t("rule.above")}, {"below", v.t("rule.below")}}},
			{Name: "threshold", Duration: true, Label: v.t("rule.threshold"), Now: thresholdText(r.Metric, r.Threshold), Hint: v.t("rule.thresholdHint")},
			{Name: "for", Duration: true, Flag: "for", Label: v.t("rule.for"), Now: formatShortDuration(r.ForSeconds)},
			{Name: "clear", Duration: true, Flag: "clear", Label: v.t("rule.clear"), Now: clears, Hint: v.t("rule.clearHint")},
			{Name: "clearFor", Duration: true, Flag: "clear-for", Label: v.t("rule.clearFor"), Now: formatShortDuration(r.ClearForSeconds)},
		}},
		group{v.t("rule.where"), append([]*field{
			{Name: "scopes", Flag: "scope", Each: v.parseScopes, Label: v.t("rule.scopes"),
				Now: v.scopeNames(r.Scopes), Hint: v.scopeNames(known)},
		}, where...)},
		group{v.t("rule.notify"), []*field{
			{Name: "severity", Flag: "severity", Label: v.t("rule.severity"), Now: string(r.Severity), Options: []option{{"warning", v.t("severity.warning")}, {"critical", v.t("severity.critical")}}},
			{Name: "channels", Flag: "channel", Each: splitCommaStrings, Label: v.t("tab.channels"), Now: strings.Join(r.Channels, ", "), Hint: all},
			{Name: "disabled", Flag: "disabled", Label: v.t("message.state"), Now: strconv.FormatBool(r.Disabled), Options: []option{{"false", v.t("value.on")}, {"true", v.t("value.off")}}},
			{Name: "advice", Flag: "advice", Lines: true, Label: v.t("rule.advice"), Now: r.Advice},
		}})
}

func (v *pageRequest) scopeNames(list []api.Scope) string {
	names := make([]string, len(list))
	for i, scope := range list {
		names[i] = v.t("scope." + string(scope))
	}
	return strings.Join(names, ", ")
}

// checkScopes records an error unless the rule has resource types, and all of them have its metric.
func checkScopes(f *form, r *api.AlarmRule) {
	lacksMetric := func(s api.Scope) bool { return s.Check(r.Metric) != nil }
	if f.err == nil && (len(r.Scopes) == 0 || slices.ContainsFunc(r.Scopes, lacksMetric)) {
		v, suitable := f.v, slices.DeleteFunc(slices.Clone(api.Scopes), lacksMetric)
		metric := v.catalog.metricName(r.Metric)
		f.err = v.localizedError("bad.scope", metric, v.scopeNames(suitable), v.t("rule.scopes"))
	}
}

// parseScopes splits a list of scopes, and replaces their translated names with the names of the API.
func (v *pageRequest) parseScopes(text string) []string {
	names := splitCommaStrings(text)
	for _, scope := range api.Scopes {
		if i := slices.Index(names, v.t("scope."+string(scope))); i >= 0 {
			names[i] = string(scope)
		}
	}
	return names
}

// ruleOf builds a rule from the form. It records parse errors in f.err; the admin handler does the remaining validation.
func ruleOf(f *form) api.AlarmRule {
	r := api.AlarmRule{
		Match: f.value("match"), Except: f.value("except"), Below: f.value("side") == "below",
		Severity: api.Severity(f.value("severity")), Channels: splitCommaStrings(f.value("channels")), Advice: f.value("advice"), Disabled: f.value("disabled") == "true",
	}
	if slices.ContainsFunc(f.Groups[1].Fields, func(x *field) bool { return x.Name == "account" }) { // only operators have this field
		r.Account = f.value("account")
	}
	f.check("metric", r.Metric.UnmarshalText([]byte(f.value("metric"))) == nil)
	for _, scope := range f.v.parseScopes(f.value("scopes")) {
		r.Scopes = append(r.Scopes, api.Scope(scope))
	}
	checkScopes(f, &r)
	threshold := func(name string) float64 {
		value, ok := parseThreshold(r.Metric, f.value(name))
		f.check(name, ok)
		return value
	}
	seconds := func(name string) int64 {
		d, ok := parseDuration(cmp.Or(f.value(name), "0"))
		f.check(name, ok)
		return int64(d.Seconds())
	}
	r.Threshold, r.ForSeconds, r.ClearForSeconds = threshold("threshold"), seconds("for"), seconds("clearFor")
	if f.value("clear") != "" {
		r.Clear = new(threshold("clear"))
	}
	return r
}

func (v *pageRequest) rule() error {
	r, _, err := v.requestedRule()
	if err != nil {
		return err
	}
	f := v.ruleForm(&r)
	v.Commands = []string{"cmq alarm rule set " + shellQuote(cmp.Or(r.Name, "NAME")) +
		formatFlags("scope", strings.Join(v.parseScopes(f.value("scopes")), ","), "metric", f.value("metric"), f.field("side").Now, f.value("threshold"), "for", f.value("for"))}
	return v.renderPage("rule", cmp.Or(v.catalog.ruleTitle(r.Name), v.t("rule.new")), f)
}

func (v *pageRequest) putRule() error {
	was, existing, err := v.requestedRule()
	f := v.ruleForm(&was)
	r := ruleOf(f)
	r.Name = cmp.Or(was.Name, v.formValue("name"))
	save := func() error {
		return v.changeAlarms(&adminapi.AlarmChange{Do: adminapi.PutRule, Rule: r}, "changed", "alarms/rules")
	}
	switch err = cmp.Or(err, f.err); {
	case err != nil:
		return err
	case was.Name != "":
		return f.review(r.Name, "cmq alarm rule set "+shellQuote(r.Name)+formatFlags(f.value("side"), f.value("threshold")), save)
	case slices.Contains(existing, r.Name):
		return v.localizedError("bad.taken", r.Name)
	}
	return save()
}

func (v *pageRequest) deleteRule() error {
	name := v.formValue("rule")
	c := v.deletion(name, v.t("rule.deleteAbout"), "cmq alarm rule delete "+shellQuote(name))
	if v.formValue("do") == "reset" {
		c.Title = v.t("title.resetRule", name)
		c.Button = v.t("rule.reset")
		c.Says = []string{v.t("rule.resetAbout")}
	}
	if !v.confirmed(c) {
		return nil
	}
	return v.changeAlarms(&adminapi.AlarmChange{Do: adminapi.DeleteRule, Name: name}, "access", "alarms/rules")
}
