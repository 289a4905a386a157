package vault

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/iam/encrypt"
)

// SigningKey returns a signing key with its private key in plaintext.
func (v *Vault) SigningKey(stored *api.SigningKey) (*api.SigningKey, error) {
	v.mu.RLock()
	known := v.signingKey
	v.mu.RUnlock()
	if known.encrypted == stored {
		return known.plain, nil
	}
	private, err := v.Decrypt(stored.PrivateKey, OwnerOfSigningKey())
	if err != nil {
		return nil, err
	}
	plain := &api.SigningKey{PrivateKey: private, Certificate: stored.Certificate}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.signingKey = decrypted[api.SigningKey]{stored, plain}
	return plain, nil
}

// signingKeyIsLost reports whether the signing key is the last secret that is encrypted with a key that no node has. An operator who has
// lost a line of the cluster secret replaces all other secrets, but has no command to replace the signing key. As long as other secrets
// need the line, the operator may still put it back.
func signingKeyIsLost(table *meta.Table) bool {
	key := table.SigningKey()
	if key == nil || !encrypt.IsEncrypted(key.PrivateKey) {
		return false
	}
	fingerprint := encrypt.KeyOf(key.PrivateKey)
	hasKey := func(n *api.Node) bool { return slices.Contains(table.EncryptionKeysOf(n.ID), fingerprint) }
	return !slices.ContainsFunc(table.Nodes(), hasKey) && new(secretCounts).update(table)[fingerprint] == 1
}
