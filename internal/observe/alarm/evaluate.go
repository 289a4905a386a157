package alarm

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/observe/history"
)

// Measurement is the metrics of one subject at one time.
type Measurement struct {
	api.Subject
	*history.Row
}

// Input holds the inputs of one evaluation.
type Input struct {
	Now      time.Duration // monotonic time
	Rules    []*api.AlarmRule
	Silences []*api.Silence // the active silences
	Active   []*api.Alarm
	Sample   []Measurement // includes the existing subjects that have an alarm or violate a rule
	Interval time.Duration // between samples

	// Standby is set on nodes that do not lead set 0. It yields only changes that have a duration and are one interval overdue,
	// which a restarted leader would miss.
	Standby bool
	// Partial is true if some node's report is missing. The leader may have that report, so a standby does not change alarms about
	// nodes or the cluster.
	Partial bool
}

// Changes lists the changes to apply to the active alarms.
type Changes struct {
	Fire      []api.Alarm
	Clear     []api.AlarmClearing // to be applied before Fire
	Unsilence []uint64
	LeftOut   int // alarms of the cluster's rules that did not fire because of api.MaxAlarms

	LeftOutOf map[string]int // by account: alarms of its rules that did not fire because of the limits for accounts
}

// Evaluator tracks how long each alarm's condition to fire or clear has held. It repeats a change until Input.Active reflects it.
// Every node can therefore evaluate, and a new leader knows how long each condition has held.
type Evaluator struct {
	since  map[pending]time.Duration
	ranOut map[uint64]bool // active alarms whose countdown has reached its last interval
}

// instance is a rule applied to one subject.
type instance struct {
	rule    string
	metric  api.Metric
	subject api.Subject
}

type pending struct {
	instance
	firing bool
	limit  float64 // so that a changed rule starts over
}

// Evaluate applies the rules to a sample. An unknown value neither fires nor clears, and does not interrupt a duration.
func (e *Evaluator) Evaluate(in *Input) Changes {
	v := evaluation{Input: in, before: e.since, since: map[pending]time.Duration{}, unseen: make(map[instance]*api.Alarm, len(in.Active))}
	v.ranOut = map[uint64]bool{}
	for _, a := range in.Active {
		if e.ranOut[a.ID] {
			v.ranOut[a.ID] = true
		}
		v.unseen[instance{a.Rule, a.Metric, a.Subject}] = a
		v.counts.add(a.Rule)
	}
	byAccount := map[string][]*Measurement{} // the empty account has all measurements
	for i := range in.Sample {
		m := &in.Sample[i]
		byAccount[""] = append(byAccount[""], m)
		if m.Account != "" {
			byAccount[m.Account] = append(byAccount[m.Account], m)
		}
	}
	for _, r := range in.Rules {
		for _, m := range byAccount[r.Account] {
			if Covers(r, &m.Subject) {
				v.evaluate(r, m)
			}
		}
	}
	if !in.Standby {
		for _, a := range v.unseen {
			v.clear(a, unseenReason(Find(in.Rules, a.Rule), a))
		}
	}
	slices.SortFunc(v.Clear, func(a, b api.AlarmClearing) int { return cmp.Compare(a.ID, b.ID) })
	e.since, e.ranOut = v.since, v.ranOut
	return v.Changes
}

type evaluation struct {
	*Input
	Changes
	before, since map[pending]time.Duration
	unseen        map[instance]*api.Alarm
	ranOut        map[uint64]bool
	counts        alarmCounts // of Active and Fire
}

func (v *evaluation) evaluate(r *api.AlarmRule, m *Measurement) {
	id := instance{r.Name, r.Metric, m.Subject}
	active := v.unseen[id]
	p, wait := pending{id, false, r.Threshold}, r.ForSeconds
	if active != nil {
		delete(v.unseen, id)
		p, wait = pending{id, true, *cmp.Or(r.Clear, &r.Threshold)}, r.ClearForSeconds
	}
	if m.Unknown.Has(r.Metric) {
		if since, waits := v.before[p]; waits {
			v.since[p] = since
		}
		return
	}
	value := Value(r, m.Scope, m.Row)
	if p.firing && value > 0 && value <= v.Interval.Seconds() && (r.Metric == api.MetricExpiresIn || r.Metric == api.MetricKeyExpiresIn) {
		v.ranOut[active.ID] = true
	}
	if bad := violates(r, value, p.limit); bad == p.firing {
		if bad && !v.Standby {
			v.updateFiring(r, active, &id, value)
		}
		return
	}
	switch overdue := v.held(p) - time.Duration(wait)*time.Second; {
	case overdue < 0:
	case !p.firing && v.counts.full(r.Name, m.Scope):
		v.leaveOut(api.OwnerOfName(r.Name))
	case v.Standby && (wait == 0 || overdue < v.Interval || v.Partial && m.Account == ""):
	case !p.firing:
		v.fire(r, &id, value)
	case v.ranOut[active.ID]:
		v.clear(active, api.ClearExpired)
	case r.Below != active.Below || violates(r, value, active.Threshold):
		v.clear(active, api.ClearRuleChanged)
	default:
		v.clear(active, api.ClearRecovered)
	}
}

