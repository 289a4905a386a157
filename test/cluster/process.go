package cluster

import (
	"os/exec"
	"runtime"
)

// startProcess starts cmd, and returns a channel that is closed when the process has exited.
func startProcess(cmd *exec.Cmd) (chan struct{}, error) {
	cmd.SysProcAttr = processAttributes()
	started, exited := make(chan error), make(chan struct{})
	go func() {
		// Linux sends Pdeathsig when the thread that started the process ends, so this goroutine keeps its thread until the process exits.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		defer close(exited)
		err := cmd.Start()
		started <- err
		if err == nil {
			cmd.Wait() // callers read the result from cmd.ProcessState
		}
	}()
	return exited, <-started
}
