//go:build unix

package servercmd

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/node/config"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// The user and the state directory of cmq.service. systemd creates the directory at the first start.
const (
	packagedUser    = "cmq"
	packagedDataDir = "/var/lib/cmq"
)

// checkServiceCanRead returns an error if root runs the check, and the node's user cannot read a configured file. It
// only warns if the start might still succeed.
func checkServiceCanRead(ctx context.Context, a *app.App, c *config.Config, configFile string) error {
	u, known := serviceUser(c.DataDir)
	if os.Geteuid() != 0 || u == nil || u.Uid == "0" {
		return nil
	}
	files := c.Files()
	if configFile != "" {
		files = append(files, config.File{Path: configFile})
	}
	var problems config.Problems
	for _, file := range files {
		readable, err := canRead(ctx, u, nil, file.Path)
		text := fmt.Sprintf("%s cannot be read by the user %s, who owns the data; run: chown %[2]s %[1]s, "+
			"and let that user enter the file's directories", file.Path, u.Username)
		switch {
		case err != nil:
			a.PrintProgress(fmt.Sprintf("warning: cannot check that the user %s can read %s: %v", u.Username, file.Path, err))
		case readable:
		case !known, groupMayRead(ctx, u, file.Path):
			a.PrintProgress("warning: " + text + ". Ignore this if the node runs as root or with additional groups")
		default:
			problems = append(problems, config.Problem{Key: file.Setting, Text: text})
		}
	}
	if len(problems) > 0 {
		return problems
	}
	return nil
}

// serviceUser returns the owner of a node's data, or nil. known is set if the node has run as that user, or if it is the
// user of the package. Otherwise root might run the node in another user's directory, as containers do.
func serviceUser(dataDir string) (u *user.User, known bool) {
	if u := ownerOf(filepath.Join(dataDir, datadir.IdentityName)); u != nil && u.Uid != "0" {
		return u, true
	}
	u = ownerOf(dataDir)
	if u == nil && filepath.Clean(dataDir) == packagedDataDir {
		u, _ = user.Lookup(packagedUser) // nil without the package
	}
	return u, u != nil && u.Username == packagedUser
}

// ownerOf returns nil if the file does not exist.
func ownerOf(path string) *user.User {
	info, err := os.Stat(path)
	if err != nil {
		return nil
	}
	owner := info.Sys().(*syscall.Stat_t)
	id := fmt.Sprint(owner.Uid)
	if u, err := user.LookupId(id); err == nil {
		return u
	}
	return &user.User{Username: id, Uid: id, Gid: fmt.Sprint(owner.Gid)}
}

// groupMayRead reports whether the user could read a file as a member of the groups of the file and its directories,
// except root's group. systemd's SupplementaryGroups gives a service groups that the user database does not list.
func groupMayRead(ctx context.Context, u *user.User, path string) bool {
	var groups []uint32
	target, _ := filepath.EvalSymlinks(path) // after an error, only path counts
	for _, name := range []string{path, target} {
		for ; name != filepath.Dir(name); name = filepath.Dir(name) {
			var info syscall.Stat_t
			if syscall.Stat(name, &info) == nil && info.Gid != 0 {
				groups = append(groups, info.Gid)
			}
		}
	}
	readable, _ := canRead(ctx, u, groups, path) // the caller has already started such a process
	return readable
}

// canRead opens a file in a process of the user, so that the kernel applies groups, ACLs and the modes of directories.
func canRead(ctx context.Context, u *user.User, moreGroups []uint32, path string) (bool, error) {
	number := func(id string) uint32 {
		n, _ := strconv.ParseUint(id, 10, 32) // ids are decimal on Unix
		return uint32(n)
	}
	credential := &syscall.Credential{Uid: number(u.Uid), Gid: number(u.Gid), Groups: moreGroups}
	groups, _ := u.GroupIds() // an unlisted user has no further groups
	for _, id := range groups {
		credential.Groups = append(credential.Groups, number(id))
	}
	open := exec.CommandContext(ctx, "/bin/sh", "-c", `: <"$0"`, path)
	open.Env = []string{} // the user must not see root's variables
	open.SysProcAttr = &syscall.SysProcAttr{Credential: credential}
	if err := open.Start(); err != nil {
		return false, err
	}
	return open.Wait() == nil, nil
}
