package encryption

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/store/datadir"
)

func TestKeyOfADirectoryThatWasMovedAsideIsNotNew(t *testing.T) {
	file, dir := filepath.Join(t.TempDir(), "key"), filepath.Join(t.TempDir(), "cmq")
	require.NoError(t, os.WriteFile(file, []byte(secret.New()), 0o600))
	keys, err := secret.Read(file)
	require.NoError(t, err)
	old, err := datadir.Claim(vfs.OS(), dir+".old", datadir.Identity{Cluster: "shop", Node: 1})
	require.NoError(t, err)
	defer old.Close()
	require.True(t, HasNewKey(vfs.OS(), dir, keys))

	id := old.Identity()
	id.StorageKeys = []string{Fingerprint(keys)}
	require.NoError(t, old.Write(id))
	require.False(t, HasNewKey(vfs.OS(), dir, keys))
}
