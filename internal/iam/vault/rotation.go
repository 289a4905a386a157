package vault

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/wake"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/iam/encrypt"
	"github.com/opencmq/cmq/internal/iam/secret"
)

// The file with the cluster secret has one secret per line, and an encryption key is derived from each line. A line is needed as
// long as the current metadata has a value that is encrypted with it. Older log entries and snapshots do not count, because a
// replica applies them without decrypting anything; purgeOldEntries removes them. So a node that was down during cmq cluster reseal
// can start without the old line, although its own copy of the metadata still has the old values.
//
// A reload that drops a needed line is rejected, and the node keeps the lines that it has in memory. At a start the line is already
// gone, and only the cluster can tell whether it is needed. The node then rejects clients but does not exit: its replicas continue
// to protect the messages, a SIGHUP can restore the line, and an operator who has lost the line permanently can
// give up the encrypted values through the admin address; see AbandonKey.

// SecretCheckTimeout bounds the wait for current metadata. The process handles no other signal during a reload.
const SecretCheckTimeout = 3 * time.Second

// guardSecret checks every reload of the secret until release is called, and signals each accepted reload on reloaded.
func (v *Vault) guardSecret(ctx context.Context, reloaded chan<- struct{}) (release func()) {
	ring := v.cfg.Secret
	if ring == nil {
		return func() {}
	}
	ring.SetGuard(&secret.Guard{
		Check: func(_ context.Context, next *secret.Ring) error {
			err := v.checkReload(ctx, fingerprints(next.Keys(encrypt.KeyPurpose)))
			if err != nil {
				v.refusedReload.Store(new(err.Error()))
			}
			return err
		},
		Reloaded: func() {
			v.refusedReload.Store(nil)
			wake.Signal(reloaded)
		},
	})
	return func() { ring.SetGuard(nil) }
}

// checkReload returns an error if the node cannot switch to the keys with these fingerprints. The error names the missing step of
// the rotation.
func (v *Vault) checkReload(ctx context.Context, next []string) error {
	current := v.Fingerprints()
	dropped := slices.DeleteFunc(slices.Clone(current), func(fingerprint string) bool { return slices.Contains(next, fingerprint) })
	if len(dropped) == 0 {
		return nil
	}
	// Without a leader the node's own copy decides: a node with the wrong secret reaches no leader, and must be able to get the right one.
	synced := v.syncSecrets(ctx) == nil
	table := v.cfg.Meta.Table()
	if table.Version() == 0 {
		return errors.New("it drops a line, and this node has no metadata yet to check whether that line still encrypts stored secrets. " +
			"Keep the old line below the new one until the node is ready, or restart the node if the old line never belonged to this cluster")
	}
	count := v.secretsByKey(table)
	for _, fingerprint := range dropped {
		if count[fingerprint] == 0 {
			continue
		}
		step := "Put that line back below the new line on every node and send a SIGHUP, run cmq cluster reseal, and only then remove the line"
		if synced && next[0] == current[0] {
			step = "Run cmq cluster reseal, then send the SIGHUP again"
		}
		return fmt.Errorf("it drops the line with the key %s, which still encrypts %s. %s", fingerprint, describeSecretCount(count[fingerprint]), step)
	}
	for _, fingerprint := range dropped {
		if others := v.nodesWithPrimaryKey(table, fingerprint); len(others) > 0 {
			return fmt.Errorf("it drops the line with the key %s, which is still the first line on node %s. "+
				"Move the new line to the top there and send a SIGHUP, run cmq cluster reseal, then send the SIGHUP here again", fingerprint,
				api.JoinIDs(others))
		}
	}
	return nil
}

// CheckNextStart returns an error if the node could not work after a start with the secret next, which may be nil. The
// text continues a sentence about the file. It uses the metadata at hand.
func (v *Vault) CheckNextStart(next *secret.Ring) error {
	var keys []string
	if next != nil {
		keys = fingerprints(next.Keys(encrypt.KeyPurpose))
	}
	table, current := v.cfg.Meta.Table(), v.Fingerprints()
	for _, key := range current {
		if slices.Contains(keys, key) {
			continue
		}
		if count := v.secretsByKey(table)[key]; count > 0 {
			return fmt.Errorf("lacks the line with the key %s, which still encrypts %s; put it back, and remove it only "+
				"after cmq cluster reseal", key, describeSecretCount(count))
		}
		if others := v.nodesWithPrimaryKey(table, key); next != nil && len(others) > 0 {
			return fmt.Errorf("lacks the line with the key %s, which is the first line on node %s", key, api.JoinIDs(others))
		}
	}
	if next == nil || len(current) == 0 || keys[0] == current[0] {
		return nil
	}
	for _, id := range v.nodesWithPrimaryKey(table, current[0]) {
		if !slices.Contains(table.EncryptionKeysOf(id), keys[0]) {
			return fmt.Errorf("begins with the key %s, which node %d does not accept; add it at the end on every node first", keys[0], id)
		}
	}
	return nil
}

// nodesWithPrimaryKey lists the other nodes that use a key to encrypt new secrets and to authenticate their connections. Unreachable
// nodes are omitted, so that they cannot block the removal of a leaked secret.
func (v *Vault) nodesWithPrimaryKey(table *meta.Table, fingerprint string) (nodes []api.NodeID) {
	for _, o := range table.Nodes() {
		if reported := table.EncryptionKeysOf(o.ID); o.ID != v.cfg.Self && len(reported) > 0 && reported[0] == fingerprint && v.cfg.Reachable(o.ID) {
			nodes = append(nodes, o.ID)
		}
	}
	return nodes
}

// MissingSecret returns an error with advice if this node cannot decrypt some stored secrets.
func (v *Vault) MissingSecret(table *meta.Table) error {
	reported := v.MissingKeys(table)
	if len(reported) == 0 {
		return nil
	}
	keys := strings.Join(reported, ", ")
	if v.cfg.Secret == nil {
		return fmt.Errorf("stored secrets are encrypted with the key %s, and this node has no "+
			"cluster.secret_file. Set it again and restart the node. If the secret is lost, set a new one, and run: "+
			"cmq cluster reseal --lost %s", keys, reported[0])
	}
	return fmt.Errorf("stored secrets are encrypted with the key %s, whose line is missing from this node's "+
		"cluster.secret_file. Put the line back and send a SIGHUP. An old line can be removed only after cmq cluster "+
		"reseal. If the line is lost, run: cmq cluster reseal --lost %s", keys, reported[0])
}

// logMissingSecret logs the error of MissingSecret once, after current metadata has confirmed it. It returns the value to pass as
// logged in the next call.
func (v *Vault) logMissingSecret(ctx context.Context, logged string) string {
	err := v.MissingSecret(v.cfg.Meta.Table())
	if err != nil && err.Error() != logged {
		if v.syncSecrets(ctx) != nil {
			return logged
		}
		err = v.MissingSecret(v.cfg.Meta.Table())
	}
	if err == nil {
		return ""
	}
	if err.Error() != logged {
		v.cfg.Logger.Error("this node refuses to serve clients: " + err.Error())
	}
	return err.Error()
}

func (v *Vault) syncSecrets(ctx context.Context) error {
	ctx, cancel := clock.WithTimeout(ctx, v.cfg.Clock, SecretCheckTimeout)
	defer cancel()
	return v.cfg.Meta.Sync(ctx)
}

func describeSecretCount(count int) string {
	if count == 1 {
		return "1 stored secret"
	}
	return fmt.Sprintf("%d stored secrets", count)
}
