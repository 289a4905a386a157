package server

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/frontend/proxy"
	"github.com/opencmq/cmq/internal/iam/auth"
	"github.com/opencmq/cmq/internal/iam/policy"
)

type clientAddressKey struct{}

// atClientAddress reports whether a request has come through ServeAccounts.
func atClientAddress(r *http.Request) bool { return r.Context().Value(clientAddressKey{}) != nil }

// ServeAccounts serves a request below adminapi.ClientPrefix at the node's address for clients. That address may be public, so it has
// only the endpoints that are open to accounts, and never gives operator permissions.
func (s *Server) ServeAccounts(w http.ResponseWriter, r *http.Request) {
	s.describeDevServer(w.Header())
	candidates := s.bindings[r.Method+" "+strings.TrimPrefix(r.URL.Path, adminapi.ClientPrefix)]
	if len(candidates) == 0 || slices.ContainsFunc(candidates, func(b binding) bool { return !b.route.Access.OpenToAccounts() }) {
		writeError(w, errOnlyOperators("send this request; they use the admin address"))
		return
	}
	limitResponseTime(w)
	s.dispatch(candidates, w, r.WithContext(context.WithValue(r.Context(), clientAddressKey{}, true)))
}

// Used lists the keys of accounts and operators that have signed a request since the last call.
func (s *Server) Used() []string {
	a := &s.auth.accounts
	a.mu.Lock()
	defer a.mu.Unlock()
	ids := slices.Collect(maps.Keys(a.used))
	clear(a.used)
	return ids
}

// accountKeyOf returns the key that a request claims to be signed with, if that key belongs to an account. Otherwise it returns nil.
func (a *authenticator) accountKeyOf(r *http.Request) *api.AccessKey {
	s, signed := adminapi.SignatureOf(r)
	if !signed || s.ID == adminapi.SecretID {
		return nil
	}
	if key, known := a.Key(s.ID); known && key.Owner != api.Operators {
		return key
	}
	return nil
}

// substituteKey returns the key of Auth.AnyKey if a request with this key id acts as that key, and otherwise nil.
func (a *authenticator) substituteKey(r *http.Request, id string) *api.AccessKey {
	if a.AnyKey == "" || auth.FromForeignPage(r.Host, r.Header.Get) || api.IsTemporaryID(id) {
		return nil
	}
	if _, known := a.Key(id); known {
		return nil
	}
	key, _ := a.Key(a.AnyKey)
	return key
}

var errNeedsAccountKey = adminapi.Errorf(adminapi.CodeForbidden, "the request must be signed with the key of an account: the key is unknown, "+
	"its secret is incorrect, a proxy has changed the header Host, or the clocks of the client and the node are minutes apart")

// authorizeAccount returns the caller if key, which may be nil, has signed the request and may use the endpoint. The handler must then
// limit the request to the caller's account: see scope.
func (a *authenticator) authorizeAccount(r *http.Request, route *adminapi.Route, key *api.AccessKey, client netip.AddrPort, body []byte) (api.Actor, error) {
	s, _ := adminapi.SignatureOf(r)
	now := signingTime()
	if substitute := a.substituteKey(r, s.ID); substitute != nil {
		key = substitute
	} else if key == nil || now.Sub(s.Time).Abs() > adminapi.MaxClockSkew || !s.SignedBy(r, body, []byte(key.Secret)) {
		a.refuse(api.Actor{Key: s.ID[:min(len(s.ID), api.MaxTemporaryID)], Address: proxy.Format(client)}, "Sign", "wrong signature of an admin request")
		return api.Actor{}, errNeedsAccountKey
	}
	actor := api.Actor{Account: key.Owner, User: cmp.Or(key.User, key.Owner), Key: key.ID, Address: proxy.Format(client)}
	if !key.Enabled || a.expired(key) {
		why := a.whyUnusable(key)
		a.refuse(actor, route.Pattern(), why.Error())
		return api.Actor{}, adminapi.Wrap(adminapi.CodeForbidden, why)
	}
	// The console calls in the same process. It counts its pages toward the quotas itself, and its signatures cannot be overheard.
	fromNetwork := atClientAddress(r) || adminConnOf(r) != nil
	if fromNetwork {
		if err := a.TakeQuota(key.Owner, len(body)+len(r.URL.RawQuery)); err != nil {
			return api.Actor{}, adminapi.Wrap(adminapi.CodeThrottled, err)
		}
	}
	if route.Access == adminapi.AccountAdmin {
		if !a.IsAdministrator(actor.User) {
			a.refuse(actor, route.Pattern(), "not an account administrator")
			return api.Actor{}, errNotAdministrator(a.Meta.Table(), key)
		}
		if fromNetwork {
			if err := a.accounts.rejectReplay(key.Owner, s, now); err != nil {
				return api.Actor{}, err
			}
		}
		if route.Method == http.MethodPost {
			if err := a.changes.take(key.Owner, len(body), now); err != nil {
				return api.Actor{}, err
			}
		}
	}
	if route.Path != adminapi.GetCaller.Path { // the command line asks this before it decides whether to use the key
		a.accounts.markUsed(key.ID)
	}
	return actor, a.requireCluster()
}

