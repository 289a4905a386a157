//go:build integration

package cli_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/cmqtest"
)

func TestReceivePrintsWholeMessagesBeforeItDeletesThem(t *testing.T) {
	t.Parallel()
	n := memoryNode{cmqtest.Start(t), t}
	n.says("queue create q")
	body, header := strings.Repeat("item,", 20_000)+"last  ", strings.Repeat("h", 900)
	for form, want := range map[string]string{
		"": body + "\n", "--follow --limit 1": body + "\n", "--body": body + "\n", "--raw": body,
		"--null": body + "\x00", "-o json": `"` + body + `"`,
	} {
		n.run("send", "q", body)
		require.True(t, strings.Contains(n.says("receive q --delete "+form), want), "receive --delete %s", form)
	}

	n.says("send q" + strings.Repeat(" a", 16)) // a whole batch without headers
	n.run("send", "q", "two\nlines\x1b", "--header", "key="+header)
	table := n.says("receive q --delete --limit 17")
	require.Contains(t, table, header)
	require.Contains(t, table, `two\nlines\x1b`)
	require.Equal(t, 2, strings.Count(table, "HANDLE"))

	n.says("topic create t")
	n.says("subscription create t s --queue q --format sns")
	n.says("topic publish t news")
	require.Contains(t, n.says("receive q --delete --wait 20s"), `"TopicArn"`)

	n.run("send", "q", body)
	require.NotContains(t, n.says("receive q"), "last")
}
