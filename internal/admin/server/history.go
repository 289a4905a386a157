package server

import (
	"context"
	"errors"
	"slices"

	"github.com/opencmq/cmq/internal/admin/lookup"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

func (h *monitoringHandlers) queryHistory(ctx context.Context, q *adminapi.HistoryQuery) (none api.History, _ error) {
	if err := requireTable(h.Meta.Table()); err != nil {
		return none, err
	}
	for i := range q.Subjects {
		s := &q.Subjects[i]
		for _, m := range append(slices.Clip(q.Metrics), api.MetricActive) { // every scope has MetricActive, so the scope itself is always checked
			if err := s.Scope.Check(m); err != nil {
				return none, badRequest(err)
			}
		}
		if s.Scope != api.ScopeNode && s.Scope != api.ScopeCluster {
			account, err := lookup.Account(h.Meta.Table(), s.Account)
			if err != nil {
				return none, err
			}
			s.Account = account.Number
		}
	}
	history, err := h.Monitor.History(ctx, q.Subjects, q.HistoryQuery)
	switch {
	case errors.As(err, new(*api.Error)):
		return none, badRequest(err)
	case err != nil:
		return none, err
	case len(history.Series) == 0 && len(q.Subjects) > 0:
		return none, adminapi.Errorf(adminapi.CodeNotFound, "there is no %.200s", q.Subjects[0])
	}
	return *history, nil
}
