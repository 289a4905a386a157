package server

import (
	"context"
	"net/url"

	"github.com/opencmq/cmq/internal/admin/lookup"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
)

// scope is the part of the cluster that the caller may see and change. It is the number of the caller's account, or empty for an
// operator. The handlers of endpoints that are open to accounts find every account, user and key through it. Its errors do not depend on
// whether something exists outside the scope.
type scope string

func scopeOf(ctx context.Context) scope {
	if actor := api.ActorOf(ctx); actor.Account != api.Operators {
		return scope(actor.Account)
	}
	return ""
}

func (s scope) isOperator() bool { return s == "" }

// includes reports whether the caller may see the account with this number.
func (s scope) includes(account string) bool { return s.isOperator() || string(s) == account }

// account finds an account by name or number. An empty string means the caller's account, or the first account for an operator.
func (s scope) account(table *meta.Table, nameOrNumber string) (*api.Account, error) {
	if s.isOperator() {
		return lookup.Account(table, nameOrNumber)
	}
	if own := table.Account(string(s)); own != nil && (nameOrNumber == "" || s.isNamed(table, nameOrNumber)) {
		return own, nil
	}
	return nil, adminapi.Errorf(adminapi.CodeForbidden, "this key belongs to account %s and cannot access other accounts", table.AccountName(string(s)))
}

// isNamed reports whether the text is the name or the number of the caller's own account.
func (s scope) isNamed(table *meta.Table, nameOrNumber string) bool {
	return nameOrNumber == string(s) || api.FoldName(nameOrNumber) == api.FoldName(table.AccountName(string(s)))
}

// partner finds an account that may be outside the scope, for a share or a guest. An account administrator must give its number, which
// cannot be guessed as a name can.
func (s scope) partner(table *meta.Table, nameOrNumber string) (*api.Account, error) {
	if s.isOperator() || nameOrNumber == "" || s.isNamed(table, nameOrNumber) {
		return s.account(table, nameOrNumber)
	}
	if a := table.Account(nameOrNumber); a != nil {
		return a, nil
	}
	return nil, adminapi.Errorf(adminapi.CodeNotFound, "no account has the number %.64q; give the other account's number, not its name. "+
		"Its administrator sees the number with: cmq account list", nameOrNumber)
}

// reportAccount returns the number of the account that a report is limited to, or "" for all accounts. An operator may name a deleted account.
func (s scope) reportAccount(table *meta.Table, nameOrNumber string) (string, error) {
	if s.isOperator() && nameOrNumber == "" {
		return "", nil
	}
	a, err := s.account(table, nameOrNumber)
	if err == nil {
		return a.Number, nil
	}
	if s.isOperator() {
		if deleted := table.DeletedAccount(nameOrNumber); deleted != "" {
			return deleted, nil
		}
	}
	return "", err
}

// key returns the access key with this id, or nil if there is none in the scope. Operator keys belong to no account.
func (s scope) key(table *meta.Table, id string) *api.AccessKey {
	if key := table.Key(id); key != nil && s.includes(key.Owner) {
		return key
	}
	return nil
}

// user finds a user of an account by name or number. For an operator, a number also finds the users of other accounts.
func (s scope) user(table *meta.Table, a *api.Account, nameOrNumber string) (*api.User, error) {
	if u := table.User(nameOrNumber); u != nil && s.includes(u.Account) {
		return u, nil
	}
	return findUserByName(table, a, nameOrNumber)
}

func errOnlyOperators(may string) error {
	return adminapi.Errorf(adminapi.CodeForbidden, "only the cluster's operators may %s", may)
}

func (h *accessHandlers) getCaller(ctx context.Context, _ url.Values) (adminapi.Caller, error) {
	if scopeOf(ctx).isOperator() {
		return adminapi.Caller{Operator: true}, nil
	}
	table, by := h.Meta.Table(), api.ActorOf(ctx)
	return adminapi.Caller{
		Account: by.Account, AccountName: table.AccountName(by.Account), User: by.User, UserName: table.UserName(by.User),
		Administrator: h.isAdministrator(by.User),
	}, nil
}
