//go:build integration

package cli_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/ops/backup"
)

// backupWithLevels writes a backup without objects that has a generation for each level.
func backupWithLevels(t *testing.T, levels ...api.Level) string {
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "generations"), 0o700))
	for i, level := range levels {
		data, err := json.Marshal(backup.Manifest{Format: 1, Cluster: "shop", Level: api.ClusterLevel(level), Sets: []backup.Set{{ID: api.ControllerSet}}})
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(dir, "generations", fmt.Sprintf("%06d.json", i+1)), data, 0o600))
	}
	return dir
}

func TestBackupVerifyPrintsTheLevel(t *testing.T) {
	dir := backupWithLevels(t, 2, 3)
	code, out, _ := call(t, "", "", "backup", "verify", dir)
	require.Equal(t, exit.OK, code)
	require.Regexp(t, `(?m)^generation +2$(?s:.*)^feature level +3$`, out)
	_, out, _ = call(t, "", "", "backup", "verify", dir, "--generation", "1")
	require.Regexp(t, `(?m)^generation +1$(?s:.*)^feature level +2$`, out)
	_, out, _ = call(t, "", "", "backup", "verify", dir, "-o", "json")
	require.Contains(t, out, `"level": 3,`)
}

func TestBackupList(t *testing.T) {
	dir := backupWithLevels(t, 2, 3)
	code, out, _ := call(t, "", "", "backup", "list", dir)
	require.Equal(t, exit.OK, code)
	require.Regexp(t, `^GENERATION .*\n1 .* shop +2 .*\n2 .* shop +3 .*\n$`, out)

	require.NoError(t, os.WriteFile(filepath.Join(dir, "generations", "000001.json"), []byte("{"), 0o600))
	code, out, errs := call(t, "", "", "backup", "list", dir)
	require.Equal(t, exit.Failure, code)
	require.Regexp(t, `^GENERATION .*\n2 .*\n$`, out)
	require.Contains(t, errs, "generations/000001.json is damaged")
}

func TestBackupRefusesBadNumbers(t *testing.T) {
	dir := backupWithLevels(t, 2)
	for _, row := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"create", dir, "--keep", "0", "--admin", "127.0.0.1:0"}, exit.Usage, "--keep is 0; it must be at least 1"},
		{[]string{"verify", dir, "--generation", "0"}, exit.Usage, "generations are numbered from 1"},
		{[]string{"messages", dir, "q", "--generation=-1"}, exit.Usage, "generations are numbered from 1"},
		{[]string{"restore", dir, t.TempDir(), "--generation", "7"}, exit.Failure, "has no generation 7; it has: 1"},
		{[]string{"list", t.TempDir()}, exit.Failure, "there is no backup in"},
	} {
		code, _, errs := call(t, "", "", append([]string{"backup"}, row.args...)...)
		require.Equal(t, row.code, code, row.args)
		require.Contains(t, errs, row.want)
	}
}
