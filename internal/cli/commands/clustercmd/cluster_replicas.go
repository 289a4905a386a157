package clustercmd

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/interrupt"
)

func clusterReplicasCommand(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "replicas [NUMBER]", Short: "show or change the number of replicas of each replica set: 3 or 5",
		Long: "Three replicas survive the loss of one node, and five the loss of any two. Five replicas need five nodes.\n\n" +
			"With a number, the command changes the replica sets one at a time while clients keep working, and waits until all\n" +
			"have that number. If you interrupt it, the change goes on; cmq node status shows the progress.\n\n" +
			"Set 0 stores the metadata, and has five replicas from five nodes on. Each of two linked sites has its own number.",
		Args: cobra.ArbitraryArgs,
	}
	r := replicasChange{Operator: a.OperatorFlags(cmd)}
	cmd.Flags().BoolVar(&r.request.DryRun, "dry-run", false, "only show the planned moves and their sizes")
	cmd.Flags().BoolVar(&r.request.Force, "force", false, "use five replicas even if three of them must be in one of three zones")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 && r.request == (adminapi.ReplicasChange{}) {
			nodes, err := listNodes(cmd, r.Operator, nil)
			if err != nil {
				return err
			}
			return showReplicas(a, nodes)
		}
		given := strings.Join(args, " ")
		number, err := strconv.Atoi(given)
		const invalid = "the number of replicas is %q; give 3 or 5"
		if err != nil {
			return exit.Usagef(invalid, given)
		}
		if !api.ValidReplicas(number) {
			a.IfRefused(invalid, given)
		}
		r.request.Replicas = number
		ctx, stop := interrupt.Context(cmd.Context())
		defer stop()
		return r.run(ctx)
	}
	return cmd
}

// replicasChange is one run of cmq cluster replicas NUMBER. It embeds relocator to retry requests during elections.
type replicasChange struct {
	relocator
	request adminapi.ReplicasChange
}

func (r *replicasChange) run(ctx context.Context) error {
	plan, err := app.Post(ctx, r.Operator, adminapi.SetReplicas, &r.request)
	switch code := adminapi.CodeOf(err); {
	case code == adminapi.CodeForceRequired:
		return fmt.Errorf("%w; to do it anyway, add --force", err)
	case err != nil:
		return err
	case len(plan.Nodes) == 0:
		return r.NotAdminError()
	case r.request.DryRun:
		return showMoves(r.App, &plan)
	}
	r.reachedCluster = true
	return r.await(ctx)
}

// await waits until every set has the new number of replicas, and those on reachable nodes are complete.
func (r *replicasChange) await(ctx context.Context) error {
	for stuckPolls := 0; ; {
		nodes, err := getWithRetry(ctx, &r.relocator, adminapi.ListNodes, url.Values{adminapi.Copies: {""}})
		if err != nil {
			return fmt.Errorf("%w\nthe change continues without this command; cmq node status shows the progress", err)
		}
		if nodes.Replicas != r.request.Replicas {
			return fmt.Errorf("another command has changed the number of replicas to %d", nodes.Replicas)
		}
		pending, incomplete := nodes.SetsToResize(), incompleteReplicasText(nodes, slices.Sorted(maps.Keys(nodes.Copies)))
		if len(pending) == 0 && len(nodes.Changing) == 0 && incomplete == "" {
			return showReplicas(r.App, nodes)
		}
		stuckPolls++
		switch blocked := blockedMoveText(nodes); {
		case blocked != "":
			r.printStatus(blocked)
		case len(pending) > 0:
			r.printStatus(fmt.Sprintf("waiting for %s; the change continues if this command is interrupted", namesOfSets(pending)))
		case incomplete != "":
			r.printStatus(incomplete)
		}
		if len(pending) == 0 || len(nodes.Changing)+len(nodes.Planned) > 0 {
			stuckPolls = 0
		}
		if stuckPolls == maxStuckPolls {
			return fmt.Errorf("%s cannot get %d replicas now; the cluster continues when it can:\n%s",
				namesOfSets(pending), nodes.Replicas, strings.Join(nodes.Waits, "\n"))
		}
		if err := interrupt.Sleep(ctx, movePollInterval); err != nil {
			return err
		}
	}
}

// replicasView is the JSON form of cmq cluster replicas.
type replicasView struct {
	Replicas int         `json:"replicas"`
	Metadata int         `json:"metadataReplicas"` // the number that set 0 has now
	Pending  []api.SetID `json:"pending"`          // the sets that do not have the number yet
}

func showReplicas(a *app.App, nodes *adminapi.Nodes) error {
	v := replicasView{nodes.ReplicationFactor(), len(nodes.Holders()[api.ControllerSet]), nodes.SetsToResize()}
	rows := [][]string{{"replicas", fmt.Sprint(v.Replicas)}, {"replicas of the metadata", fmt.Sprint(v.Metadata)}}
	if len(v.Pending) > 0 {
		rows = append(rows, []string{"sets with another number", api.JoinIDs(v.Pending) + "; see: cmq node status"})
	}
	return a.Show(v, nil, rows)
}
