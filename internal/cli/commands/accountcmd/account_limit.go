package accountcmd

import (
	"strconv"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
)

// quotaFlags adds the flags for an account's quotas to a command. The returned function copies into q the values of the flags that
// were given.
func quotaFlags(cmd *cobra.Command) func(q *adminapi.Quotas) {
	var given adminapi.Quotas
	var bytes int
	f := cmd.Flags()
	f.IntVar(&given.Queues, "max-queues", 0, "maximum number of queues (0: the default from the server configuration)")
	f.IntVar(&given.Topics, "max-topics", 0, "maximum number of topics (0: the default from the server configuration)")
	f.IntVar(&given.Connections, "max-connections", 0, "maximum number of client connections (0: unlimited)")
	f.Int64Var(&given.Requests, "max-requests", 0, "maximum requests per second (0: unlimited)")
	f.Int64Var(&given.QueueRequests, "max-queue-requests", 0, "maximum requests per second to each queue or topic (0: unlimited)")
	f.Int64Var(&given.Messages, "max-messages", 0,
		"maximum number of messages in all queues, subscriptions and topics' rewind windows together (0: unlimited)")
	flagvalue.SizeVar(f, &bytes, "max-bytes", 0, "maximum request bytes per second, such as 10M (0: unlimited)")
	return func(q *adminapi.Quotas) {
		given.Bytes = int64(bytes)
		for name, put := range map[string]func(){
			"max-queues":         func() { q.Queues = given.Queues },
			"max-topics":         func() { q.Topics = given.Topics },
			"max-connections":    func() { q.Connections = given.Connections },
			"max-requests":       func() { q.Requests = given.Requests },
			"max-queue-requests": func() { q.QueueRequests = given.QueueRequests },
			"max-bytes":          func() { q.Bytes = given.Bytes },
			"max-messages":       func() { q.Messages = given.Messages },
		} {
			if f.Changed(name) {
				put()
			}
		}
	}
}

func accountLimit(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "limit ACCOUNT", Short: "show or change the quotas of an account", Args: cmdline.ExactArgs("ACCOUNT"),
		Long: "Changes the quotas that you give as flags, and shows all quotas. A quota limits the total over all nodes. Changes take effect within a second.",
	}
	o := a.OperatorFlags(cmd)
	put := quotaFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		list, err := app.Fetch(cmd, o, adminapi.ListAccounts, nil)
		if err != nil {
			return err
		}
		c := adminapi.AccountChange{Do: "limit", Account: args[0]}
		for _, x := range list.Accounts {
			if x.Number == args[0] || api.FoldName(x.Name) == api.FoldName(args[0]) {
				c.Quotas = x.Quotas
			}
		}
		put(&c.Quotas)
		x, err := app.Change(cmd, o, adminapi.ChangeAccount, &c)
		if err != nil {
			return err
		}
		q := x.Quotas
		return a.Show(viewOfAccount(x), nil, append([][]string{
			{"account", x.Number, x.Name},
			{"queues", formatLimit(int64(q.Queues), "server default")},
			{"topics", formatLimit(int64(q.Topics), "server default")},
		}, rateQuotaRows(&q)...))
	}
	return cmd
}

// rateQuotaRows returns table rows for the quotas that have no default in the server's configuration.
func rateQuotaRows(q *adminapi.Quotas) [][]string {
	return [][]string{
		{"connections", formatLimit(int64(q.Connections), "unlimited")},
		{"requests per second", formatLimit(q.Requests, "unlimited")},
		{"requests per second per queue", formatLimit(q.QueueRequests, "unlimited")},
		{"bytes per second", formatLimit(q.Bytes, "unlimited")},
		{"messages", formatLimit(q.Messages, "unlimited")},
	}
}

func formatLimit(n int64, none string) string {
	if n == 0 {
		return none
	}
	return strconv.FormatInt(n, 10)
}
