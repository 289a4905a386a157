package alarm

import (
	"math"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/observe/history"
)

func measured(scope api.Scope, name string, m api.Metric, v float64) Measurement {
	row := new(history.Row)
	row.Values[m] = v
	return Measurement{api.Subject{Scope: scope, Account: "1", Name: name}, row}
}

func backlogRule() api.AlarmRule {
	return api.AlarmRule{Name: "r", Scopes: []api.Scope{api.ScopeQueue}, Metric: api.MetricActive, Threshold: 5, Severity: api.Warning}
}

// Each case has one sample every 10 seconds: a value, ? for unknown, or x for deleted. The mark s means during a silence, and f
// means on a follower. In the outcome, F is fired, S fired while silenced, U unsilenced and C cleared.
func TestEvaluationSequences(t *testing.T) {
	type rule = api.AlarmRule
	for name, c := range map[string]struct {
		change      func(*rule)
		story, want string
	}{
		"fires once and clears":         {func(*rule) {}, "5 6 9 5 5 6", ".F.C.F"},
		"a dip restarts the duration":   {func(r *rule) { r.ForSeconds = 20 }, "6 6 1 6 6 6", ".....F"},
		"hysteresis":                    {func(r *rule) { r.Clear = new(2.0) }, "6 4 6 3 2 4", "F...C."},
		"clearing takes time":           {func(r *rule) { r.ClearForSeconds = 10 }, "6 1 6 1 1", "F...C"},
		"unknown changes nothing":       {func(r *rule) { r.ForSeconds = 20 }, "6 ? ? 6 ? 1", "...F.C"},
		"unknown is not below":          {func(r *rule) { r.Below = true }, "? 0 5", ".FC"},
		"a countdown that does not run": {func(r *rule) { r.Below, r.Metric = true, api.MetricExpiresIn }, "0 9 4 0", "..FC"},
		"deleted":                       {func(r *rule) { r.ClearForSeconds = 99 }, "6 x", "FC"},
		"a new leader knows the past":   {func(r *rule) { r.ForSeconds = 20 }, "6f 6f 6f 6", "...F"},
		"outlasts a silence":            {func(*rule) {}, "6s 6s 6 6 1", "S.U.C"},
		"recovers as the silence ends":  {func(r *rule) { r.ClearForSeconds = 10 }, "6s 1 1", "S.C"},
		"disabled":                      {func(r *rule) { r.Disabled = true }, "6", "."},
		"another account":               {func(r *rule) { r.Account = "2" }, "6", "."},
		"another scope":                 {func(r *rule) { r.Scopes[0] = api.ScopeSubscription }, "6", "."},
		"one of the patterns, any case": {func(r *rule) { r.Match = "x,O*d*-EU" }, "6", "F"},
		"patterns match the whole name": {func(r *rule) { r.Match = "orders,*ord,orders-e*eu,*x*" }, "6", "."},
		"excepted":                      {func(r *rule) { r.Except = "*-eu" }, "6", "."},
	} {
		r, e, got := backlogRule(), Evaluator{}, ""
		c.change(&r)
		var active []*api.Alarm
		for i, word := range strings.Fields(c.story) {
			in := &Input{Now: time.Duration(i) * 10 * time.Second, Rules: []*rule{&r}, Active: active, Silences: []*api.Silence{{Rule: "other"}, {Account: "2"}, {Match: "x"}}}
			v, _ := strconv.ParseFloat(word[:1], 64)
			in.Sample = []Measurement{measured(api.ScopeQueue, "orders-eu", r.Metric, v)}
			switch word[len(word)-1] {
			case '?':
				in.Sample[0].Unknown = history.AllMetrics
			case 'x':
				in.Sample = nil
			case 's':
				in.Silences[0] = &api.Silence{Rule: "r", Match: "orders-*"}
			}
			mark := "."
			switch changes := e.Evaluate(in); {
			case strings.HasSuffix(word, "f"):
			case len(changes.Fire) > 0:
				mark, active = map[bool]string{false: "F", true: "S"}[changes.Fire[0].Silenced], []*api.Alarm{&changes.Fire[0]}
			case len(changes.Clear) > 0:
				mark, active = "C", nil
			case len(changes.Unsilence) > 0:
				mark, active[0].Silenced = "U", false
			}
			got += mark
		}
		require.Equal(t, c.want, got, name)
	}
}

