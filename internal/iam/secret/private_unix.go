//go:build unix

package secret

import (
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"strconv"
	"syscall"
)

// checkPrivate requires a file that only its owner can access. The group may read it if root owns the file, because that is how
// Kubernetes (fsGroup) and system packages pass a secret to a service that does not run as root.
func checkPrivate(path string, st fs.FileInfo, dataDirs []string) error {
	mode := st.Mode().Perm()
	owner, ok := st.Sys().(*syscall.Stat_t)
	byRoot := ok && owner.Uid == 0
	if mode&0o007 == 0 && (mode&0o070 == 0 || byRoot && mode&0o030 == 0) {
		return nil
	}
	advice := "chmod 600 " + path
	switch reader := nodeUser(dataDirs); {
	case byRoot && owner.Gid != 0: // the service reads the file through its group
		advice = "chmod 640 " + path
	case ok && reader != 0 && int(owner.Uid) != reader: // after chmod alone, the node could no longer read the file
		advice = fmt.Sprintf("chown %s %s, and %s", userName(reader), path, advice)
	}
	return fmt.Errorf("is readable by users other than its owner (mode %04o): %s. In Kubernetes, give the volume defaultMode: 0400, and the pod an fsGroup; in Docker, give the secret mode: 0400", mode, advice)
}

// nodeUser returns the user who must be able to read a file: this user, or the owner of the data if root runs a check.
func nodeUser(dataDirs []string) int {
	var dir syscall.Stat_t
	if os.Getuid() == 0 && len(dataDirs) > 0 && syscall.Stat(dataDirs[0], &dir) == nil {
		return int(dir.Uid)
	}
	return os.Getuid()
}

// explainDenied explains why this user cannot open the file, and how to fix that.
func explainDenied(path string) string {
	self := userName(os.Getuid())
	st, err := os.Stat(path)
	if err != nil {
		return fmt.Sprintf("cmq runs as %s, who has no permission to enter the file's directory; run chmod a+x on the directory", self)
	}
	owner := "another user"
	if s, ok := st.Sys().(*syscall.Stat_t); ok {
		owner = userName(int(s.Uid))
	}
	return fmt.Sprintf("cmq runs as %s, and the file belongs to %s (mode %04o): chown %s %s", self, owner, st.Mode().Perm(), self, path)
}

// userName returns the name of a user, or the uid if the user has no name.
func userName(uid int) string {
	id := strconv.Itoa(uid)
	if u, err := user.LookupId(id); err == nil {
		return u.Username
	}
	return id
}
