package vault

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/iam/encrypt"
	"github.com/opencmq/cmq/internal/iam/secret"
)

// Meta is the part of the metadata service that a Vault uses.
type Meta interface {
	Table() *meta.Table
	Sync(ctx context.Context) error
	Change(ctx context.Context, c meta.Command) error
}

// Config is what a Vault needs.
type Config struct {
	Self   api.NodeID
	Secret *secret.Ring // the cluster secret; nil if there is none
	Meta   Meta
	// Leading reports whether this node leads set 0.
	Leading func() bool
	// Reachable reports whether this node is connected to a node, or is that node.
	Reachable func(api.NodeID) bool
	// HasLog reports whether this node has a replica of set 0. PurgeLog makes that replica discard its old entries and snapshots.
	HasLog   func() bool
	PurgeLog func()
	// ChangeSites commits a change of the sites' record, which holds the secret of the pair.
	ChangeSites func(ctx context.Context, change func(*api.Sites) error) error
	Clock       clock.Clock
	Logger      *slog.Logger
}

// Vault decrypts the secrets in the metadata on first use, and caches the results in memory. It returns plaintext secrets unchanged.
type Vault struct {
	cfg Config

	mu         sync.RWMutex
	keys       map[string]decrypted[api.AccessKey]
	subs       map[api.SubscriptionID]decrypted[api.Subscription]
	signingKey decrypted[api.SigningKey]

	countMu sync.Mutex
	counted secretCounts // the last result of secretsByKey

	refusedReload atomic.Pointer[string] // why the last reload of the ring was rejected; nil if it was accepted
}

// New returns a Vault.
func New(cfg Config) *Vault { return &Vault{cfg: cfg} }

// decrypted caches a value with its secrets in plaintext. It is valid as long as the metadata holds the same encrypted value.
type decrypted[T any] struct{ encrypted, plain *T }

// Decrypt decrypts a stored value, if it is encrypted.
func (v *Vault) Decrypt(stored string, owner []string) (string, error) {
	if !encrypt.IsEncrypted(stored) {
		return stored, nil
	}
	return encrypt.Decrypt(v.encryptionKeys(), stored, owner...)
}

// encryptionKeys returns the keys derived from the cluster secret, in the order of its lines. All of them can decrypt.
func (v *Vault) encryptionKeys() [][]byte {
	if v.cfg.Secret == nil {
		return nil
	}
	return v.cfg.Secret.Keys(encrypt.KeyPurpose)
}

// Fingerprints returns the fingerprints of the encryption keys.
func (v *Vault) Fingerprints() []string { return fingerprints(v.encryptionKeys()) }

func fingerprints(keys [][]byte) (list []string) {
	for _, key := range keys {
		list = append(list, encrypt.Fingerprint(key))
	}
	return list
}

