//go:build unix

package servercmd

import (
	"io"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/node/config"
	"github.com/opencmq/cmq/internal/raft/transport/peerauth"
)

func TestCheckConfigFindsAKeyThatTheServiceCannotRead(t *testing.T) {
	t.Chdir(t.TempDir()) // other users cannot enter its parent
	require.NoError(t, os.Chmod(".", 0o755))
	_, cert, key, err := peerauth.NewAuthority(time.Hour)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile("cert", cert, 0o600))
	require.NoError(t, os.WriteFile("key", key, 0o200))
	c := &config.Config{DataDir: t.TempDir(), TLS: config.TLS{CertFile: "cert", KeyFile: "key"}}
	check := func() error { return checkFiles(t.Context(), &app.App{Stderr: io.Discard}, c, "") }

	service, refusal := os.Geteuid(), "permission denied"
	if service == 0 {
		require.NoError(t, check(), "the node runs as root")
		service, refusal = 54321, "chown 54321 key"
	}
	require.NoError(t, os.Chown(c.DataDir, service, -1))
	require.NoError(t, os.Chown("cert", service, -1))
	require.ErrorContains(t, check(), refusal)

	require.NoError(t, os.Chown("key", service, -1))
	require.NoError(t, os.Chmod("key", 0o600))
	require.NoError(t, check())
}
