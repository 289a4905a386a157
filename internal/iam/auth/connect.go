package auth

import (
	"crypto/subtle"
	"encoding/base64"

	"github.com/opencmq/cmq/internal/api"
)

// Connect verifies the login signature of the TCP protocol (docs/reference/cmq/tcp-protocol.md), which is the HMAC of the client id
// followed by the key id. The signature has no timestamp, so it never expires. The method HmacSHA256 or sha256 selects SHA-256, and
// any other value selects SHA-1. Like Verify, Connect can fail with ErrKeyUnknown, ErrSignature, ErrKeyDisabled and ErrKeyExpired.
func (v *Verifier) Connect(secretID, clientID, signature, method []byte) (*Principal, *api.Error) {
	if principal := v.substitute(secretID, false); principal != nil {
		return principal, nil
	}
	cached, known := v.lookup(secretID)
	sha256 := isSHA256(method)
	h := cached.get(sha256)
	defer cached.put(h, sha256)
	valid := subtle.ConstantTimeCompare(h.signParts(clientID, secretID), signature) == 1
	switch {
	case !known:
		return nil, v.refuseMissing(string(secretID), api.ErrKeyUnknown)
	case !valid:
		return nil, api.ErrSignature
	}
	return v.principal(cached)
}

// Renew returns the current principal for the key of p, which differs from p if the user's permissions have changed. It returns nil
// if the key was changed, disabled or deleted, or has expired. The TCP front end calls it for every request, and it counts as a use
// of the key.
func (v *Verifier) Renew(p *Principal) *Principal {
	p.markUsed()
	key, known := v.config.Keys.Key(p.key.ID)
	switch {
	case !known || !sameKey(key, p.key) || v.expired(key):
		return nil
	case key.User == "" && !p.Ended(): // Recheck ends the principal of a root key when the shares of its account change
		return p
	}
	cached, known := v.lookup([]byte(key.ID))
	if !known || !sameKey(cached.key, p.key) {
		return nil
	}
	return &cached.principal
}

// Recheck ends the principals whose key was changed, disabled or deleted or has expired, and those whose permissions have changed.
// The front ends call it when that may have happened. It reports whether any principal has ended since the last call.
func (v *Verifier) Recheck() (ended bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for id, cached := range v.cache {
		if key, known := v.config.Keys.Key(id); !known {
			v.dropLocked(id, v.refuseMissing(id, api.ErrKeyDisabled))
		} else if !sameKey(key, cached.key) {
			v.dropLocked(id, api.ErrKeyDisabled)
		} else if v.expired(key) {
			v.dropLocked(id, expiryOf(key))
		} else if !v.permissionsCurrent(cached) {
			v.dropLocked(id, api.ErrNoMessage)
		}
	}
	ended, v.ended = v.ended, false
	return ended
}

// Used returns the ids of the keys that were used since the last call.
func (v *Verifier) Used() (ids []string) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	for id, cached := range v.cache {
		if cached.principal.used.Swap(false) {
			ids = append(ids, id)
		}
	}
	return ids
}

func isSHA256(method []byte) bool {
	return string(method) == "HmacSHA256" || string(method) == "sha256"
}

// signParts signs the concatenation of two strings. The result is valid until the next call.
func (h *hasher) signParts(first, second []byte) []byte {
	h.hash.Reset()
	h.hash.Write(first)
	h.hash.Write(second)
	return h.base64()
}

func (h *hasher) base64() []byte {
	sum := h.hash.Sum(h.sum[:0])
	n := base64.StdEncoding.EncodedLen(len(sum))
	base64.StdEncoding.Encode(h.text[:n], sum)
	return h.text[:n]
}

// SignConnect returns the signature with which a client logs in over TCP.
func SignConnect(clientID, secretID, secret string, sha256 bool) string {
	h := newHashers(secret).get(sha256)
	return string(h.signParts([]byte(clientID), []byte(secretID)))
}
