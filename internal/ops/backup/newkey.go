package backup

import (
	"context"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/iam/encrypt"
	"github.com/opencmq/cmq/internal/store/encryption"
)

// Release 0.4.0 accepted keys of almost any form. Such a key is not new, and stays valid, wherever the command can see
// that it already protects data.

// checkNewKey checks the key with which a destination encrypts, unless that key already protects a generation there.
// A key that protects the cluster's files or a neighboring backup may have any form.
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
	refusal := e.secrets.CheckNewKey(ctx)
	if refusal == nil {
		return nil
	}
	if slices.Contains(cluster.StorageKeys, encryption.Fingerprint(e.secrets)) || e.protectsNeighbor(ctx) {
		return e.secrets.CheckRepeatable(ctx)
	}
	return refusal
}

// protectsNeighbor reports whether the first key encrypts another backup of a job that uses a new destination each time.
func (e *encrypted) protectsNeighbor(ctx context.Context) bool {
	var neighbors []Destination
	switch d := e.Destination.(type) {
	case Dir:
		neighbors = d.neighbors()
	case *S3:
		neighbors = d.neighbors(ctx)
	}
	for _, d := range slices.Backward(neighbors) { // the latest date first
		m, err := read(ctx, Encrypted(d, e.secrets), manifestName)
		if err == nil && m.Key == KeyOf(e) {
			return true
		}
	}
	return false
}

// seriesRoot returns the folder that has the other destinations of a job, and how many levels below it they are. That is
// the parent of the destination, or of the date in a path such as backups/2026/12/31 or backups/2026-12-31/cmq.
func seriesRoot(destination string) (root string, depth int) {
	isDate := func(name string) bool { return len(name) > 1 && strings.Trim(name, "0123456789-_:TZ") == "" }
	root, depth = path.Dir(destination), 1
	for isDate(path.Base(root)) {
		root, depth = path.Dir(root), depth+1
	}
	return root, depth
}

// neighbors returns the directories of d's series, as far as they can be listed.
func (d Dir) neighbors() (found []Destination) {
	absolute, err := filepath.Abs(string(d))
	if err != nil {
		return nil
	}
	root, depth := seriesRoot(filepath.ToSlash(absolute))
	manifests, _ := fs.Glob(os.DirFS(root), strings.Repeat("*/", depth)+manifestName) // the pattern is valid
	for _, name := range manifests {
		found = append(found, Dir(filepath.Join(root, path.Dir(name))))
	}
	return found
}

// neighbors returns the prefixes of s's series, if the access key may list them.
func (s *S3) neighbors(ctx context.Context) (found []Destination) {
	parent := *s
	root, _ := seriesRoot("/" + s.Prefix)
	parent.Prefix = strings.TrimPrefix(root, "/")
	names, _ := parent.List(ctx, "")
	for _, name := range names {
		if path.Base(name) == manifestName {
			neighbor := *s
			neighbor.Prefix = strings.TrimPrefix(path.Join(root, path.Dir(name)), "/")
			found = append(found, &neighbor)
		}
	}
	return found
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
