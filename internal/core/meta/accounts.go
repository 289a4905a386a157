package meta

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// maxAccounts is the maximum number of accounts in a cluster. CreateAccount fails beyond it with api.ErrPermissionsLimit.
const maxAccounts = 10_000

// CreateAccount adds an account. The proposer chooses the account number at random.
type CreateAccount struct{ Account api.Account }

// EnableAccount enables or disables an account. A disabled account keeps all its resources, but they cannot be used.
type EnableAccount struct {
	Number  string
	Enabled bool
}

// SetAccountQuotas sets the quotas of an account.
type SetAccountQuotas struct {
	Number string
	Quotas api.AccountQuotas
}

// SetMessageAudit sets whether the audit log also records requests for the account's messages.
type SetMessageAudit struct {
	Number   string
	Messages bool
}

// DeleteAccount deletes an account that has no queues and no topics, together with its users, keys and policies. The first account
// cannot be deleted.
type DeleteAccount struct{ Number string }

func (c *CreateAccount) fields(f *form) { account(f, &c.Account) }

func (c *EnableAccount) fields(f *form) {
	text(f, &c.Number)
	f.Bool(&c.Enabled)
}

func (c *SetAccountQuotas) fields(f *form) {
	text(f, &c.Number)
	accountQuotas(f, &c.Quotas)
}

func (c *SetMessageAudit) fields(f *form) {
	text(f, &c.Number)
	f.Bool(&c.Messages)
}

func (c *DeleteAccount) fields(f *form) { text(f, &c.Number) }

func account(f *form, a *api.Account) {
	names(f, &a.Number, &a.Name)
	f.Bool(&a.Enabled)
	accountQuotas(f, &a.Quotas)
	f.Bool(&a.AuditsMessages)
}

func accountQuotas(f *form, q *api.AccountQuotas) {
	intField(f, &q.Queues)
	intField(f, &q.Topics)
	intField(f, &q.Connections)
	signed(f, &q.Requests)
	signed(f, &q.QueueRequests)
	signed(f, &q.Bytes)
	signed(f, &q.Backlog)
}

func validAccount(a *api.Account) bool {
	return api.ValidAccountNumber(a.Number) && api.ValidUserName(a.Name) && validQuotas(&a.Quotas)
}

func validQuotas(q *api.AccountQuotas) bool {
	return min(int64(q.Queues), int64(q.Topics), int64(q.Connections), q.Requests, q.QueueRequests, q.Bytes, q.Backlog) >= 0
}

// changedPermissions records a change of accounts, users, keys, policies or shares. It increments the permissions revision as well
// as the state's version.
func (s *State) changedPermissions() {
	if s.level >= featureUsers {
		s.permissions++
	}
	s.changed()
}

// noteTags raises the permissions revision if the tags of a queue or topic have changed, because policies may depend on them.
func (s *State) noteTags(before, after api.TextMap) {
	if before != after && s.level >= featureTagRevision {
		s.permissions++
	}
}

func (c *CreateAccount) execute(s *State) Result {
	_, user := sortedmap.Get(s.users, c.Account.Number)
	switch old := s.Account(c.Account.Number); {
	case !validAccount(&c.Account):
		return Result{Err: api.ErrParameters}
	case old != nil && *old == c.Account:
		return Result{}
	case old != nil || user || s.accountNamed(c.Account.Name) != nil:
		return Result{Err: api.ErrAccountExists}
	case sortedmap.Len(s.accounts) >= maxAccounts:
		return Result{Err: api.ErrPermissionsLimit}
	}
	a := c.Account
	sortedmap.Set(s.accounts, a.Number, &a)
	s.changedPermissions()
	return Result{}
}

func (c *EnableAccount) execute(s *State) Result {
	return s.changeAccount(c.Number, func(a *api.Account) { a.Enabled = c.Enabled })
}

func (c *SetAccountQuotas) execute(s *State) Result {
	if !validQuotas(&c.Quotas) {
		return Result{Err: api.ErrParameters}
	}
	return s.changeAccount(c.Number, func(a *api.Account) { a.Quotas = c.Quotas })
}

func (c *SetMessageAudit) execute(s *State) Result {
	return s.changeAccount(c.Number, func(a *api.Account) { a.AuditsMessages = c.Messages })
}

func (s *State) changeAccount(number string, change func(*api.Account)) Result {
	old := s.Account(number)
	if old == nil {
		return Result{Err: api.ErrAccountNotExist}
	}
	a := *old
	change(&a)
	if a == *old {
		return Result{}
	}
	sortedmap.Set(s.accounts, a.Number, &a)
	s.changedPermissions()
	return Result{}
}

func (c *DeleteAccount) execute(s *State) Result {
	switch {
	case c.Number == api.FirstAccount:
		return Result{Err: api.ErrParameters}
	case s.Account(c.Number) == nil:
		return Result{Err: api.ErrAccountNotExist}
	case lenOf(s.owned, c.Number)+lenOf(s.topicsOf, c.Number) > 0:
		return Result{Err: api.ErrAccountInUse}
	}
	for _, u := range sortedmap.Values(s.users) {
		if u.Account == c.Number || u.HomeAccount == c.Number {
			s.dropUser(u)
		}
	}
	for _, k := range sortedmap.Values(s.keys) {
		if k.Owner == c.Number {
			s.dropKey(k.ID)
		}
	}
	for _, p := range s.policiesOf(c.Number) {
		sortedmap.Delete(s.policies, nameKey(p.Account, p.Name))
	}
	for _, x := range s.SharedWith(c.Number) {
		sortedmap.Delete(s.shares, shareKey(x.With, x.Topic, x.As))
		s.endSubscriptions(x)
	}
	s.dropAccount(c.Number)
	s.changedPermissions()
	return Result{}
}

// dropAccount removes the record of an account and its alarm settings, and keeps its name.
func (s *State) dropAccount(number string) {
	if a, found := sortedmap.Delete(s.accounts, number); found && number != api.FirstAccount {
		s.keepName(number, formerName{Name: a.Name, Account: true})
		s.dropAlarmSettings(number)
	}
}

// Account returns the account with the given number, or nil if there is none.
func (t *tables) Account(number string) *api.Account {
	if a, ok := sortedmap.Get(t.accounts, number); ok {
		return a
	}
	if number == api.FirstAccount {
		return &api.Account{Number: number, Name: "first", Enabled: true}
	}
	return nil
}

// Accounts returns all accounts, ordered by number.
func (t *tables) Accounts() (list []*api.Account) {
	if _, stored := sortedmap.Get(t.accounts, api.FirstAccount); !stored {
		list = append(list, t.Account(api.FirstAccount))
	}
	return append(list, sortedmap.Values(t.accounts)...)
}

func (t *tables) accountNamed(name string) *api.Account {
	for _, a := range t.Accounts() {
		if api.FoldName(a.Name) == api.FoldName(name) {
			return a
		}
	}
	return nil
}

func (t *tables) quotasOfAccount(number string) api.AccountQuotas {
	if a, ok := sortedmap.Get(t.accounts, number); ok {
		return a.Quotas
	}
	return api.AccountQuotas{}
}

// Permissions returns a revision that increases with every change of accounts, users, policies and keys. Changes of queues do not
// increase it.
func (t *Table) Permissions() uint64 { return t.permissions }
