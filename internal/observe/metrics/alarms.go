package metrics

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/observe/alarm/runbook"
	"github.com/opencmq/cmq/internal/observe/monitor"
)

const (
	// ruleByQueue is the only rule whose series of cmq_alarms_firing name queues. The manual promises that.
	ruleByQueue = "old-messages"
	// maxNamedAlarms limits the series of one rule. Further alarms are counted in its series without a subject.
	maxNamedAlarms = 100
)

// collectAlarms counts the alarms of each rule. It also reports the node's own alarms, whose alerts get the labels of
// the scraped target.
func (c *collector) collectAlarms(gauge func(*prometheus.Desc, float64, ...string), table *meta.Table) {
	firing, own, queues := map[string]float64{}, map[string]float64{}, map[api.Subject]float64{}
	self := api.Subject{Scope: api.ScopeNode, Name: strconv.Itoa(int(c.src.Self))}
	for _, a := range table.Alarms() {
		if a.Silenced {
			continue
		}
		if a.Subject == self || a.Scope == api.ScopeCluster {
			own[a.Rule]++
		}
		if a.Rule == ruleByQueue && a.Scope == api.ScopeQueue && len(queues) < maxNamedAlarms {
			queues[a.Subject]++
		} else {
			firing[a.Rule]++
		}
	}
	for _, r := range monitor.RulesOf(table, "") {
		severity, link := string(r.Severity), runbook.URL(r.Name)
		gauge(c.alarms, firing[r.Name], r.Name, severity, link, "", "")
		if slices.Contains(r.Scopes, api.ScopeNode) || slices.Contains(r.Scopes, api.ScopeCluster) {
			gauge(c.nodeAlarms, own[r.Name], r.Name, severity, link)
		}
		if r.Name != ruleByQueue {
			continue
		}
		for q, n := range queues {
			gauge(c.alarms, n, r.Name, severity, link, c.accountLabel(table, q.Account), q.Name)
		}
	}
}

// alarmLabels are the labels that name the subject of an alarm. Those that do not apply are empty.
type alarmLabels struct{ subject, account, queue, topic, subscription, set string }

// collectAlarmsBySubject gives each alarm its own series, because Prometheus identifies an alert by its labels, and a
// count that rises is no new alert. It names the newest alarms of each rule, so that old alarms never hide a new one.
func (c *collector) collectAlarmsBySubject(gauge func(*prometheus.Desc, float64, ...string), table *meta.Table) {
	byRule := map[string][]*api.Alarm{}
	for _, a := range slices.Backward(table.Alarms()) {
		if !a.Silenced {
			byRule[a.Rule] = append(byRule[a.Rule], a)
		}
	}
	for _, r := range monitor.RulesOf(table, "") {
		all := byRule[r.Name]
		named := all[:min(len(all), maxNamedAlarms)]
		series := map[alarmLabels]float64{{}: float64(len(all) - len(named))}
		for _, a := range named {
			series[c.labelsOf(table, *a)]++
		}
		severity, link := string(r.Severity), runbook.URL(r.Name)
		for l, n := range series {
			gauge(c.alarmsBySubject, n, r.Name, severity, link, l.subject, l.account, l.queue, l.topic, l.subscription, l.set)
		}
	}
}

func (c *collector) labelsOf(table *meta.Table, a api.Alarm) alarmLabels {
	a.AccountName = table.AccountName(a.Account)
	l := alarmLabels{subject: a.SubjectName(), account: c.accountLabel(table, a.Account), set: monitor.SetOf(&a)}
	switch a.Scope {
	case api.ScopeQueue:
		l.queue = a.Name
	case api.ScopeSubscription:
		l.topic, l.subscription, _ = strings.Cut(a.Name, "/")
	}
	return l
}

// accountLabel is empty for the first account, as in samplesByOwner.
func (c *collector) accountLabel(table *meta.Table, number string) string {
	if number == c.src.FirstAccount {
		return ""
	}
	return cmp.Or(table.AccountName(number), number)
}
