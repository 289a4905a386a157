package meta

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/support/property"
)

// addSecondAccount gives the state a second account, with users of both kinds, their keys and policies.
func addSecondAccount(t testing.TB, s *State) {
	for _, c := range []Command{
		&CreateAccount{api.Account{Number: "20", Name: "shop", Enabled: true, Quotas: api.AccountQuotas{Queues: 2, Topics: 1, Requests: 3}}},
		&CreateUser{api.User{Number: "21", Account: "20", Name: "anna", Enabled: true}},
		&CreateUser{api.User{Number: "22", Account: "20", Name: "guest", HomeAccount: "1", Enabled: true}},
		&PutPolicy{api.Policy{Account: "20", Name: "orders", Document: "{}", Version: 1}},
		&PutPolicy{api.Policy{Account: "20", Name: "orders", Document: "{ }", Lenient: true, Version: 2}},
		&SetGrant{"21", api.Grant{Policy: "orders"}, true},
		&SetGrant{"21", api.Grant{Policy: "consumer", Preset: true, Queue: "orders-*"}, true},
		&AddKey{api.AccessKey{ID: "of anna", Secret: "s", Owner: "20", User: "21", Enabled: true}},
		&AddKey{api.AccessKey{ID: "of guest", Secret: "s", Owner: "20", User: "22", Enabled: true, Expires: start * 2}},
		&PutKey{api.AccessKey{ID: "of root", Secret: "s", Owner: "20", Enabled: true}},
	} {
		require.Nil(t, s.Apply(c, start+20).Err, "%T", c)
	}
}

