package app

import (
	"context"
	"errors"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

// errNotAdministrator is the error of AdministerOwnAccount for a key without that permission.
var errNotAdministrator = errors.New("the access key is not an administrator's (preset account-admin); use such a key, or add --admin to act as an operator")

// AdministerOwnAccount prepares a client command with AccountAdminFlags for admin requests about the account of its access key, and returns
// the account's number. It acts as an operator only if flags, variables or a login say so: the default admin address may belong to another cluster
// than the endpoint. intended is false if neither the key nor a flag shows that the user wants to administer the account.
func (o *Operator) AdministerOwnAccount(ctx context.Context) (account string, intended bool, err error) {
	defer func() { o.App.ActsAsAccount = false }() // it would change the advice for the command's other requests
	o.UseAccessKey()
	caller, err := Get(ctx, o, adminapi.GetCaller, nil)
	asOperator := o.account.hasOperatorFlags() || !caller.Administrator && (o.hasOperatorEnvironment() || o.hasBothLogins())
	if err == nil && !asOperator && !caller.Administrator {
		err = errNotAdministrator
	}
	o.account.useKey = !asOperator
	return caller.Account, caller.Administrator || o.account.hasOperatorFlags(), err
}
