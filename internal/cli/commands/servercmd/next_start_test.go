//go:build unix

package servercmd

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/node/config"
	"github.com/opencmq/cmq/internal/node/restart"
)

func TestInstalledProgramJudgesUnknownSettings(t *testing.T) {
	file, program := filepath.Join(t.TempDir(), "cmq.yaml"), filepath.Join(t.TempDir(), "cmq")
	const text = "data_dir: here\nauth: {secret_id: a, secret_key: 4f0c6d1b9a7e42c8}\nfuture: 1\n"
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	install := func(script string) {
		version := filepath.Join(t.TempDir(), "cmq")
		require.NoError(t, os.WriteFile(version, []byte("#!/bin/sh\n"+script), 0o700))
		require.NoError(t, os.RemoveAll(program))
		require.NoError(t, os.Symlink(version, program))
	}
	install("exit 0")
	load := nextStart(t.Context(), config.Sources{File: file}, []string{program, "server"})
	_, err := load()
	require.ErrorContains(t, err, "future", "the program has not changed")
	install("exit 2")
	_, err = load()
	require.ErrorContains(t, err, "future")
	install(`test "$*" = "server --check-config"`)
	next, err := load()
	require.NoError(t, err)
	require.Equal(t, "here", next.DataDir)

	known, err := os.ReadFile(file)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(file, bytes.Replace(known, []byte("future: 1\n"), nil, 1), 0o600))
	install("echo a new rule >&2; exit 2")
	_, err = load()
	require.ErrorIs(t, err, restart.ErrInstalledRefuses, "the running program accepts this file")
	require.ErrorContains(t, err, "a new rule")
}
