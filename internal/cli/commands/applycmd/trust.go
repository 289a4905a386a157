package applycmd

import (
	"context"

	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/definitions"
)

const trustHelp = "Trust rules need the key of an account's administrator, or an operator's flags beside the key."

// trustRules returns the rules of the account of the command's access key. Their first use sets *intended; see
// app.Operator.AdministerOwnAccount.
func trustRules(admin *app.Operator) (rules *definitions.TrustRules, intended *bool) {
	intended = new(bool)
	return &definitions.TrustRules{Call: admin.Call, Account: func(ctx context.Context) (account string, err error) {
		account, *intended, err = admin.AdministerOwnAccount(ctx)
		return account, err
	}}, intended
}
