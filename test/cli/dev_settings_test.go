//go:build integration

package cli_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/exit"
)

func TestDevTakesOrNamesServerVariables(t *testing.T) {
	with := func(variables ...string) func(*devRun) {
		return func(r *devRun) { r.app.Environ = append(r.app.Environ, variables...) }
	}
	stop := func(*devRun) { sendInterrupt(t) }
	variables := with("CMQ_LIMITS_QUEUES_PER_OWNER=2", "CMQ_PUSH_ALLOW=10.0.0.0/8", "CMQ_LOG_LEVEL=debug", "CMQ_NODE_ID=7", "CMQ_TLS_REQUIRED=true",
		"CMQ_ENDPOINT=http://elsewhere", "CMQ_ADMIN=http://elsewhere")
	code, r := runDevWith(t, variables, stop, "--data-dir", t.TempDir(), "--nodes", "2", "--log-level", "error")
	require.Equal(t, exit.OK, code, r.errs.String())
	for i, n := range r.nodes {
		c := n.options.Config
		require.Equal(t, []any{2, []string{"10.0.0.0/8"}, "error", uint64(i + 1)}, []any{c.Limits.QueuesPerOwner, c.Push.Allow, c.Log.Level, c.Node.ID})
	}
	require.Contains(t, r.errs.String(), "CMQ_NODE_ID is ignored")
	require.Contains(t, r.errs.String(), "CMQ_TLS_REQUIRED is ignored")
	require.NotContains(t, r.errs.String(), "CMQ_LIMITS")

	for variable, want := range map[string]string{
		"CMQ_LIMITS_QUEUES_PER_OWNER=many": "CMQ_LIMITS_QUEUES_PER_OWNER: limits.queues_per_owner",
		"CMQ_LIMITS_QUEUES_PER_OWNER=-1":   "CMQ_LIMITS_QUEUES_PER_OWNER: limits.queues_per_owner",
		"CMQ_LIMITS_QUEUE_PER_OWNER=2":     `did you mean "CMQ_LIMITS_QUEUES_PER_OWNER"`,
	} {
		code, r := runDevWith(t, with(variable), stop, "--data-dir", t.TempDir())
		require.Equal(t, exit.Usage, code, variable)
		require.Contains(t, r.errs.String(), want)
	}
}
