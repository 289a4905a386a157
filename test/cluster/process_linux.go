package cluster

import "syscall"

// processAttributes puts a node into its own process group, so that Ctrl-C reaches only the test. The kernel kills the node if the test
// process ends without running its cleanup functions, for example after a panic or a timeout.
func processAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
