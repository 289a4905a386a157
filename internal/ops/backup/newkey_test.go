package backup

import (
	"context"
	"os"
	"path"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/store/encryption"
)

func malformedKey(t *testing.T) *secret.Ring { return ringOf(t, `{"key":"`+secret.New()+`"}`) }

func ringOf(t *testing.T, line string) *secret.Ring {
	file := filepath.Join(t.TempDir(), "key")
	require.NoError(t, os.WriteFile(file, []byte(line), 0o600))
	ring, err := secret.Read(file)
	require.NoError(t, err)
	return ring
}

func below(d Destination, name string) Destination {
	if s, ok := d.(*S3); ok {
		child := *s
		child.Prefix = path.Join(s.Prefix, name)
		return &child
	}
	return Dir(filepath.Join(d.String(), name))
}

func TestPassphrasesServeANewDestinationAndARestore(t *testing.T) {
	inEachDestination(t, func(t *testing.T, p Destination) {
		d := Encrypted(p, ringOf(t, `[our"nightly"backups]:have-a-passphrase,since-2025!`))
		create(t, d, 10, 0)
		storage := ringOf(t, "{and}the-disks-have-another-one;with-$ymbols&42")
		_, err := Restore(t.Context(), d, Target{FS: newDisk().Mount(), Dir: "data", Node: 1, StorageKeys: storage})
		require.NoError(t, err)
	})
}

type clusterWithKey struct {
	fakeCluster
	key *secret.Ring
}

func (c clusterWithKey) Cluster(ctx context.Context) (*Cluster, error) {
	cluster, err := c.fakeCluster.Cluster(ctx)
	cluster.StorageKeys = []string{encryption.Fingerprint(c.key)}
	return cluster, err
}

func TestStorageKeyOfTheClusterServesItsBackupAndRestore(t *testing.T) {
	inEachDestination(t, func(t *testing.T, p Destination) {
		from := clusterWithKey{fakeCluster{index: 10}, malformedKey(t)}
		for _, d := range []Destination{Encrypted(below(p, "same"), from.key), withKeys(below(p, "own"), "a")} {
			_, err := Create(t.Context(), from, d, Options{})
			require.NoError(t, err)
			_, err = Restore(t.Context(), d, Target{FS: newDisk().Mount(), Dir: "data", Node: 1, StorageKeys: from.key})
			require.NoError(t, err)
		}
	})
}

func TestPlaintextBackupOfAnEncryptedClusterIsRestoredWithAWarning(t *testing.T) {
	d, said := Dir(t.TempDir()), ""
	_, err := Create(t.Context(), clusterWithKey{fakeCluster{index: 10}, malformedKey(t)}, d, Options{Plaintext: true})
	require.NoError(t, err)
	_, err = Restore(t.Context(), d, Target{FS: newDisk().Mount(), Dir: "data", Node: 1, Progress: func(s string) { said += s }})
	require.NoError(t, err)
	require.Contains(t, said, "warning: the old cluster encrypted its files")
}
