package metrics

import (
	"fmt"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

func TestOldAlarmsHideNoNewAlarm(t *testing.T) {
	onQueue := func(rule, account, name string) api.Alarm {
		return api.Alarm{Rule: rule, Scope: api.ScopeQueue, Account: account, Name: name}
	}
	silenced := onQueue("old-messages", api.FirstAccount, "silenced")
	silenced.Silenced = true
	alarms := []api.Alarm{
		onQueue("old-messages", "7", "orders"),
		silenced,
		{Rule: "old-messages", Scope: api.ScopeSubscription, Account: api.FirstAccount, Name: "news/mail"},
		{Rule: "replica-missing", Scope: api.ScopeNode, Name: "2"},
		{Rule: "set-lost", Metric: api.MetricLeaderless, Scope: api.ScopeCluster, Name: "set 12 (no queues)"},
	}
	want := map[string]float64{ // by rule, subject, account, queue, topic, subscription and set
		`old-messages ["queue orders of account 7" "7" "orders" "" "" ""]`: 1,
		`old-messages ["subscription news/mail" "" "" "news" "mail" ""]`:   1,
		`replica-missing ["node 2" "" "" "" "" ""]`:                        1,
		`set-lost ["set 12 (no queues)" "" "" "" "" "12"]`:                 1,
		`dead-letters ["" "" "" "" "" ""]`:                                 2,
	}
	for i := range maxNamedAlarms + 2 {
		alarms = append(alarms, onQueue("dead-letters", api.FirstAccount, fmt.Sprint("q", i)))
		if i >= 2 {
			want[fmt.Sprintf(`dead-letters ["queue q%d" "" "q%[1]d" "" "" ""]`, i)] = 1
		}
	}
	state, one := meta.New(), []api.NodeID{1}
	for _, command := range []meta.Command{
		&meta.Bootstrap{Cluster: 1, Nodes: []api.Node{{ID: 1}}, Sets: []api.Set{{Replicas: one}, {ID: 1, Replicas: one}}},
		&meta.RaiseLevel{Level: api.NewestLevel},
		&meta.UpdateAlarms{Fire: alarms},
	} {
		require.Nil(t, state.Apply(command, state.Time()).Err)
	}

	got := map[string]float64{}
	c := newCollector(&Sources{FirstAccount: api.FirstAccount})
	c.collectAlarmsBySubject(func(_ *prometheus.Desc, n float64, labels ...string) {
		if n > 0 {
			got[fmt.Sprintf("%s %q", labels[0], labels[3:])] = n
		}
	}, state.Table())
	require.Equal(t, want, got)
}
