package console

import (
	"github.com/opencmq/cmq/internal/api"
)

// maxAlarmRows is the number of alarms that the alarm block lists. The block links to the page with all alarms.
const maxAlarmRows = 5

// alarmList is a list of firing alarms, with the critical alarms first.
type alarmList []*api.Alarm

// Severity returns the highest severity in the list, which must not be empty.
func (l alarmList) Severity() api.Severity { return l[0].Severity }

// First returns the alarms that the alarm block lists.
func (l alarmList) First() alarmList { return firstOf(l, maxAlarmRows) }

// AlarmsOf returns the firing alarms about a queue of the user's account. A queue that another account shares has none.
func (v *pageRequest) AlarmsOf(q *api.Queue) alarmList { return v.alarmsAbout(api.ScopeQueue, q.Name) }

// AlarmsOfSubscription returns the firing alarms about t.Sub.
func (v *pageRequest) AlarmsOfSubscription(t *topicHead) alarmList {
	return v.alarmsAbout(api.ScopeSubscription, t.SubscriptionPath())
}

func (v *pageRequest) alarmsAbout(scope api.Scope, name string) (found alarmList) {
	for _, a := range v.Firing() {
		if a.Scope == scope && a.Account == v.Account && a.Name == name {
			found = append(found, a)
		}
	}
	return found
}

// Firing returns the alarms that the user may see, for the menu, the alarm block and the queue list. After an error it returns no
// alarms; the alarms page shows the error.
func (v *pageRequest) Firing() alarmList {
	if v.firing != nil {
		return v.firing
	}
	v.firing = alarmList{}
	if v.operator != nil {
		v.firing = append(v.firing, v.config.Monitor.ActiveAlarms()...)
	} else if v.caller != nil {
		own, _ := v.accountAlarms()
		for i := range own {
			v.firing = append(v.firing, &own[i])
		}
	}
	return v.firing
}

// alarmValue is the value of an alarm's metric.
type alarmValue struct {
	Text      string
	Current   bool // false: the node has no current value, so Text is the value at which the alarm fired
	Recovered bool // the value is within the threshold again, but the alarm has not cleared yet
}

// ValueOf returns the current value of a firing alarm.
func (v *pageRequest) ValueOf(a api.Alarm) alarmValue {
	value, known := v.config.Monitor.CurrentValue(a.Subject, a.Metric)
	switch {
	case !known:
		return alarmValue{Text: v.catalog.formatMetricValue(a.Metric, a.Value)}
	case value == 0 && a.Metric.Info().Rollup == api.RollupSoonest: // the countdown has stopped
		return alarmValue{Text: "–", Current: true, Recovered: true}
	}
	beyond := a.Below && value < a.Threshold || !a.Below && value > a.Threshold
	return alarmValue{Text: v.catalog.formatMetricValue(a.Metric, value), Current: true, Recovered: !beyond}
}

// ruleTitle returns the translated title of a built-in rule, or the name of any other rule.
func (w *catalog) ruleTitle(name string) string {
	if key := "ruleTitle." + name; w.has(key) {
		return w.text(key)
	}
	return name
}
