package server

import (
	"net/http"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// mayBeRelease02 reports whether a request may come from the command line of release 0.2.0. That program sends the default User-Agent of Go's
// HTTP client. Later releases send adminapi.UserAgent.
func mayBeRelease02(r *http.Request) bool { return strings.HasPrefix(r.UserAgent(), "Go-http-client/") }

// hideNewMetrics changes a response so that the command line of release 0.2.0 can decode it. That program rejects a whole response if it has
// the name of an unknown metric, but accepts an empty name. Alarms and rules stay in the response, so that an operator misses no alarm.
func hideNewMetrics(response any) any {
	isNew := func(m api.Metric) bool { return !m.AvailableAt(api.Level2) }
	hide := func(m *api.Metric) {
		if isNew(*m) {
			*m = 0
		}
	}
	switch r := response.(type) {
	case adminapi.Alarms:
		for i := range r.Active {
			hide(&r.Active[i].Metric)
		}
		for i := range r.Rules {
			hide(&r.Rules[i].Metric)
		}
	case adminapi.AlarmEvents:
		for i := range r.Events {
			hide(&r.Events[i].Alarm.Metric)
		}
	case api.History:
		r.Series = slices.DeleteFunc(r.Series, func(s api.Series) bool { return isNew(s.Metric) })
		return r
	}
	return response
}
