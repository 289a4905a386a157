package app

import (
	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/interrupt"
)

// ResolveAddress asks the cluster what a queue URL or an ARN stands for. It asks with the access key if the command has one and is not told
// to act as an operator, and otherwise as an operator. The result has an account only if the command's --account must get it.
func (a *App) ResolveAddress(cmd *cobra.Command, address string) (r adminapi.ResolvedAddress, err error) {
	ctx, stop := interrupt.Context(cmd.Context())
	defer stop()
	request := func(c *adminapi.Client) error {
		r, err = adminapi.ResolveAddress.Call(ctx, c, &adminapi.Address{Address: address})
		return err
	}
	o, access := a.operators[cmd], accountAccess{cmd: cmd}
	_, noKey := a.ResolveTarget()
	hasKey := cmd.Flags().Lookup("endpoint") != nil && noKey == nil
	switch {
	case o == nil || hasKey && o.account == nil && !cmd.Flags().Changed("account"):
		err = access.call(a, request)
		r.Account = ""
	case hasKey && cmd.Name() == "explain" && !access.hasOperatorFlags():
		err = access.call(a, request) // every user may run this command, so o must not decide yet that the user is an operator
	default:
		err = o.Call(request)
	}
	return r, err
}
