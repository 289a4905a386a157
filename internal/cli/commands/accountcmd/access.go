package accountcmd

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/output"
)

// Access builds cmq access.
func Access(a *app.App) *cobra.Command {
	cmd := &cobra.Command{Use: "access", Short: "explain why a user is allowed or denied an action"}
	cmd.AddCommand(accessExplain(a))
	return cmdline.Group(cmd)
}

func accessExplain(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "explain [USER] ACTION RESOURCE", Short: "show whether a user may perform an action, and which policy statement decides",
		Long: "Shows whether a user or an access key may perform an API action, and which statement of which policy decides. RESOURCE is the name\n" +
			"of a queue or topic, which need not exist, or TOPIC/NAME for a subscription.\n\n" +
			"Without USER and --key, it checks your own access key; every user may ask that. Operators and the account's administrators may\n" +
			"ask about other users.\n\n" +
			"The exit code is 0 if the action is allowed, and 1 if it is denied.",
		Example: "  cmq access explain SendMessage orders\n  cmq access explain anna SendMessage orders\n  cmq access explain --key AKIDe60d0dad931a13b4 ReceiveMessage orders",
	}
	o := a.AccountAdminFlags(cmd)
	account := cmdline.AccountFlag(cmd)
	key := cmd.Flags().String("key", "", "check the access key with this `ID` instead of a USER")
	from := cmd.Flags().String("client-ip", "", "the client's IP `ADDRESS`, for policies that have a condition on the client's address")
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if *key != "" || len(args) == 2 {
			return cmdline.ExactArgs("ACTION", "RESOURCE")(cmd, args)
		}
		return cmdline.ExactArgs("USER", "ACTION", "RESOURCE")(cmd, args)
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		q := adminapi.ExplainRequest{Account: *account, Key: *key, From: *from}
		if len(args) == 3 {
			q.User, args = args[0], args[1:]
		} else if *key == "" || o.HasOnlyAccessKey(*key) {
			o.UseAccessKey()
		}
		q.Action, q.Resource = args[0], args[1]
		answer, err := app.Change(cmd, o, adminapi.ExplainAccess, &q)
		if err != nil {
			return err
		}
		verdict := map[bool]string{true: "yes", false: "no"}[answer.Allowed]
		rows := [][]string{{verdict, fmt.Sprintf("user %s of account %s, %s on %s", answer.User, cmp.Or(answer.AccountName, answer.Account), answer.Action, answer.Resource)},
			{"why", answer.Reason}}
		if answer.Text != "" {
			rows = append(rows, []string{"statement", output.OneLine(answer.Text, 1000)})
		}
		if err := a.Show(viewOfAccessDecision(answer), nil, rows); err != nil || answer.Allowed {
			return err
		}
		return exit.Silent(exit.Failure)
	}
	return cmd
}
