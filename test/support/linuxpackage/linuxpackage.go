// Package linuxpackage runs the scripts of the .deb and the .rpm in a temporary directory, as dpkg does with DPKG_ROOT.
// The tests of the package and of upgrades use it. It needs no root, and changes no owners.
package linuxpackage

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// sources is the folder packaging/linux, as seen from a test's folder.
const sources = "../../packaging/linux/"

// Machine is a directory with the files of the package.
type Machine struct {
	t    testing.TB
	root string
}

// Unpack returns a machine that has the package's files and this program. No script has run yet.
func Unpack(t testing.TB, program string) *Machine {
	m := &Machine{t, t.TempDir()}
	for _, dir := range []string{"/etc/cmq", "/usr/bin", "/var/lib/cmq"} {
		require.NoError(t, os.MkdirAll(m.Path(dir), 0o750))
	}
	config, err := os.ReadFile(sources + "cmq.yaml")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(m.Path("/etc/cmq/cmq.yaml"), config, 0o600))
	require.NoError(t, os.WriteFile(m.Path("/usr/bin/chown"), []byte("#!/bin/sh\n"), 0o700)) // there is no user cmq
	m.Link("/usr/bin/cmq", program)
	return m
}

// Path returns the real path of one of the machine's files.
func (m *Machine) Path(name string) string { return filepath.Join(m.root, name) }

// Link replaces one of the machine's files or empty directories by a symbolic link.
func (m *Machine) Link(name, target string) {
	require.NoError(m.t, os.RemoveAll(m.Path(name)))
	require.NoError(m.t, os.Symlink(target, m.Path(name)))
}

// PostInstall runs the script with the arguments of dpkg or rpm, and returns its output.
func (m *Machine) PostInstall(args ...string) string {
	cmd := exec.Command("sh", append([]string{sources + "postinstall.sh"}, args...)...)
	cmd.Env = []string{"DPKG_ROOT=" + m.root, "PATH=" + m.Path("/usr/bin") + ":" + os.Getenv("PATH")}
	out, err := cmd.CombinedOutput()
	require.NoError(m.t, err, "%s", out)
	return string(out)
}