// updateFiring adjusts an alarm that keeps firing to changes of its rule and of the silences.
func (v *evaluation) updateFiring(r *api.AlarmRule, a *api.Alarm, id *instance, value float64) {
	switch {
	case a.Severity != r.Severity: // other channels may apply now, and receivers identify alerts by their labels
		v.clear(a, api.ClearRuleChanged)
		v.fire(r, id, value)
	case a.Silenced && !v.silenced(id):
		v.Unsilence = append(v.Unsilence, a.ID)
	}
}

func (v *evaluation) leaveOut(owner string) {
	if owner == "" {
		v.LeftOut++
		return
	}
	if v.LeftOutOf == nil {
		v.LeftOutOf = map[string]int{}
	}
	v.LeftOutOf[owner]++
}

func (v *evaluation) fire(r *api.AlarmRule, id *instance, value float64) {
	v.counts.add(r.Name)
	v.Fire = append(v.Fire, api.Alarm{
		Rule: r.Name, Subject: id.subject, Severity: r.Severity, Metric: r.Metric, Value: value, Threshold: r.Threshold, Below: r.Below, Silenced: v.silenced(id),
	})
}

func (v *evaluation) clear(a *api.Alarm, why api.ClearReason) {
	v.Clear = append(v.Clear, api.AlarmClearing{ID: a.ID, Reason: why})
}

// unseenReason returns the reason for clearing an alarm whose rule was not applied to its subject.
func unseenReason(r *api.AlarmRule, a *api.Alarm) api.ClearReason {
	switch {
	case r == nil:
		return api.ClearRuleDeleted
	case r.Disabled:
		return api.ClearRuleDisabled
	case r.Metric != a.Metric || !Covers(r, &a.Subject):
		return api.ClearRuleChanged
	}
	return api.ClearSubjectDeleted
}

// held notes that the condition for a change holds, and returns for how long it has.
func (v *evaluation) held(p pending) time.Duration {
	since, waits := v.before[p]
	if !waits {
		since = v.Now
	}
	v.since[p] = since
	return (v.Now - since).Round(time.Second) // without rounding, jitter could cost a whole interval
}

func (v *evaluation) silenced(id *instance) bool {
	return slices.ContainsFunc(v.Silences, func(s *api.Silence) bool { return Mutes(s, id.rule, &id.subject) })
}

// Mutes reports whether a silence covers the alarm of a rule, given by its stored name, for a subject.
func Mutes(s *api.Silence, rule string, subject *api.Subject) bool {
	forAllRules := s.Rule == api.OwnedName(api.OwnerOfName(rule), "")
	return (forAllRules || s.Rule == rule) && Selects(s.Account, s.Match, subject)
}

func beyond(r *api.AlarmRule, value, limit float64) bool {
	return r.Below && value < limit || !r.Below && value > limit
}

// violates is like beyond, but ignores a countdown metric that is not running.
func violates(r *api.AlarmRule, value, limit float64) bool {
	return beyond(r, value, limit) && (value > 0 || r.Metric.Info().Rollup != api.RollupSoonest)
}

// Value returns the value by which a rule judges a subject. The rule old-messages blames the consumers, so it leaves a
// paused queue or subscription to the rule paused-messages.
func Value(r *api.AlarmRule, scope api.Scope, row *history.Row) float64 {
	isBacklog := scope == api.ScopeQueue || scope == api.ScopeSubscription
	paused := isBacklog && row.Values[api.MetricPaused] > 0
	if paused && r.Metric == api.MetricOldest && r.Name == api.OwnedName(api.OwnerOfName(r.Name), oldMessages) {
		return 0
	}
	return row.Values[r.Metric]
}

// Violated reports whether a value starts an alarm of the rule.
func Violated(r *api.AlarmRule, value float64) bool { return violates(r, value, r.Threshold) }

// Covers reports whether a rule watches the subject.
func Covers(r *api.AlarmRule, s *api.Subject) bool {
	watchesParts := r.Metric == api.MetricRefusing || (r.Name == SetLost && r.Metric == api.MetricLeaderless)
	if s.Scope == api.ScopeCluster && watchesParts != (s.Name != "") {
		return false
	}
	return !r.Disabled && slices.Contains(r.Scopes, s.Scope) && Selects(r.Account, r.Match, s) && (r.Except == "" || !matches(r.Except, s.Name))
}

// Selects reports whether the subject belongs to the account and matches one of the patterns. An empty account or pattern list
// matches everything.
func Selects(account, patterns string, s *api.Subject) bool {
	return (account == "" || account == s.Account) && (patterns == "" || matches(patterns, s.Name))
}

// matches reports whether the name matches one of the comma-separated patterns, ignoring case.
func matches(patterns, name string) bool {
	for pattern := range strings.SplitSeq(api.FoldName(patterns), ",") {
		if pattern != "" && globMatch(pattern, api.FoldName(name)) {
			return true
		}
	}
	return false
}

func globMatch(pattern, name string) bool {
	part, pattern, more := strings.Cut(pattern, "*")
	name, ok := strings.CutPrefix(name, part)
	if !more {
		return ok && name == ""
	}
	for ok {
		part, pattern, more = strings.Cut(pattern, "*")
		if !more {
			return strings.HasSuffix(name, part)
		}
		_, name, ok = strings.Cut(name, part)
	}
	return false
}
