package monitor

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/observe/alarm"
	"github.com/opencmq/cmq/internal/observe/history"
)

// lookupTimeout limits the metadata sync for a name that this node does not know. History queries must work even without a leader.
const lookupTimeout = time.Second

// History implements frontend.Monitoring.
func (m *Monitor) History(ctx context.Context, subjects []api.Subject, q api.HistoryQuery) (*api.History, error) {
	now := m.cfg.Clock.Now()
	to := cmp.Or(q.To, now)
	from := cmp.Or(q.From, to.Add(-time.Hour))
	switch {
	case !from.Before(to):
		return nil, api.ErrParameterRange("startTime")
	case q.Points < 0 || q.Points > api.MaxHistoryPoints:
		return nil, api.ErrParameterRange("points")
	case len(subjects) > api.MaxHistorySubjects:
		return nil, api.ErrParameterRange("subjects")
	case len(q.Metrics) > int(api.MetricEnd):
		return nil, api.ErrParameterRange("metrics")
	}
	wanted, series := m.findAll(ctx, subjects), 1
	linked, level := m.cfg.Meta.Table().Sites().Linked(), m.cfg.Meta.Table().Level()
	for i := range wanted {
		w := &wanted[i]
		w.Metrics = q.Metrics
		if len(q.Metrics) == 0 {
			w.Metrics = slices.DeleteFunc(w.Scope.Metrics(), func(m api.Metric) bool { return m.NeedsSites() && !linked || !m.AvailableAt(level) })
		}
		if slices.ContainsFunc(w.Metrics, func(m api.Metric) bool { return w.Scope.Check(m) != nil }) {
			return nil, api.ErrParameterRange("metrics")
		}
		series += len(w.Metrics)
	}
	return m.cfg.Store.Query(wanted, from, to, now, min(cmp.Or(q.Points, 360), api.MaxHistoryValues/series-1))
}

func (m *Monitor) findAll(ctx context.Context, subjects []api.Subject) (wanted []history.QuerySubject) {
	if slices.ContainsFunc(subjects, func(s api.Subject) bool { return find(m.cfg.Meta.Table(), s).Key == 0 }) {
		ctx, cancel := clock.WithTimeout(ctx, m.cfg.Clock, lookupTimeout)
		defer cancel()
		_ = m.cfg.Meta.Sync(ctx) // on failure, the local table is used
	}
	for _, s := range subjects {
		if w := find(m.cfg.Meta.Table(), s); w.Key != 0 {
			wanted = append(wanted, w)
		}
	}
	return wanted
}

// find looks up a subject. The result's Key is 0 if the subject does not exist.
func find(table *meta.Table, s api.Subject) history.QuerySubject {
	w := history.QuerySubject{Subject: s}
	switch s.Scope {
	case api.ScopeQueue:
		if q := table.Queue(s.Account, s.Name); q != nil {
			w.Key, w.Created = history.QueueKey(q.ID), q.Created
		}
	case api.ScopeSubscription:
		if sub := subscriptionOf(table, s); sub != nil {
			w.Key, w.Created = history.QueueKey(sub.ID), sub.Created
		}
	case api.ScopeAccount:
		w.Key = history.AccountKey(s.Account)
	case api.ScopeNode: // including removed nodes
		if id, err := strconv.ParseUint(s.Name, 10, 16); err == nil && (table.Node(api.NodeID(id)) != nil || table.StateOf(api.NodeID(id)).Removed) {
			w.Key = history.NodeKey(api.NodeID(id))
		}
	case api.ScopeCluster:
		w.Key = history.ClusterKey
	}
	return w
}

// subscriptionOf returns the subscription that a subject names, or nil.
func subscriptionOf(table *meta.Table, s api.Subject) *api.Subscription {
	topicName, name, _ := strings.Cut(s.Name, "/")
	owner := s.Account
	if x := table.Share(s.Account, true, topicName); x != nil {
		owner, topicName = x.Owner, x.Name
	}
	topic := table.Topic(owner, topicName)
	if s.Scope != api.ScopeSubscription || topic == nil {
		return nil
	}
	sub := table.Subscription(topic.ID, name)
	if sub == nil || (owner != s.Account && sub.Account() != s.Account) {
		return nil
	}
	return sub
}

// Alarms implements frontend.Monitoring.
func (m *Monitor) Alarms(_ context.Context, owner string) ([]api.Alarm, error) {
	table := m.cfg.Meta.Table()
	return m.Listed(table, owner, ActiveOf(table, owner)), nil
}

// ByUrgency lists the active alarms of the cluster's rules: critical ones first, then the newest.
func ByUrgency(table *meta.Table) []*api.Alarm { return ActiveOf(table, "") }

// ActiveOf lists the active alarms that are visible to an owner, in the order of ByUrgency.
func ActiveOf(table *meta.Table, owner string) (list []*api.Alarm) {
	all, visible := table.Alarms(), VisibleTo(table, owner)
	for _, critical := range []bool{true, false} {
		for _, a := range slices.Backward(all) {
			if (a.Severity == api.Critical) == critical && visible(a) {
				list = append(list, a)
			}
		}
	}
	return list
}

// AnySubject reports whether fits returns true for any subject in the table.
func AnySubject(table *meta.Table, fits func(*api.Subject) bool) bool {
	list := sampleOf(table, nil, nil, new(idleWatch), new(keyExpiries), time.Time{}, nil).list // without reports, it has all backlogs
	return slices.ContainsFunc(list, func(m alarm.Measurement) bool { return fits(&m.Subject) })
}
