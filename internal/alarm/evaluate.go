package alarm

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/cmq"
	"github.com/opencmq/cmq/internal/history"
)

// Measurement is the metrics of one subject at one time.
type Measurement struct {
	cmq.Subject
	*history.Row
}

// Input is what one evaluation goes by.
type Input struct {
	Now      time.Duration // of a monotonic clock
	Rules    []*cmq.AlarmRule
	Silences []*cmq.Silence // in force
	Active   []*cmq.Alarm
	Sample   []Measurement // of every subject that exists
}

// Changes is what has to happen to the active alarms.
type Changes struct {
	Fire             []cmq.Alarm
	Clear, Unsilence []uint64
	LeftOut          int // would fire too, but for cmq.MaxAlarms
}

// Evaluator remembers since when each alarm has been due to fire or clear. It asks for a change again and again until Input.Active shows
// it, so every node can evaluate while only the leader acts, and a new leader knows how long each condition has held.
type Evaluator struct{ since map[pending]time.Duration }

// instance is a rule applied to one subject.
type instance struct {
	rule    string
	metric  cmq.Metric
	subject cmq.Subject
}

type pending struct {
	instance
	firing bool
	limit  float64 // so that a changed rule starts over
}

// Evaluate applies the rules to a sample. An unknown value neither fires nor clears, and does not interrupt a duration.
func (e *Evaluator) Evaluate(in *Input) Changes {
	v := evaluation{Input: in, before: e.since, since: map[pending]time.Duration{}, unseen: make(map[instance]*cmq.Alarm, len(in.Active))}
	for _, a := range in.Active {
		v.unseen[instance{a.Rule, a.Metric, a.Subject}] = a
	}
	for _, r := range in.Rules {
		for i := range in.Sample {
			if m := &in.Sample[i]; covers(r, &m.Subject) {
				v.judge(r, m)
			}
		}
	}
	for _, a := range v.unseen { // its subject is gone, or its rule no longer covers it
		v.Clear = append(v.Clear, a.ID)
	}
	slices.Sort(v.Clear)
	e.since = v.since
	return v.Changes
}

type evaluation struct {
	*Input
	Changes
	before, since map[pending]time.Duration
	unseen        map[instance]*cmq.Alarm
}

func (v *evaluation) judge(r *cmq.AlarmRule, m *Measurement) {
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
	value := m.Values[r.Metric]
	bad := beyond(r, value, p.limit) && (value > 0 || r.Metric.Info().Rollup != cmq.RollupSoonest)
	switch {
	case bad && p.firing && active.Silenced && !v.silenced(&id):
		v.Unsilence = append(v.Unsilence, active.ID)
	case bad == p.firing || !v.held(p, wait):
	case p.firing:
		v.Clear = append(v.Clear, active.ID)
	case len(v.Active)+len(v.Fire) >= cmq.MaxAlarms && (m.Scope == cmq.ScopeQueue || m.Scope == cmq.ScopeSubscription):
		v.LeftOut++
	default:
		v.Fire = append(v.Fire, cmq.Alarm{Rule: r.Name, Subject: m.Subject, Severity: r.Severity, Metric: r.Metric, Value: value, Silenced: v.silenced(&id)})
	}
}

// held notes that a change is due, and reports whether it has been for so many seconds.
func (v *evaluation) held(p pending, seconds int64) bool {
	since, waits := v.before[p]
	if !waits {
		since = v.Now
	}
	v.since[p] = since
	return (v.Now - since).Round(time.Second) >= time.Duration(seconds)*time.Second // or jitter would cost a whole interval
}

func (v *evaluation) silenced(id *instance) bool {
	return slices.ContainsFunc(v.Silences, func(s *cmq.Silence) bool {
		return (s.Rule == "" || s.Rule == id.rule) && selects(s.Account, s.Match, &id.subject)
	})
}

func beyond(r *cmq.AlarmRule, value, limit float64) bool {
	return r.Below && value < limit || !r.Below && value > limit
}

func covers(r *cmq.AlarmRule, s *cmq.Subject) bool {
	return !r.Disabled && slices.Contains(r.Scopes, s.Scope) && selects(r.Account, r.Match, s) && (r.Except == "" || !matches(r.Except, s.Name))
}

func selects(account, patterns string, s *cmq.Subject) bool {
	return (account == "" || account == s.Account) && (patterns == "" || matches(patterns, s.Name))
}

// matches reports whether the name fits one of the comma-separated patterns, whatever its case.
func matches(patterns, name string) bool {
	for pattern := range strings.SplitSeq(cmq.FoldName(patterns), ",") {
		if pattern != "" && fits(pattern, cmq.FoldName(name)) {
			return true
		}
	}
	return false
}

func fits(pattern, name string) bool {
	part, pattern, more := strings.Cut(pattern, "*")
	name, ok := strings.CutPrefix(name, part)
	if !more {
		return ok && name == ""
	}
	for ok {
		if part, pattern, more = strings.Cut(pattern, "*"); !more {
			return strings.HasSuffix(name, part)
		}
		_, name, ok = strings.Cut(name, part)
	}
	return false
}
