package keystore

import (
	"fmt"
	"slices"
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/iam/policy"
)

// permissionCache caches the compiled permissions of users. It returns the same pointer for as long as a user's permissions are
// unchanged, so that unrelated changes do not end the user's long polls and connections.
type permissionCache struct {
	mu     sync.Mutex
	byUser map[string]compiledPermissions // keyed by user number

	tagSums map[string]uint64 // results of tagSum by account, for the permissions revision tagsAt
	tagsAt  uint64
}

// compiledPermissions holds a user's permissions and the inputs from which they were compiled.
type compiledPermissions struct {
	grants      []api.Grant
	policies    []api.Policy
	shares      []*api.Sharing // shared with the user's account
	permissions *policy.Permissions
	tags        uint64 // see tagSum; 0 unless the permissions depend on tags
}

// maxCachedUsers limits the cache. A full cache is cleared.
const maxCachedUsers = 10_000

// Revision implements auth.Users.
func (k *Store) Revision() uint64 { return k.meta.Table().Permissions() }

// Permissions implements auth.Users. A deleted user has no permissions.
func (k *Store) Permissions(user string) *policy.Permissions {
	table := k.meta.Table()
	u := table.User(user)
	if u == nil {
		u = &api.User{Number: user}
	}
	return k.permissions.permissionsOf(table, u)
}

// Root implements auth.Users.
func (k *Store) Root(account string) *policy.Permissions {
	table := k.meta.Table()
	shares := acceptedShares(table, account)
	if len(shares) == 0 {
		return rootPermissions
	}
	return k.permissions.getOrCompile(table, &api.User{Number: account, Account: account}, compiledPermissions{shares: shares}, policy.Root)
}

// acceptedShares omits offers, so that another account's offer does not end the long polls of this account.
func acceptedShares(table *meta.Table, account string) []*api.Sharing {
	return slices.DeleteFunc(table.SharedWith(account), (*api.Sharing).IsOffer)
}

// IsAdministrator reports whether a user administers its account.
func (k *Store) IsAdministrator(user string) bool {
	u := k.meta.Table().User(user)
	return u != nil && slices.Contains(u.Grants, api.Grant{Policy: policy.AccountAdmin, Preset: true})
}

// Grants implements console.Directory. The caller must not change the list.
func (k *Store) Grants(user string) []api.Grant {
	if u := k.meta.Table().User(user); u != nil {
		return u.Grants
	}
	return nil
}

// AccountName implements console.Directory.
func (k *Store) AccountName(number string) string { return k.meta.Table().AccountName(number) }

// UserName implements console.Directory.
func (k *Store) UserName(number string) string { return k.meta.Table().UserName(number) }

// rootPermissions are the permissions of the root user of an account with which nothing is shared.
var rootPermissions = policy.Root()

func (r *permissionCache) permissionsOf(table *meta.Table, u *api.User) *policy.Permissions {
	if u.Root() {
		return policy.Root()
	}
	now := compiledPermissions{grants: u.Grants, shares: acceptedShares(table, u.Account)}
	for _, g := range u.Grants {
		if p := table.Policy(u.Account, g.Policy); p != nil && !g.Preset {
			now.policies = append(now.policies, *p)
		}
	}
	return r.getOrCompile(table, u, now, func() *policy.Permissions { return compilePermissions(table, u) })
}

// getOrCompile returns the cached permissions of a user, or compiles them if their inputs have changed.
func (r *permissionCache) getOrCompile(table *meta.Table, u *api.User, now compiledPermissions, compile func() *policy.Permissions) *policy.Permissions {
	r.mu.Lock()
	defer r.mu.Unlock()
	if known, ok := r.byUser[u.Number]; ok && slices.Equal(known.grants, now.grants) && slices.Equal(known.policies, now.policies) &&
		slices.Equal(known.shares, now.shares) && (!known.permissions.ByTag() || known.tags == r.tagSum(table, u.Account)) {
		return known.permissions
	}
	now.permissions = compile()
	if now.permissions.ByTag() {
		now.tags = r.tagSum(table, u.Account)
	}
	if r.byUser == nil || len(r.byUser) >= maxCachedUsers {
		r.byUser = map[string]compiledPermissions{}
	}
	r.byUser[u.Number] = now
	return now.permissions
}

// tagSum returns a hash of the account's queues and topics with their tags. A user whose policies depend on tags gets new permissions
// when it changes, which ends the user's long polls. r.mu must be held.
func (r *permissionCache) tagSum(table *meta.Table, account string) uint64 {
	if r.tagSums == nil || r.tagsAt != table.Permissions() {
		r.tagSums, r.tagsAt = map[string]uint64{}, table.Permissions()
	}
	sum, known := r.tagSums[account]
	if known {
		return sum
	}
	hash := xxhash.New()
	for _, q := range table.Queues(account) {
		fmt.Fprint(hash, uint64(q.ID), " ", q.Attributes.SQS.Tags, " ")
	}
	for _, t := range table.Topics(account) {
		fmt.Fprint(hash, uint64(t.ID), " ", t.SNS.Tags, " ")
	}
	r.tagSums[account] = hash.Sum64()
	return r.tagSums[account]
}

// compilePermissions parses the policies of a user. A policy that cannot be parsed denies everything, because it may have contained
// a denial.
func compilePermissions(table *meta.Table, u *api.User) *policy.Permissions {
	var all []policy.Policy
	allowsMore := false
	for _, g := range u.Grants {
		text, options := documentOf(table, u.Account, &g)
		d, err := policy.Parse(text, options)
		if err != nil {
			d = policy.DenyAll(err)
		}
		all = append(all, policy.Policy{Name: g.Policy, Document: d})
		allowsMore = allowsMore || (!isSenderGrant(g) && !d.OnlyDenies())
	}
	if !allowsMore && slices.ContainsFunc(u.Grants, isSenderGrant) {
		return policy.ForSender(u.Number, all)
	}
	return policy.For(u.Number, all)
}

func isSenderGrant(g api.Grant) bool { return g.Preset && g.Policy == policy.Sender }

// ExceedsSender reports whether a user has the preset sender, but is no sender because it may do more.
func ExceedsSender(table *meta.Table, u *api.User) bool {
	return slices.ContainsFunc(u.Grants, isSenderGrant) && !compilePermissions(table, u).IsSender()
}

// documentOf returns the text of a granted policy or preset. If this node does not know it, the text is empty, which fails to parse.
func documentOf(table *meta.Table, account string, g *api.Grant) (text string, o policy.Options) {
	o.Account = account
	if preset := policy.PresetNamed(g.Policy); g.Preset && preset != nil {
		text, _ = preset.Text(policy.Scope{Queue: g.Queue, Topic: g.Topic}) // an error leaves the text empty
	} else if p := table.Policy(account, g.Policy); !g.Preset && p != nil {
		text, o.Lenient = p.Document, p.Lenient
	}
	return text, o
}

// PermissionsOf returns the permissions that a user has in the given table.
func (k *Store) PermissionsOf(table *meta.Table, u *api.User) *policy.Permissions {
	return k.permissions.permissionsOf(table, u)
}
