//go:build integration

package cli_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/commands/servercmd"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// firstSecret is long enough for a new cluster.
const firstSecret = "secret-of-the-first-key"

// withFirstKey returns an environment with the given variables and the first access key of a server.
func withFirstKey(variables ...string) []string {
	return append(variables, "CMQ_SECRET_ID=AKIDa", "CMQ_SECRET_KEY="+firstSecret)
}

// runServer runs cmq server with a fake node, stops it when it is ready, and returns its log.
func runServer(t *testing.T, environ []string, args ...string) (code int, errs string) {
	t.Helper()
	reported := new(syncBuffer)
	a := &app.App{Stdout: new(syncBuffer), Stderr: reported, Environ: environ}
	start := func(_ context.Context, o servercmd.NodeOptions) (servercmd.Process, error) {
		sendInterrupt(t)
		return &fakeNode{options: o, failed: make(chan struct{})}, nil
	}
	free := strings.Fields("server --http-addr 127.0.0.1:0 --tcp-addr off --peer-addr off --admin-addr off")
	code = cli.Run(t.Context(), a, start, append(free, args...))
	return code, reported.String()
}

// TestServerReportsWhichKeyIsUsed: if the environment has the key of another cluster, it overrides the key in the file, and the
// server says so.
func TestServerReportsWhichKeyIsUsed(t *testing.T) {
	file := filepath.Join(t.TempDir(), "cmq.yaml")
	require.NoError(t, os.WriteFile(file, []byte("auth: {secret_id: mine, secret_key: secret-in-the-file}\n"), 0o600))
	environ := withFirstKey()
	args := []string{"--config", file, "--data-dir", filepath.Join(t.TempDir(), "d")}
	const says = "cmq.yaml:1 is ignored, because the environment has CMQ_SECRET_ID and CMQ_SECRET_KEY"
	code, errs := runServer(t, environ, args...)
	require.Equal(t, exit.OK, code, errs)
	require.Equal(t, 1, strings.Count(errs, says), errs)
	code, errs = runServer(t, environ, append(args, "--check-config")...)
	require.Equal(t, exit.OK, code, errs)
	require.Contains(t, errs, says)
	_, errs = runServer(t, nil, args...)
	require.NotContains(t, errs, "is ignored")
}

// TestOneClusterInADirectory: cmq dev and cmq server have the same default directory, and neither bootstraps a cluster beside that
// of the other.
func TestOneClusterInADirectory(t *testing.T) {
	key := withFirstKey()
	dir := t.TempDir()
	code, r := runDev(t, func(*devRun) { sendInterrupt(t) }, "--data-dir", dir)
	require.Equal(t, exit.OK, code, r.errs.String())
	code, errs := runServer(t, key, "--data-dir", dir)
	require.Equal(t, exit.Usage, code)
	require.Contains(t, errs, dir+" is a data directory of cmq dev (it contains dev.json)")
	require.Contains(t, errs, "cmq dev --data-dir "+dir)

	identity := filepath.Join(dir, datadir.IdentityName) // release 0.1.0 allowed both in one directory
	require.NoError(t, os.WriteFile(identity, []byte("{}"), 0o600))
	code, errs = runServer(t, key, "--data-dir", dir)
	require.Equal(t, exit.OK, code, errs)
	code, r = runDev(t, func(*devRun) { sendInterrupt(t) }, "--data-dir", dir)
	require.Equal(t, exit.OK, code, r.errs.String())

	require.NoError(t, os.Remove(filepath.Join(dir, "dev.json")))
	code, r = runDev(t, func(*devRun) { sendInterrupt(t) }, "--data-dir", dir)
	require.Equal(t, exit.Usage, code)
	require.Contains(t, r.errs.String(), "is the data directory of a cmq server node")
}
