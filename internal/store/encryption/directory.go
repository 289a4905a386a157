// Package encryption decides how the files of a data directory are encrypted. It checks that the operator's keys can read a directory
// before anything is changed, and records in the directory's identity which keys the files may need. Its Manager converts the files of
// a running node after encryption was turned on or off, or the key was replaced.
//
// Package cryptfs does the encryption, and its DESIGN.md covers both packages. Package node and the commands that work on the
// directories of stopped nodes call this package.
package encryption

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/base/cryptfs"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/datadir"
	"github.com/opencmq/cmq/internal/store/segment"
)

// keyPurpose is the label under which the keys are derived from the lines of the operator's file. Changing it would change the keys.
const keyPurpose = "storage"

// keysOf returns the keys of a ring, which may be nil.
func keysOf(ring *secret.Ring) (keys []cryptfs.Key) {
	if ring == nil {
		return nil
	}
	for _, derived := range ring.Keys(keyPurpose) {
		keys = append(keys, cryptfs.NewKey(derived))
	}
	return keys
}

// Fingerprint returns the fingerprint that the first line of a ring has as a storage key.
func Fingerprint(ring interface{ Keys(purpose string) [][]byte }) string {
	return cryptfs.NewKey(ring.Keys(keyPurpose)[0]).Fingerprint()
}

func fingerprints(keys []cryptfs.Key) (list []string) {
	for _, k := range keys {
		list = append(list, k.Fingerprint())
	}
	return list
}

// firstMissing returns the first of the needed fingerprints that is not among keys, or "".
func firstMissing(needed []string, keys []cryptfs.Key) string {
	for _, fingerprint := range needed {
		if !slices.Contains(fingerprints(keys), fingerprint) {
			return fingerprint
		}
	}
	return ""
}

// Exempt reports whether a file of a data directory is never encrypted. These files hold no data of users.
func Exempt(name string) bool {
	return strings.HasPrefix(filepath.Base(name), datadir.IdentityName) || store.IsRewrittenInPlace(name)
}

// holdsData returns a function that reports whether an entry of the data directory dir may hold data of users. That includes the
// directory of a replica that is being removed, or that an operator has renamed for a repair. Other entries may belong to the operator.
func holdsData(disk vfs.FS, dir string) func(name string) bool {
	return func(name string) bool {
		if _, isSet := datadir.SetOf(name[:min(len(name), len("set-000"))]); !isSet {
			return name == datadir.TracesName || name == datadir.HistoryName
		}
		info, err := disk.Stat(filepath.Join(dir, name))
		return err != nil || info.Dir
	}
}

// Check returns an error that wraps a *cryptfs.KeyError if dir, a data directory or that of a replica, needs a key that is not in ring,
// which may be nil. It changes nothing, and leaves all other problems to the code that opens the directory.
func Check(disk vfs.FS, dir string, ring *secret.Ring) error {
	keys := keysOf(ring)
	missing := missingKey(disk, dir, keys)
	switch {
	case missing == nil:
		return nil
	case len(keys) == 0:
		return fmt.Errorf("%w, but no key is given: set storage.key_file or storage.key_command (--storage-key-file, --storage-key-command). "+
			"The data is not damaged, and nothing was changed", missing)
	}
	return fmt.Errorf("%w, which is not among the given keys (%s): add the line of that key to the key file, or to the output of the key command. "+
		"The data is not damaged, and nothing was changed", missing, strings.Join(fingerprints(keys), ", "))
}

// HasNewKey reports whether ring, which may be nil, can read the data directory dir, and has a first key that has
// encrypted nothing there, or in a directory that was moved aside. Such a key must pass secret.Ring.CheckNewKey.
func HasNewKey(disk vfs.FS, dir string, ring *secret.Ring) bool {
	keys := keysOf(ring)
	if len(keys) == 0 {
		return false
	}
	first := keys[0].Fingerprint()
	others := slices.DeleteFunc(keys, func(k cryptfs.Key) bool { return k.Fingerprint() == first })
	return missingKey(disk, dir, others) == nil && !protectsFormerDirectory(disk, dir, first)
}

