package servercmd

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/node/config"
	"github.com/opencmq/cmq/internal/node/restart"
)

// installedCheckTimeout is shorter than cmq node can-stop waits.
const installedCheckTimeout = 4 * time.Second

// nextStart returns node.Options.NextStart for a process with the given command line. An upgrade may install a program
// together with settings that only it knows, so a program that has replaced this one decides about a rejected configuration.
func nextStart(ctx context.Context, from config.Sources, commandLine []string) func() (restart.Inputs, error) {
	path, _ := exec.LookPath(commandLine[0]) // unlike os.Executable, it keeps a symbolic link, which an upgrade may change
	running, err := os.Stat(path)
	if err != nil {
		return from.NextStart
	}
	successorAccepts := func() bool {
		installed, err := os.Stat(path)
		if err != nil || os.SameFile(running, installed) {
			return false
		}
		ctx, cancel := context.WithTimeout(ctx, installedCheckTimeout)
		defer cancel()
		check := exec.CommandContext(ctx, path, slices.Concat(commandLine[1:], []string{"--check-config"})...)
		check.Env = from.Environ
		return check.Run() == nil
	}
	return func() (restart.Inputs, error) {
		next, err := from.NextStart()
		if err != nil && successorAccepts() {
			return next, nil
		}
		return next, err
	}
}
