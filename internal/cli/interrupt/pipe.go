package interrupt

import (
	"errors"
	"os"
	"os/signal"
	"syscall"

	"github.com/opencmq/cmq/internal/cli/exit"
)

// exitBrokenPipe is what a shell reports for a process that SIGPIPE has ended.
const exitBrokenPipe = 128 + 13

// CatchBrokenPipe runs a command that must clean up when the reader of its output has gone. A write then fails instead
// of ending the process. If run returns that error, the command exits as if the signal had ended it.
func CatchBrokenPipe(run func() error) error {
	caught := make(chan os.Signal, 1)
	signal.Notify(caught, syscall.SIGPIPE)
	defer signal.Stop(caught)
	err := run()
	if IsBrokenPipe(err) {
		return exit.Silent(exitBrokenPipe)
	}
	return err
}

// IsBrokenPipe reports whether a write to a file has failed because its reader has gone. Sockets do not count.
func IsBrokenPipe(err error) bool {
	write, ok := errors.AsType[*os.PathError](err)
	return ok && errors.Is(write.Err, syscall.EPIPE)
}
