//go:build integration

package cli_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/iam/secret"
)

func TestClusterSecret(t *testing.T) {
	path := filepath.Join(t.TempDir(), "etc", "cmq", "secret")
	code, out, _ := call(t, "", "", "cluster", "secret", path)
	require.Equal(t, exit.OK, code)
	require.Contains(t, out, "secret_file: "+path)
	made, err := os.ReadFile(path)
	require.NoError(t, err)
	require.NotContains(t, out, strings.TrimSpace(string(made)))

	code, _, errs := call(t, "", "", "cluster", "secret", path)
	require.Equal(t, exit.Failure, code)
	require.Contains(t, errs, "was not changed")
	code, line, _ := call(t, "", "", "cluster", "secret")
	require.Equal(t, exit.OK, code)
	require.NoError(t, os.WriteFile(path, append(made, line...), 0o600))
	r, err := secret.Read(path)
	require.NoError(t, err)
	require.Len(t, r.Keys(""), 2)

	code, _, errs = call(t, "", "", "cluster", "secret", path, "x")
	require.Equal(t, exit.Usage, code)
	require.Contains(t, errs, `unexpected argument "x"`)
	code, _, errs = call(t, "", "", "server", "--check-config", "--auth-secret-id=a", "--auth-secret-key", firstSecret,
		"--cluster-secret-file", path, "--data-dir",
		filepath.Dir(path))
	require.NotEqual(t, exit.OK, code)
	require.Contains(t, errs, "--cluster-secret-file: cluster.secret_file "+path+" is inside the data directory")
}
