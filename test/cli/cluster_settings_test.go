//go:build integration

package cli_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/commands/servercmd"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/test/support/loopback"
)

// TestNodeWithOtherSettingsIsShownAndRefused starts a second node with the configuration that cmq node add prints, and overrides one
// setting of it.
func TestNodeWithOtherSettingsIsShownAndRefused(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	peers := make([]string, 2)
	for i := range peers {
		var err error
		peers[i], err = loopback.Reserve()
		require.NoError(t, err)
	}
	secret := filepath.Join(t.TempDir(), "cluster.secret")
	mustRun(t, "", "cluster", "secret", secret)
	serve := func(peer string, args ...string) servercmd.NodeAddrs {
		started, ended := make(chan servercmd.NodeAddrs, 1), make(chan int, 1)
		start := func(ctx context.Context, o servercmd.NodeOptions) (servercmd.Process, error) {
			started <- o.Listeners.Ports(&o.Config)
			return cli.StartNode(ctx, o)
		}
		a := &app.App{Stdout: new(syncBuffer), Stderr: new(syncBuffer), Environ: withFirstKey()}
		args = append([]string{"server", "--data-dir", t.TempDir(), "--storage-segment-bytes", "1MiB", "--http-addr", "127.0.0.1:0", "--tcp-addr", "off",
			"--admin-addr", "127.0.0.1:0", "--peer-addr", peer, "--cluster-secret-file", secret}, args...)
		go func() { ended <- cli.Run(ctx, a, start, args) }()
		select {
		case addrs := <-started:
			t.Cleanup(func() { <-ended })
			return addrs
		case <-ended:
			require.FailNow(t, "the node did not start", "%v", a.Stderr)
			return servercmd.NodeAddrs{}
		}
	}
	first := serve(peers[0], "--push-allow", "10.0.0.0/8", "--sqs-account-numbers", "1=123456789012")
	await := func(wantCode int, want string, args ...string) (stdout string) {
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			code, out, errs := call(t, "", "", append(args, "--admin", first.Admin)...)
			stdout = out
			assert.Contains(c, out+errs, want)
			assert.Equal(c, wantCode, code)
		}, time.Minute, 50*time.Millisecond)
		return stdout
	}
	await(exit.OK, "add data_dir", "node", "add", peers[1])
	file := filepath.Join(t.TempDir(), "cmq.yaml")
	require.NoError(t, os.WriteFile(file, []byte(await(exit.OK, `allow: "10.0.0.0/8"`, "node", "add", peers[1])), 0o600))
	serve(peers[1], "--config", file, "--push-allow", "")

	const difference = `the setting push.allow differs: "10.0.0.0/8" on node 1; not set on node 2`
	require.NotContains(t, await(exit.Failure, difference, "cluster", "status"), "account_numbers")
	await(exit.Failure, difference, "doctor")
	await(exit.Failure, difference+". Correct the configuration", "node", "replace", "1", "2")
	await(exit.OK, "warning: "+difference, "node", "drain", "1", "--to", "2", "--dry-run", "--ignore-settings")
}
