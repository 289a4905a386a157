package auth

import (
	"net/netip"
	"sync/atomic"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/iam/policy"
)

// Principal is an authenticated identity: a client that has proved that it knows the secret of a key. Only a Verifier creates
// principals. A key keeps the same Principal until the key or the permissions of its user change.
type Principal struct {
	verifier    *Verifier
	key         *api.AccessKey
	permissions *policy.Permissions

	done    chan struct{} // closed when the principal is no longer valid; nil if it never ends
	refusal *api.Error    // set before done is closed
	used    atomic.Bool   // since the last call of Verifier.Used

	callers [16]atomic.Pointer[callerAtAddress] // cache for CallerAt, indexed by the last byte of the address
}

// callerAtAddress is a cached result of CallerAt.
type callerAtAddress struct {
	address netip.Addr
	caller  api.Caller
}

// CallerAt identifies the principal and its address for message traces. The address may be the zero value. Most calls do not
// allocate.
func (p *Principal) CallerAt(address netip.Addr) api.Caller {
	slot := &p.callers[int(address.As16()[15])%len(p.callers)]
	if known := slot.Load(); known != nil && known.address == address {
		return known.caller
	}
	identity := api.CallerInfo{Account: p.key.Owner, User: p.key.User, Key: p.key.ID}
	if address.IsValid() {
		identity.Address = address.String()
	}
	caller := identity.Caller()
	slot.Store(&callerAtAddress{address, caller})
	return caller
}

// Account returns the account that the key belongs to.
func (p *Principal) Account() string { return p.key.Owner }

// User returns the number of the key's user. The root user has the number of the account.
func (p *Principal) User() string {
	if p.Root() {
		return p.key.Owner
	}
	return p.key.User
}

// Root reports whether the key belongs to the account's root user, who may do everything in the account.
func (p *Principal) Root() bool { return p.key.User == "" }

// KeyID returns the id of the key, or "" for an unsigned request; see Config.AppIDOwner.
func (p *Principal) KeyID() string { return p.key.ID }

// Permissions returns the user's permissions in the account.
func (p *Principal) Permissions() *policy.Permissions { return p.permissions }

// Done returns a channel that is closed when the key is revoked or the user's permissions change. The principal's long polls must
// then end; see Verifier.Recheck.
func (p *Principal) Done() <-chan struct{} { return p.done }

// Ended reports whether Done is closed.
func (p *Principal) Ended() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// Refusal returns the error for a long poll that ends because Done is closed. It is ErrKeyDisabled or ErrKeyExpired, or ErrNoMessage
// if only the permissions have changed. In the last case the client polls again, and that request is checked against the new
// permissions. The expiry of a temporary key is no error either, because its client has normally renewed the key in the meantime.
func (p *Principal) Refusal() *api.Error {
	if p.refusal.Equal(api.ErrTokenExpired) {
		return api.ErrNoMessage
	}
	return p.refusal
}

// KeyRevoked reports whether the principal has ended, and its key is no longer valid.
func (p *Principal) KeyRevoked() bool {
	if !p.Ended() {
		return false
	}
	key, known := p.verifier.config.Keys.Key(p.key.ID) // it may have been revoked after the principal has ended for another reason
	return p.refusal.Is(api.ErrKeyDisabled) || !known || !sameKey(key, p.key) || p.verifier.expired(key)
}

func (p *Principal) end(refusal *api.Error) {
	p.refusal = refusal
	close(p.done)
}

func (p *Principal) markUsed() {
	if !p.used.Load() { // most requests need only this read, which avoids contention
		p.used.Store(true)
	}
}
