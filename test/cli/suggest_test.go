//go:build integration

package cli_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/exit"
)

// Command names that users know from other tools run or suggest the corresponding cmq command.
func TestAliasesAndSuggestions(t *testing.T) {
	f, url := newFakeService(t)
	for _, line := range []string{"queue add q", "queues ls", "queue show q", "queue info q"} {
		code, out, errs := call(t, url, "", strings.Fields(line)...)
		require.Equal(t, exit.OK, code, errs)
		require.Contains(t, out, "q")
	}
	for line, want := range map[string]string{
		"ls":                          `unknown command "ls" for "cmq"; did you mean: cmq queue list`,
		"purge q":                     `did you mean: cmq queue clear q`,
		"queue purge q --yes":         `did you mean: cmq queue clear q`,
		"queue rm q":                  `did you mean: cmq queue delete q`,
		"publish t it's":              `did you mean: cmq topic publish t 'it'\''s'`,
		"context rm here":             `did you mean: cmq context remove here`,
		"queue search q":              `did you mean: cmq queue peek q`,
		"message redrive q":           `did you mean: cmq queue redrive q`,
		"queue redrive q 17":          `select messages with --id ID`,
		"queue lsit":                  `did you mean: cmq queue list`,
		"subscription unsubscribe t":  `did you mean: cmq subscription delete t`,
		"delete q":                    `to delete the queue itself: cmq queue delete q`,
		"queue nonsense --search x y": `unknown command "nonsense" for "cmq queue"`,
	} {
		code, _, errs := call(t, url, "", strings.Fields(line)...)
		require.Equal(t, exit.Usage, code, line)
		require.Contains(t, errs, want, line)
	}
	require.Len(t, f.queues, 1, "nothing was deleted")
}

func TestDegradeIsAnotherNameForGoOn(t *testing.T) {
	server := newHTTPServer(t)
	require.Contains(t, mustRun(t, server, strings.Fields("queue create q --site-policy sync --site-down degrade")...), "created")
	file := fileWith(t, "queues: {q: {site-policy: sync, site-down: degrade}}")
	require.Equal(t, "nothing to change\n", mustRun(t, server, "apply", "-f", file))
	require.Contains(t, mustRun(t, server, "export"), "site-down: go-on")
}