// protectsFormerDirectory reports whether a directory such as DIR.old needs a key. The runbooks leave one behind when a
// node is restored or starts empty.
func protectsFormerDirectory(disk vfs.FS, dir, fingerprint string) bool {
	parent := filepath.Dir(filepath.Clean(dir))
	names, _ := disk.ReadDir(parent)
	return slices.ContainsFunc(names, func(name string) bool {
		if !strings.HasPrefix(name, filepath.Base(dir)+".") {
			return false
		}
		id, _ := datadir.Read(disk, filepath.Join(parent, name))
		return slices.Contains(id.StorageKeys, fingerprint)
	})
}

func missingKey(disk vfs.FS, dir string, keys []cryptfs.Key) *cryptfs.KeyError {
	id, _ := datadir.Read(disk, dir)
	if needed := firstMissing(id.StorageKeys, keys); needed != "" {
		return &cryptfs.KeyError{Name: dir, Fingerprint: needed}
	}
	// The identity may be an older copy than the other files. Reading every header would slow down the start, so this reads those of
	// the manifests and the segments that are written last.
	fsys := cryptfs.New(disk, cryptfs.Config{}, cryptfs.Keys{All: keys, Off: true})
	entries, _ := disk.ReadDir(dir)
	entries = slices.DeleteFunc(entries, func(name string) bool { _, isSet := datadir.SetOf(name); return !isSet })
	for _, entry := range append(entries, ".") {
		names, _ := disk.ReadDir(filepath.Join(dir, entry))
		names = slices.DeleteFunc(names, func(name string) bool { _, ok := segment.FileNumber(name); return !ok })
		for _, name := range append(names[max(len(names)-2, 0):], store.ManifestFile) {
			f, err := fsys.OpenFile(filepath.Join(dir, entry, name), os.O_RDONLY, 0)
			if missing, ok := errors.AsType[*cryptfs.KeyError](err); ok {
				return missing
			}
			if err == nil {
				f.Close()
			}
		}
	}
	return nil
}

// record makes key the one that encrypts the directory's new files. It reports whether it changed id.
func record(disk vfs.FS, dir string, id *datadir.Identity, key cryptfs.Key) bool {
	if slices.Index(id.StorageKeys, key.Fingerprint()) == 0 {
		return false
	}
	if len(id.StorageKeys) == 0 {
		entries, err := disk.ReadDir(dir)
		id.HasPlaintext = err != nil || slices.ContainsFunc(entries, holdsData(disk, dir))
	}
	others := slices.DeleteFunc(slices.Clone(id.StorageKeys), func(k string) bool { return k == key.Fingerprint() })
	id.StorageKeys = append([]string{key.Fingerprint()}, others...)
	return true
}

// keysFor returns the keys in the form that the identity prescribes. So no file is ever encrypted with a key that the identity lacks.
func keysFor(id *datadir.Identity, keys []cryptfs.Key) cryptfs.Keys {
	if len(id.StorageKeys) == 0 {
		return cryptfs.Keys{All: keys, Off: true}
	}
	first := keys[slices.Index(fingerprints(keys), id.StorageKeys[0])]
	return cryptfs.Keys{All: append([]cryptfs.Key{first}, keys...), AllowPlaintext: id.HasPlaintext}
}

// Begin returns the file system with which a command fills a data directory, encrypted with ring unless that is nil. The caller must
// write id before any other file.
func Begin(disk vfs.FS, dir string, id *datadir.Identity, ring *secret.Ring) (vfs.FS, error) {
	if err := Check(disk, dir, ring); err != nil || ring == nil {
		return disk, err
	}
	keys := keysOf(ring)
	record(disk, dir, id, keys[0])
	return cryptfs.New(disk, cryptfs.Config{Exempt: Exempt}, keysFor(id, keys)), nil
}