// refuse adds a refused request to the audit log.
func (a *authenticator) refuse(by api.Actor, action, why string) {
	if client, err := netip.ParseAddrPort(by.Address); err == nil {
		by.Address = client.Addr().String() // without the port, so that equal refusals share a record
	}
	a.RecordRefusal(api.AuditCount{Actor: by, Action: action, Refusal: why})
}

// auditForbidden records a refusal if a handler has forbidden the request of an account's key.
func (a *authenticator) auditForbidden(ctx context.Context, route *adminapi.Route, err error) {
	if adminapi.CodeOf(err) == adminapi.CodeForbidden && !scopeOf(ctx).isOperator() {
		a.refuse(api.ActorOf(ctx), route.Pattern(), err.Error())
	}
}

// whyUnusable returns the reason why a key that is disabled or has expired cannot be used.
func (a *authenticator) whyUnusable(key *api.AccessKey) error {
	if key.IsTemporary() && a.expired(key) {
		return api.Errorf("the temporary credentials have expired")
	}
	table, s := a.Meta.Table(), scope(key.Owner)
	u, stored, err := userOfKey(s, table, key.ID)
	if err != nil || u == nil { // it has just been deleted
		return api.Errorf("key %s is disabled", key.ID)
	}
	return cmp.Or(whyDisabled(s, table, u, stored, a.Clock.Now()), api.Errorf("key %s is disabled", key.ID))
}

func errNotAdministrator(table *meta.Table, key *api.AccessKey) error {
	account := cmp.Or(table.AccountName(key.Owner), key.Owner)
	if key.User == "" {
		return adminapi.Errorf(adminapi.CodeForbidden, "this key is not an operator key; it belongs to the root user of account %s, "+
			"and a root user cannot administer its account; use the key of a user with the preset %s", account, policy.AccountAdmin)
	}
	return adminapi.Errorf(adminapi.CodeForbidden, "user %s is not an administrator of account %s; ask an administrator to run: cmq user grant %[1]s %[3]s",
		table.UserName(key.User), account, policy.AccountAdmin)
}

// maxSignaturesPerAccount limits the unexpired signatures that a node remembers for one account, and so the account's admin requests.
const maxSignaturesPerAccount = 5_000

// accountRequests is what a node remembers about the requests of accounts. It is separate from the operators' signatures, so that
// accounts cannot slow down operators.
type accountRequests struct {
	mu   sync.Mutex
	seen map[string]map[string]time.Time // by account: used signatures with their expiry
	used map[string]bool                 // ids of keys
}

func (a *accountRequests) rejectReplay(account string, s adminapi.Signature, now time.Time) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.seen == nil {
		a.seen = map[string]map[string]time.Time{}
	}
	if a.seen[account] == nil {
		a.seen[account] = map[string]time.Time{}
	}
	seen := a.seen[account]
	maps.DeleteFunc(seen, func(_ string, until time.Time) bool { return until.Before(now) })
	if _, again := seen[s.Sum]; again {
		return errNeedsAccountKey
	}
	if len(seen) >= maxSignaturesPerAccount {
		return adminapi.Errorf(adminapi.CodeThrottled, "an account may send %d admin requests to a node in five minutes; retry later", maxSignaturesPerAccount)
	}
	seen[s.Sum] = s.Time.Add(adminapi.MaxClockSkew)
	return nil
}

func (a *accountRequests) markUsed(key string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.used == nil {
		a.used = map[string]bool{}
	}
	a.used[key] = true
}
