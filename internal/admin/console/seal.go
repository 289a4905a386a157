package console

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/base64"

	"github.com/opencmq/cmq/internal/api"
)

// sealer encrypts and authenticates what a later request needs: the browser or package formstore keeps it meanwhile.
// Its first key encrypts, and all keys decrypt.
type sealer [][]byte

// sealer returns a sealer that depends on a signed-in access key, and is the same on every node. use separates the
// kinds of data.
func (v *pageRequest) sealer(use string) (keys sealer) {
	for _, key := range []*api.AccessKey{v.operator, v.accountKey} {
		if key == nil {
			continue
		}
		for _, cluster := range v.sessionKeys() {
			keys = append(keys, signSession(cluster, key, "seal "+use, 0, ""))
		}
	}
	return keys
}

func newAEAD(key []byte) cipher.AEAD {
	block, err := aes.NewCipher(key)
	if err != nil {
		panic("BUG: " + err.Error()) // every key is a SHA-256 hash
	}
	aead, _ := cipher.NewGCMWithRandomNonce(block) // fails only for other ciphers
	return aead
}

func (s sealer) seal(plain []byte) []byte { return newAEAD(s[0]).Seal(nil, nil, plain, nil) }

func (s sealer) open(sealed []byte) (plain []byte, ok bool) {
	for _, key := range s {
		if plain, err := newAEAD(key).Open(nil, nil, sealed, nil); err == nil {
			return plain, true
		}
	}
	return nil, false
}

// sealText and openText are seal and open for a value in a form or a URL.
func (s sealer) sealText(plain string) string {
	return base64.RawURLEncoding.EncodeToString(s.seal([]byte(plain)))
}

func (s sealer) openText(text string) (string, bool) {
	sealed, _ := base64.RawURLEncoding.DecodeString(text) // a malformed text cannot be opened
	plain, ok := s.open(sealed)
	return string(plain), ok
}
