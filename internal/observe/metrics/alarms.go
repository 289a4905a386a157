package metrics

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/observe/alarm/runbook"
	"github.com/opencmq/cmq/internal/observe/monitor"
)

const (
	// ruleByQueue is the rule of the alert CmqMessagesWait, which users route by its labels account and queue.
	ruleByQueue = "old-messages"
	// maxAlarmQueues limits the series of that rule. Later alarms are counted in its series without a queue.
	maxAlarmQueues = 100
)

// collectAlarms reports one series for each rule except ruleByQueue, so that a cause that affects many subscriptions
// raises one alert. It also reports the node's own alarms, whose alerts get the labels of the scraped target.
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
		if a.Rule == ruleByQueue && a.Scope == api.ScopeQueue && len(queues) < maxAlarmQueues {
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
			account := "" // as in samplesByOwner
			if q.Account != c.src.FirstAccount {
				account = cmp.Or(table.AccountName(q.Account), q.Account)
			}
			gauge(c.alarms, n, r.Name, severity, link, account, q.Name)
		}
	}
}
