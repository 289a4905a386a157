package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/access/adminapi"
)

func (a *app) clusterPlanCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "plan", Short: "show what the cluster would do next, and why", Args: exactly(),
		Long: "Shows which replicas would move where to have them in different zones, on all nodes alike, and away from nodes that are lost, one step\n" +
			"after the other if nothing else happens; and what is waited for. With cluster.balance: on the cluster does it by itself. With off it only\n" +
			"moves what cmq node drain asks for, and this shows what there would be to do.",
	}
	o := a.operatorFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		nodes, err := o.askNodesAt(cmd.Context(), adminapi.NodesPath+"?"+adminapi.Balanced, nil)
		if err != nil {
			return err
		}
		if a.output != "json" && !nodes.Balance {
			fmt.Fprintln(a.stdout, "cluster.balance is off: only what cmq node status shows is done")
		}
		return a.showMoves(nodes)
	}
	return cmd
}
