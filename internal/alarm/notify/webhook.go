package notify

import (
	"fmt"
	"maps"
	"strconv"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/opencmq/cmq/internal/cmq"
)

// maxAlerts keeps a webhook's body below the megabyte that proxies commonly allow.
const maxAlerts = 500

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

// webhooks are the requests of one notification. A program gets every alarm, so thousands take several, each with an id of its own.
func (n *Notification) webhooks() []*webhook {
	all := []*webhook{n.newWebhook(n.ID)}
	all[0].TruncatedAlerts = n.Lost
	for _, e := range n.Events {
		if len(all[len(all)-1].Alerts) == maxAlerts {
			all = append(all, n.newWebhook(fmt.Sprintf("%s.%d", n.ID, len(all)+1)))
		}
		all[len(all)-1].add(n.alert(e))
	}
	return all
}

func (n *Notification) newWebhook(id string) *webhook {
	return &webhook{
		ID: id, Version: "4", GroupKey: fmt.Sprintf("{}:{cluster=%q}", n.Cluster), Status: "resolved", Receiver: n.Channel,
		GroupLabels: labels{"cluster": n.Cluster}, CommonLabels: labels{}, CommonAnnotations: labels{}, Alerts: []alert{},
	}
}

func (w *webhook) add(a alert) {
	if len(w.Alerts) == 0 {
		w.CommonLabels, w.CommonAnnotations = maps.Clone(a.Labels), maps.Clone(a.Annotations)
	}
	maps.DeleteFunc(w.CommonLabels, func(k, v string) bool { return a.Labels[k] != v })
	maps.DeleteFunc(w.CommonAnnotations, func(k, v string) bool { return a.Annotations[k] != v })
	if w.Alerts = append(w.Alerts, a); a.Status == "firing" {
		w.Status = a.Status
	}
}

func (n *Notification) alert(e *cmq.AlarmEvent) alert {
	a := &e.Alarm
	out := alert{
		Status: "firing", StartsAt: a.Since,
		Labels: labels{"alertname": a.Rule, "severity": string(a.Severity), "cluster": n.Cluster, "scope": string(a.Scope)},
		Annotations: labels{
			"summary": a.Summary(), "description": n.Advice[a.Rule],
			"alarm": strconv.FormatUint(a.ID, 10), "metric": a.Metric.String(), "value": strconv.FormatFloat(a.Value, 'f', -1, 64),
		},
		Fingerprint: fmt.Sprintf("%016x", xxhash.Sum64String(n.Cluster+"\n"+a.Rule+"\n"+string(a.Scope)+"\n"+a.Account+"\n"+a.Name)),
	}
	if a.Account != "" {
		out.Labels["account"] = a.Account
	}
	if a.Name != "" {
		out.Labels[string(a.Scope)] = a.Name
	}
	if e.Change == cmq.AlarmCleared {
		out.Status, out.EndsAt = "resolved", e.Time
	}
	if n.Test {
		out.Annotations = labels{"summary": n.title()}
	}
	return out
}
