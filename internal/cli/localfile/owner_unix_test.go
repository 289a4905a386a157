//go:build unix

package localfile

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReplacedFileKeepsItsReader(t *testing.T) {
	group := 54321
	modes := map[int]os.FileMode{12345: 0o600, 0: 0o640} // by owner
	if os.Geteuid() != 0 {                               // only root can give a file to another user
		group = os.Getegid()
		modes = map[int]os.FileMode{os.Geteuid(): 0o600}
	}
	path := filepath.Join(t.TempDir(), "key")
	for _, replace := range []func() error{
		func() error { return Install(File{Path: path, Mode: 0o600}) },
		func() error { return WriteAtomically(path, nil, 0o600) },
	} {
		for owner, mode := range modes {
			require.NoError(t, replace())
			require.NoError(t, os.Chown(path, owner, group))
			require.NoError(t, os.Chmod(path, 0o640))
			require.NoError(t, replace())
			var now syscall.Stat_t
			require.NoError(t, syscall.Stat(path, &now))
			require.Equal(t, []int{owner, group}, []int{int(now.Uid), int(now.Gid)})
			require.Equal(t, mode, os.FileMode(now.Mode).Perm())
		}
	}
}
