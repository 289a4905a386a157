//go:build unix

package secret

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCommandGivesTheSameKeysAsAFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "key")
	require.NoError(t, os.WriteFile(file, []byte(New()), 0o600))
	fromFile, err := Source{File: file}.Read(t.Context())
	require.NoError(t, err)
	printKey := "read -r key <" + file + `; echo "$key"`
	fromCommand, err := Source{Command: printKey}.Read(t.Context())
	require.NoError(t, err)
	require.Equal(t, fromFile.Keys("p"), fromCommand.Keys("p"))

	withMark, err := Source{Command: `printf '\357\273\277'; ` + printKey}.Read(t.Context())
	require.NoError(t, err)
	require.Equal(t, fromFile.Keys("p"), withMark.Keys("p"))

	require.NoError(t, os.Remove(file))
	require.ErrorIs(t, fromCommand.Reload(), ErrUnavailable)
	require.Equal(t, fromFile.Keys("p"), fromCommand.Keys("p"))
}

func TestCanceledCommandLeavesNoProcess(t *testing.T) {
	pipe := filepath.Join(t.TempDir(), "pipe")
	require.NoError(t, syscall.Mkfifo(pipe, 0o600))
	require.NoError(t, syscall.Mkfifo(pipe+".input", 0o600))
	input, err := os.OpenFile(pipe+".input", os.O_RDWR, 0)
	require.NoError(t, err)
	defer input.Close()
	defer time.AfterFunc(20*time.Second, func() { input.Close() }).Stop() // ends a child that has survived
	ctx, cancel := context.WithCancel(t.Context())
	var reader sync.WaitGroup
	defer reader.Wait()
	reader.Go(func() { _, _ = runCommand(ctx, "(read line; echo alive) <"+pipe+".input >"+pipe+" | :", false) })
	f, err := os.Open(pipe) // waits for the child of the shell
	cancel()
	require.NoError(t, err)
	defer f.Close()
	said, err := io.ReadAll(f)
	require.NoError(t, err)
	require.Empty(t, said)
}

func TestBadSources(t *testing.T) {
	for _, c := range []struct {
		source Source
		says   string
		retry  bool
	}{
		{Source{File: "a", Command: "b"}, "only one", false},
		{Source{File: filepath.Join(t.TempDir(), "none")}, "put it back", false},
		{Source{Command: filepath.Join(t.TempDir(), "none")}, "cannot be run", false},
		{Source{Command: "echo hunter2"}, "invalid secret in line 1", false},
		{Source{Command: "printf %0100000d 0"}, "more than 65536 bytes", false},
		{Source{Command: "echo hunter2; echo sealed >&2; exit 2"}, "(exit status 2): sealed", true},
		{Source{Command: "exit 1"}, "(exit status 1)", true},
		{Source{Command: "false | :"}, "printed no key", true},
	} {
		_, err := c.source.Read(t.Context())
		require.ErrorContains(t, err, c.says)
		require.NotContains(t, err.Error(), "hunter2")
		require.NotRegexp(t, ": $", err.Error())
		require.Equal(t, c.retry, errors.Is(err, ErrUnavailable), c.says)
	}
}
