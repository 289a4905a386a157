package console

import (
	"math"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/frontend"
)

// overview is the start page. It shows backlogs, throughput and alarms.
type overview struct {
	*api.LoadList
	Busy, Waiting []*api.QueueLoad
	Charts        *charts
	Topics        *topicLinks // only if the user sees no queue; may be nil

	Nodes   *nodeList              // for operators
	Changes []adminapi.AuditRecord // for operators and account administrators
}

// maxOverviewRows is the number of rows in each list of the start page.
const maxOverviewRows = 6

func (v *pageRequest) overview() (err error) {
	v.Commands, v.Curl = []string{"cmq top"}, v.curl(frontend.ListQueueLoad)
	data := &overview{Charts: v.charts(messagePanels[:2], "account", v.historyOf(frontend.GetQueueHistory, ""))}
	if v.exporting() {
		return v.exportHistory(data.Charts)
	}
	data.LoadList, err = v.loads(api.LoadQuery{OmitEmpty: true, Limit: math.MaxInt32})
	if err != nil {
		return err
	}
	for i := range data.Queues {
		q := &data.Queues[i]
		data.Busy = append(data.Busy, q)
		if q.Oldest > 0 {
			data.Waiting = append(data.Waiting, q)
		}
	}
	api.SortLoads(data.Busy, "active")
	api.SortLoads(data.Waiting, "oldest")
	data.Busy, data.Waiting = firstOf(data.Busy, maxOverviewRows), firstOf(data.Waiting, maxOverviewRows)
	// The following sections are omitted if their data is unavailable. Their own pages show the error.
	if data.Total == 0 {
		data.Topics = v.findTopics("")
	}
	if v.operator != nil {
		data.Nodes, _ = v.fetchNodes(nil)
	}
	if v.Manages && v.r.Header.Get("Cmq-Live") == "" { // a live refresh does not replace this section
		page, _ := v.auditPage(v.config.Clock.Now().Add(-time.Hour), queryOf("only", api.AuditChanges, "limit", maxOverviewRows))
		data.Changes = page.Records
	}
	return v.renderPage("overview", v.t("menu.overview"), data)
}

func firstOf[T any](list []T, n int) []T { return list[:min(n, len(list))] }
