package vault

import (
	"encoding/base64"
	"maps"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/iam/encrypt"
)

// The owner functions identify the object that a secret belongs to. Encryption binds the ciphertext to this owner, so it cannot be
// decrypted for another object.

// OwnerOfKey identifies the secret of an access key.
func OwnerOfKey(k *api.AccessKey) []string { return []string{"key", k.ID, k.Owner} }

// OwnerOfChannel identifies the address and the signing secret of an alarm channel.
func OwnerOfChannel(name string) []string { return []string{"channel", name} }

// OwnerOfPush identifies the push secret and the hidden header values of a subscription. They share an owner, because
// meta.ReencryptSecret cannot tell two of them apart if they have the same text.
func OwnerOfPush(owner, topic, subscription string) []string {
	return []string{"push", owner, api.FoldName(topic), api.FoldName(subscription)}
}

const endpointOwner = "endpoint"

// OwnerOfEndpoint identifies the endpoint of a subscription.
func OwnerOfEndpoint(owner, topic, subscription string) []string {
	return []string{endpointOwner, owner, api.FoldName(topic), api.FoldName(subscription)}
}

// OwnerOfPair identifies the secret that two linked sites share.
func OwnerOfPair() []string { return []string{"pair"} }

// OwnerOfSigningKey identifies the private key that signs SNS envelopes.
func OwnerOfSigningKey() []string { return []string{"signing key"} }

// PackSecret encodes an encrypted secret as base64, because api.Sites is stored as JSON, whose strings cannot hold arbitrary bytes.
func PackSecret(stored string) string { return base64.StdEncoding.EncodeToString([]byte(stored)) }

// UnpackSecret reverses PackSecret.
func UnpackSecret(packed string) string {
	stored, _ := base64.StdEncoding.DecodeString(packed) // cannot fail: PackSecret has produced it
	return string(stored)
}

// storedSecret is a secret in the metadata, in the form of the command that would replace it.
type storedSecret struct {
	meta.ReencryptSecret
	owner []string
}

func listStoredSecrets(table *meta.Table) []storedSecret {
	return secretsOf(table, table.ChangedKeys(nil), table.ChangedResources(nil))
}

// secretsOf lists the secrets of the table. Of the access keys and subscriptions it looks only at the given ones, which need not exist.
func secretsOf(table *meta.Table, keys []string, resources []api.QueueID) (list []storedSecret) {
	for _, id := range keys {
		if k := table.Key(id); k != nil {
			list = append(list, storedSecret{meta.ReencryptSecret{Key: k.ID, Old: k.Secret}, OwnerOfKey(k)})
		}
	}
	if secret := table.Sites().Secret; secret != "" {
		list = append(list, storedSecret{meta.ReencryptSecret{Old: UnpackSecret(secret)}, OwnerOfPair()})
	}
	if key := table.SigningKey(); key != nil {
		list = append(list, storedSecret{meta.ReencryptSecret{Old: key.PrivateKey}, OwnerOfSigningKey()})
	}
	for _, ch := range table.AllAlarmChannels() {
		list = append(list, storedSecret{meta.ReencryptSecret{Channel: ch.Name, Old: ch.Secret}, OwnerOfChannel(ch.Name)})
	}
	for _, id := range resources {
		s := table.SubscriptionByShard(api.SubscriptionID(id).Shard())
		if s == nil {
			continue
		}
		topic := table.TopicByID(s.Topic)
		if topic == nil {
			continue
		}
		for _, secret := range s.Push.Secrets() { // before the endpoint: if both have the same text, the command replaces the secret first
			list = append(list, storedSecret{meta.ReencryptSecret{Subscription: s.ID, Old: secret}, OwnerOfPush(s.Owner, topic.Name, s.Name)})
		}
		if encrypt.IsEncrypted(s.Endpoint) || api.HasCredentials(s.Endpoint) { // such a URL is encrypted as a whole
			list = append(list, storedSecret{meta.ReencryptSecret{Subscription: s.ID, Old: s.Endpoint}, OwnerOfEndpoint(s.Owner, topic.Name, s.Name)})
		}
	}
	return list
}

// secretCounts has the number of secrets in a table by the fingerprint of their encryption key. Plaintext secrets have an empty
// fingerprint.
type secretCounts struct {
	table *meta.Table
	byKey map[string]int // not modified once it is returned
}

// update counts the secrets of another table. It reads only the access keys and subscriptions that have changed.
func (c *secretCounts) update(table *meta.Table) map[string]int {
	if table == c.table {
		return c.byKey
	}
	keys, resources, count := table.ChangedKeys(c.table), table.ChangedResources(c.table), map[string]int{}
	add := func(of *meta.Table, n int) {
		for _, secret := range secretsOf(of, keys, resources) {
			fingerprint := ""
			if encrypt.IsEncrypted(secret.Old) {
				fingerprint = encrypt.KeyOf(secret.Old)
			}
			count[fingerprint] += n
		}
	}
	if c.table != nil {
		maps.Copy(count, c.byKey)
		add(c.table, -1)
	}
	add(table, 1)
	maps.DeleteFunc(count, func(_ string, n int) bool { return n == 0 })
	*c = secretCounts{table, count}
	return count
}

// secretsByKey returns secretCounts.byKey for the table. The result must not be modified.
func (v *Vault) secretsByKey(table *meta.Table) map[string]int {
	v.countMu.Lock()
	defer v.countMu.Unlock()
	return v.counted.update(table)
}

// DecryptAll decrypts every encrypted secret of a table, and returns how many it could and could not decrypt.
func (v *Vault) DecryptAll(table *meta.Table) (decrypted, failed int) {
	for _, s := range listStoredSecrets(table) {
		if _, err := v.Decrypt(s.Old, s.owner); err != nil {
			failed++
		} else if encrypt.IsEncrypted(s.Old) {
			decrypted++
		}
	}
	return decrypted, failed
}
