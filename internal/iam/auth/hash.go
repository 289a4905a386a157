package auth

import (
	"crypto/hmac"
	"crypto/sha1"
	"crypto/sha256"
	"hash"
	"sync"
	"sync/atomic"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/iam/policy"
)

// cachedKey holds the hash states and the principal of a key that has been used.
type cachedKey struct {
	id  string // under which the key was found
	key *api.AccessKey
	*hashers
	principal Principal
	revision  atomic.Uint64 // the Users.Revision at which the principal's permissions were last known to be current
}

// hashers pools the HMAC states of one key. Creating an HMAC from its key costs two extra blocks and several allocations, while
// resetting a used one is nearly free.
type hashers struct {
	sha1   sync.Pool // *hasher
	sha256 sync.Pool

	signingKeys signingKeys
}

// principal returns the principal of a key whose signature has been verified, or an error if the key may not be used.
func (v *Verifier) principal(k *cachedKey) (*Principal, *api.Error) {
	switch {
	case !k.key.Enabled:
		return nil, api.ErrKeyDisabled
	case v.expired(k.key):
		return nil, expiryOf(k.key)
	case k.key.Owner == api.Operators:
		return nil, api.ErrPermission
	}
	k.principal.markUsed()
	return &k.principal, nil
}

func (v *Verifier) expired(key *api.AccessKey) bool {
	if key.Expires == 0 { // most keys never expire, and need no clock
		return false
	}
	if v.config.NodeClock != nil && !key.IsTemporary() { // clients renew temporary keys by their own clocks
		return key.Expired(v.config.NodeClock.Now())
	}
	return key.Expired(v.config.Clock())
}

// expiryOf returns the error for a key that has expired.
func expiryOf(key *api.AccessKey) *api.Error {
	if key.IsTemporary() {
		return api.ErrTokenExpired
	}
	return api.ErrKeyExpired
}

func newHashers(secret string) *hashers {
	return &hashers{
		sha1:   sync.Pool{New: func() any { return &hasher{hash: hmac.New(sha1.New, []byte(secret))} }},
		sha256: sync.Pool{New: func() any { return &hasher{hash: hmac.New(sha256.New, []byte(secret))} }},
	}
}

func (k *hashers) get(sha256 bool) *hasher {
	if sha256 {
		return k.sha256.Get().(*hasher)
	}
	return k.sha1.Get().(*hasher)
}

func (k *hashers) put(h *hasher, sha256 bool) {
	if sha256 {
		k.sha256.Put(h)
	} else {
		k.sha1.Put(h)
	}
}

// hasher signs strings with one key and one hash function.
type hasher struct {
	hash   hash.Hash
	prefix []byte
	sum    [sha256.Size]byte
	text   [44]byte // base64 of the longest sum
}

// sign returns the signature in Base64. The result is valid until the next call.
func (h *hasher) sign(method, host, path string, tail []byte) []byte {
	h.prefix = append(append(append(h.prefix[:0], method...), host...), path...)
	h.hash.Reset()
	h.hash.Write(h.prefix)
	h.hash.Write(tail)
	return h.base64()
}

// maxIDLength is the length above which a key id is treated as unknown without a lookup.
const maxIDLength = 256

// lookup returns the cache entry of a key, or a dummy entry if the key is unknown. It consults Keys for every request, so a key that
// is changed or deleted stops working at once.
func (v *Verifier) lookup(id []byte) (cached *cachedKey, known bool) {
	if len(id) > maxIDLength {
		return v.dummy, false
	}
	existing := v.findCached(id)
	if existing == nil {
		return v.lookupUncached(string(id))
	}
	key, known := v.config.Keys.Key(existing.id)
	switch {
	case !known:
		v.forget(existing.id, v.refuseMissing(existing.id, api.ErrKeyDisabled))
		return v.dummy, false
	case sameKey(existing.key, key) && v.permissionsCurrent(existing):
		return existing, true
	}
	return v.store(existing.id, key), true
}

// findCached returns the cache entry of a key, or nil.
func (v *Verifier) findCached(id []byte) *cachedKey {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.cache[string(id)]
}

// lookupUncached is the part of lookup for an id that is not in the cache.
func (v *Verifier) lookupUncached(id string) (cached *cachedKey, known bool) {
	key, known := v.config.Keys.Key(id)
	if !known {
		return v.dummy, false
	}
	return v.store(id, key), true
}

// sameKey reports whether two keys are equal in all fields.
func sameKey(a, b *api.AccessKey) bool { return a == b || *a == *b }

// permissionsCurrent reports whether the cached permissions of the key are still up to date.
func (v *Verifier) permissionsCurrent(k *cachedKey) bool {
	if v.users == nil {
		return true
	}
	revision := v.users.Revision()
	if k.revision.Load() == revision {
		return true
	}
	if v.permissionsOf(k.key) != k.principal.permissions {
		return false
	}
	k.revision.Store(revision)
	return true
}

// permissionsOf returns the current permissions of the key's user.
func (v *Verifier) permissionsOf(key *api.AccessKey) *policy.Permissions {
	if key.User == "" {
		return v.users.Root(key.Owner)
	}
	return v.users.Permissions(key.User)
}

// store caches a new principal for the current state of the key, and ends the previous principal.
func (v *Verifier) store(id string, key *api.AccessKey) *cachedKey {
	cached := &cachedKey{id: id, key: key, principal: Principal{verifier: v, key: key, permissions: v.root, done: make(chan struct{})}}
	if v.users != nil {
		cached.revision.Store(v.users.Revision())
		cached.principal.permissions = v.permissionsOf(key)
	} else if key.User != "" {
		cached.principal.permissions = policy.For(key.User, nil) // no permissions
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	refusal := api.ErrKeyDisabled
	if other := v.cache[id]; other != nil && sameKey(other.key, key) {
		if other.principal.permissions == cached.principal.permissions {
			return other // another goroutine has already stored it
		}
		refusal, cached.hashers = api.ErrNoMessage, other.hashers
	} else {
		cached.hashers = newHashers(key.Secret)
	}
	v.dropLocked(id, refusal)
	v.makeRoomLocked()
	v.cache[id] = cached
	return cached
}

// maxCachedKeys bounds the cache, because there is no limit on temporary keys. It is twice the limit on stored keys.
const maxCachedKeys = 20_000

// makeRoomLocked removes a random temporary key from a full cache. Its long polls end without messages, and its next request restores it.
func (v *Verifier) makeRoomLocked() {
	for id := range v.cache {
		if len(v.cache) < maxCachedKeys {
			return
		}
		if api.IsTemporaryID(id) {
			v.dropLocked(id, api.ErrNoMessage)
		}
	}
}

// dropLocked removes a key from the cache, and ends its principal with the given error. The caller holds v.mu.
func (v *Verifier) dropLocked(id string, refusal *api.Error) {
	if old := v.cache[id]; old != nil {
		old.principal.end(refusal)
		v.ended = true
		delete(v.cache, id)
	}
}

func (v *Verifier) forget(id string, refusal *api.Error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.dropLocked(id, refusal)
}

// Sign returns the signature that a client adds to the request and that Verify accepts. The parameters must be sorted. A parameter
// named Signature is skipped.
func Sign(r *Request, secret string, sha256 bool) string {
	tail, _ := appendTail(nil, r.Params, false)
	h := newHashers(secret).get(sha256)
	return string(h.sign(r.Method, r.Host, r.Path, tail))
}
