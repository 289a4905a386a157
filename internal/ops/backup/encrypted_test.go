package backup

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/iam/secret"
)

// secrets is the lines of a key file.
type secrets []string

func (s secrets) Keys(purpose string) (keys [][]byte) {
	for _, line := range s {
		key := sha256.Sum256([]byte(purpose + line))
		keys = append(keys, key[:])
	}
	return keys
}

func (secrets) CheckNewKey(context.Context) error { return nil }

func (secrets) CheckRepeatable(context.Context) error { return nil }

func withKeys(p Destination, lines ...string) Destination { return Encrypted(p, secrets(lines)) }

// contents returns the objects and manifests of a destination as they are stored.
func contents(t *testing.T, p Destination) map[string]string {
	all := map[string]string{}
	for _, name := range objectNames(t, p, "") {
		data, err := p.Get(t.Context(), name)
		require.NoError(t, err)
		if name != lockName {
			all[name] = string(data)
		}
	}
	return all
}

func TestEncryptedBackupRevealsNothing(t *testing.T) {
	inEachDestination(t, func(t *testing.T, p Destination) {
		e := withKeys(p, "one")
		create(t, e, 10, 0)
		create(t, e, 20, 0)
		object := create(t, e, 30, 0).Sets[0].Snapshot[0]
		require.Equal(t, map[int]uint64{2: 20, 3: 30}, restorableIndexes(t, e))
		require.Len(t, objectNames(t, p, "set-"), 2)
		plaintext, err := get(t.Context(), e, object)
		require.NoError(t, err)
		for name, data := range contents(t, p) {
			require.NotContains(t, name, fmt.Sprintf("%08x", object.Sum))
			require.NotContains(t, data, string(plaintext[:16]))
			require.NotContains(t, data, `"cluster"`)
			if isManifest(name) { // older programs refuse every other version than 1
				var m Manifest
				require.NoError(t, json.Unmarshal([]byte(data), &m))
				require.Equal(t, 2, m.Format)
			}
		}
	})
}

func TestMissingOrWrongKeyChangesNothing(t *testing.T) {
	inEachDestination(t, func(t *testing.T, p Destination) {
		needed := create(t, withKeys(p, "one"), 10, 0).Key
		before := contents(t, p)
		for _, wrong := range []Destination{p, withKeys(p, "two", "three")} {
			_, creating := Create(t.Context(), fakeCluster{index: 20}, wrong, Options{Keep: 1})
			_, verifying := Verify(t.Context(), wrong, Newest)
			_, restoring := Restore(t.Context(), wrong, Target{FS: newDisk().Mount(), Dir: "data", Node: 1})
			_, listed, _ := List(t.Context(), wrong)
			for _, err := range []error{creating, verifying, restoring, listed[0], Messages(t.Context(), wrong, Queue{Name: "q"}, nil)} {
				require.ErrorAs(t, err, new(*KeyError))
				require.ErrorContains(t, err, "is encrypted with the key "+needed)
			}
			require.Equal(t, before, contents(t, p))
		}
	})
}

func TestKeyIsRefusedForAPlaintextBackup(t *testing.T) {
	inEachDestination(t, func(t *testing.T, p Destination) {
		create(t, p, 10, 0)
		before := contents(t, p)
		_, err := Create(t.Context(), fakeCluster{index: 20}, withKeys(p, "one"), Options{})
		require.ErrorContains(t, err, "is not encrypted, but a key was given")
		_, err = Verify(t.Context(), withKeys(p, "one"), Newest)
		require.ErrorContains(t, err, "is not encrypted, but a key was given")
		require.Equal(t, before, contents(t, p))
	})
}

func TestOldKeyIsUnnecessaryAfterItsLastGeneration(t *testing.T) {
	inEachDestination(t, func(t *testing.T, p Destination) {
		create(t, withKeys(p, "old"), 10, 0)
		create(t, withKeys(p, "new", "old"), 10, 0)
		for generation, key := range map[int]string{1: "old", 2: "new"} {
			v, err := Verify(t.Context(), withKeys(p, key), generation)
			require.NoError(t, err)
			require.NoError(t, v.Err())
		}
		_, err := Create(t.Context(), fakeCluster{index: 20}, withKeys(p, "new"), Options{})
		require.ErrorAs(t, err, new(*KeyError), "the run cannot tell which objects generation 1 needs")
		create(t, withKeys(p, "new", "old"), 20, 0)
		create(t, withKeys(p, "new"), 30, 0)
		require.Equal(t, map[int]uint64{3: 20, 4: 30}, restorableIndexes(t, withKeys(p, "new")))
	})
}

