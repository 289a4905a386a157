//go:build !linux

package cluster

import "syscall"

// processAttributes leaves a node in the process group of the test, so that Ctrl-C stops both. Pdeathsig is not portable.
func processAttributes() *syscall.SysProcAttr { return nil }
