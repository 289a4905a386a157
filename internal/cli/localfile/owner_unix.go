//go:build unix

package localfile

import (
	"fmt"
	"os"
	"syscall"
)

// setAccess gives f its mode, and the owner and group of the file that it will replace, so that a service can still
// read a file that root has replaced.
func setAccess(f *os.File, mode os.FileMode, replaced string) error {
	var old syscall.Stat_t
	if syscall.Stat(replaced, &old) != nil { // nothing is replaced
		return f.Chmod(mode)
	}
	err := f.Chown(int(old.Uid), int(old.Gid))
	if err != nil && int(old.Uid) != os.Geteuid() { // the owner may be unable to set the group, and does not need it
		return fmt.Errorf("its owner cannot be kept: %w; run the command as that user or as root", err)
	}
	if err == nil && old.Uid == 0 && old.Gid != 0 { // a service reads root's file through its group
		mode |= os.FileMode(old.Mode) & 0o040
	}
	return f.Chmod(mode)
}
