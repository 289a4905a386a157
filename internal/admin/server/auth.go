package server

import (
	"errors"
	"io"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/frontend/proxy"
)

// Auth has the settings and keys with which the server authenticates its callers.
type Auth struct {
	Unsigned       UnsignedAdmin // empty means UnsignedOwner
	TrustedProxies proxy.Trusted // the proxies that may name the client of a request
	TLSRequired    bool          // the admin address serves only health checks without TLS

	// SecretKeys derives the keys for a purpose from the cluster secret. It returns nil if the node has no secret.
	SecretKeys func(purpose string) [][]byte
	// Key returns an access key with its decrypted secret.
	Key func(id string) (*api.AccessKey, bool)
	// KeysLoaded reports whether the node has all current keys and permissions.
	KeysLoaded func() bool
	// AnyKey is the key of requests at the address for clients that name no known key; see auth.Config.AnyKey. It may be empty.
	AnyKey string

	// IsAdministrator reports whether the user with this number administers its account.
	IsAdministrator func(user string) bool
	// TakeQuota counts a request toward the quotas of an account, and returns an error if one is exceeded.
	TakeQuota func(account string, bytes int) error
	// RecordRefusal adds a refused request of an account's key to the audit log.
	RecordRefusal func(api.AuditCount)
}

// authenticator decides which requests have operator permissions: those that are signed with the cluster secret or an operator key, and
// unsigned requests from the node's machine (see authorizeUnsigned). Unsigned requests are how the first operator key is created.
// account_auth.go handles the requests that are signed with the key of an account.
type authenticator struct {
	*Node
	Auth
	publicDev bool // see Dev.Public

	mu   sync.Mutex
	seen map[string]time.Time // used signatures with their expiry; each node accepts a signature once

	accounts accountRequests
	changes  changeLimiter

	ownerUnknown sync.Once // logs that this operating system does not tell the owner of a socket
}

// Errors for signed requests without operator permissions.
var (
	errNotOperatorKey = errors.New("this key is not an operator key, so it cannot administer the cluster; create an operator key with: cmq key create --operator")
	errBadSignature   = errors.New("the signature is wrong: the key is unknown, disabled or expired, its secret is incorrect, " +
		"or the clocks of the client and the node are minutes apart")
)

// maxAdminBodyBytes limits the body of a request.
const maxAdminBodyBytes = 64 << 10

// authorize returns an error unless the caller may use the endpoint and the node belongs to a cluster. It returns the caller, and the
// body, which it must read to verify the signature.
func (a *authenticator) authorize(w http.ResponseWriter, r *http.Request, route *adminapi.Route) (actor api.Actor, body []byte, err error) {
	if err := new(http.CrossOriginProtection).Check(r); err != nil {
		return actor, nil, adminapi.Wrap(adminapi.CodeForbidden, err)
	}
	body, err = io.ReadAll(http.MaxBytesReader(w, r.Body, maxAdminBodyBytes))
	if err != nil {
		return actor, nil, badRequest(err)
	}
	if route.InMemory && a.publicDev {
		return actor, body, nil
	}
	client, _ := netip.ParseAddrPort(r.RemoteAddr) // the zero value if the address is unknown
	if key := a.accountKeyOf(r); atClientAddress(r) || key != nil && route.Access.OpenToAccounts() {
		actor, err = a.authorizeAccount(r, route, key, client, body)
		return actor, body, err
	}
	if err := a.authorizeOperator(r, body); err != nil {
		a.Log.Warn("a request that needs operator permissions was refused", "remote", proxy.Format(client), "path", r.URL.Path, "err", err)
		return actor, nil, adminapi.Wrap(adminapi.CodeForbidden, err)
	}
	actor = api.Actor{Account: api.Operators, Address: proxy.Format(client)}
	if s, signed := adminapi.SignatureOf(r); signed {
		actor.Key = s.ID
	}
	return actor, body, a.requireCluster()
}

// authorizeOperator returns an error unless the request has operator permissions. A signed request is judged only by its signature,
// even if it comes from the node's machine.
func (a *authenticator) authorizeOperator(r *http.Request, body []byte) error {
	s, signed := adminapi.SignatureOf(r)
	if !signed {
		return a.authorizeUnsigned(r)
	}
	now := signingTime()
	if d := now.Sub(s.Time); d > adminapi.MaxClockSkew || d < -adminapi.MaxClockSkew {
		return errBadSignature
	}
	if err := a.verifyOperatorSignature(r, &s, body); err != nil {
		return err
	}
	return a.rejectReplay(s, now)
}

// rejectReplay returns an error for a signature that was used before.
func (a *authenticator) rejectReplay(s adminapi.Signature, now time.Time) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.seen, func(_ string, until time.Time) bool { return until.Before(now) })
	if _, again := a.seen[s.Sum]; again {
		return errBadSignature
	}
	a.seen[s.Sum] = s.Time.Add(adminapi.MaxClockSkew)
	return nil
}

// expired reports whether a key has expired. Temporary keys expire in real time, by which their clients renew them.
func (a *authenticator) expired(key *api.AccessKey) bool {
	if key.IsTemporary() {
		return key.Expired(signingTime())
	}
	return key.Expired(a.Clock.Now())
}

// verifyOperatorSignature returns an error unless the request is signed with the cluster secret or a valid operator key.
func (a *authenticator) verifyOperatorSignature(r *http.Request, s *adminapi.Signature, body []byte) error {
	if s.ID == adminapi.SecretID {
		keys := a.SecretKeys(adminapi.SecretUse)
		if slices.ContainsFunc(keys, func(key []byte) bool { return s.SignedBy(r, body, key) }) {
			return nil
		}
		return errBadSignature
	}
	key, known := a.Key(s.ID)
	switch {
	case !known || !key.Enabled || a.expired(key) || !s.SignedBy(r, body, []byte(key.Secret)):
		return errBadSignature
	case key.Owner != api.Operators:
		return errNotOperatorKey
	}
	a.accounts.markUsed(key.ID)
	return nil
}
