package monitor

import (
	"maps"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/observe/alarm"
	"github.com/opencmq/cmq/internal/observe/history"
)

// Refusal says for how long a limit has refused the sends of a node's clients.
type Refusal struct {
	Cause string // what refuses, and the reason
	For   time.Duration
}

// measureRefusals returns one measurement for each cause that a node reports or that has an alarm.
func measureRefusals(table *meta.Table, reports map[api.NodeID]*Report) (list []alarm.Measurement) {
	longest := map[string]time.Duration{}
	for _, a := range table.Alarms() {
		if a.Metric == api.MetricRefusing {
			longest[a.Name] = 0
		}
	}
	for _, report := range reports {
		for _, r := range report.Refusals {
			longest[r.Cause] = max(longest[r.Cause], r.For)
		}
	}
	for _, cause := range slices.Sorted(maps.Keys(longest)) {
		row := new(history.Row)
		row.Values[api.MetricRefusing] = longest[cause].Seconds()
		list = append(list, alarm.Measurement{Scope: api.ScopeCluster, Name: cause, Row: row})
	}
	return list
}
