//go:build integration

package cli_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/cmqtest"
	"github.com/opencmq/cmq/internal/cli/exit"
)

func TestQueueGroups(t *testing.T) {
	addr, _, _ := startTLSServers(t, false, false)
	at := "http://" + addr
	mustRun(t, at, "queue", "create", "orders", "--fifo", "--visibility-timeout", "1h")
	code, out, errs := call(t, at, "", "queue", "groups", "orders")
	require.Equal(t, []any{exit.OK, "", "groups with messages: 0, blocked: 0, shown: 0\n"}, []any{code, out, errs})
	require.JSONEq(t, `{"total":0,"blocked":0,"groups":[]}`, mustRun(t, at, "queue", "groups", "orders", "-o", "json"))

	const group = `a&b="c"`
	locked := strings.Fields(mustRun(t, at, "send", "orders", "one", "two", "--group", group))[0]
	mustRun(t, at, "receive", "orders")
	delayed := strings.TrimSpace(mustRun(t, at, "send", "orders", "later", "--group", "slow", "--delay", "1h"))
	mustRun(t, at, "send", "orders", "x", "y", "z")

	_, out, errs = call(t, at, "", "queue", "groups", "orders")
	require.Regexp(t, `^GROUP +PRIORITY +MESSAGES +IN FLIGHT +BLOCKED BECAUSE\n\(no group\) +normal +3 +0 +-\n`+
		group+` +normal +2 +1 +message `+locked+` is locked by a consumer until 2\S+Z \(receive 1\)\n`+
		`slow +normal +1 +0 +message `+delayed+` is delayed until 2\S+Z\n$`, out)
	require.Equal(t, "groups with messages: 3, blocked: 2, shown: 3\n", errs)
	require.NotContains(t, mustRun(t, at, "queue", "groups", "orders", "--blocked"), "(no group)")

	var one struct{ Groups []map[string]any }
	require.NoError(t, json.Unmarshal([]byte(mustRun(t, at, "queue", "groups", "orders", "--group", group, "-o", "json")), &one))
	require.Len(t, one.Groups, 1)
	require.Subset(t, one.Groups[0], map[string]any{"groupId": group, "messages": 2.0, "inFlight": 1.0, "firstMsgId": locked, "blockedReason": "locked"})
	_, _, errs = call(t, at, "", "queue", "groups", "orders", "--group", "unknown")
	require.Contains(t, errs, "no such group")

	require.Equal(t, "one\ntwo\n", mustRun(t, at, "queue", "peek", "orders", "--group", group, "--body"))
	require.Equal(t, "x\ny\nz\n", mustRun(t, at, "queue", "peek", "orders", "--group", "", "--body"))
	require.Equal(t, "later\n", mustRun(t, at, "queue", "peek", "orders", "--id", delayed, "--body"))
	require.Regexp(t, `orders +sent .*\n.* received .*\nnow +orders +in flight`, mustRun(t, at, "trace", locked))
	require.Regexp(t, `\nnow +orders +delayed`, mustRun(t, at, "trace", delayed))
	for _, command := range []string{"groups", "peek"} {
		code, _, errs = call(t, at, "", "queue", command, "orders", "--group", "a b")
		require.Equal(t, exit.Usage, code)
		require.Contains(t, errs, "without spaces")
	}
}

func TestBlockedGroupNamesTheIDThatTheSenderGot(t *testing.T) {
	n := memoryNode{cmqtest.Start(t), t}
	n.run("queue", "create", "pay.fifo", "--fifo")
	id := n.aws("sqs", "SendMessage", "QueueUrl", "pay.fifo", "MessageBody", "x", "MessageGroupId", "g")["MessageId"]
	n.run("send", "pay.fifo", "y", "--group", "g")
	n.run("receive", "pay.fifo")
	require.Contains(t, n.run("queue", "groups", "pay.fifo"), "message "+id+" is locked")
}
