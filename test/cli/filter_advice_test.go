//go:build integration

package cli_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/cmqtest"
	"github.com/opencmq/cmq/internal/cli/exit"
)

func TestAdviceForFindingOneDeadLetter(t *testing.T) {
	n := memoryNode{cmqtest.Start(t), t}
	n.run("queue", "create", "dead")
	n.run("queue", "create", "q", "--dead-letter", "dead", "--max-receives", "1")

	for _, from := range [][]string{nil, {"--from", "q"}} {
		code, _, errs := n.try("", append([]string{"queue", "redrive", "q", "--search", "order 17", "--dry-run"}, from...)...)
		require.Equal(t, exit.Failure, code)
		require.Contains(t, errs, "cmq queue redrive dead --from q --dry-run --search 'order 17'\n")
	}
	require.Contains(t, n.pipe("", "queue", "peek", "q", "--search", "17"), "are in the queue dead")
	require.Contains(t, n.pipe("", "queue", "peek", "dead", "--search", `"order":17`), "use --json-path")
	for _, command := range []string{"peek", "redrive"} {
		for _, path := range []string{"order =17", "order= 17", "order==17"} {
			require.Contains(t, n.pipe("", "queue", command, "dead", "--json-path", path), "one = without spaces")
		}
		require.NotContains(t, n.pipe("", "queue", command, "dead", "--json-path", "a b=c =d"), "without spaces")
	}
}
