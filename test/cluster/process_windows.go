package cluster

import "syscall"

// ownGroup does nothing here: the examples' test is only vetted for this system.
func ownGroup() *syscall.SysProcAttr { return nil }
