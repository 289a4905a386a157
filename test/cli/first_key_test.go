//go:build integration

package cli_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/test/support/loopback"
)

// The first leader of a new cluster stores its own key, so every node must refuse a weak one.
func TestNodeWithAWeakKeyStopsAtTheBootstrap(t *testing.T) {
	for name, weakNode := range map[string]int{"coordinator": 1, "other node": 2} {
		t.Run(name, func(t *testing.T) {
			secretFile := filepath.Join(t.TempDir(), "cluster.secret")
			require.NoError(t, os.WriteFile(secretFile, []byte(secret.New()), 0o600))
			peers := make([]string, 2)
			for i := range peers {
				addr, err := loopback.Reserve()
				require.NoError(t, err)
				peers[i] = addr
			}
			run := func(ctx context.Context, id int, more ...string) (code int, errs string) {
				stderr := new(syncBuffer)
				a := &app.App{Stdout: new(syncBuffer), Stderr: stderr, Environ: withFirstKey()}
				args := []string{
					"server", "--node-id", fmt.Sprint(id), "--data-dir", t.TempDir(), "--peer-addr", peers[id-1],
					"--cluster-nodes", "1=" + peers[0] + ",2=" + peers[1], "--cluster-secret-file", secretFile,
					"--http-addr", "off", "--tcp-addr", "off", "--admin-addr", "off",
				}
				code = cli.Run(ctx, a, cli.StartNode, append(args, more...))
				return code, stderr.String()
			}
			const cause = "auth.secret_key has fewer than 16 characters, so a new cluster cannot begin with it"
			code, errs := run(t.Context(), weakNode, "--auth-secret-key=short", "--check-config")
			require.Equal(t, exit.OK, code, "the node might rejoin an existing cluster: %s", errs)
			require.Contains(t, errs, cause)

			ctx, stopOther := context.WithCancel(t.Context())
			otherLog := make(chan string, 1)
			go func() {
				_, errs := run(ctx, 3-weakNode)
				otherLog <- errs
			}()
			code, errs = run(t.Context(), weakNode, "--auth-secret-key=short")
			stopOther()
			require.NotContains(t, <-otherLog, "belongs to a cluster now")
			require.Equal(t, exit.Usage, code, errs)
			require.Regexp(t, "a node stopped .*"+cause, errs)
		})
	}
}
