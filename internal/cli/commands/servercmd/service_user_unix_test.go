//go:build unix

package servercmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/node/config"
	"github.com/opencmq/cmq/internal/raft/transport/peerauth"
	"github.com/opencmq/cmq/internal/store/datadir"
)

func TestCheckConfigFindsAKeyThatTheServiceCannotRead(t *testing.T) {
	t.Chdir(t.TempDir()) // other users cannot enter its parent
	require.NoError(t, os.Chmod(".", 0o755))
	_, cert, key, err := peerauth.NewAuthority(time.Hour)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile("cert", cert, 0o600))
	require.NoError(t, os.WriteFile("key", key, 0o200))
	c := &config.Config{DataDir: t.TempDir(), TLS: config.TLS{CertFile: "cert", KeyFile: "key"}}
	var warnings strings.Builder
	check := func() error { return checkFiles(t.Context(), &app.App{Stderr: &warnings}, c, "") }

	service, refusal := os.Geteuid(), "permission denied"
	if service == 0 {
		require.NoError(t, check(), "the node runs as root")
		service, refusal = 54321, "chown 54321 key"
	}
	require.NoError(t, os.Chown(c.DataDir, service, -1))
	require.NoError(t, os.Chown("cert", service, -1))
	if os.Geteuid() == 0 {
		require.NoError(t, check(), "root may run the node in another user's directory")
		require.Contains(t, warnings.String(), refusal)
		identity := filepath.Join(c.DataDir, datadir.IdentityName)
		require.NoError(t, os.WriteFile(identity, nil, 0o600))
		require.NoError(t, check(), "the node has run as root")
		require.NoError(t, os.Chown(identity, service, service))

		require.NoError(t, os.Chown("key", 0, service+1))
		require.NoError(t, os.Chmod("key", 0o640))
		require.NoError(t, check(), "the unit may have SupplementaryGroups")
		require.NoError(t, os.Chown("key", 0, 0))
	}
	require.ErrorContains(t, check(), refusal)

	require.NoError(t, os.Chown("key", service, -1))
	require.NoError(t, os.Chmod("key", 0o600))
	require.NoError(t, check())

	if os.Geteuid() == 0 {
		require.NoError(t, os.WriteFile("cmq.yaml", nil, 0o600))
		require.ErrorContains(t, checkFiles(t.Context(), &app.App{}, c, "cmq.yaml"), "chown 54321 cmq.yaml")
	}
}
