//go:build integration

package cli_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/cmqtest"
	"github.com/opencmq/cmq/internal/cli/exit"
)

func TestSendReportsDuplicates(t *testing.T) {
	n := memoryNode{cmqtest.Start(t), t}
	n.run("queue", "create", "q", "--dedup-window", "5m")
	id := strings.TrimSpace(n.run("send", "q", "first", "--dedup-id", "d"))

	code, out, errs := n.try("", "send", "q", "again", "--dedup-id", "d", "-o", "json")
	require.Equal(t, exit.OK, code, "a repeated send has done what was asked")
	require.JSONEq(t, `{"msgId":"`+id+`","duplicate":true}`, out)
	require.Contains(t, errs, "message 1 was not stored: it is a duplicate of message "+id)

	errs = n.pipe("body,dedupId\nnew,e\nagain,d\n", "send", "q", "--csv")
	require.Contains(t, errs, "line 3 was not stored")
	require.Contains(t, errs, "messages stored: 1; dropped as duplicates: 1")

	saved := n.run("receive", "q", "--limit", "2", "--delete", "-o", "json")
	code, _, errs = n.try(saved, "send", "q", "--jsonl")
	require.Equal(t, exit.Failure, code, "the only copies are in the input")
	require.Contains(t, errs, "--new-dedup-ids")
	require.Empty(t, n.pipe(saved, "send", "q", "--jsonl", "--new-dedup-ids"))
	require.Contains(t, n.pipe(saved, "send", "q", "--jsonl", "--new-dedup-ids"), "dropped as duplicates: 2")
	require.Equal(t, "first\nnew\n", n.run("queue", "peek", "q", "--body"))

	n.run("topic", "create", "t.fifo", "--fifo")
	n.run("queue", "create", "q.fifo", "--fifo", "--dedup-window", "5m")
	n.run("subscription", "create", "t.fifo", "s", "--queue", "q.fifo")
	publish := []string{"topic", "publish", "t.fifo", "x", "--group", "g", "--dedup-id", "d"}
	require.Empty(t, n.pipe("", publish...))
	require.Contains(t, n.pipe("", publish...), "it is a duplicate")
}

func TestDifferentCopiesAreNeverDuplicatesOfEachOther(t *testing.T) {
	n := memoryNode{cmqtest.Start(t), t}
	const withIDs = `{"msgId":"1","msgBody":"x","groupId":"a","dedupId":"d"}
{"msgId":"2","msgBody":"x","groupId":"a","dedupId":"d"}
{"msgId":"3","msgBody":"x","groupId":"b","dedupId":"d"}
`
	for queue, c := range map[string]struct {
		flags, input, warning string
		keptIDs               int
	}{
		"fifo":       {"--fifo --dedup-window 5m", withIDs, "line 2 and an earlier line are different messages", 1},
		"per-group":  {"--fifo --dedup-window 5m --dedup-per-group", withIDs, "line 2 and", 2},
		"by-content": {"--fifo --dedup-window 5m --dedup-by-content", strings.ReplaceAll(withIDs, `,"dedupId":"d"`, ""), "line 2 and", 0},
		"plain":      {"", withIDs, "does not deduplicate", 0},
	} {
		n.run(strings.Fields("queue create " + queue + " " + c.flags)...)
		require.Contains(t, n.pipe(c.input, "send", queue, "--jsonl"), c.warning, queue)
		peeked := n.run("queue", "peek", queue, "--state", "all", "-o", "json")
		require.Equal(t, 3, strings.Count(peeked, "\n"), queue)
		require.Equal(t, c.keptIDs, strings.Count(peeked, `"dedupId":"d"`), queue)
	}
}

func TestAdviceOnCSVColumnsKeepsTheKeys(t *testing.T) {
	n := memoryNode{cmqtest.Start(t), t}
	for i, c := range []struct{ head, advice, flags string }{
		{"body", "--ignore-column", "--ignore-column remarks"}, {"text", "--body-column", "--body-column text"},
	} {
		queue, input := []string{"one", "two"}[i], c.head+",groupId,dedupId,priority,remarks\nx,g,d,high,none\n"
		n.run("queue", "create", queue, "--dedup-window", "5m")
		code, _, errs := n.try(input, "send", queue, "--csv")
		require.Equal(t, exit.Usage, code)
		require.Contains(t, errs, c.advice)
		n.pipe(input, strings.Fields("send "+queue+" --csv "+c.flags)...)
		require.Contains(t, n.run("queue", "peek", queue, "-o", "json"), `"groupId":"g","dedupId":"d","priority":"high"`)
	}
}

func TestCommandsShowTheIDThatTheSenderGot(t *testing.T) {
	n := memoryNode{cmqtest.Start(t), t}
	url := n.aws("sqs", "CreateQueue", "QueueName", "q")["QueueUrl"]
	id := n.aws("sqs", "SendMessage", "QueueUrl", url, "MessageBody", "x", "MessageAttribute.1.Name", "total",
		"MessageAttribute.1.Value.DataType", "Number", "MessageAttribute.1.Value.StringValue", "5")["MessageId"]
	require.Contains(t, n.run("queue", "peek", "q", "--id", id), "\n"+id+" ")
	require.Contains(t, n.run("queue", "peek", "q", "-o", "json"), `"msgUuid":"`+id+`"`)
	require.Regexp(t, id+` .*"type":"Number"`, n.run("receive", "q"))
}

// A queue does not remember the id of a message that a topic delivers, so a different message can take that id.
func TestCopyThatADifferentMessageSuppressesIsAFailure(t *testing.T) {
	n := memoryNode{cmqtest.Start(t), t}
	n.run("queue", "create", "q", "--dedup-window", "1h")
	n.run("topic", "create", "t")
	n.run("subscription", "create", "t", "s", "--queue", "q")
	n.run("topic", "publish", "t", "published", "--dedup-id", "z")
	published := n.run("receive", "q", "--wait", "20s", "--delete", "-o", "json")
	n.run("send", "q", "direct", "--dedup-id", "z")
	requireRefusal := func(input string, command ...string) {
		t.Helper()
		code, _, errs := n.try(input, append(command, "--jsonl")...)
		require.Equal(t, exit.Failure, code, errs)
		require.Contains(t, errs, "has dropped 1 of the")
		require.Contains(t, errs, "--new-dedup-ids")
	}
	requireRefusal(published, "send", "q")
	direct := n.run("receive", "q", "--delete", "-o", "json")
	requireRefusal(published+direct, "send", "q")

	n.run("send", "q", "other", "--dedup-id", "y")
	requireRefusal(published+strings.Replace(published, `"dedupId":"z"`, `"dedupId":"y"`, 1), "send", "q")

	n.run("topic", "create", "kept", "--rewind", "1h")
	n.run("topic", "publish", "kept", "other", "--dedup-id", "z")
	requireRefusal(published, "topic", "publish", "kept")

	n.run("queue", "create", "spare", "--dedup-window", "1h")
	require.Empty(t, n.pipe(published, "send", "spare", "--jsonl"))
	require.Contains(t, n.pipe(published, "send", "spare", "--jsonl"), "was not stored", "a second run succeeds")
}