func TestQueuesDoNotCrowdOutNodes(t *testing.T) {
	in := &Input{Rules: Rules(nil, &api.Sites{Other: api.Site{Number: 2}}, api.NewestLevel)}
	for i := range api.MaxAlarms + 3 {
		in.Sample = append(in.Sample, measured(api.ScopeQueue, strconv.Itoa(i), api.MetricDeadHere, 1))
	}
	in.Sample = append(in.Sample, measured(api.ScopeNode, "1", api.MetricReplicasMissing, 1))
	Find(in.Rules, "replica-missing").ForSeconds = 0
	changes := new(Evaluator).Evaluate(in)
	require.Equal(t, 3, changes.LeftOut)
	require.Equal(t, "replica-missing", changes.Fire[api.MaxAlarms].Rule)
}

func TestBadRules(t *testing.T) {
	for _, r := range builtIn() {
		require.NoError(t, CheckRule(r))
	}
	for want, change := range map[string]func(*api.AlarmRule){
		"cannot name a rule":     func(r *api.AlarmRule) { r.Name = "a b" },
		"needs a metric":         func(r *api.AlarmRule) { r.Scopes = nil },
		"no scope":               func(r *api.AlarmRule) { r.Scopes[0] = "topic" },
		"has no metric":          func(r *api.AlarmRule) { r.Metric = api.MetricDiskFree },
		"belongs to no account":  func(r *api.AlarmRule) { r.Scopes[0], r.Account = api.ScopeNode, "1" },
		"no names to match":      func(r *api.AlarmRule) { r.Scopes[0], r.Match = api.ScopeCluster, "a" },
		"a number from 0":        func(r *api.AlarmRule) { r.Threshold = math.NaN() },
		"ever below 0":           func(r *api.AlarmRule) { r.Below, r.Threshold = true, 0 },
		"where it still fires":   func(r *api.AlarmRule) { r.Clear = new(6.0) },
		"24 hours":               func(r *api.AlarmRule) { r.ForSeconds = -1 },
		"warning or critical":    func(r *api.AlarmRule) { r.Severity = "page" },
		"is not a valid pattern": func(r *api.AlarmRule) { r.Match = "orders.*" },
		"one line":               func(r *api.AlarmRule) { r.Advice = "a\x1b[2J" },
	} {
		r := backlogRule()
		change(&r)
		require.ErrorContains(t, CheckRule(&r), want)
	}
}

func TestClearingHasReason(t *testing.T) {
	value := func(in *Input, v float64) { in.Sample[0].Values[api.MetricExpiresIn] = v }
	for i, c := range []struct {
		left   float64
		change func(*Input)
		want   api.ClearReason
		fires  int
	}{
		{50, func(in *Input) { value(in, 0) }, api.ClearRecovered, 0},
		{5, func(in *Input) { value(in, 0) }, api.ClearExpired, 0},
		{50, func(in *Input) { in.Sample = nil }, api.ClearSubjectDeleted, 0},
		{50, func(in *Input) { in.Rules = nil }, api.ClearRuleDeleted, 0},
		{50, func(in *Input) { in.Rules[0].Disabled = true }, api.ClearRuleDisabled, 0},
		{50, func(in *Input) { in.Rules[0].Except = "q" }, api.ClearRuleChanged, 0},
		{50, func(in *Input) { in.Rules[0].Threshold = 20 }, api.ClearRuleChanged, 0},
		{50, func(in *Input) { in.Rules[0].Severity, in.Rules[0].ForSeconds = api.Critical, 60 }, api.ClearRuleChanged, 1},
	} {
		r, e := backlogRule(), Evaluator{}
		r.Metric, r.Below, r.Threshold = api.MetricExpiresIn, true, 100
		in := &Input{Interval: history.Step, Rules: []*api.AlarmRule{&r}, Sample: []Measurement{measured(api.ScopeQueue, "q", r.Metric, c.left)}}
		in.Active = []*api.Alarm{&e.Evaluate(in).Fire[0]}
		require.Zero(t, e.Evaluate(in), i)
		c.change(in)
		got := e.Evaluate(in)
		require.Equal(t, []api.AlarmClearing{{Reason: c.want}}, got.Clear, i)
		require.Len(t, got.Fire, c.fires, i)
	}
}
