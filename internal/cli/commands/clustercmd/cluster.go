package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/interrupt"
	"github.com/opencmq/cmq/internal/cli/output"
)

// Cluster builds cmq cluster.
func Cluster(a *app.App) *cobra.Command {
	cmd := &cobra.Command{Use: "cluster", Short: "inspect and manage the whole cluster: status, upgrades, secret and data placement"}
	cmd.AddCommand(clusterEmptyCommand(a), clusterMovesCommand(a), clusterSlowCommand(a), clusterPlanCommand(a), clusterResealCommand(a),
		clusterReplicasCommand(a), clusterSecretCommand(a), clusterStatusCommand(a), clusterVersionCommand(a))
	return cmdline.Group(cmd)
}

func clusterVersionCommand(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "version", Short: "show the cluster's feature level, and finalize an upgrade", Args: cmdline.ExactArgs(),
		Long: "Shows the cluster's feature level, which determines the data formats and rules that all nodes use. It also shows the highest level\n" +
			"that each node supports, and whether the cluster's level can be raised.\n\n" +
			"--finalize raises the level, if every node supports the new level. This is the last step of an upgrade: until then, you can roll\n" +
			"every node back to the previous release. You can repeat the command. It exits with 0 only when every replica set has the new\n" +
			"level. It exits with 1 if there is nothing to finalize because all nodes still run an older release than this program.\n\n" +
			"cmq dev and single-node clusters finalize automatically.",
	}
	o := a.OperatorFlags(cmd)
	finalize := cmd.Flags().Bool("finalize", false, "raise the feature level to the highest that every node supports; "+
		"afterwards no node can be rolled back to an older release")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		ctx, stop := interrupt.Context(cmd.Context())
		defer stop()
		l, err := fetchLevels(ctx, o, false)
		before := l.Level
		if err == nil && *finalize {
			l, err = fetchLevels(ctx, o, true)
		}
		if err != nil {
			return err
		}
		if a.Output == "json" {
			err = a.Show(l, nil, nil)
		} else {
			err = printLevels(a, l, o.Admin)
		}
		switch {
		case err != nil || !*finalize:
			return err
		case len(l.Behind) > 0:
			fmt.Fprintf(a.Stderr, "cmq: feature level %d has not been confirmed by %s; start the nodes that are down, "+
				"and repeat the command\n", l.Level, namesOfSets(l.Behind))
		case l.Level < api.FloorLevel:
			fmt.Fprintf(a.Stderr, "cmq: the cluster is at feature level %d, and this release needs level %d: %s\n",
				l.Level, api.FloorLevel, api.AdviceBelowFloor)
		case l.Level == before && l.Level < api.NewestLevel:
			fmt.Fprintf(a.Stderr, "cmq: nothing was finalized: no node supports a feature level above %d, and this program has level %d; "+
				"install cmq %s on every node, restart the nodes one at a time, and repeat the command\n", l.Level, api.NewestLevel, api.Level(api.NewestLevel).Release())
		default:
			return nil
		}
		return exit.Silent(exit.Failure)
	}
	return cmd
}

// fetchLevels returns the feature levels of the cluster and its nodes. If finalize is set, it first puts the newest possible level in force.
func fetchLevels(ctx context.Context, o *app.Operator, finalize bool) (l adminapi.Levels, err error) {
	if finalize {
		l, err = app.Post(ctx, o, adminapi.FinalizeUpgrade, nil)
	} else {
		l, err = app.Get(ctx, o, adminapi.GetLevels, nil)
	}
	switch code := adminapi.CodeOf(err); {
	case err != nil && code == "" && finalize:
		return l, fmt.Errorf("%w\nif the node received the request, the feature level may have been raised; check with: cmq cluster version", err)
	case code == adminapi.CodeUnknownEndpoint || code == adminapi.CodeNotFound:
		return l, o.NotAdminError()
	case err != nil && code != adminapi.CodeUpgradeBlocked:
		return l, err
	case l.Level == 0:
		return l, o.NotAdminError()
	case code == adminapi.CodeUpgradeBlocked:
		return l, fmt.Errorf("the feature level cannot be raised above %d:\n%s", l.Level, strings.Join(l.Waits, "\n"))
	}
	return l, nil
}

func printLevels(a *app.App, l adminapi.Levels, admin string) error {
	var b strings.Builder
	fmt.Fprintf(&b, "the cluster is at feature level %d (needs cmq %s or later)\n", l.Level, l.Release)
	if len(l.Behind) > 0 {
		fmt.Fprintf(&b, "replica sets that are not at this level yet, or do not answer (they get the level when they have a leader): %v\n", l.Behind)
	}
	b.WriteString("\n")
	if _, err := io.WriteString(a.Stdout, b.String()); err != nil {
		return err
	}
	var rows [][]string
	for _, n := range l.Nodes {
		version, level, reachable := cmp.Or(n.Version, "unknown"), "unknown", "yes"
		if n.Level != 0 {
			level = fmt.Sprint(n.Level)
		}
		if !n.Reachable {
			reachable = "no"
		}
		rows = append(rows, []string{fmt.Sprint(n.Node), fmt.Sprint(n.Replicas), reachable, version, level})
	}
	if err := output.Table(a.Stdout, []string{"NODE", "REPLICAS", "REACHABLE", "VERSION", "HIGHEST LEVEL SUPPORTED"}, rows); err != nil {
		return err
	}
	b.Reset()
	if l.Next > l.Level {
		flag := ""
		if admin != app.DefaultAdmin {
			flag = " --admin " + admin
		}
		fmt.Fprintf(&b, "\nthe cluster can be raised to feature level %d; afterwards no node can be rolled back to a release before %s:\n"+
			"  cmq cluster version --finalize%s\n", l.Next,
			l.Next.Release(), flag)
	}
	for _, w := range l.Waits {
		fmt.Fprintf(&b, "\nthe feature level cannot be raised yet: %s", w)
	}
	if len(l.Waits) > 0 {
		b.WriteString("\n")
	}
	_, err := io.WriteString(a.Stdout, b.String())
	return err
}
