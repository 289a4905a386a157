package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
	"github.com/opencmq/cmq/internal/cli/interrupt"
	"github.com/opencmq/cmq/internal/core/liveness"
)

// maxStuckPolls is the number of consecutive polls that must show a drain with no planned move before the command fails. A new
// node needs a moment to report its free space.
const maxStuckPolls = 6

func nodeReplace(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "replace OLD NEW", Short: "move the replicas of a node to a new node, and remove the old node", Args: cmdline.ExactArgs("OLD", "NEW"),
		Long: "Drains the old node to the new node, waits until the new node has all data, and removes the old node from the cluster. The new node\n" +
			"must have joined already: see cmq node add. No set ever has fewer replicas because of this command. If the new node fails, the old\n" +
			"node keeps its remaining replicas and stays in the cluster, and the exit code is 1.\n\n" +
			"The command refuses a new node whose settings may lose messages or lower security, such as another push.allow or no tls.required.\n\n" +
			"If you interrupt the command, the drain goes on; run the command again to finish.\n\n" +
			"A machine that is lost is replaced in the same way. A node that only gets a new disk keeps its node id, and copies its data\nback from the other nodes.",
	}
	o := a.OperatorFlags(cmd)
	r := nodeReplacement{Operator: o}
	ignoreSettingsFlag(cmd, &r.ignoreSettings)
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		r.old, err = flagvalue.ParseNodeID(args[0])
		if err != nil {
			return err
		}
		r.new, err = flagvalue.ParseNodeID(args[1])
		if err != nil {
			return err
		}
		ctx, stop := interrupt.Context(cmd.Context())
		defer stop()
		if err := r.run(ctx); err != nil {
			return err
		}
		return a.Show(map[string]api.NodeID{"removed": r.old, "replacedBy": r.new}, nil,
			[][]string{{"removed", fmt.Sprint(r.old)}, {"replaced by", fmt.Sprint(r.new)}})
	}
	return cmd
}

// nodeReplacement is one run of cmq node replace. It embeds relocator to retry requests during elections.
type nodeReplacement struct {
	relocator
	old, new       api.NodeID
	ignoreSettings bool
	stuckPolls     int // consecutive polls that showed no planned move
}

func (r *nodeReplacement) run(ctx context.Context) error {
	plan, err := changeNode(ctx, r.Operator, &adminapi.NodeChange{Do: "drain", Node: r.old, Successor: r.new, IgnoreSettings: r.ignoreSettings})
	if adminapi.CodeOf(err) == adminapi.CodeForceRequired { // this command has no flag --force
		return fmt.Errorf("node %d cannot be replaced now: too few other nodes are reachable and not draining; see: cmq node list", r.old)
	}
	if err != nil {
		return err
	}
	r.reachedCluster = true
	for _, m := range slices.Concat(plan.Changing, plan.Planned) {
		if m.Risk != "" {
			r.printStatus(fmt.Sprintf("warning for set %d: %s", m.Set, m.Risk))
		}
	}
	r.printStatus(fmt.Sprintf("node %d gives its replicas to node %d. The move continues if this command is interrupted; cmq node status shows the progress, "+
		"and cmq node keep %[1]d cancels it", r.old, r.new))
	for {
		nodes, err := getWithRetry(ctx, &r.relocator, adminapi.ListNodes, url.Values{adminapi.Copies: {""}})
		if err != nil {
			return fmt.Errorf("%w\n"+
				"the drain continues without this command; to finish the replacement, run the command again, with --admin of another node if necessary", err)
		}
		if findNode(nodes, r.old) == nil { // another run of this command was faster
			return nil
		}
		ready, err := r.readyToRemove(nodes)
		if err != nil {
			return err
		}
		if ready {
			after, err := app.Post(ctx, r.Operator, adminapi.ChangeNode, &adminapi.NodeChange{Do: "remove", Node: r.old})
			printWarnings(r.Operator, &after)
			// After these errors the next poll shows what has happened: another run has removed the node, or a replica is moving again.
			if !slices.Contains([]adminapi.Code{adminapi.CodeNotFound, adminapi.CodeConflict, adminapi.CodeUnavailable}, adminapi.CodeOf(err)) {
				return err
			}
		}
		if err := interrupt.Sleep(ctx, movePollInterval); err != nil {
			return err
		}
	}
}

// readyToRemove reports whether the new node has taken over all replicas. An error means that the replacement cannot complete.
func (r *nodeReplacement) readyToRemove(nodes *adminapi.Nodes) (bool, error) {
	old, target := findNode(nodes, r.old), findNode(nodes, r.new)
	undo := fmt.Sprintf("node %d stays in the cluster; to use it again: cmq node keep %[1]d", r.old)
	switch {
	case !old.Draining:
		return false, fmt.Errorf("the drain of node %d was cancelled with cmq node keep, so the node is not replaced", r.old)
	case target == nil || target.Draining:
		return false, fmt.Errorf("the new node %d was drained or removed meanwhile; %s", r.new, undo)
	case !target.Answers && target.Quiet >= liveness.AbsentAfter.Milliseconds(): // the cluster has stopped copying
		text := fmt.Sprintf("node %d has not answered for a minute; start it and run this command again. Meanwhile %s", r.new, undo)
		if len(target.Sets) > 0 {
			text += fmt.Sprintf("\nnode %d has replicas already (sets: %s). If that node is permanently lost, restore those replicas on other nodes with: cmq node keep %d; cmq node drain %[1]d",
				r.new, api.JoinIDs(target.Sets), r.old)
		}
		return false, errors.New(text)
	case !target.Answers:
		r.printStatus(fmt.Sprintf("waiting: node %d does not answer", r.new))
		return false, nil
	case len(nodes.Changing) > 0 || len(old.Sets) > 0 && len(nodes.Planned) > 0:
		r.stuckPolls = 0
		if blocked := blockedMoveText(nodes); blocked != "" {
			r.printStatus(blocked)
		}
		return false, nil
	case len(old.Sets) > 0:
		r.stuckPolls++
		if r.stuckPolls < maxStuckPolls {
			return false, nil
		}
		return false, fmt.Errorf("the replacement cannot continue: %s", strings.Join(nodes.Waits, "\n"))
	}
	if incomplete := incompleteReplicasText(nodes, target.Sets); incomplete != "" {
		r.printStatus(incomplete)
		return false, nil
	}
	return true, nil
}

func findNode(nodes *adminapi.Nodes, id api.NodeID) *adminapi.Member {
	if i := slices.IndexFunc(nodes.Nodes, func(n adminapi.Member) bool { return n.Node == id }); i >= 0 {
		return &nodes.Nodes[i]
	}
	return nil
}
