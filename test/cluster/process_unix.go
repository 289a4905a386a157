//go:build unix

package cluster

import (
	"errors"
	"runtime"
	"syscall"

	"github.com/stretchr/testify/require"
)

// ownGroup puts a node into its own process group on Linux, where the kernel kills the node when the test process ends. On other systems
// the node stays in the test's group, so that Ctrl-C stops both.
func ownGroup() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: runtime.GOOS == "linux"} }

// Freeze sends SIGSTOP and waits until all threads of the process have stopped. The signal itself takes effect only after a delay.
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