func TestAccountsAndUsers(t *testing.T) {
	s := cluster(t)
	do := func(c Command) *api.Error { return s.Apply(c, start+30).Err }
	before := s.Version()
	for _, c := range commands()[len(commands())-16:] {
		require.Equal(t, api.ErrParameters, do(c), "%T before its level", c)
	}
	require.Equal(t, before, s.Version())
	require.Nil(t, do(&RaiseLevel{featureUsers}))
	require.Equal(t, []*api.Account{{Number: "1", Name: "first", Enabled: true}}, s.Table().Accounts(), "what a release before had")
	addSecondAccount(t, s)
	restored, err := DecodeState(s.Encode())
	require.NoError(t, err)
	require.Equal(t, s.Digest(), restored.Digest())
	table := restored.Table()
	anna := table.User("21")
	require.Equal(t, []api.Grant{{Policy: "consumer", Preset: true, Queue: "orders-*"}, {Policy: "orders"}}, anna.Grants)
	require.False(t, anna.Root())
	require.True(t, table.User("20").Root())
	require.Equal(t, "{ }", table.Policy("20", "Orders").Document)
	require.Equal(t, []*api.User{anna}, table.PolicyUsers("20", "orders"))

	usable := func(id string) bool { return s.Table().Usable(s.Table().Key(id)) }
	for _, row := range []struct {
		off, on Command
		keys    string // the keys that are unusable while it is disabled
	}{
		{&EnableKey{"of anna", false}, &EnableKey{"of anna", true}, "of anna"},
		{&EnableUser{"21", false}, &EnableUser{"21", true}, "of anna"},
		{&EnableAccount{"20", false}, &EnableAccount{"20", true}, "of anna, of guest, of root"},
		{&EnableAccount{"1", false}, &EnableAccount{"1", true}, "of guest"},
	} {
		permissions := s.Table().Permissions()
		require.Nil(t, do(row.off))
		var off []string
		for _, k := range s.Table().Keys() {
			if !usable(k.ID) {
				off = append(off, k.ID)
			}
		}
		require.Equal(t, row.keys, strings.Join(off, ", "), "%T", row.off)
		require.Nil(t, do(row.on))
		require.Equal(t, permissions+2, s.Table().Permissions())
	}
	require.True(t, usable("of anna"))

	queue := func(name string) *api.Error { return do(&CreateQueue{Owner: "20", Name: name, Shards: 1}) }
	topic := func(name string) *api.Error { return do(&CreateTopic{Owner: "20", Name: name}) }
	permissions := s.Table().Permissions()
	require.Nil(t, queue("source"), "the same name as in the other account")
	require.Nil(t, queue("b"))
	require.Equal(t, api.ErrQueueLimit, queue("c"), "its own quota")
	require.Nil(t, topic("t"))
	require.Equal(t, api.ErrTopicLimit, topic("u"))
	require.Equal(t, permissions, s.Table().Permissions(), "queues change no permissions")

	third := api.AccessKey{ID: "second of anna", Secret: "s", Owner: "20", User: "21", Enabled: true}
	require.Nil(t, do(&AddKey{third}))
	require.Nil(t, do(&AddKey{third}), "it may be repeated")
	third.ID = "third"
	require.Equal(t, api.ErrKeyLimit, do(&AddKey{third}))
	third.Owner = "1"
	require.Equal(t, api.ErrUserNotExist, do(&AddKey{third}), "of another account")
	require.Equal(t, api.ErrLastKey, do(&DeleteKey{"of root"}), "keys of users do not count")
	expired := api.AccessKey{ID: "expired", Secret: "s", Owner: "20", Enabled: true, Expires: s.Time()}
	require.Nil(t, do(&AddKey{expired}))
	require.Equal(t, api.ErrLastKey, do(&DeleteKey{"of root"}), "what has expired does not count")
	expired.ID, expired.Expires = "good", expired.Expires+1
	require.Nil(t, do(&AddKey{expired}))
	require.Nil(t, do(&DeleteKey{"of root"}))
	expired.Expires = -1
	require.Equal(t, api.ErrParameters, do(&AddKey{expired}))
	require.Equal(t, api.ErrAccountInUse, do(&DeleteAccount{"20"}))
	require.Equal(t, api.ErrParameters, do(&DeleteAccount{"1"}))
	require.Equal(t, api.ErrUserExists, do(&CreateUser{api.User{Number: "23", Account: "20", Name: "Anna", Enabled: true}}))
	require.Equal(t, api.ErrUserExists, do(&CreateUser{api.User{Number: "20", Account: "20", Name: "x", Enabled: true}}), "the number of a root user")
	require.Equal(t, api.ErrAccountNotExist, do(&CreateUser{api.User{Number: "23", Account: "9", Name: "x"}}))
	require.Equal(t, api.ErrPolicyNotExist, do(&SetGrant{"21", api.Grant{Policy: "none"}, true}))
	require.Equal(t, api.ErrPolicyInUse, do(&DeletePolicy{"20", "orders"}))
	require.Equal(t, api.ErrPolicyExists, do(&PutPolicy{api.Policy{Account: "20", Name: "orders", Document: "x", Version: 2}}), "somebody was faster")

	require.Nil(t, do(&DeleteQueue{Owner: "20", Name: "source"}))
	require.Nil(t, do(&DeleteQueue{Owner: "20", Name: "b"}))
	require.Nil(t, do(&DeleteTopic{Owner: "20", Name: "t"}))
	require.Nil(t, do(&DeleteAccount{"20"}))
	require.Len(t, s.Table().Keys(), 1)
	require.Empty(t, s.Table().Users("20"))
	require.Empty(t, s.Table().Policies("20"))
	require.Nil(t, s.Table().User("21"))
}

// permissionsModel is the reference model of permissions, as lists of strings.
type permissionsModel struct {
	accounts, users, policies []string // "20", "20 u1", "20 p1"
	grants                    []string // "20 u1 p1"
	keys                      []string // "20 u1 k1"; of the root user "20  k1"
}

func under(list []string, prefix string) (found []string) {
	for _, line := range list {
		if line == prefix || strings.HasPrefix(line, prefix+" ") {
			found = append(found, line)
		}
	}
	return found
}

func drop(list *[]string, prefix string) {
	*list = slices.DeleteFunc(*list, func(line string) bool { return len(under([]string{line}, prefix)) > 0 })
}

// describePermissions converts the table to the model's representation.
func describePermissions(t *Table) (m permissionsModel) {
	for _, a := range t.Accounts() {
		m.accounts = append(m.accounts, a.Number)
		for _, u := range t.Users(a.Number) {
			m.users = append(m.users, a.Number+" "+u.Name)
			for _, g := range u.Grants {
				m.grants = append(m.grants, a.Number+" "+u.Name+" "+g.Policy)
			}
		}
		for _, p := range t.Policies(a.Number) {
			m.policies = append(m.policies, a.Number+" "+p.Name)
		}
	}
	for _, k := range t.Keys() {
		name := ""
		if k.User != "" {
			name = t.User(k.User).Name
		}
		m.keys = append(m.keys, k.Owner+" "+name+" "+k.ID)
	}
	return m
}

