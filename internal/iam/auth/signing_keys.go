package auth

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"sync"
	"sync/atomic"
)

// signingKeys caches the last few keys that Signature Version 4 has derived from one secret. Deriving a key costs four HMACs, and a
// client needs another key only for another day, region or service.
type signingKeys struct {
	slots [4]atomic.Pointer[signingKey]
	next  atomic.Uint32 // the slot to replace, modulo their number
}

type signingKey struct {
	Scope
	scope   string // DATE/REGION/SERVICE/aws4_request
	key     []byte
	hashers sync.Pool // *hasher
}

// appendSignature appends the HMAC of text in hexadecimal digits.
func (k *signingKey) appendSignature(to, text []byte) []byte {
	h, found := k.hashers.Get().(*hasher)
	if !found {
		h = &hasher{hash: hmac.New(sha256.New, k.key)}
	}
	defer k.hashers.Put(h)
	h.hash.Reset()
	h.hash.Write(text)
	return hex.AppendEncode(to, h.hash.Sum(h.sum[:0]))
}

// find returns the key for the signature's scope, and derives it if it is not cached.
func (c *signingKeys) find(secret string, s *sigV4) *signingKey {
	for i := range c.slots {
		if k := c.slots[i].Load(); k != nil && k.scope == s.scope {
			return k
		}
	}
	key := []byte("AWS4" + secret)
	for _, part := range []string{s.date, s.Region, s.Service, "aws4_request"} {
		key = hmacSHA256(key, part)
	}
	return &signingKey{Scope: Scope{strings.Clone(s.Region), strings.Clone(s.Service)}, scope: strings.Clone(s.scope), key: key}
}

// store caches a result of find.
func (c *signingKeys) store(k *signingKey) {
	for i := range c.slots {
		if c.slots[i].Load() == k {
			return
		}
	}
	c.slots[c.next.Add(1)%uint32(len(c.slots))].Store(k)
}
