package backup

import (
	"context"
	"slices"

	"github.com/opencmq/cmq/internal/iam/encrypt"
	"github.com/opencmq/cmq/internal/store/encryption"
)

// Release 0.4.0 accepted keys of almost any form. Such a key is not new, and stays valid, wherever the command can see
// that it already protects data.

// checkNewKey checks the key with which a destination encrypts, unless that key already protects a generation there.
// A key that protects the cluster's files may have any form.
func checkNewKey(ctx context.Context, d Destination, cluster *Cluster) error {
	e, ok := d.(*encrypted)
	if !ok {
		return nil
	}
	c, err := readCatalog(ctx, d)
	if err != nil || slices.ContainsFunc(c.generations, func(m *Manifest) bool { return m.Key == KeyOf(d) }) {
		return err
	}
	if m, err := read(ctx, d, unfinishedName); err == nil && m.Key == KeyOf(d) {
		return nil
	}
	if slices.Contains(cluster.StorageKeys, encryption.Fingerprint(e.secrets)) {
		return e.secrets.CheckRepeatable(ctx)
	}
	return e.secrets.CheckNewKey(ctx)
}

// checkStorageKey checks the key that will encrypt a restored directory, unless that key already protects the backup or
// the files of the original cluster.
func checkStorageKey(ctx context.Context, m *Manifest, to Target) error {
	keys := to.StorageKeys
	switch {
	case !encryption.HasNewKey(to.FS, to.Dir, keys), encrypt.Fingerprint(keys.Key(contentPurpose)) == m.Key:
		return nil
	case slices.Contains(m.StorageKeys, encryption.Fingerprint(keys)):
		return nil
	}
	return keys.CheckNewKey(ctx)
}
