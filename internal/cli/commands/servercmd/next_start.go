package servercmd

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/node/config"
	"github.com/opencmq/cmq/internal/node/restart"
)

// installedCheckTimeout is shorter than cmq node can-stop waits.
const installedCheckTimeout = 4 * time.Second

// nextStart returns node.Options.NextStart for a process with the given command line. A program that has replaced this
// one decides about the configuration, because it may know more settings, or refuse more.
func nextStart(ctx context.Context, from config.Sources, commandLine []string) func() (restart.Inputs, error) {
	path, _ := exec.LookPath(commandLine[0]) // unlike os.Executable, it keeps a symbolic link, which an upgrade may change
	running, err := os.Stat(path)
	if err != nil {
		return from.NextStart
	}
	return func() (restart.Inputs, error) {
		next, ownErr := from.NextStart()
		installed, err := os.Stat(path)
		if err != nil || os.SameFile(running, installed) {
			return next, ownErr
		}
		ctx, cancel := context.WithTimeout(ctx, installedCheckTimeout)
		defer cancel()
		check := exec.CommandContext(ctx, path, slices.Concat(commandLine[1:], []string{"--check-config"})...)
		check.Env = from.Environ
		check.WaitDelay = time.Second
		said, err := check.CombinedOutput()
		switch {
		case err == nil:
			return next, nil
		case ownErr != nil || ctx.Err() != nil: // a timeout says nothing about the configuration
			return next, ownErr
		}
		return next, fmt.Errorf("%w (%v): %s", restart.ErrInstalledRefuses, err, bytes.TrimSpace(said))
	}
}
