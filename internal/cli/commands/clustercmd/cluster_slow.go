package clustercmd

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/output"
)

func clusterSlowCommand(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "slow", Short: "list the periods in which requests were slow, and what they waited for", Args: cmdline.ExactArgs(),
		Long: "Lists the latest periods in which requests took monitor.slow_request or longer, newest last. Each node keeps 256 periods in\n" +
			"memory, until it stops. The column WAITED FOR names the causes:\n\n" +
			"  disk       the leader's write to its own log\n" +
			"  followers  the followers' disks, or the network\n" +
			"  processor  the leader's CPU work, or its wait for a free CPU\n" +
			"  paused     the leader's process was not running\n" +
			"  load       many other requests were queued before them\n" +
			"  election   the replica set had no leader, or was changing its leader\n" +
			"  reading    messages had to be read from disk",
	}
	o := a.OperatorFlags(cmd)
	last := cmd.Flags().Uint("limit", 20, "show the last `N` periods of slow requests; 0 shows all")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		report, none, err := fetchSlowRequests(o, cmd)
		if err != nil {
			return err
		}
		if len(report.Stalls) == 0 {
			return a.PrintResult(report, none)
		}
		if all := uint(len(report.Stalls)); 0 < *last && *last < all {
			fmt.Fprintf(a.Stderr, "cmq: earlier periods not shown: %d; --limit 0 shows all\n", all-*last)
			report.Stalls = report.Stalls[all-*last:]
		}
		return a.Show(report, []string{"BEGAN", "LASTED", "NODE", "SET", "REQUESTS", "SLOWEST", "WAITED FOR"}, output.Map(report.Stalls, stallRow))
	}
	return cmd
}

// slowReport holds the periods of slow requests that the nodes have recorded.
type slowReport struct {
	Stalls  []adminapi.Stall `json:"stalls"`
	Missing []api.NodeID     `json:"nodes_missing"`
}

// fetchSlowRequests collects the records of all nodes, which works without a leader. none is the message to print if there are no
// records.
func fetchSlowRequests(o *app.Operator, cmd *cobra.Command) (r slowReport, none string, err error) {
	own, err := app.Fetch(cmd, o, adminapi.GetSlowRequests, nil)
	if err != nil {
		return r, "", err
	}
	state, err := app.Fetch(cmd, o, adminapi.GetState, nil)
	if err != nil {
		return r, "", err
	}
	r, none = slowReport{own.Stalls, []api.NodeID{}}, fmt.Sprintf("no request has taken %s or longer since the nodes started", formatMillis(own.Threshold))
	if own.Threshold == 0 {
		none = fmt.Sprintf("slow requests are not recorded, because monitor.slow_request is 0s at node %d", own.Node)
	}
	for _, n := range state.Nodes {
		if n.ID == own.Node {
			continue
		}
		var other adminapi.Slow
		err := o.Call(func(c *adminapi.Client) (err error) {
			other, err = adminapi.GetSlowRequests.Call(cmd.Context(), c.Via(n.ID), nil)
			return err
		})
		if err == nil {
			r.Stalls = append(r.Stalls, other.Stalls...)
			continue
		}
		fmt.Fprintf(o.App.Stderr, "cmq: the slow requests of node %d are not shown, because it does not answer\n", n.ID)
		r.Missing, none = append(r.Missing, n.ID), "the other nodes have recorded no slow request"
	}
	slices.SortStableFunc(r.Stalls, func(a, b adminapi.Stall) int { return a.Began.Compare(b.Began) })
	return r, none, nil
}

func stallRow(s adminapi.Stall) []string {
	var waits []string
	for _, w := range s.Waits {
		if w.Took >= s.Slowest/20 {
			waits = append(waits, w.For+" "+formatMillis(w.Took))
		}
	}
	return []string{s.Began.Local().Format(time.DateTime + ".000"), formatMillis(s.Ended.Sub(s.Began).Seconds() * 1000), fmt.Sprint(s.Node), fmt.Sprint(s.Set),
		fmt.Sprint(s.Requests), formatMillis(s.Slowest), strings.Join(waits, ", ")}
}

// formatMillis formats milliseconds as a duration, rounded to 1 ms, or to 0.1 ms below 10 ms.
func formatMillis(ms float64) string {
	step := time.Millisecond
	if ms < 10 {
		step /= 10
	}
	return time.Duration(ms * float64(time.Millisecond)).Round(step).String()
}
