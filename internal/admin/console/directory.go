package console

import (
	"cmp"

	"github.com/opencmq/cmq/internal/api"
)

// Directory is implemented by a Config.Keys that knows the accounts and users. They are given by number, and may have been deleted.
type Directory interface {
	AccountName(account string) string // "" if it is unknown
	UserName(user string) string       // "" if it is unknown
	IsAdministrator(user string) bool
	Grants(user string) []api.Grant
}

func (c *Console) isAdministrator(user string) bool {
	d, ok := c.config.Keys.(Directory)
	return ok && d.IsAdministrator(user)
}

// AccountName returns the name of an account, or its number if the name is unknown. Only operators see the names of other accounts.
func (v *pageRequest) AccountName(number string) string {
	if d, ok := v.config.Keys.(Directory); ok && (v.operator != nil || number == v.Account) {
		return cmp.Or(d.AccountName(number), number)
	}
	return number
}

// UserName returns the name of a user, or "" if it is unknown. Operators see all names, and an account administrator sees those of the
// account. Other users see only their own name.
func (v *pageRequest) UserName(account, number string) string {
	if d, ok := v.config.Keys.(Directory); ok && (v.operator != nil || account == v.Account && (v.Manages || number == v.User)) {
		return d.UserName(number)
	}
	return ""
}
