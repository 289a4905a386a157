package vault

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/iam/encrypt"
	"github.com/opencmq/cmq/internal/iam/secret"
)

// AbandonKey replaces the stored secrets that are encrypted with a lost line of the cluster secret by values that
// nobody knows, so that the nodes serve clients again. It keeps every object and every message. It works until it is
// done or ctx ends, and can be repeated.
func (v *Vault) AbandonKey(ctx context.Context, fingerprint string) (adminapi.AbandonedKey, error) {
	out := adminapi.AbandonedKey{Steps: []string{}}
	if err := v.reportFingerprints(ctx, v.cfg.Meta.Table(), v.Fingerprints()); err != nil {
		return out, err
	}
	table := v.cfg.Meta.Table()
	if err := v.checkAbandon(table, fingerprint); err != nil {
		return out, err
	}
	lost := slices.DeleteFunc(listStoredSecrets(table), func(s storedSecret) bool {
		return !encrypt.IsEncrypted(s.Old) || encrypt.KeyOf(s.Old) != fingerprint
	})
	key := v.encryptionKey(table)
	for i := range lost {
		step, err := v.abandon(ctx, table, key, &lost[i])
		if err != nil && i == 0 {
			return out, err
		}
		if err != nil { // the caller must get the steps so far; it gets the error when it repeats the request
			out.Left = len(lost) - i
			break
		}
		if step != "" && !slices.Contains(out.Steps, step) {
			out.Steps = append(out.Steps, step)
			v.cfg.Logger.Warn("an operator has given up a stored secret", "key", fingerprint, "do", step)
		}
	}
	return out, nil
}

// checkAbandon returns an error unless the key is in use, no node has it, and all nodes have another one.
func (v *Vault) checkAbandon(table *meta.Table, fingerprint string) error {
	holder := slices.IndexFunc(table.Nodes(), func(o *api.Node) bool {
		return slices.Contains(table.EncryptionKeysOf(o.ID), fingerprint)
	})
	switch {
	case fingerprint == "" || v.secretsByKey(table)[fingerprint] == 0:
		return adminapi.Errorf(adminapi.CodeNotFound,
			"no stored secret is encrypted with the key %q; cmq cluster reseal --show lists the keys", fingerprint)
	case holder >= 0:
		return adminapi.Errorf(adminapi.CodeConflict,
			"the key %s is not lost: node %d has it, or had it when it last ran; copy that node's cluster.secret_file",
			fingerprint, table.Nodes()[holder].ID)
	case v.encryptionKey(table) == nil:
		return adminapi.Errorf(adminapi.CodeConflict,
			"first give every node the same new cluster.secret_file, from cmq cluster secret, and restart it")
	case table.Sites().Linked(): // the other site would keep the old values
		return adminapi.Errorf(adminapi.CodeConflict,
			"this cluster is linked to another site; first end the link with cmq site unlink")
	}
	return nil
}

// abandon replaces one secret, and returns what the operator must do about that, or "". It stops the use of the secret
// first, so that an interruption leaves nothing that delivers with a wrong credential.
func (v *Vault) abandon(ctx context.Context, table *meta.Table, key []byte, s *storedSecret) (step string, err error) {
	value := rand.Text() + rand.Text()
	switch {
	case slices.Equal(s.owner, OwnerOfSigningKey()): // the next envelope is signed with a new key
		return "", v.cfg.Meta.Change(ctx, &meta.DiscardSigningKey{PrivateKey: s.Old})
	case s.Key != "" && !table.Key(s.Key).IsRule(): // the secret of a rule only derives temporary keys
		step = fmt.Sprintf("access key %s no longer works: create another with cmq key create, and delete it", s.Key)
		err = v.cfg.Meta.Change(ctx, &meta.EnableKey{ID: s.Key})
		if errors.Is(err, api.ErrLastKey) {
			err = nil
		}
	case s.Channel != "":
		step = fmt.Sprintf("alarm channel %s has lost its address: run cmq alarm channel set", s.Channel)
		value = secret.LostAddress
		if ch := table.AlarmChannel(s.Channel); ch.Kind == api.ChannelMail {
			step, value = "", ch.Target
		}
	case s.Subscription != 0:
		sub := table.SubscriptionByShard(s.Subscription.Shard())
		topic := table.TopicByID(sub.Topic).Name
		do := "set its push secret and headers again, and resume it"
		value = "whsec_" + value // also valid for Standard Webhooks
		if s.owner[0] == endpointOwner {
			value = secret.LostAddress
			do = "set its URL again, and resume it"
			if sub.Format.OfSNS() { // its URL cannot be changed
				do = "create another one with its URL, and read its messages with cmq subscription peek"
			}
		}
		step = fmt.Sprintf("subscription %s of topic %s in account %s is paused: %s",
			sub.Name, topic, table.AccountName(sub.Account()), do)
		pause := &meta.SetSubscription{Owner: sub.Owner, Topic: topic, Name: sub.Name}
		pause.Settings.Paused = new(true)
		err = v.cfg.Meta.Change(ctx, pause)
	}
	if err != nil {
		return "", err
	}
	s.New = encrypt.Encrypt(key, value, s.owner...)
	return step, v.reencrypt(ctx, s)
}
