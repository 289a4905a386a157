package clustercmd

import (
	"fmt"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/output"
)

func clusterPlanCommand(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "plan", Short: "show the moves, splits and merges that the cluster would do next, and why", Args: cmdline.ExactArgs(),
		Long: "Shows the replica moves that would spread replicas over zones, balance them across nodes, and take them off lost nodes, in order,\n" +
			"and what blocks them. With cluster.balance: on, the cluster makes these moves automatically. With off, it makes only the moves\n" +
			"that cmq node drain requests, and this command shows what balancing would do.\n\n" +
			"The second part shows the queues and topics that the controller would split, move or merge because of their load, with the reason\n" +
			"and any obstacle. It is shown even with cluster.spread: off.",
	}
	o := a.OperatorFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		nodes, err := listNodes(cmd, o, url.Values{adminapi.Balanced: {""}})
		if err != nil {
			return err
		}
		queues, unknown := app.Fetch(cmd, o, adminapi.GetPlan, nil)
		if unknown != nil { // the plan for replicas is still shown
			fmt.Fprintf(a.Stderr, "cmq: cannot show the plan for queues and topics: %v\n", unknown)
		}
		if a.Output == "json" {
			plan := clusterPlan{replicaMovesView: replicaMovesView{nodes.Changing, nodes.Planned, nodes.Waits}}
			if unknown == nil {
				plan.Queues = &queues
			}
			return a.Show(plan, nil, nil)
		}
		if !nodes.Balance {
			fmt.Fprintln(a.Stdout, "cluster.balance is off: the cluster makes only the moves that cmq node status shows")
		}
		if len(nodes.Changing)+len(nodes.Planned) == 0 {
			fmt.Fprint(a.Stdout, "replicas: ")
		}
		if err := showMoves(a, nodes); err != nil || unknown != nil {
			return err
		}
		return showSteps(a, &queues)
	}
	return cmd
}

// clusterPlan is what cmq cluster plan prints as JSON.
type clusterPlan struct {
	replicaMovesView
	Queues *adminapi.Plan `json:"queues,omitempty"`
}

func showSteps(a *app.App, plan *adminapi.Plan) error {
	fmt.Fprintln(a.Stdout)
	if !plan.Spread {
		fmt.Fprintln(a.Stdout, "cluster.spread or cluster.balance is off: the controller does not split, move or merge queues and topics because of their load")
	}
	if len(plan.Steps) == 0 {
		return a.PrintResult(nil, "queues and topics: no split, move or merge is planned")
	}
	return a.PrintResult(nil, output.Map(plan.Steps, stepText)...)
}

// stepText formats a step on several lines, because reasons are too long for a table.
func stepText(s adminapi.Step) string {
	subject := subjectName(s.Subject, s.AccountName, true)
	what, when := fmt.Sprintf("%s %s from %s to %s", s.Verb, subject, namesOfSets(s.From), namesOfSets(s.To)), "waiting: "+s.Waits
	switch s.Verb {
	case "stay":
		what, when = fmt.Sprintf("%s stays on %s", subject, namesOfSets(s.From)), "but:   "+s.Waits
	case "retire":
		what = fmt.Sprintf("retire the shard of %s on %s", subject, namesOfSets(s.From))
	case "cancel":
		what = fmt.Sprintf("cancel the move, split or merge of %s to %s", subject, namesOfSets(s.To))
	}
	if s.Waits == "" {
		when = "ready to start"
	}
	return fmt.Sprintf("%s\n  why:   %s\n  %s", what, s.Why, when)
}
