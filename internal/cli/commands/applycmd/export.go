package applycmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/sentence"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/definitions"
)

// Export builds cmq export.
func Export(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "export", Short: "write all queues, topics and subscriptions as a file for cmq apply", Args: cmdline.ExactArgs(),
		Long: "Prints the definitions of all queues, topics and subscriptions of the account, with all their settings, as YAML. Messages are\n" +
			"not included. Only JSON shows pauses, and applying it does not change them. Apply the file with: cmq apply -f FILE\n\n" +
			"Values without effect are left out. The key unset lists settings that cmq diff compares, and that\n" +
			"cmq apply leaves alone, because their empty values would delete messages, secrets or permissions.\n" +
			"It also lists the dedup-window of a topic that has never had one set.\n\n" +
			"Credentials are not included either. A subscription with a push secret has signed: true, and credentials in a URL or\n" +
			"in push headers appear as ***. So does the path of a URL, unless the key may subscribe.\n\n" +
			trustHelp + " Otherwise they are left out, with a note.",
	}
	trust, intended := trustRules(a.AccountAdminFlags(cmd))
	operators := cmd.Flags().Bool("operators", false, "write only the trust rules of the operator's role")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
			if *operators {
				rules, err := definitions.FetchOperators(ctx, trust)
				if err != nil {
					return err
				}
				return write(a, rules)
			}
			all, err := definitions.Fetch(ctx, c, nil)
			if err != nil {
				return err
			}
			err = all.FetchTrust(ctx, trust)
			switch {
			case err == nil:
			case *intended:
				return fmt.Errorf("the trust rules cannot be read: %w", err)
			default: // a YAML comment, because docker run -t and kubectl exec -t mix standard error into the file
				fmt.Fprintf(a.Stderr, "# trust rules are not exported: %v\n", sentence.Of(err))
			}
			if err := all.FetchShared(ctx, c); err != nil {
				return err
			}
			if n := all.HiddenPaths(); n > 0 {
				fmt.Fprintf(a.Stderr, "# the paths of %d URL(s) are hidden, so this file cannot create their "+
					"subscriptions; to include them, use a key that may subscribe\n", n)
			}
			for _, text := range all.IgnoredFilters() {
				fmt.Fprintln(a.Stderr, "# not exported: "+text)
			}
			return write(a, all)
		}, client.WithSettingsOnly())
	}
	return cmd
}

func write(a *app.App, all *definitions.Set) error {
	if a.Output != "json" {
		return all.WriteYAML(a.Stdout)
	}
	v, err := all.AsMap()
	if err != nil {
		return err
	}
	return a.Show(v, nil, nil)
}
