package doctor

import (
	"fmt"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// judgeLostSets says for each lost set what works, what waits and what to do.
func judgeLostSets(s *adminapi.State) (list []Finding) {
	for _, l := range s.LostSets {
		what := "the replica set has no leader"
		if len(l.Nodes) > 0 {
			what = fmt.Sprintf("the replica set has lost its majority: nodes %s do not answer, or their disks hang or are empty",
				api.JoinIDs(l.Nodes))
		}
		effect := "Its standard queues accept and deliver new messages on other sets. Their older messages wait, " +
			"and so do its topics and its ordered, deduplicating and pinned queues."
		if !l.AddsSpares {
			effect = "Its queues and topics wait, because cluster.spread is off. A standard queue accepts new " +
				"messages after: cmq queue move NAME --to SET"
		}
		do := "Start the nodes with their data; nothing is lost then. If that is impossible, delete nothing, " +
			"and follow the runbook \"A majority is lost\"."
		list = append(list, Finding{Error, fmt.Sprintf("set %d", l.Set), what, effect, do})
	}
	return list
}
