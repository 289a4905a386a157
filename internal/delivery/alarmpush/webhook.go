package alarmpush

import (
	"fmt"
	"maps"
	"strconv"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/observe/alarm/notify"
	"github.com/opencmq/cmq/internal/observe/alarm/runbook"
)

type labels = map[string]string

// webhook has the shape of Alertmanager's webhook, version 4, and an id.
type webhook struct {
	ID                string  `json:"id"`
	Version           string  `json:"version"`
	GroupKey          string  `json:"groupKey"`
	TruncatedAlerts   int     `json:"truncatedAlerts"`
	Status            string  `json:"status"`
	Receiver          string  `json:"receiver"`
	GroupLabels       labels  `json:"groupLabels"`
	CommonLabels      labels  `json:"commonLabels"`
	CommonAnnotations labels  `json:"commonAnnotations"`
	ExternalURL       string  `json:"externalURL"`
	Alerts            []alert `json:"alerts"`
}

type alert struct {
	Status       string    `json:"status"`
	Labels       labels    `json:"labels"`
	Annotations  labels    `json:"annotations"`
	StartsAt     time.Time `json:"startsAt"`
	EndsAt       time.Time `json:"endsAt"`
	GeneratorURL string    `json:"generatorURL"`
	Fingerprint  string    `json:"fingerprint"`
}

// webhookOf returns the body of one request. All alarms of a cluster form one group, and receivers close the group's incident at the status
// "resolved". So the status describes all alarms of the channel, not only the events of this request.
func webhookOf(n *notify.Notification, p part) *webhook {
	w := &webhook{
		ID: p.id, Version: "4", GroupKey: fmt.Sprintf("{}:{cluster=%q}", n.Cluster), Status: "resolved", Receiver: n.Channel,
		GroupLabels: labels{"cluster": n.Cluster}, CommonLabels: labels{}, CommonAnnotations: labels{}, Alerts: []alert{}, TruncatedAlerts: p.lost,
	}
	if n.Firing || n.Test {
		w.Status = "firing"
	}
	if n.Test { // a test is never resolved, so real alarms must not join its incident
		w.GroupKey, w.GroupLabels["alertname"] = fmt.Sprintf(`{}:{alertname="test", cluster=%q}`, n.Cluster), "test"
	}
	for _, e := range p.events {
		w.add(alertOf(n, e))
	}
	return w
}

func (w *webhook) add(a alert) {
	if len(w.Alerts) == 0 {
		w.CommonLabels, w.CommonAnnotations = maps.Clone(a.Labels), maps.Clone(a.Annotations)
	}
	maps.DeleteFunc(w.CommonLabels, func(k, v string) bool { return a.Labels[k] != v })
	maps.DeleteFunc(w.CommonAnnotations, func(k, v string) bool { return a.Annotations[k] != v })
	w.Alerts = append(w.Alerts, a)
}

func alertOf(n *notify.Notification, e *api.AlarmEvent) alert {
	a := &e.Alarm
	out := alert{
		Status: "firing", StartsAt: a.Since,
		Labels: labels{"alertname": a.Rule, "severity": string(a.Severity), "cluster": n.Cluster, "scope": string(a.Scope)},
		Annotations: labels{
			"summary": a.Summary(), "description": n.Advice[a.Rule],
			"alarm": strconv.FormatUint(a.ID, 10), "metric": a.Metric.String(), "value": strconv.FormatFloat(a.Value, 'f', -1, 64),
			"threshold": strconv.FormatFloat(a.Threshold, 'f', -1, 64),
		},
		Fingerprint: fmt.Sprintf("%016x", xxhash.Sum64String(n.Cluster+"\n"+a.Rule+"\n"+string(a.Scope)+"\n"+a.Account+"\n"+a.Name)),
	}
	if url := runbook.URL(a.Rule); url != "" {
		out.Annotations["runbook_url"] = url
	}
	if a.Account != "" {
		out.Labels["account"] = a.Account
	}
	if a.AccountName != "" { // not a label, because receivers identify an alert by its labels
		out.Annotations["account_name"] = a.AccountName
	}
	if a.Name != "" {
		out.Labels[string(a.Scope)] = a.Name
	}
	if e.Change == api.AlarmCleared {
		out.Status, out.EndsAt, out.Annotations["reason"] = "resolved", e.Time, string(e.Reason)
	}
	if n.Test {
		out.Annotations = labels{"summary": titleOf(n)}
	}
	return out
}
