package accountcmd

import (
	"fmt"
	"net/url"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/output"
)

// Account builds cmq account.
func Account(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "account", Short: "manage accounts, each with its own queues and topics",
		Long: "An account owns queues and topics. Other accounts cannot see them, and can use the same names for their own. A new cluster has\n" +
			"account 1, which owns the access key in the cluster's configuration.\n\n" +
			"The keys of an account's root user have all permissions in that account. For programs and people that need fewer permissions,\n" +
			"create users: see cmq user.\n\n" +
			"ACCOUNT is a name or a number. An account's administrator can list and show that account; the other commands are for operators.",
	}
	cmd.AddCommand(accountCreate(a), accountList(a), accountShow(a), accountLimit(a),
		accountChange(a, "disable", "disable an account; its keys are refused within a second, and its messages are kept"),
		accountChange(a, "enable", "enable an account again"),
		accountDelete(a))
	return cmdline.Group(cmd)
}

func accountCreate(a *app.App) *cobra.Command {
	cmd := &cobra.Command{Use: "create NAME", Short: "create an account with an access key; the secret key is shown only once", Args: cmdline.ExactArgs("NAME")}
	o := a.OperatorFlags(cmd)
	limit := quotaFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		c := adminapi.AccountChange{Do: "create", Account: args[0]}
		limit(&c.Quotas)
		made, err := app.Change(cmd, o, adminapi.ChangeAccount, &c)
		if err != nil {
			return err
		}
		rows := [][]string{{"account", made.Number}}
		if made.Key != nil {
			rows = append(rows, []string{"secret id", made.Key.ID}, []string{"secret key", made.Key.Secret})
		}
		return a.Show(viewOfAccount(made), nil, rows)
	}
	return cmd
}

func accountList(a *app.App) *cobra.Command {
	cmd := &cobra.Command{Use: "list", Short: "list the accounts, with their numbers of queues, topics and users", Args: cmdline.ExactArgs()}
	o := a.AccountAdminFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		list, err := app.Fetch(cmd, o, adminapi.ListAccounts, nil)
		if err != nil {
			return err
		}
		var rows [][]string
		for _, x := range list.Accounts {
			rows = append(rows, []string{x.Number, x.Name, enabledText(x.Enabled), formatCountWithLimit(x.Queues, x.Quotas.Queues),
				formatCountWithLimit(x.Topics, x.Quotas.Topics), strconv.Itoa(x.Users)})
		}
		return a.Show(output.Map(list.Accounts, viewOfAccount), []string{"ACCOUNT", "NAME", "STATE", "QUEUES", "TOPICS", "USERS"}, rows)
	}
	return cmd
}

func enabledText(enabled bool) string {
	if enabled {
		return "enabled"
	}
	return "disabled"
}

// formatCountWithLimit formats a count as "n of limit". A limit of 0 means that the account has no limit of its own, and only the
// count is shown.
func formatCountWithLimit(n, limit int) string {
	if limit == 0 {
		return strconv.Itoa(n)
	}
	return fmt.Sprintf("%d of %d", n, limit)
}

func accountChange(a *app.App, do, short string) *cobra.Command {
	cmd := &cobra.Command{Use: do + " ACCOUNT", Short: short, Args: cmdline.ExactArgs("ACCOUNT")}
	o := a.OperatorFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		x, err := app.Change(cmd, o, adminapi.ChangeAccount, &adminapi.AccountChange{Do: do, Account: args[0]})
		if err != nil {
			return err
		}
		return a.Show(viewOfAccount(x), nil, [][]string{{do + "d", x.Number, x.Name}})
	}
	return cmd
}

func accountDelete(a *app.App) *cobra.Command {
	cmd := &cobra.Command{Use: "delete ACCOUNT", Short: "delete an account with its users, keys and policies; it must have no queues or topics",
		Args: cmdline.ExactArgs("ACCOUNT")}
	o := a.OperatorFlags(cmd)
	yes := cmd.Flags().Bool("yes", false, "do not ask for confirmation")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !*yes {
			if err := a.Confirm(cmd.Context(), "account", args[0], "delete"); err != nil {
				return err
			}
		}
		x, err := app.Change(cmd, o, adminapi.ChangeAccount, &adminapi.AccountChange{Do: "delete", Account: args[0]})
		if err != nil {
			return err
		}
		return a.Show(viewOfAccount(x), nil, [][]string{{"deleted", x.Number, x.Name}})
	}
	return cmd
}

// ofAccount returns the query that selects an account by name or number. Without an account, the endpoint uses its default.
func ofAccount(account string) url.Values {
	if account == "" {
		return nil
	}
	return url.Values{"account": {account}}
}
