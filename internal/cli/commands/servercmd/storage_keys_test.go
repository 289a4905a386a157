//go:build unix

package servercmd

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/node/config"
)

func TestHangingKeyCommandDoesNotDelayAShutdown(t *testing.T) {
	file := filepath.Join(t.TempDir(), "key")
	require.NoError(t, os.WriteFile(file, []byte(secret.New()), 0o600))
	keys, err := secret.Source{Command: "read -r key <" + file + `; echo "$key"`}.Read(t.Context())
	require.NoError(t, err)
	require.NoError(t, os.Remove(file))
	require.NoError(t, syscall.Mkfifo(file, 0o600))

	reload, stop := keyReloader(t.Context(), keys, func(failure error) { err = failure })
	reload()
	pipe, openErr := os.OpenFile(file, os.O_WRONLY, 0) // waits until the command runs
	require.NoError(t, openErr)
	defer pipe.Close()
	stop()
	require.ErrorContains(t, err, "signal", "the command was stopped before its timeout")
}

func TestKeyCommandMustRepeatANewKey(t *testing.T) {
	t.Parallel()
	c := config.Config{DataDir: t.TempDir()}
	c.Storage.KeyCommand = "printf " + secret.New() + "%08x $$"
	_, err := readStorageKeys(t.Context(), &c)
	require.ErrorContains(t, err, "changed when it was read again")
	c.Storage.KeyCommand = "echo '#' $$; echo " + secret.New()
	_, err = readStorageKeys(t.Context(), &c)
	require.NoError(t, err)
}
