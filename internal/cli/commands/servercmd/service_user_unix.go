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
)

// The user and the state directory of cmq.service. systemd creates the directory at the first start.
const (
	packagedUser    = "cmq"
	packagedDataDir = "/var/lib/cmq"
)

// checkServiceCanRead returns an error if root runs the check, and the node's user cannot read a configured file.
func checkServiceCanRead(ctx context.Context, a *app.App, c *config.Config, configFile string) error {
	u := serviceUser(c.DataDir)
	if os.Geteuid() != 0 || u == nil || u.Uid == "0" {
		return nil
	}
	files := c.Files()
	if configFile != "" {
		files = append(files, config.File{Path: configFile})
	}
	var problems config.Problems
	for _, file := range files {
		readable, err := canRead(ctx, u, file.Path)
		text := fmt.Sprintf("%s cannot be read by the user %s, to whom data_dir belongs; run: chown %[2]s %[1]s, "+
			"and let that user enter the file's directories", file.Path, u.Username)
		switch {
		case err != nil:
			a.PrintProgress(fmt.Sprintf("warning: cannot check that the user %s can read %s: %v", u.Username, file.Path, err))
		case readable:
		case file.Setting == "": // tools check a private draft of the configuration before they install it
			a.PrintProgress("warning: " + text)
		default:
			problems = append(problems, config.Problem{Key: file.Setting, Text: text})
		}
	}
	if len(problems) > 0 {
		return problems
	}
	return nil
}

// serviceUser returns the user to whom a data directory belongs, or nil if that is unknown.
func serviceUser(dataDir string) *user.User {
	info, err := os.Stat(dataDir)
	if err != nil && filepath.Clean(dataDir) == packagedDataDir {
		u, _ := user.Lookup(packagedUser) // nil without the package
		return u
	}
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

// canRead opens a file in a process of the user, so that the kernel applies groups, ACLs and the modes of directories.
func canRead(ctx context.Context, u *user.User, path string) (bool, error) {
	number := func(id string) uint32 {
		n, _ := strconv.ParseUint(id, 10, 32) // ids are decimal on Unix
		return uint32(n)
	}
	credential := &syscall.Credential{Uid: number(u.Uid), Gid: number(u.Gid)}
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
