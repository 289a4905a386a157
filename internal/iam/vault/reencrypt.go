package vault

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/iam/encrypt"
)

const (
	// checkInterval is how often Run looks for plaintext secrets.
	checkInterval = time.Second
	// callTimeout limits the calls to the controller in one round of Run.
	callTimeout = 10 * time.Second
)

// Run reports the fingerprints of this node's encryption keys to the cluster, and removes plaintext secrets once all
// nodes have a key. The leader of set 0 encrypts the secrets in the metadata, and each replica of set 0 then purges its older log
// entries and snapshots.
func (v *Vault) Run(ctx context.Context) {
	var checked *meta.Table
	var checkedKeys, purged, logged string
	reloaded := make(chan struct{}, 1)
	defer v.guardSecret(ctx, reloaded)()
	for ctx.Err() == nil {
		table, reported := v.cfg.Meta.Table(), v.Fingerprints()
		if now := strings.Join(reported, " "); table.Version() > 0 && (table != checked || now != checkedKeys) {
			if err := v.encryptPlaintextSecrets(ctx, table, reported); err != nil {
				v.cfg.Logger.Debug("the secrets stored in the metadata could not be encrypted yet", "err", err)
			} else {
				checked, checkedKeys = table, now
			}
			purged = v.purgeOldEntries(table, purged)
		}
		logged = v.logMissingSecret(ctx, logged)
		// A metadata change does not end the wait, because a round may scan all subscriptions.
		clock.Wait(ctx, v.cfg.Clock, clock.Align(v.cfg.Clock, checkInterval), reloaded)
	}
}

// reportFingerprints records the fingerprints in the metadata, unless they are already there.
func (v *Vault) reportFingerprints(ctx context.Context, table *meta.Table, reported []string) error {
	if slices.Equal(table.EncryptionKeysOf(v.cfg.Self), reported) {
		return nil
	}
	return v.cfg.Meta.Change(ctx, &meta.SetEncryptionKeys{Node: v.cfg.Self, Fingerprints: reported})
}

// encryptPlaintextSecrets reports this node's fingerprints. On the leader of set 0 it then encrypts the secrets that are in
// plaintext.
func (v *Vault) encryptPlaintextSecrets(ctx context.Context, table *meta.Table, reported []string) error {
	ctx, cancel := clock.WithTimeout(ctx, v.cfg.Clock, callTimeout)
	defer cancel()
	if err := v.reportFingerprints(ctx, table, reported); err != nil || !v.cfg.Leading() {
		return err
	}
	table = v.cfg.Meta.Table()
	if signingKeyIsLost(table) {
		v.cfg.Logger.Warn("no node can decrypt the key that signs SNS envelopes, so it is discarded; the next envelope is signed with a new key")
		return v.cfg.Meta.Change(ctx, &meta.DiscardSigningKey{PrivateKey: table.SigningKey().PrivateKey})
	}
	if v.secretsByKey(table)[""] == 0 {
		return nil
	}
	_, err := v.reencryptSecrets(ctx, table, func(fingerprint string) bool { return fingerprint == "" })
	return err
}

// reencryptSecrets encrypts, with the current key, each secret whose key fingerprint choose accepts. Plaintext secrets have an empty
// fingerprint. It returns the number of secrets that it encrypted.
func (v *Vault) reencryptSecrets(ctx context.Context, table *meta.Table, choose func(fingerprint string) bool) (count int, err error) {
	key := v.encryptionKey(table)
	if key == nil {
		return 0, nil
	}
	for _, h := range listStoredSecrets(table) {
		fingerprint, plain := "", h.Old
		if encrypt.IsEncrypted(h.Old) {
			fingerprint = encrypt.KeyOf(h.Old)
		}
		if !choose(fingerprint) {
			continue
		}
		if fingerprint != "" {
			if plain, err = encrypt.Decrypt(v.encryptionKeys(), h.Old, h.owner...); err != nil {
				return count, err
			}
		}
		h.New = encrypt.Encrypt(key, plain, h.owner...)
		if err := v.reencrypt(ctx, &h); err != nil {
			return count, err
		}
		count++
	}
	if count > 0 {
		v.cfg.Logger.Info("secrets in the metadata were encrypted", "secrets", count, "key", encrypt.Fingerprint(key))
	}
	return count, nil
}