// TestPermissionsAgainstModel applies random commands for accounts, users and policies. The state must give the same results and
// listings as the model, and so must a replica that restarts from snapshots.
func TestPermissionsAgainstModel(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		state, replica := New(), New()
		boot := threeNodes()
		boot.Key.Owner = "1"
		for _, s := range []*State{state, replica} {
			s.Apply(boot, start)
			s.Apply(&RaiseLevel{featureUsers}, start)
		}
		m := &permissionsModel{accounts: []string{"1"}, keys: []string{"1  AKID"}}
		accounts := rapid.SampledFrom([]string{"1", "20", "30"})
		names := rapid.SampledFrom([]string{"u1", "u2", "u3"})
		policies := rapid.SampledFrom([]string{"p1", "p2"})
		number := func(account, name string) string { return account + strings.TrimPrefix(name, "u") } // "201" is u1 of 20
		both := func(c Command) *api.Error {
			got, other := state.Apply(c, start), replica.Apply(c, start)
			require.Equal(t, got, other)
			return got.Err
		}
		step := func(c Command, want *api.Error) bool {
			version, permissions := state.Version(), state.permissions
			got, other := state.Apply(c, start), replica.Apply(c, start)
			require.Equal(t, want, got.Err, "%T", c)
			require.Equal(t, got, other)
			require.Equal(t, state.Version() != version, state.permissions != permissions, "%T", c)
			require.False(t, got.Err != nil && state.Version() != version, "a refusal changes nothing")
			return want == nil
		}
		// known returns the expected refusal if an item is not in the list.
		known := func(list []string, line string, missing *api.Error) *api.Error {
			if slices.Contains(list, line) {
				return nil
			}
			return missing
		}
		add := func(list *[]string, line string) {
			if !slices.Contains(*list, line) {
				*list = append(*list, line)
			}
		}
		t.Repeat(map[string]func(*rapid.T){
			"create account": func(t *rapid.T) {
				if a := accounts.Draw(t, "account"); a != "1" && step(&CreateAccount{api.Account{Number: a, Name: "a" + a, Enabled: true}}, nil) {
					add(&m.accounts, a)
				}
			},
			"limit account": func(t *rapid.T) {
				a, q := accounts.Draw(t, "account"), api.AccountQuotas{Requests: rapid.Int64Range(0, 3).Draw(t, "requests")}
				if step(&SetAccountQuotas{a, q}, known(m.accounts, a, api.ErrAccountNotExist)) {
					require.Equal(t, q, state.Account(a).Quotas)
					step(&SetAccountQuotas{Number: a}, nil) // the model has no quotas
				}
			},
			"delete account": func(t *rapid.T) {
				a := accounts.Draw(t, "account")
				if a != "1" && step(&DeleteAccount{a}, known(m.accounts, a, api.ErrAccountNotExist)) {
					for _, list := range []*[]string{&m.accounts, &m.users, &m.policies, &m.grants, &m.keys} {
						drop(list, a)
					}
				}
			},
			"create user": func(t *rapid.T) {
				a, u := accounts.Draw(t, "account"), names.Draw(t, "user")
				if step(&CreateUser{api.User{Number: number(a, u), Account: a, Name: u, Enabled: true}}, known(m.accounts, a, api.ErrAccountNotExist)) {
					add(&m.users, a+" "+u)
				}
			},
			"delete user": func(t *rapid.T) {
				a, u := accounts.Draw(t, "account"), names.Draw(t, "user")
				if step(&DeleteUser{number(a, u)}, known(m.users, a+" "+u, api.ErrUserNotExist)) {
					for _, list := range []*[]string{&m.users, &m.grants, &m.keys} {
						drop(list, a+" "+u)
					}
				}
			},
			"give key": func(t *rapid.T) {
				a, u, k := accounts.Draw(t, "account"), names.Draw(t, "user"), rapid.IntRange(1, 3).Draw(t, "key")
				id := fmt.Sprint("k", k, "-", number(a, u))
				want := known(m.users, a+" "+u, api.ErrUserNotExist)
				if has := under(m.keys, a+" "+u); want == nil && !slices.Contains(has, a+" "+u+" "+id) && len(has) >= MaxKeysOfUser {
					want = api.ErrKeyLimit
				}
				if step(&AddKey{api.AccessKey{ID: id, Secret: "s", Owner: a, User: number(a, u), Enabled: true, Expires: int64(k)}}, want) {
					add(&m.keys, a+" "+u+" "+id)
				}
			},
			"share": func(t *rapid.T) {
				// Share queue "q" of account 1, which exists only part of the time.
				if s := state.Table(); s.Queue("1", "q") == nil {
					require.Nil(t, both(&CreateQueue{Owner: "1", Name: "q", Shards: 1}))
				} else if rapid.Bool().Draw(t, "deleted") {
					require.Nil(t, both(&DeleteQueue{Owner: "1", Name: "q"}))
					require.Empty(t, state.Shares())
					return
				}
				a := accounts.Draw(t, "account")
				if a == "1" {
					return
				}
				x := api.Sharing{With: a, As: "theirs", Owner: "1", Name: "Q", Preset: "consumer"}
				if step(&PutShare{x}, known(m.accounts, a, api.ErrAccountNotExist)) {
					require.Equal(t, &x, state.Share(a, false, "Theirs"))
					require.Equal(t, api.ErrQueueExists, both(&CreateQueue{Owner: a, Name: "theirs", Shards: 1}))
					if rapid.Bool().Draw(t, "ended") {
						step(&DropShare{With: a, As: "theirs"}, nil)
						require.Nil(t, state.Share(a, false, "theirs"))
					}
				}
			},
			"put policy": func(t *rapid.T) {
				a, p := accounts.Draw(t, "account"), policies.Draw(t, "policy")
				if step(&PutPolicy{api.Policy{Account: a, Name: p, Document: "{}", Version: 1}}, known(m.accounts, a, api.ErrAccountNotExist)) {
					add(&m.policies, a+" "+p)
				}
			},
			"delete policy": func(t *rapid.T) {
				a, p := accounts.Draw(t, "account"), policies.Draw(t, "policy")
				want := known(m.policies, a+" "+p, api.ErrPolicyNotExist)
				if slices.ContainsFunc(under(m.grants, a), func(g string) bool { return strings.HasSuffix(g, " "+p) }) {
					want = api.ErrPolicyInUse
				}
				if step(&DeletePolicy{a, p}, want) {
					drop(&m.policies, a+" "+p)
				}
			},
			"grant": func(t *rapid.T) {
				a, u, p, given := accounts.Draw(t, "account"), names.Draw(t, "user"), policies.Draw(t, "policy"), rapid.Bool().Draw(t, "given")
				list := m.policies
				line := a + " " + p
				if !given {
					list, line = m.grants, a+" "+u+" "+p
				}
				want := known(list, line, api.ErrPolicyNotExist)
				if !slices.Contains(m.users, a+" "+u) {
					want = api.ErrUserNotExist
				}
				if step(&SetGrant{number(a, u), api.Grant{Policy: p}, given}, want) {
					drop(&m.grants, a+" "+u+" "+p)
					if given {
						m.grants = append(m.grants, a+" "+u+" "+p)
					}
				}
			},
			"replica restarts": func(t *rapid.T) {
				s, err := DecodeState(replica.Encode())
				require.NoError(t, err)
				replica = s
			},
			"": func(t *rapid.T) {
				require.Equal(t, state.Digest(), replica.Digest())
				got := describePermissions(state.Table())
				for _, k := range state.Table().Keys() {
					require.Equal(t, k.User != "", k.Expires > 0 && k.Expires == int64(k.ID[1]-'0'))
				}
				for _, lists := range [][2]*[]string{{&got.accounts, &m.accounts}, {&got.users, &m.users}, {&got.policies, &m.policies}, {&got.grants, &m.grants}, {&got.keys, &m.keys}} {
					require.ElementsMatch(t, *lists[1], *lists[0])
				}
			},
		})
	})
}