// Key returns an access key with its secret in plaintext, or false if it cannot be decrypted.
func (v *Vault) Key(k *api.AccessKey) (*api.AccessKey, bool) {
	if !encrypt.IsEncrypted(k.Secret) {
		return k, true
	}
	v.mu.RLock()
	known := v.keys[k.ID]
	v.mu.RUnlock()
	if known.encrypted == k {
		return known.plain, true
	}
	plain := *k
	var err error
	plain.Secret, err = encrypt.Decrypt(v.encryptionKeys(), k.Secret, OwnerOfKey(k)...)
	if err != nil {
		return nil, false
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	known = v.keys[k.ID]
	if known.plain != nil && *known.plain == plain { // only re-encrypted: keep the pointer, so that the key's requests continue
		v.keys[k.ID] = decrypted[api.AccessKey]{k, known.plain}
		return known.plain, true
	}
	if v.keys == nil {
		v.keys = map[string]decrypted[api.AccessKey]{}
	}
	v.keys[k.ID] = decrypted[api.AccessKey]{k, &plain}
	return &plain, true
}

// Subscription returns a subscription with its secrets and endpoint in plaintext, or false if it cannot be decrypted.
func (v *Vault) Subscription(topic string, s *api.Subscription) (*api.Subscription, bool) {
	if !slices.ContainsFunc(s.Push.Secrets(), encrypt.IsEncrypted) && !encrypt.IsEncrypted(s.Endpoint) {
		return s, true
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if known := v.subs[s.ID]; known.encrypted == s {
		return known.plain, true
	}
	plain := *s
	var err error
	plain.Push.ReplaceSecrets(func(secret string) string {
		if err == nil {
			secret, err = v.Decrypt(secret, OwnerOfPush(s.Owner, topic, s.Name))
		}
		return secret
	})
	if err != nil {
		return nil, false
	}
	plain.Endpoint, err = v.Decrypt(s.Endpoint, OwnerOfEndpoint(s.Owner, topic, s.Name))
	if err != nil {
		return nil, false
	}
	if v.subs == nil {
		v.subs = map[api.SubscriptionID]decrypted[api.Subscription]{}
	}
	v.subs[s.ID] = decrypted[api.Subscription]{s, &plain}
	return &plain, true
}

// MissingKeys returns the fingerprints of the keys that encrypt secrets in the table and that this node does not have.
func (v *Vault) MissingKeys(table *meta.Table) (missing []string) {
	have := v.Fingerprints()
	for fingerprint := range v.secretsByKey(table) {
		if fingerprint != "" && !slices.Contains(have, fingerprint) {
			missing = append(missing, fingerprint)
		}
	}
	slices.Sort(missing)
	return missing
}

// encryptionKey returns the key for encrypting secrets: the first key that all nodes have, or that is already in use. It returns nil
// if secrets must stay in plaintext, because there is no cluster secret, or some node could not decrypt them yet.
func (v *Vault) encryptionKey(table *meta.Table) []byte {
	for _, key := range v.encryptionKeys() {
		if fingerprint := encrypt.Fingerprint(key); len(v.nodesWithoutKey(table, fingerprint)) == 0 || v.secretsByKey(table)[fingerprint] > 0 {
			return key
		}
	}
	return nil
}

// nodesWithoutKey lists the nodes that could not decrypt secrets encrypted with a key. It ignores unreachable nodes that have no
// replicas.
func (v *Vault) nodesWithoutKey(table *meta.Table, fingerprint string) (list []api.NodeID) {
	for _, o := range table.Nodes() {
		if slices.Contains(table.EncryptionKeysOf(o.ID), fingerprint) {
			continue
		}
		holds := slices.ContainsFunc(table.Sets(), func(s *api.Set) bool { return slices.Contains(s.Replicas, o.ID) })
		if holds || v.cfg.Reachable(o.ID) {
			list = append(list, o.ID)
		}
	}
	return list
}

// MaybeEncrypt encrypts a secret if the cluster currently encrypts secrets, and otherwise returns it unchanged.
func (v *Vault) MaybeEncrypt(text string, owner []string) string {
	table := v.cfg.Meta.Table()
	if owner[0] == endpointOwner && !api.HasCredentials(text) {
		return text
	}
	if key := v.encryptionKey(table); key != nil && text != "" {
		return encrypt.Encrypt(key, text, owner...)
	}
	return text
}

// EncryptPushSettings encrypts the credentials in the settings of a subscription.
func (v *Vault) EncryptPushSettings(owner, topic, name string, settings *api.SubscriptionSettings) error {
	for _, endpoint := range []**string{&settings.Endpoint, &settings.NewEndpoint} {
		if *endpoint != nil {
			*endpoint = new(v.MaybeEncrypt(**endpoint, OwnerOfEndpoint(owner, topic, name)))
		}
	}
	if settings.Secret != nil && encrypt.IsEncrypted(*settings.Secret) {
		return api.ErrParameterRange("pushSecret") // it would be mistaken for ciphertext that no key decrypts
	}
	settings.ReplaceSecrets(func(secret string) string { return v.MaybeEncrypt(secret, OwnerOfPush(owner, topic, name)) })
	return nil
}

// EncryptInitialKey encrypts the secret of a new cluster's first access key. It needs no metadata, because all nodes of a new cluster
// have the cluster secret.
func (v *Vault) EncryptInitialKey(key api.AccessKey) api.AccessKey {
	if keys := v.encryptionKeys(); keys != nil && key.Secret != "" {
		key.Secret = encrypt.Encrypt(keys[0], key.Secret, OwnerOfKey(&key)...)
	}
	return key
}
