package meta

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// SetEncryptionKeys records the fingerprints of the encryption keys that a node has. The node encrypts with the first key. Secrets are
// encrypted or re-encrypted only with a key that every node has, so that every node can decrypt them.
type SetEncryptionKeys struct {
	Node         api.NodeID
	Fingerprints []string
}

// ReencryptSecret re-encrypts the secret of an access key, a subscription or an alarm channel: it replaces Old with New, another encryption
// of the same secret. If the stored value is no longer Old, the secret was changed concurrently and the command has no effect. Old
// may also be a hidden header value of the subscription or, from featureEndpointEncryption on, its endpoint. Only the first value
// in this order is replaced. A command that names none of the three concerns
// the private signing key.
type ReencryptSecret struct {
	Key          string // id of the access key; only one of Key, Subscription and Channel is set
	Subscription api.SubscriptionID
	Channel      string
	Old, New     string
}

func (c *SetEncryptionKeys) fields(f *form) {
	unsigned(f, &c.Node)
	texts(f, &c.Fingerprints)
}

func (c *ReencryptSecret) fields(f *form) {
	text(f, &c.Key)
	unsigned(f, &c.Subscription)
	names(f, &c.Channel, &c.Old, &c.New)
}

func (c *SetEncryptionKeys) execute(s *State) Result {
	if c.Node == 0 {
		return Result{Err: api.ErrParameters}
	}
	if slices.Equal(s.EncryptionKeysOf(c.Node), c.Fingerprints) {
		return Result{}
	}
	sortedmap.Set(s.encryptionKeys, c.Node, c.Fingerprints)
	s.changed()
	return Result{}
}

func (c *ReencryptSecret) execute(s *State) Result {
	if c.New == "" {
		return Result{Err: api.ErrParameters}
	}
	if old, ok := sortedmap.Get(s.keys, c.Key); ok && c.Key != "" && old.Secret == c.Old {
		key := *old
		key.Secret = c.New
		sortedmap.Set(s.keys, key.ID, &key)
		s.changed()
	}
	if old := s.signingKey; old != nil && old.PrivateKey == c.Old && c.Key == "" && c.Subscription == 0 && c.Channel == "" {
		s.signingKey = &api.SigningKey{PrivateKey: c.New, Certificate: old.Certificate}
		s.changed()
	}
	if old := s.AlarmChannel(c.Channel); old != nil && old.Secret == c.Old {
		ch := *old
		ch.Secret = c.New
		sortedmap.Set(s.alarms.channels, ch.Name, &ch)
		s.changed()
	}
	if old, ok := sortedmap.Get(s.subscriptions, c.Subscription); ok && old.Push.Secret == c.Old {
		sub := *old
		sub.Push.Secret = c.New
		sortedmap.Set(s.subscriptions, sub.ID, &sub)
		s.changed()
	} else if ok && slices.Contains(old.Push.Secrets(), c.Old) {
		sub, replaced := *old, false
		sub.Push.ReplaceSecrets(func(secret string) string {
			if secret != c.Old || replaced {
				return secret
			}
			replaced = true
			return c.New
		})
		sortedmap.Set(s.subscriptions, sub.ID, &sub)
		s.changed()
	} else if ok && old.Endpoint == c.Old && s.level >= featureEndpointEncryption {
		sub := *old
		sub.Endpoint = c.New
		sortedmap.Set(s.subscriptions, sub.ID, &sub)
		s.changed()
	}
	return Result{}
}

// EncryptionKeysOf returns the fingerprints of a node's encryption keys. The node encrypts with the first.
func (t *tables) EncryptionKeysOf(node api.NodeID) []string {
	fingerprints, _ := sortedmap.Get(t.encryptionKeys, node)
	return fingerprints
}