func TestEveryChangeOfAnEncryptedBackupIsDamage(t *testing.T) {
	p := Dir(t.TempDir())
	e := withKeys(p, "one")
	for index := range uint64(2) {
		_, err := Create(t.Context(), fakeCluster{index: 10 + index}, e, Options{})
		require.NoError(t, err)
	}
	stored, objects := contents(t, p), objectNames(t, p, "set-")
	isDamage := func(name string, data []byte) {
		t.Helper()
		_, err := withKeys(oneObject{p, data}, "one").Get(t.Context(), name)
		require.ErrorAs(t, err, new(*DamageError))
	}
	isDamage(objects[0], []byte(stored[objects[1]]))
	isDamage(generationName(1), []byte(stored[generationName(2)]))
	for _, name := range []string{objects[0], manifestName} {
		data := []byte(stored[name])
		isDamage(name, data[:len(data)-1])
		for i := range min(len(data), 100) {
			changed := slices.Clone(data)
			changed[i] ^= 2 // turns the format version into 0
			isDamage(name, changed)
		}
	}
}

// oneObject is a Destination in which every object has the same content.
type oneObject struct {
	Destination
	data []byte
}

func (o oneObject) Get(context.Context, string) ([]byte, error) { return o.data, nil }

type encryptedCluster struct{ fakeCluster }

func (c encryptedCluster) Cluster(ctx context.Context) (*Cluster, error) {
	cluster, err := c.fakeCluster.Cluster(ctx)
	cluster.Encrypted = true
	return cluster, err
}

func TestEncryptedClusterNeedsAKeyOrConsent(t *testing.T) {
	p, cluster := Dir(t.TempDir()), encryptedCluster{fakeCluster{index: 10}}
	_, err := Create(t.Context(), cluster, p, Options{})
	require.ErrorIs(t, err, ErrPlaintext)
	require.Empty(t, objectNames(t, p, ""))
	_, err = Create(t.Context(), cluster, p, Options{Plaintext: true})
	require.NoError(t, err)
	_, err = Create(t.Context(), cluster, withKeys(Dir(t.TempDir()), "one"), Options{})
	require.NoError(t, err)
}

func TestEncryptedWriterTakesTheLock(t *testing.T) {
	inEachDestination(t, func(t *testing.T, p Destination) {
		_, err := Create(t.Context(), fakeCluster{index: 10, during: func() {
			_, err := Create(t.Context(), fakeCluster{index: 20}, withKeys(p, "two"), Options{})
			require.ErrorIs(t, err, ErrLocked)
		}}, withKeys(p, "one"), Options{})
		require.NoError(t, err)
	})
}

func TestTemporaryFilesAreEncrypted(t *testing.T) {
	fsys, dir, remove, err := tempDir(t.TempDir()).scratch()
	require.NoError(t, err)
	defer remove()
	require.NoError(t, vfs.WriteFile(fsys, filepath.Join(dir, "file"), []byte("a message")))
	data, err := os.ReadFile(filepath.Join(dir, "file"))
	require.NoError(t, err)
	require.NotContains(t, string(data), "a message")
}

// The nonces are random, so the format is pinned by a manifest that must stay readable.
func TestStoredEncryptedManifestIsReadable(t *testing.T) {
	m, err := read(t.Context(), withKeys(Dir("testdata/encrypted"), "one"), manifestName)
	require.NoError(t, err)
	require.Equal(t, "test", m.Cluster)
}

// unchecked accepts every key, as release 0.4.0 did.
type unchecked struct{ *secret.Ring }

func (unchecked) CheckNewKey(context.Context) error { return nil }

func TestMalformedKeyWorksOnlyWhereItProtectsData(t *testing.T) {
	key, other := malformedKey(t), malformedKey(t)
	inEachDestination(t, func(t *testing.T, p Destination) {
		e := Encrypted(p, key)
		_, err := Create(t.Context(), fakeCluster{index: 10}, e, Options{})
		require.ErrorContains(t, err, "cannot be used as a new key")
		require.Empty(t, objectNames(t, p, ""))

		create(t, Encrypted(p, unchecked{key}), 10, 0)
		create(t, e, 20, 0)
		to := Target{FS: newDisk().Mount(), Dir: "data", Node: 1, StorageKeys: other}
		_, err = Restore(t.Context(), e, to)
		require.ErrorContains(t, err, "cannot be used as a new key")
		to.StorageKeys = key
		_, err = Restore(t.Context(), e, to)
		require.NoError(t, err)
	})
}
