package alarm

import (
	"math"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cmq"
	"github.com/opencmq/cmq/internal/history"
)

func measured(scope cmq.Scope, name string, m cmq.Metric, v float64) Measurement {
	row := new(history.Row)
	row.Values[m] = v
	return Measurement{cmq.Subject{Scope: scope, Account: "1", Name: name}, row}
}

func backlogRule() cmq.AlarmRule {
	return cmq.AlarmRule{Name: "r", Scopes: []cmq.Scope{cmq.ScopeQueue}, Metric: cmq.MetricActive, Threshold: 5, Severity: cmq.Warning}
}

// A story has a sample every 10 seconds: a value, ? unknown, or x deleted; with s during a silence, and with f on a node that does not lead.
// The outcome has F fired, S fired in silence, U unsilenced and C cleared.
func TestStories(t *testing.T) {
	type rule = cmq.AlarmRule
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
		"a countdown that does not run": {func(r *rule) { r.Below, r.Metric = true, cmq.MetricExpiresIn }, "0 9 4 0", "..FC"},
		"deleted":                       {func(r *rule) { r.ClearForSeconds = 99 }, "6 x", "FC"},
		"a new leader knows the past":   {func(r *rule) { r.ForSeconds = 20 }, "6f 6f 6f 6", "...F"},
		"outlasts a silence":            {func(*rule) {}, "6s 6s 6 6 1", "S.U.C"},
		"recovers as the silence ends":  {func(r *rule) { r.ClearForSeconds = 10 }, "6s 1 1", "S.C"},
		"disabled":                      {func(r *rule) { r.Disabled = true }, "6", "."},
		"another account":               {func(r *rule) { r.Account = "2" }, "6", "."},
		"another scope":                 {func(r *rule) { r.Scopes[0] = cmq.ScopeSubscription }, "6", "."},
		"one of the patterns, any case": {func(r *rule) { r.Match = "x,O*d*-EU" }, "6", "F"},
		"patterns match the whole name": {func(r *rule) { r.Match = "orders,*ord,orders-e*eu,*x*" }, "6", "."},
		"excepted":                      {func(r *rule) { r.Except = "*-eu" }, "6", "."},
	} {
		r, e, got := backlogRule(), Evaluator{}, ""
		c.change(&r)
		var active []*cmq.Alarm
		for i, word := range strings.Fields(c.story) {
			in := &Input{Now: time.Duration(i) * 10 * time.Second, Rules: []*rule{&r}, Active: active, Silences: []*cmq.Silence{{Rule: "other"}, {Account: "2"}, {Match: "x"}}}
			v, _ := strconv.ParseFloat(word[:1], 64)
			switch in.Sample = []Measurement{measured(cmq.ScopeQueue, "orders-eu", r.Metric, v)}; word[len(word)-1] {
			case '?':
				in.Sample[0].Unknown = history.AllMetrics
			case 'x':
				in.Sample = nil
			case 's':
				in.Silences[0] = &cmq.Silence{Rule: "r", Match: "orders-*"}
			}
			mark := "."
			switch changes := e.Evaluate(in); {
			case strings.HasSuffix(word, "f"):
			case len(changes.Fire) > 0:
				mark, active = map[bool]string{false: "F", true: "S"}[changes.Fire[0].Silenced], []*cmq.Alarm{&changes.Fire[0]}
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
	in := &Input{Rules: Rules(nil, &cmq.Sites{Other: cmq.Site{Number: 2}})}
	for i := range cmq.MaxAlarms + 3 {
		in.Sample = append(in.Sample, measured(cmq.ScopeQueue, strconv.Itoa(i), cmq.MetricDeadHere, 1))
	}
	in.Sample = append(in.Sample, measured(cmq.ScopeNode, "1", cmq.MetricReplicasMissing, 1))
	Find(in.Rules, "replica-missing").ForSeconds = 0
	changes := new(Evaluator).Evaluate(in)
	require.Equal(t, 3, changes.LeftOut)
	require.Equal(t, "replica-missing", changes.Fire[cmq.MaxAlarms].Rule)
}

func TestBadRules(t *testing.T) {
	for _, r := range builtIn() {
		require.NoError(t, CheckRule(r))
	}
	for want, change := range map[string]func(*cmq.AlarmRule){
		"cannot name a rule":    func(r *cmq.AlarmRule) { r.Name = "a b" },
		"needs a metric":        func(r *cmq.AlarmRule) { r.Scopes = nil },
		"no scope":              func(r *cmq.AlarmRule) { r.Scopes[0] = "topic" },
		"has no metric":         func(r *cmq.AlarmRule) { r.Metric = cmq.MetricDiskFree },
		"belongs to no account": func(r *cmq.AlarmRule) { r.Scopes[0], r.Account = cmq.ScopeNode, "1" },
		"no names to match":     func(r *cmq.AlarmRule) { r.Scopes[0], r.Match = cmq.ScopeCluster, "a" },
		"a number from 0":       func(r *cmq.AlarmRule) { r.Threshold = math.NaN() },
		"ever below 0":          func(r *cmq.AlarmRule) { r.Below, r.Threshold = true, 0 },
		"where it still fires":  func(r *cmq.AlarmRule) { r.Clear = new(6.0) },
		"24 hours":              func(r *cmq.AlarmRule) { r.ForSeconds = -1 },
		"warning or critical":   func(r *cmq.AlarmRule) { r.Severity = "page" },
		"matches no name":       func(r *cmq.AlarmRule) { r.Match = "orders.*" },
		"one line":              func(r *cmq.AlarmRule) { r.Advice = "a\x1b[2J" },
	} {
		r := backlogRule()
		change(&r)
		require.ErrorContains(t, CheckRule(&r), want)
	}
}

func TestClearingSaysWhy(t *testing.T) {
	value := func(in *Input, v float64) { in.Sample[0].Values[cmq.MetricExpiresIn] = v }
	for i, c := range []struct {
		left   float64
		change func(*Input)
		want   cmq.ClearReason
		fires  int
	}{
		{50, func(in *Input) { value(in, 0) }, cmq.ClearRecovered, 0},
		{5, func(in *Input) { value(in, 0) }, cmq.ClearExpired, 0},
		{50, func(in *Input) { in.Sample = nil }, cmq.ClearSubjectDeleted, 0},
		{50, func(in *Input) { in.Rules = nil }, cmq.ClearRuleDeleted, 0},
		{50, func(in *Input) { in.Rules[0].Disabled = true }, cmq.ClearRuleDisabled, 0},
		{50, func(in *Input) { in.Rules[0].Except = "q" }, cmq.ClearRuleChanged, 0},
		{50, func(in *Input) { in.Rules[0].Threshold = 20 }, cmq.ClearRuleChanged, 0},
		{50, func(in *Input) { in.Rules[0].Severity, in.Rules[0].ForSeconds = cmq.Critical, 60 }, cmq.ClearRuleChanged, 1},
	} {
		r, e := backlogRule(), Evaluator{}
		r.Metric, r.Below, r.Threshold = cmq.MetricExpiresIn, true, 100
		in := &Input{Interval: history.Step, Rules: []*cmq.AlarmRule{&r}, Sample: []Measurement{measured(cmq.ScopeQueue, "q", r.Metric, c.left)}}
		in.Active = []*cmq.Alarm{&e.Evaluate(in).Fire[0]}
		require.Zero(t, e.Evaluate(in), i)
		c.change(in)
		got := e.Evaluate(in)
		require.Equal(t, []cmq.Clearing{{Reason: c.want}}, got.Clear, i)
		require.Len(t, got.Fire, c.fires, i)
	}
}
