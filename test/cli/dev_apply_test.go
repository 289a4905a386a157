//go:build integration

package cli_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/commands/servercmd"
	"github.com/opencmq/cmq/internal/cli/exit"
)

var devKeyFlags = []string{"--secret-id", "AKIDdev", "--secret-key", "dev-secret"}

// devClient returns a client for a cmq dev that was started with devKeyFlags.
func devClient(t *testing.T, p servercmd.NodeAddrs) *client.Client {
	c, err := client.New("http://"+p.HTTP, devKeyFlags[1], devKeyFlags[3])
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

func writeDevDefinitions(t *testing.T, text string) string {
	file := filepath.Join(t.TempDir(), "queues.yaml")
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

func TestDevAppliesDefinitionsBeforeItIsReady(t *testing.T) {
	dir := t.TempDir()
	queues := writeDevDefinitions(t, "queues:\n  failed:\n  orders:\n    dead-letter: failed\n    max-receives: 5\n")
	topics := writeDevDefinitions(t, "topics:\n  news:\n    subscriptions:\n      desk:\n        queue: orders\n")
	args := append([]string{"--apply", queues, "--apply", topics}, devKeyFlags...)

	r := withDev(t, dir, func(p servercmd.NodeAddrs, _ *devRun) {
		c := devClient(t, p)
		_, err := c.Topic("news").Subscription(t.Context(), "desk")
		require.NoError(t, err)
		_, err = c.Queue("orders").Send(t.Context(), "kept")
		require.NoError(t, err)
	}, args...)
	changes, _, _ := strings.Cut(r.out.String(), "cmq is ready")
	require.Equal(t, 4, strings.Count(changes, "created "), changes)

	r = withDev(t, dir, func(p servercmd.NodeAddrs, _ *devRun) {
		m, err := devClient(t, p).Queue("orders").Receive(t.Context(), 0)
		require.NoError(t, err)
		require.Equal(t, "kept", m.Body)
	}, args...)
	require.True(t, strings.HasPrefix(r.out.String(), "cmq is ready"), "the second start changes nothing: %s", r.out.String())
}

func TestDevAppliesTheTrustRulesOfAnotherCluster(t *testing.T) {
	file := writeDevDefinitions(t, `trust:
  - {user: orders, issuer: k8s, audience: cmq, claims: {sub: pod}, max-duration: 1h}
  - {user: orders, from-account: "123456789012"}`)
	r := withDev(t, t.TempDir(), func(servercmd.NodeAddrs, *devRun) {}, append([]string{"--apply", file}, devKeyFlags...)...)
	require.Contains(t, r.out.String(), "created user orders\ncreated trust rule for orders (issuer k8s")
	require.Contains(t, r.errs.String(), "admits nobody until")
	require.Contains(t, r.errs.String(), "(from-account 123456789012) is skipped")
}

func TestDevRejectsBadDefinitionsBeforeItStartsNodes(t *testing.T) {
	for name, c := range map[string]struct{ file, want string }{
		"missing file":    {filepath.Join(t.TempDir(), "missing.yaml"), "missing.yaml: no such file"},
		"unknown setting": {writeDevDefinitions(t, "queues:\n  orders:\n    retension: 1d\n"), "queues.yaml:3"},
		"empty file":      {writeDevDefinitions(t, ""), "has neither queues nor topics"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "data")
			code, r := runDev(t, nil, "--data-dir", dir, "--apply", c.file)
			require.Equal(t, exit.Usage, code)
			require.Contains(t, r.errs.String(), c.want)
			require.Empty(t, r.nodes)
			require.NoDirExists(t, dir)
		})
	}
}

func TestDevStopsIfDefinitionsCannotBeApplied(t *testing.T) {
	dir := t.TempDir()
	file := writeDevDefinitions(t, "queues:\n  orders:\n    dead-letter: missing\n    max-receives: 5\n")
	code, r := runDevWith(t, func(r *devRun) {
		r.start = cli.StartNode
		r.app.Environ = append(r.app.Environ, "CMQ_ENDPOINT=http://127.0.0.1:1") // meant for clients, so --apply must ignore it
	}, nil, "--data-dir", dir, "--apply", file)
	require.Equal(t, exit.Usage, code, r.errs.String())
	require.Contains(t, r.errs.String(), "queues.yaml:2: queue orders")
	require.Empty(t, r.out.String())
	withDev(t, dir, func(servercmd.NodeAddrs, *devRun) {}) // the nodes have stopped and released the directory
}

func TestDevApplyNeedsAValidKey(t *testing.T) {
	code, r := runDevWith(t, func(r *devRun) { r.problem = "it was deleted" }, nil,
		"--data-dir", t.TempDir(), "--apply", writeDevDefinitions(t, "queues:\n  orders:\n"))
	require.Equal(t, exit.Usage, code)
	require.Contains(t, r.errs.String(), "--apply needs a valid access key: it was deleted")
	require.Empty(t, r.out.String())
}

func TestDevApplyNeedsTheHTTPAddress(t *testing.T) {
	code, r := runDev(t, nil, "--data-dir", t.TempDir(), "--http-addr", "off", "--apply", writeDevDefinitions(t, "queues:\n  orders:\n"))
	require.Equal(t, exit.Usage, code)
	require.Contains(t, r.errs.String(), "--apply needs the HTTP address for clients")

	code, r = runDev(t, func(*devRun) { sendInterrupt(t) }, "--data-dir", t.TempDir(), "--http-addr", "off")
	require.Equal(t, exit.OK, code, r.errs.String())
}
