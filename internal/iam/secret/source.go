package secret

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/shell"
)

// commandTimeout limits one run of a key command. It allows for a slow key service, and for retries of the service's client.
const commandTimeout = 30 * time.Second

// repeatPause separates two runs of a key command, so that output which depends on the time in seconds differs.
const repeatPause = time.Second

// ErrUnavailable means that a key command has failed, and may succeed later.
var ErrUnavailable = errors.New("the key command failed")

// Source names the origin of encryption keys: a file in the format of the cluster's secret, or a shell command that prints such a file.
type Source struct{ File, Command string }

// Given reports whether the source names a file or a command.
func (s Source) Given() bool { return s != Source{} }

// Read reads the keys, as the function Read does. It returns nil if no source is given. Reload runs the command again.
func (s Source) Read(ctx context.Context, dataDirs ...string) (*Ring, error) {
	switch {
	case s.File != "" && s.Command != "":
		return nil, errors.New("both a key file and a key command are given; give only one of them")
	case s.Command != "":
		r := &Ring{path: "the output of the key command", command: s.Command, reloading: make(chan struct{}, 1)}
		return r, r.ReloadContext(ctx)
	case s.File == "":
		return nil, nil
	}
	if _, err := os.Stat(s.File); errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("the key file %s does not exist; if it has encrypted any data, put it back, because a new key cannot decrypt that data", s.File)
	}
	return Read(s.File, dataDirs...)
}

// Source returns the origin of the ring, which may be nil.
func (r *Ring) Source() Source {
	switch {
	case r == nil:
		return Source{}
	case r.command != "":
		return Source{Command: r.command}
	}
	return Source{File: r.path}
}

// CheckRepeatable reads the source again, and returns an error unless it still has the first key.
func (r *Ring) CheckRepeatable(ctx context.Context) error {
	if r.command != "" {
		if err := clock.Sleep(ctx, clock.Real(), repeatPause); err != nil {
			return err
		}
	}
	again, _, err := r.readLines(ctx)
	if err != nil {
		return fmt.Errorf("a new key is read twice, and the second attempt failed: %w", err)
	}
	if !slices.Contains(again, (*r.lines.Load())[0]) {
		return fmt.Errorf("%s changed when it was read again, so data encrypted with it could never be decrypted. "+
			"It must be the same stored key every time, and not a new key or the whole response of a key service", r.path)
	}
	return nil
}

// runCommand returns the output of a key command. Its errors quote neither the command nor its standard output, which may have secrets.
func runCommand(ctx context.Context, command string, interactive bool) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	cmd := shell.Command(ctx, command)
	if interactive { // in a process group of its own, the command could not ask for a passphrase
		cmd = exec.CommandContext(ctx, "/bin/sh", "-c", command)
	}
	var stdout, stderr limitedBuffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	cmd.WaitDelay = time.Second // a child of the shell may keep the output open
	err := cmd.Run()
	shell.KillGroup(cmd)
	said := strings.Join(strings.Fields(string(stderr)), " ")
	if said != "" {
		said = ": " + said
	}
	switch code := cmd.ProcessState.ExitCode(); {
	case cmd.ProcessState == nil || code == 126 || code == 127: // the shell's codes for a program that it cannot run
		return "", fmt.Errorf("the key command cannot be run (%w)%.500s", err, said)
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return "", fmt.Errorf("%w: it did not finish in %v", ErrUnavailable, commandTimeout)
	case err != nil && !errors.Is(err, exec.ErrWaitDelay):
		return "", fmt.Errorf("%w (%w)%.500s", ErrUnavailable, err, said)
	case strings.TrimSpace(string(stdout)) == "": // a pipeline has the exit code of its last command
		return "", fmt.Errorf("%w (it printed no key)%.500s", ErrUnavailable, said)
	case len(stdout) > maxFile:
		return "", fmt.Errorf("the key command printed more than %d bytes; it must print only keys, one per line", maxFile)
	}
	return string(stdout), nil
}

// hasTerminal reports whether the process has a controlling terminal. It is always false on Windows.
func hasTerminal() bool {
	tty, err := os.Open("/dev/tty")
	if err == nil {
		tty.Close()
	}
	return err == nil
}

// limitedBuffer keeps the first maxFile+1 bytes that are written to it.
type limitedBuffer []byte

func (b *limitedBuffer) Write(p []byte) (int, error) {
	*b = append(*b, p[:min(len(p), maxFile+1-len(*b))]...)
	return len(p), nil
}
