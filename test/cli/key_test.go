//go:build integration

package cli_test

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/commands/servercmd"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// withDev runs cmq dev with real nodes, and calls use while the cluster serves.
func withDev(t *testing.T, dir string, use func(p servercmd.NodeAddrs, r *devRun), args ...string) *devRun {
	return withDevEnviron(t, nil, dir, use, args...)
}

// withDevEnviron is withDev with more environment variables.
func withDevEnviron(t *testing.T, environ []string, dir string, use func(p servercmd.NodeAddrs, r *devRun), args ...string) *devRun {
	code, r := runDevWith(t, func(r *devRun) { r.start, r.app.Environ = cli.StartNode, append(r.app.Environ, environ...) }, func(r *devRun) {
		defer r.cancel()
		data, err := os.ReadFile(filepath.Join(dir, "ports.json"))
		require.NoError(t, err)
		var all []servercmd.NodeAddrs
		require.NoError(t, json.Unmarshal(data, &all))
		use(all[0], r)
	}, append([]string{"--data-dir", dir}, args...)...)
	require.Equal(t, exit.OK, code, r.errs.String())
	return r
}

func TestKeyCommands(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "d")
	var made, operator printedKey
	withDev(t, dir, func(p servercmd.NodeAddrs, r *devRun) {
		key := func(stdin string, asks bool, args ...string) (int, string, string) {
			var out, errs bytes.Buffer
			a := &app.App{Stdin: strings.NewReader(stdin), Stdout: &out, Stderr: &errs, Interactive: asks}
			code := cli.Run(t.Context(), a, cli.StartNode, append(append([]string{"key"}, args...), "--admin", p.Admin))
			return code, out.String(), errs.String()
		}
		code, out, errs := key("", false, "create", "-o", "json")
		require.Equal(t, exit.OK, code, errs)
		require.NoError(t, json.Unmarshal([]byte(out), &made))
		code, out, errs = key("", false, "create", "--operator", "-o", "json")
		require.Equal(t, exit.OK, code, errs)
		require.NoError(t, json.Unmarshal([]byte(out), &operator))
		require.True(t, operator.Operator)

		queue := func(k printedKey) (int, string, string) {
			return call(t, "http://"+p.HTTP, "", "queue", "list", "--secret-id", k.SecretID, "--secret-key", k.SecretKey)
		}
		code, _, errs = queue(made)
		require.Equal(t, exit.OK, code, errs)
		code, _, errs = queue(operator)
		require.Equal(t, exit.Failure, code)
		require.Contains(t, errs, "an operator key, which has no permissions for messages")

		require.Eventually(t, func() bool {
			code, out, errs = key("", false, "list", "-o", "json")
			require.Equal(t, exit.OK, code, errs)
			return strings.Contains(out, `"lastUsed"`)
		}, 1<<36, 1<<20)
		require.NotContains(t, out, made.SecretKey)
		code, out, errs = key("", false, "disable", made.SecretID)
		require.Equal(t, exit.OK, code, errs)
		require.Contains(t, out, "disabled  "+made.SecretID)
		code, _, errs = queue(made)
		require.Equal(t, exit.Failure, code)
		require.Contains(t, errs, "the access key, its user or its account is disabled")

		code, _, errs = key("", false, "delete", made.SecretID)
		require.Equal(t, exit.Usage, code)
		require.Contains(t, errs, "there is no terminal to ask for confirmation; add --yes to delete the key")
		code, _, errs = key("no\n", true, "delete", made.SecretID)
		require.Equal(t, exit.Usage, code)
		require.Contains(t, errs, "was last used at")
		code, _, errs = key(made.SecretID+"\n", true, "delete", made.SecretID)
		require.Equal(t, exit.OK, code, errs)
		code, _, errs = key("", false, "delete", made.SecretID, "--yes")
		require.Equal(t, exit.Failure, code)
		require.Contains(t, errs, "there is no access key "+made.SecretID+"; see: cmq key list")

		code, out, errs = call(t, "", "", "cluster", "reseal", "--admin", p.Admin)
		require.Equal(t, exit.OK, code, errs)
		require.Contains(t, out, "first line of the secret file")
		require.NotContains(t, out, "not encrypted")
		code, _, errs = key("", false, "list", "--operator-id", operator.SecretID, "--operator-key", operator.SecretKey)
		require.Equal(t, exit.OK, code, errs)
		code, _, errs = key("", false, "list", "--operator-id", operator.SecretID, "--operator-key", "x")
		require.Equal(t, exit.Failure, code)
		require.Contains(t, errs, "the signature is wrong")
		code, _, _ = key("", false, "list", "--operator-id", operator.SecretID)
		require.Equal(t, exit.Usage, code)
	})
}

func TestOperatorKeyIDAndSecretFromDifferentSources(t *testing.T) {
	var errs bytes.Buffer
	a := &app.App{Stderr: &errs, Environ: []string{"CMQ_OPERATOR_ID=a", "CMQ_OPERATOR_KEY=b"}}
	require.Equal(t, exit.Usage, cli.Run(t.Context(), a, cli.StartNode, []string{"key", "list", "--operator-id", "c"}))
	require.Contains(t, errs.String(), "--operator-id has the id of one access key, and CMQ_OPERATOR_KEY the secret of another")
}
