package meta

import (
	"cmp"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// Limits per account, equal to those of the published CMQ service. Exceeding them fails with api.ErrPermissionsLimit, or with
// api.ErrKeyLimit for keys.
const (
	maxUsers      = 1_000
	maxGrants     = 200 // per user
	MaxKeysOfUser = 2   // two are needed to rotate a key; root users have no such limit, because programs of old clusters share their keys
)

// CreateUser adds a user to an account. The proposer chooses the user's number at random.
type CreateUser struct{ User api.User }

// EnableUser enables or disables a user. The keys of a disabled user cannot be used.
type EnableUser struct {
	Number  string
	Enabled bool
}

// DeleteUser removes a user with the user's keys and trust rules.
type DeleteUser struct{ Number string }

// AddKey adds an access key. Unlike PutKey, it can add a key that belongs to a user or that expires.
type AddKey struct{ Key api.AccessKey }

// SetGrant attaches a policy to a user, or detaches it.
type SetGrant struct {
	User  string
	Grant api.Grant
	Given bool
}

func (c *CreateUser) fields(f *form) { user(f, &c.User) }

func (c *EnableUser) fields(f *form) {
	text(f, &c.Number)
	f.Bool(&c.Enabled)
}

func (c *DeleteUser) fields(f *form) { text(f, &c.Number) }

func (c *AddKey) fields(f *form) {
	accessKey(f, &c.Key)
	text(f, &c.Key.User)
	signed(f, &c.Key.Expires)
}

func (c *SetGrant) fields(f *form) {
	text(f, &c.User)
	grant(f, &c.Grant)
	f.Bool(&c.Given)
}

func user(f *form, u *api.User) {
	names(f, &u.Number, &u.Account, &u.Name, &u.HomeAccount)
	f.Bool(&u.Enabled)
	for i := range codec.List(&f.Form, &u.Grants, 4) {
		grant(f, &u.Grants[i])
	}
	if !f.Writes && len(u.Grants) == 0 {
		u.Grants = nil
	}
}

func grant(f *form, g *api.Grant) {
	text(f, &g.Policy)
	f.Bool(&g.Preset)
	names(f, &g.Queue, &g.Topic)
}

func (c *CreateUser) execute(s *State) Result {
	u := c.User
	old, known := sortedmap.Get(s.users, u.Number)
	switch {
	case !api.ValidAccountNumber(u.Number) || !api.ValidUserName(u.Name) || len(u.Grants) > 0 || u.HomeAccount == u.Account:
		return Result{Err: api.ErrParameters}
	case s.Account(u.Account) == nil || u.HomeAccount != "" && s.Account(u.HomeAccount) == nil:
		return Result{Err: api.ErrAccountNotExist}
	case known && old.Account == u.Account && old.Name == u.Name && old.HomeAccount == u.HomeAccount:
		return Result{}
	case known || s.Account(u.Number) != nil || s.userNamed(u.Account, u.Name) != nil:
		return Result{Err: api.ErrUserExists}
	case len(s.Users(u.Account)) >= maxUsers:
		return Result{Err: api.ErrPermissionsLimit}
	}
	s.putUser(&u)
	s.changedPermissions()
	return Result{}
}

func (t *tables) putUser(u *api.User) {
	sortedmap.Set(t.users, u.Number, u)
	sortedmap.Set(t.userNames, nameKey(u.Account, u.Name), u.Number)
}

// changeUser applies change to a copy of the user and stores the copy.
func (s *State) changeUser(number string, change func(*api.User) *api.Error) Result {
	old, ok := sortedmap.Get(s.users, number)
	if !ok {
		return Result{Err: api.ErrUserNotExist}
	}
	u := *old
	if err := change(&u); err != nil {
		return Result{Err: err}
	}
	if u.Enabled == old.Enabled && slices.Equal(u.Grants, old.Grants) {
		return Result{}
	}
	sortedmap.Set(s.users, number, &u)
	s.changedPermissions()
	return Result{}
}

func (c *EnableUser) execute(s *State) Result {
	return s.changeUser(c.Number, func(u *api.User) *api.Error {
		u.Enabled = c.Enabled
		return nil
	})
}

func (c *SetGrant) execute(s *State) Result {
	return s.changeUser(c.User, func(u *api.User) *api.Error {
		at, has := slices.BinarySearchFunc(u.Grants, c.Grant, compareGrants)
		switch {
		case !c.Given && !has:
			return api.ErrPolicyNotExist
		case !c.Given:
			u.Grants = slices.Delete(slices.Clone(u.Grants), at, at+1)
		case !has && !s.grantable(u, &c.Grant):
			return api.ErrPolicyNotExist
		case !has && len(u.Grants) >= maxGrants:
			return api.ErrPermissionsLimit
		case !has:
			u.Grants = slices.Insert(slices.Clone(u.Grants), at, c.Grant)
		}
		return nil
	})
}

// grantable reports whether the granted policy exists. For a preset it checks only the syntax, because only the proposer knows which
// presets exist.
func (t *tables) grantable(u *api.User, g *api.Grant) bool {
	if g.Preset {
		topicFits := len(g.Topic) <= maxScope || len(g.Topic) <= maxTopicScope && t.SharedLevel() >= featureSNS
		return api.ValidUserName(g.Policy) && len(g.Queue) <= maxScope && topicFits
	}
	return t.Policy(u.Account, g.Policy) != nil && g.Queue == "" && g.Topic == ""
}

// maxScope is the maximum length of the name pattern for which a preset is granted: a queue name plus wildcards.
const maxScope = 2 * api.MaxNameLength

// maxTopicScope replaces maxScope for topics from featureSNS on.
const maxTopicScope = 2 * api.MaxTopicNameLength

func compareGrants(a, b api.Grant) int {
	order := cmp.Or(cmp.Compare(api.FoldName(a.Policy), api.FoldName(b.Policy)), cmp.Compare(a.Queue, b.Queue), cmp.Compare(a.Topic, b.Topic))
	switch {
	case order != 0 || a.Preset == b.Preset:
		return order
	case a.Preset:
		return 1
	}
	return -1
}

func (c *DeleteUser) execute(s *State) Result {
	u, ok := sortedmap.Get(s.users, c.Number)
	if !ok {
		return Result{Err: api.ErrUserNotExist}
	}
	s.dropUser(u)
	s.changedPermissions()
	return Result{}
}

func (s *State) dropUser(u *api.User) {
	for _, k := range s.keysOfUser(u.Number) {
		s.dropKey(k.ID)
	}
	s.keepName(u.Number, formerName{Name: u.Name})
	sortedmap.Delete(s.users, u.Number)
	sortedmap.Delete(s.userNames, nameKey(u.Account, u.Name))
}

func (c *AddKey) execute(s *State) Result {
	if c.Key.User == "" {
		return s.execute(&PutKey{c.Key})
	}
	u, ok := sortedmap.Get(s.users, c.Key.User)
	old, known := sortedmap.Get(s.keys, c.Key.ID)
	switch {
	case !validKey(&c.Key) || c.Key.Expires < 0:
		return Result{Err: api.ErrParameters}
	case !ok || u.Account != c.Key.Owner:
		return Result{Err: api.ErrUserNotExist}
	case known && isSameKey(*old, c.Key):
		return Result{}
	case known:
		return Result{Err: api.ErrKeyExists}
	case sortedmap.Len(s.keys) >= MaxKeys || len(slices.DeleteFunc(s.keysOfUser(u.Number), (*api.AccessKey).IsRule)) >= MaxKeysOfUser:
		return Result{Err: api.ErrKeyLimit}
	}
	key := s.withCreator(c.Key)
	sortedmap.Set(s.keys, key.ID, &key)
	sortedmap.Set(s.histories, key.ID, &KeyHistory{Created: s.nowTime()})
	s.changedPermissions()
	return Result{}
}

func (t *tables) keysOfUser(number string) (list []*api.AccessKey) {
	sortedmap.Scan(t.keys, func(_ string, k *api.AccessKey) bool {
		if k.User == number {
			list = append(list, k)
		}
		return true
	})
	return list
}

// User returns the user with the given number, which may be a root user, or nil if there is none.
func (t *tables) User(number string) *api.User {
	if u, ok := sortedmap.Get(t.users, number); ok {
		return u
	}
	if a := t.Account(number); a != nil {
		return &api.User{Number: number, Account: number, Name: "root", Enabled: true}
	}
	return nil
}

// Users lists the users of an account by name, without its root user.
func (t *tables) Users(account string) (list []*api.User) {
	sortedmap.Ascend(t.userNames, nameKey(account, ""), func(_, number string) bool {
		u, _ := sortedmap.Get(t.users, number)
		if u.Account == account {
			list = append(list, u)
		}
		return u.Account == account
	})
	return list
}

func (t *tables) userNamed(account, name string) *api.User {
	number, _ := sortedmap.Get(t.userNames, nameKey(account, name))
	u, _ := sortedmap.Get(t.users, number)
	return u
}

// Usable reports whether the key can authenticate: the key, its user and the accounts of both are enabled.
func (t *tables) Usable(k *api.AccessKey) bool {
	on := func(account string) bool {
		a, ok := sortedmap.Get(t.accounts, account)
		return !ok || a.Enabled
	}
	if k.User == "" {
		return k.Enabled && on(k.Owner)
	}
	u, ok := sortedmap.Get(t.users, k.User)
	return ok && k.Enabled && u.Enabled && on(u.Account) && on(u.HomeAccount)
}