// purgeOldEntries makes the local replica of set 0 discard its old log entries and snapshots, which may hold secrets in plaintext or
// under old keys. It does so once all secrets are encrypted, and again whenever the keys in use change. done is the result of the
// previous call. A new process starts without it, and so purges once.
func (v *Vault) purgeOldEntries(table *meta.Table, done string) string {
	if v.cfg.Secret == nil || !v.cfg.HasLog() {
		return ""
	}
	count := v.secretsByKey(table)
	if count[""] > 0 || len(count) == 0 {
		return ""
	}
	// The feature level is included, because a new level may encrypt more values with the same keys, and this node may never see the
	// table in between.
	now := fmt.Sprint(table.Level(), slices.Sorted(maps.Keys(count)))
	if now != done {
		v.cfg.PurgeLog()
	}
	return now
}

// Status reports which keys encrypt the secrets in the metadata.
func (v *Vault) Status(table *meta.Table) adminapi.EncryptionStatus {
	s := adminapi.EncryptionStatus{Encrypted: []adminapi.EncryptedWith{}, Without: []api.NodeID{}}
	count := v.secretsByKey(table)
	for _, fingerprint := range slices.Sorted(maps.Keys(count)) {
		if fingerprint == "" {
			s.Plaintext = count[fingerprint]
		} else {
			s.Encrypted = append(s.Encrypted, adminapi.EncryptedWith{Key: fingerprint, Secrets: count[fingerprint]})
		}
	}
	if why := v.refusedReload.Load(); why != nil {
		s.RefusedReload = *why
	}
	s.RefusedReload = cmp.Or(v.cfg.Secret.ReadFailure(), s.RefusedReload)
	if reported := v.Fingerprints(); len(reported) > 0 {
		s.Key = reported[0]
		s.Without = append(s.Without, v.nodesWithoutKey(table, s.Key)...)
	}
	return s
}

// ReencryptAll encrypts every secret with the key from the first line of the cluster secret, unless it already uses that key.
func (v *Vault) ReencryptAll(ctx context.Context) error {
	if err := v.reportFingerprints(ctx, v.cfg.Meta.Table(), v.Fingerprints()); err != nil { // right after a start, Run may not have done this yet
		return err
	}
	table := v.cfg.Meta.Table()
	s := v.Status(table)
	switch {
	case s.Key == "":
		return adminapi.Errorf(adminapi.CodeConflict, "this node has no cluster secret (cluster.secret_file), so it cannot encrypt stored secrets")
	case len(s.Without) > 0:
		return adminapi.Errorf(adminapi.CodeConflict,
			"node %s would be unable to decrypt secrets encrypted with the key %s: add the first line of "+
				"this node's cluster.secret_file "+
				"to the file there, and send that node a SIGHUP, or start it if it is down", api.JoinIDs(s.Without), s.Key)
	}
	if err := v.MissingSecret(table); err != nil {
		return adminapi.Wrap(adminapi.CodeConflict, err)
	}
	count, err := v.reencryptSecrets(ctx, table, func(fingerprint string) bool { return fingerprint != s.Key })
	if count > 0 && ctx.Err() != nil {
		return nil // the response shows what is left, and the caller repeats the request
	}
	return err
}

// reencrypt replaces a stored secret by its newly encrypted form, unless the secret has changed meanwhile.
func (v *Vault) reencrypt(ctx context.Context, h *storedSecret) error {
	if !slices.Equal(h.owner, OwnerOfPair()) {
		return v.cfg.Meta.Change(ctx, &h.ReencryptSecret)
	}
	return v.cfg.ChangeSites(ctx, func(s *api.Sites) error {
		if s.Secret == PackSecret(h.Old) {
			s.Secret = PackSecret(h.New)
		}
		return nil
	})
}
