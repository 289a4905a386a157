// Package sockowner finds the user that owns the client's socket of a TCP connection within one machine. The admin API uses it to tell an
// operator's command from a proxy that also connects over the loopback interface, and cmq receive to tell a
// Lambda handler from other users' programs. It works only on Linux.
package sockowner

import (
	"errors"
	"fmt"
	"os/user"
	"slices"
	"strconv"
)

// ErrUnsupported is returned by Lookup on operating systems other than Linux.
var ErrUnsupported = errors.New("cmq can look up the owner of a socket only on Linux")

// Owner is the user that created a socket.
type Owner struct {
	UID   int
	inode string // identifies the socket among the open files of a process
}

// IsTrustedBy reports whether the owner is root, the user uid, or a member of the group gid.
func (o Owner) IsTrustedBy(uid, gid int) bool { return o.UID == 0 || o.UID == uid || o.InGroup(gid) }

// InGroup reports whether the user database lists the owner as a member of the group, or the process that holds the socket runs with the group.
// The second check covers containers without a user database and users of a directory service, which a program without cgo cannot look up.
func (o Owner) InGroup(gid int) bool {
	if u, err := user.LookupId(strconv.Itoa(o.UID)); err == nil {
		groups, _ := u.GroupIds() // without a group file, only the primary group counts
		if slices.Contains(append(groups, u.Gid), strconv.Itoa(gid)) {
			return true
		}
	}
	return o.processInGroup(gid)
}

// UserName describes a user for a message: "cmq (uid 998)", or "uid 998" if the user has no name.
func UserName(uid int) string {
	if u, err := user.LookupId(strconv.Itoa(uid)); err == nil {
		return fmt.Sprintf("%s (uid %d)", u.Username, uid)
	}
	return fmt.Sprintf("uid %d", uid)
}

// GroupName is UserName for a group.
func GroupName(gid int) string {
	if g, err := user.LookupGroupId(strconv.Itoa(gid)); err == nil {
		return fmt.Sprintf("%s (gid %d)", g.Name, gid)
	}
	return fmt.Sprintf("gid %d", gid)
}
