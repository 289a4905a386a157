package server

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// levelOfClient returns the feature level of the command line that has sent a request; see adminapi.UserAgent. Other
// programs get the newest level.
func levelOfClient(r *http.Request) api.ProgramLevel {
	var level api.ProgramLevel
	if _, err := fmt.Sscanf(r.UserAgent(), adminapi.UserAgentFormat, &level); err != nil {
		return api.NewestLevel
	}
	return level
}

// hideNewMetrics changes a response so that the command line of the previous release can decode it. That program
// rejects a whole response if it has the name of an unknown metric, but accepts an empty name. Alarms and rules stay in
// the response, so that an operator misses no alarm.
func hideNewMetrics(response any, isNew func(api.Metric) bool) any {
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
