package kube

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/store/datadir"
)

func TestOnlyANodeThatHasRunStartsDuringARestore(t *testing.T) {
	const member = `{"cluster": "shop", "node": 1, "id": "00000000000000a1"`
	for identity, want := range map[string]bool{
		"":                               false,
		`{"cluster": "shop", "node": 1}`: false,
		member + `, "recovering": true}`: false,
		member + `}`:                     true,

		member + `, "unaudited": [{"action": "RestoreBackup"}]}`: false,
	} {
		dir := t.TempDir()
		if identity != "" {
			require.NoError(t, os.WriteFile(filepath.Join(dir, datadir.IdentityName), []byte(identity), 0o600))
		}
		got, err := HasRun(vfs.OS(), dir)
		require.NoError(t, err)
		require.Equal(t, want, got, identity)
	}
}

func TestPodsThatWaitForARestoreAreNotChecked(t *testing.T) {
	f := &fakeCluster{pods: []string{"old-crashed", "old-crashed"}, restoreFrom: "s3://backups/shop"}
	require.NoError(t, f.client(t).CheckReplicas(t.Context(), "shop", 5))
	require.NoError(t, f.client(t).CheckScale(t.Context(), "shop", []api.NodeID{1}))
	f.pods[0] = "old-unready"
	require.Error(t, f.client(t).CheckReplicas(t.Context(), "shop", 5))
	require.Error(t, f.client(t).CheckScale(t.Context(), "shop", []api.NodeID{1}))
}
