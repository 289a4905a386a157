package meta

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

const (
	maxPolicies = 1_500    // per account; the published limit
	maxDocument = 24 << 10 // bytes; package policy accepts no longer document
)

// PutPolicy adds or replaces a policy. The proposer validates the document beforehand, with package policy. Policy.Version must be 1
// for a new policy, and otherwise one more than the version that it replaces.
type PutPolicy struct{ Policy api.Policy }

// DeletePolicy removes a policy that is not attached to any user.
type DeletePolicy struct{ Account, Name string }

func (c *PutPolicy) fields(f *form)    { policy(f, &c.Policy) }
func (c *DeletePolicy) fields(f *form) { names(f, &c.Account, &c.Name) }

func policy(f *form, p *api.Policy) {
	names(f, &p.Account, &p.Name)
	longText(f, &p.Document, maxDocument)
	f.Bool(&p.Lenient)
	unsigned(f, &p.Version)
}

func (c *PutPolicy) execute(s *State) Result {
	p := c.Policy
	old, version := s.Policy(p.Account, p.Name), uint64(0)
	if old != nil {
		version = old.Version
	}
	switch {
	case !api.ValidUserName(p.Name) || p.Document == "":
		return Result{Err: api.ErrParameters}
	case s.Account(p.Account) == nil:
		return Result{Err: api.ErrAccountNotExist}
	case old != nil && *old == p:
		return Result{}
	case p.Version != version+1:
		return Result{Err: api.ErrPolicyExists}
	case old == nil && len(s.policiesOf(p.Account)) >= maxPolicies:
		return Result{Err: api.ErrPermissionsLimit}
	}
	sortedmap.Set(s.policies, nameKey(p.Account, p.Name), &p)
	s.changedPermissions()
	return Result{}
}

func (c *DeletePolicy) execute(s *State) Result {
	switch {
	case s.Policy(c.Account, c.Name) == nil:
		return Result{Err: api.ErrPolicyNotExist}
	case len(s.PolicyUsers(c.Account, c.Name)) > 0:
		return Result{Err: api.ErrPolicyInUse}
	}
	sortedmap.Delete(s.policies, nameKey(c.Account, c.Name))
	s.changedPermissions()
	return Result{}
}

// Policy returns an account's policy by its case-insensitive name, or nil if there is none.
func (t *tables) Policy(account, name string) *api.Policy {
	p, _ := sortedmap.Get(t.policies, nameKey(account, name))
	return p
}

// Policies returns the policies of an account, ordered by name.
func (t *Table) Policies(account string) []*api.Policy { return t.policiesOf(account) }

func (t *tables) policiesOf(account string) (list []*api.Policy) {
	sortedmap.Ascend(t.policies, nameKey(account, ""), func(_ string, p *api.Policy) bool {
		if p.Account == account {
			list = append(list, p)
		}
		return p.Account == account
	})
	return list
}

// PolicyUsers returns the users to whom a policy of the account is attached, ordered by name.
func (t *tables) PolicyUsers(account, name string) (list []*api.User) {
	for _, u := range t.Users(account) {
		if slices.ContainsFunc(u.Grants, func(g api.Grant) bool { return !g.Preset && api.FoldName(g.Policy) == api.FoldName(name) }) {
			list = append(list, u)
		}
	}
	return list
}

// permissionsFields encodes or decodes the accounts, users, policies and shares in a snapshot.
func (t *tables) permissionsFields(f *form) {
	unsigned(f, &t.permissions)
	tree(f, "accounts", t.accounts, func(number *string, a **api.Account) {
		account(f, allocOnRead(f, a))
		*number = (*a).Number
		if f.readingOK() && !validAccount(*a) {
			f.fail("account")
		}
	})
	tree(f, "users", t.users, func(number *string, u **api.User) {
		user(f, allocOnRead(f, u))
		*number = (*u).Number
		if !f.readingOK() {
			return
		}
		if t.Account((*u).Account) == nil || t.userNamed((*u).Account, (*u).Name) != nil {
			f.fail("a user has an unknown account or a duplicate name")
			return
		}
		sortedmap.Set(t.userNames, nameKey((*u).Account, (*u).Name), *number)
	})
	tree(f, "policies", t.policies, func(key *string, p **api.Policy) {
		policy(f, allocOnRead(f, p))
		*key = nameKey((*p).Account, (*p).Name)
	})
	tree(f, "shares", t.shares, func(key *string, x **api.Sharing) {
		share(f, allocOnRead(f, x))
		*key = shareKey((*x).With, (*x).Topic, (*x).As)
	})
}
