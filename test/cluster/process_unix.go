//go:build unix

package cluster

import (
	"errors"
	"syscall"

	"github.com/stretchr/testify/require"
)

// ownGroup keeps Ctrl-C for the test, which ends its nodes itself.
func ownGroup() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// Freeze stops the process, and returns when none of its threads runs any more. The signal alone takes effect some time later.
func (c *Cluster) Freeze(n *Node) {
	c.Signal(n, syscall.SIGSTOP)
	var status syscall.WaitStatus
	var err error = syscall.EINTR
	for errors.Is(err, syscall.EINTR) {
		_, err = syscall.Wait4(n.Pid(), &status, syscall.WUNTRACED, nil)
	}
	require.NoError(c.t, err)
	require.True(c.t, status.Stopped(), "node %d has ended", n.ID)
}
