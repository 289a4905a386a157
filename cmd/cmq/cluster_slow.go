package main

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/access/adminapi"
)

func (a *app) clusterSlowCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "slow", Short: "list when requests were slow, and what they waited for", Args: exactly(),
		Long: "Lists the latest stretches of time in which requests took monitor.slow_request or longer, newest last. Each node remembers 256 until it\n" +
			"stops. Requests wait for:\n\n" +
			"  disk       the leader's own write to its log\n" +
			"  followers  their disks, or the network\n" +
			"  processor  the leader's work, or its turn at a processor\n" +
			"  paused     the leader's process did not run\n" +
			"  load       many other requests before them\n" +
			"  leader     an election or a hand-over\n" +
			"  reading    messages that come from the disk",
	}
	o := a.operatorFlags(cmd)
	last := cmd.Flags().Uint("last", 20, "show the last `N`; 0: all")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		stalls, none, err := o.stalls(cmd)
		if err != nil {
			return err
		}
		if len(stalls) == 0 {
			return a.tell(stalls, none)
		}
		if left := len(stalls) - int(min(*last, uint(len(stalls)))); *last > 0 && left > 0 {
			fmt.Fprintf(a.stderr, "cmq: left out: %d earlier; --last 0 shows all\n", left)
			stalls = stalls[left:]
		}
		return a.show(stalls, []string{"BEGAN", "LASTED", "NODE", "SET", "REQUESTS", "SLOWEST", "WAITED FOR"}, each(stalls, stallRow))
	}
	return cmd
}

// stalls asks all nodes, which needs no leader. none is what to say if there are none.
func (o *operator) stalls(cmd *cobra.Command) (stalls []adminapi.Stall, none string, err error) {
	own, err := request[adminapi.Slow](o, cmd, http.MethodGet, adminapi.SlowPath, nil)
	if err != nil {
		return nil, "", err
	}
	state, err := request[adminapi.State](o, cmd, http.MethodGet, adminapi.StatePath, nil)
	if err != nil {
		return nil, "", err
	}
	stalls, none = own.Stalls, fmt.Sprintf("no request has taken %s or longer since the nodes started", inWords(own.Threshold))
	if own.Threshold == 0 {
		none = fmt.Sprintf("nothing is recorded; monitor.slow_request is 0s at node %d", own.Node)
	}
	for _, n := range state.Nodes {
		if n.ID == own.Node {
			continue
		}
		other, err := request[adminapi.Slow](o, cmd, http.MethodGet, adminapi.RelayPath(n.ID)+adminapi.SlowPath, nil)
		if err != nil {
			fmt.Fprintf(o.app.stderr, "cmq: what node %d has recorded is missing: %v\n", n.ID, err)
			none = "the nodes that answer have recorded no slow request"
			continue
		}
		stalls = append(stalls, other.Stalls...)
	}
	slices.SortStableFunc(stalls, func(a, b adminapi.Stall) int { return a.Began.Compare(b.Began) })
	return stalls, none, nil
}

func stallRow(s adminapi.Stall) []string {
	var waits []string
	for _, w := range s.Waits {
		if w.Took >= s.Slowest/20 {
			waits = append(waits, w.For+" "+inWords(w.Took))
		}
	}
	return []string{s.Began.Local().Format(time.DateTime + ".000"), inWords(s.Ended.Sub(s.Began).Seconds() * 1000), fmt.Sprint(s.Node), fmt.Sprint(s.Set),
		fmt.Sprint(s.Requests), inWords(s.Slowest), strings.Join(waits, ", ")}
}

// inWords writes milliseconds with as many digits as matter.
func inWords(ms float64) string {
	step := time.Millisecond
	if ms < 10 {
		step /= 10
	}
	return time.Duration(ms * float64(time.Millisecond)).Round(step).String()
}
