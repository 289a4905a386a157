package secret_test

import (
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/iam/secret"
)

// Root makes the file, and a service with a user of its own has to read it.
func TestFilesOfAnotherUser(t *testing.T) {
	if os.Getuid() != 0 {
		path := write(t, first, 0o000)
		_, err := secret.Read(path)
		require.ErrorContains(t, err, "chown ")
		return
	}
	const service = 54321
	dir := t.TempDir()
	require.NoError(t, os.Chmod(filepath.Dir(dir), 0o755))
	path := filepath.Join(dir, "secret")
	require.NoError(t, os.WriteFile(path, []byte(first), 0o600))
	as := func(uid int) error { // only this thread, which ends with its goroutine, is another user
		done := make(chan error)
		go func() {
			runtime.LockOSThread()
			syscall.Setfsuid(uid)
			_, err := secret.Read(path)
			done <- err
		}()
		return <-done
	}
	require.NoError(t, as(0))
	require.ErrorContains(t, as(service), "the file belongs to root (mode 0600): chown ")
	require.NoError(t, os.Chmod(dir, 0o700))
	require.ErrorContains(t, as(service), "has no permission to enter the file's directory")

	require.NoError(t, os.Chown(path, service, -1))
	require.NoError(t, os.Chmod(path, 0o640))
	_, err := secret.Read(path)
	require.ErrorContains(t, err, "(mode 0640): chmod 600 "+path, "the file must stay with the service's user")

	data := t.TempDir()
	require.NoError(t, os.Chown(data, service, -1))
	require.NoError(t, os.Chown(path, 0, 0))
	require.NoError(t, os.Chmod(path, 0o644))
	cure := "chown 54321 " + path + ", and chmod 600 " + path
	require.ErrorContains(t, secret.CheckPrivate(path, data), cure)
	_, err = secret.Read(path, data)
	require.ErrorContains(t, err, cure)

	require.NoError(t, os.Chown(path, 0, service))
	require.NoError(t, os.Chmod(path, 0o644))
	require.ErrorContains(t, secret.CheckPrivate(path), "(mode 0644): chmod 640 "+path)
	require.NoError(t, os.Chmod(path, 0o640))
	require.NoError(t, secret.CheckPrivate(path))
}
