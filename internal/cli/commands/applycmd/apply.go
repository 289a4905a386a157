package applycmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/definitions"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// definitionFlags are the flags that cmq apply and cmq diff share.
type definitionFlags struct {
	files          []string
	dryRun, yes    bool
	prune, secrets bool
	operators      bool
}

func (f *definitionFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringArrayVarP(&f.files, "file", "f", nil, "`FILE` with the definitions, or - for standard input; repeat the flag to combine several files")
	cmd.Flags().BoolVar(&f.prune, "prune", false, "also delete queues, topics, subscriptions and trust rules that are not in the file, with all their messages; this "+
		"applies only where the file has a section for that kind")
	cmd.Flags().BoolVar(&f.operators, "operators", false,
		"the section trust also controls the operator's role; a file that has only rules for that role needs no flag")
	cmd.Flags().BoolVar(&f.secrets, "push-secrets", false,
		"overwrite existing push secrets and hidden push headers; by default they are kept, because the server does not return them for comparison")
}

// Apply builds cmq apply.
func Apply(a *app.App) *cobra.Command {
	var f definitionFlags
	cmd := &cobra.Command{
		Use: "apply -f FILE", Short: "create and change queues, topics and subscriptions to match a file",
		Long: "FILE describes the queues, topics and subscriptions that should exist, in the format of cmq export. Settings have the same names and\n" +
			"values as the flags of cmq queue set, cmq topic create and cmq subscription create. A setting that the file omits keeps its current\n" +
			"value, or gets the default if the object is new.\n\n" +
			"  queues:\n    failed:\n    orders:\n      retention: 7d\n      dead-letter: failed\n      max-receives: 5\n" +
			"  topics:\n    news:\n      subscriptions:\n        desk:\n          queue: orders\n          tag: [sport, weather]\n" +
			"  trust:\n    - user: orders\n      issuer: k8s\n      audience: cmq\n      claims: {sub: \"system:serviceaccount:shop:orders\"}\n\n" +
			"A trust rule has the flags of cmq trust add, and may have enabled: true or false.\n" +
			"A missing user is created without permissions. A rule that gets wider keeps its credentials.\n" + trustHelp + "\n\n" +
			"The whole file is checked against the cluster first: if a part of it cannot be applied, nothing is changed. Only settings that differ are\n" +
			"changed. If the command is interrupted, run it again to apply the rest.\n\n" +
			"The command asks before --prune deletes anything, and before a shorter retention or rewind deletes\n" +
			"messages. --yes confirms both.",
	}
	f.add(cmd)
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "only show what would be done; this also works while queues are unreachable")
	cmd.Flags().BoolVar(&f.yes, "yes", false, "do not ask for confirmation before deleting")
	runWithPlan(a, cmd, &f, func(ctx context.Context, p *definitions.Plan) error {
		if f.dryRun {
			if err := p.Print(ctx); err != nil || p.CheckFeasible() == nil {
				return err
			}
			return exit.Silent(exit.Usage)
		}
		if err := p.CheckFeasible(); err != nil {
			return err
		}
		if err := confirmDeletes(ctx, a, p, f.yes); err != nil {
			return err
		}
		return p.Apply(ctx)
	})
	return cmd
}

// Diff builds cmq diff.
func Diff(a *app.App) *cobra.Command {
	f := definitionFlags{dryRun: true}
	cmd := &cobra.Command{
		Use: "diff -f FILE", Short: "show what cmq apply would do",
		Long: "Prints one line for each change that cmq apply would make with the same flags, and changes nothing. If there is no difference, it\n" +
			"prints nothing and the exit code is 0; otherwise the exit code is 5. It reports the same problems and warnings as cmq apply. For the\n" +
			"file format, see: cmq apply --help\n\n" +
			"A line that begins with keep is a value of a setting that the file lists under unset. It is a\n" +
			"difference, but cmq apply does not remove it.\n\nUnlike cmq apply, it works while queues are unreachable.",
	}
	f.add(cmd)
	runWithPlan(a, cmd, &f, func(ctx context.Context, p *definitions.Plan) error {
		if err := p.Print(ctx); err != nil || !p.Differs() {
			return err
		}
		return exit.Silent(exit.Differs)
	})
	return cmd
}

// runWithPlan adds the flags for the cluster to cmd, and sets its RunE to compare the definition files with the cluster and pass the resulting plan to do. Files may
// also be given without -f, because a shell expands "-f *.yaml" to several arguments.
func runWithPlan(a *app.App, cmd *cobra.Command, f *definitionFlags, do func(context.Context, *definitions.Plan) error) {
	trust, _ := trustRules(a.AccountAdminFlags(cmd))
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
			want, err := definitions.Read(slices.Concat(f.files, args), f.prune, func(name string) ([]byte, error) {
				return a.ReadFileOrStdin(ctx, name, "Type the definitions")
			})
			if err != nil {
				return err
			}
			// A real run also reads counts, so that it fails before its first change if a shard is unreachable.
			reader := c
			if f.dryRun {
				if reader, err = a.Client(client.WithSettingsOnly()); err != nil {
					return err
				}
				defer reader.Close()
			}
			p, err := definitions.NewPlan(ctx, want, definitions.Config{
				Prune: f.prune, OverwriteSecrets: f.secrets, Trust: trust, Operators: f.operators, Now: a.Now, Reader: reader,
				Client: c, NewDryRunClient: func() (*client.Client, error) { return a.Client(client.WithDryRun()) },
				Command: a.CommandLine(), Stdout: a.Stdout, Stderr: a.Stderr, JSON: a.Output == "json",
				CheckAddress: func(address string) error {
					_, err := a.ResolveAddress(cmd, address)
					return err
				},
			})
			if err != nil {
				return err
			}
			return do(ctx, p)
		})
	}
}

// confirmDeletes lists the planned deletions and asks the user to confirm them, unless yes is set.
func confirmDeletes(ctx context.Context, a *app.App, p *definitions.Plan, yes bool) error {
	if yes {
		return nil
	}
	deletions, err := p.Deletions(ctx)
	shortenings := p.Shortenings()
	all := slices.Concat(shortenings, deletions)
	if err != nil || len(all) == 0 {
		return err
	}
	fmt.Fprintln(a.Stderr, strings.Join(all, "\n"))
	word := fmt.Sprintf("delete %d", len(all))
	if len(shortenings) > 0 {
		return a.ConfirmLoss(ctx, a.DescribeEndpoints(), word)
	}
	fmt.Fprintf(a.Stderr, "Queues and subscriptions are deleted with all their messages. The address of the cluster is %s.\n",
		a.DescribeEndpoints())
	return a.ConfirmWord(ctx, fmt.Sprintf("Type %q to continue: ", word), word)
}
