package clustercmd

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/notice"
)

// waitingReplaysText returns a paragraph of cmq cluster status for each reason for which replays wait.
func waitingReplaysText(replays []adminapi.WaitingReplay) string {
	byReason := make(map[string][]adminapi.WaitingReplay)
	for _, r := range replays {
		byReason[r.WaitsFor] = append(byReason[r.WaitsFor], r)
	}
	var b strings.Builder
	for _, waitsFor := range slices.Sorted(maps.Keys(byReason)) {
		reason, advice := notice.ReplayWait(waitsFor)
		fmt.Fprintf(&b, "\nreplays that wait for %s\n", reason)
		for _, r := range byReason[waitsFor] {
			fmt.Fprintf(&b, "  subscription %s of topic %s (the topic's account: %s)\n",
				r.Subscription, r.Topic, r.Account)
		}
		for _, line := range advice {
			fmt.Fprintln(&b, line)
		}
	}
	return b.String()
}
