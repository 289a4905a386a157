package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/base/shell"
	"github.com/opencmq/cmq/internal/cli/interrupt"
	"github.com/opencmq/cmq/internal/cli/worker/lambda"
)

// The pause before a restart doubles while a process exits without having got an event.
const (
	minRestartPause = 100 * time.Millisecond
	maxRestartPause = 30 * time.Second
)

// Exit codes of the shell.
const (
	exitNotExecutable = 126
	exitNotFound      = 127
)

var errTerminated = errors.New("the handler's process was terminated")

// supervise keeps one process of the handler running. It restarts the process until receiving ends, and terminates it when running ends.
func (f *function) supervise(receiving, running context.Context) {
	pause := minRestartPause
	for first := true; ; first = false {
		invoked, err := f.runProcess(running)
		if receiving.Err() != nil {
			return
		}
		// Later, the program may be missing only for the moment of a deployment.
		exited, _ := errors.AsType[*exec.ExitError](err)
		if first && !invoked && exited != nil && (exited.ExitCode() == exitNotFound || exited.ExitCode() == exitNotExecutable) {
			f.d.fail(fmt.Errorf("the command of --exec cannot be run: %w", err))
			return
		}
		if invoked {
			pause = minRestartPause
		}
		f.d.logf("%v; restarting it in %v", err, pause)
		if interrupt.Sleep(receiving, pause) != nil {
			return
		}
		f.d.status.restarts.Add(1)
		pause = backoff.Next(pause, minRestartPause, maxRestartPause)
	}
}

// runProcess runs the command once, and returns why it has ended. Each process has its own port, which tells which invocations are its own.
func (f *function) runProcess(ctx context.Context) (invoked bool, cause error) {
	host, _, _ := net.SplitHostPort(f.Listener.Addr().String())
	listener, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		return false, fmt.Errorf("the handler's process got no port: %w", err)
	}
	alive, end := context.WithCancelCause(ctx)
	exited := make(chan struct{})
	defer close(exited)
	process := &lambda.Process{Alive: alive, Terminate: func() {
		end(errTerminated)
		<-exited
	}}
	defer f.users.serve(listener, f.api.Handler(process))()

	cmd := shell.Command(alive, f.d.config.Command)
	cmd.Env = f.environment(listener.Addr().String())
	cmd.Stdout, cmd.Stderr = f.d.processOutput(f.d.config.Stdout), f.d.processOutput(f.d.config.Stderr)
	cmd.WaitDelay = commandGracePeriod
	err = cmd.Run()
	shell.KillGroup(cmd)
	end(fmt.Errorf("the handler's process has ended: %w", cmp.Or(err, errors.New("exit status 0"))))
	return process.Invoked.Load(), context.Cause(alive)
}

// environment returns the variables of a process. The user's variables override the defaults, without which some runtimes do not start.
func (f *function) environment(address string) []string {
	directory, _ := os.Getwd() // a runtime that needs it reports that it is empty
	defaults := []string{
		"AWS_LAMBDA_FUNCTION_NAME=" + f.Name, "AWS_LAMBDA_FUNCTION_VERSION=$LATEST", "AWS_LAMBDA_FUNCTION_MEMORY_SIZE=1024",
		"AWS_LAMBDA_LOG_GROUP_NAME=/aws/lambda/" + f.Name, "AWS_LAMBDA_LOG_STREAM_NAME=cmq", "LAMBDA_TASK_ROOT=" + directory,
		"AWS_REGION=" + f.Region, "AWS_DEFAULT_REGION=" + f.Region,
	}
	return slices.Concat(defaults, f.d.config.Environ, []string{"AWS_LAMBDA_RUNTIME_API=" + address})
}

// processOutput returns the writer for an output of a process. A file is passed on as it is: with a pipe in between, the end of a process
// would be noticed only when its children have closed the pipe too.
func (w *Worker) processOutput(to io.Writer) io.Writer {
	if file, ok := to.(*os.File); ok {
		return file
	}
	return lockedWriter{&w.mu, to}
}
