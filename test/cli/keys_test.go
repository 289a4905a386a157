//go:build integration

package cli_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/exit"
)

func TestSendAndReceiveWithKeys(t *testing.T) {
	url := newHTTPServer(t)
	mustRun(t, url, "queue", "create", "q", "--dedup-window", "5m")
	mustRun(t, url, "queue", "create", "copy", "--dedup-window", "5m")
	send := []string{"send", "q", "x", "--group", "g", "--dedup-id", "d", "--priority", "high"}
	require.Equal(t, mustRun(t, url, send...), mustRun(t, url, send...), "a duplicate gets the first id")

	const keys = `"groupId":"g","dedupId":"d","priority":"high"`
	require.Contains(t, mustRun(t, url, "queue", "peek", "q", "-o", "json"), keys)
	received := mustRun(t, url, "receive", "q", "--limit", "5", "-o", "json")
	require.Equal(t, 1, strings.Count(received, keys))
	code, _, errs := call(t, url, received, "send", "copy", "--jsonl")
	require.Equal(t, exit.OK, code, errs)
	table := collapseSpaces(mustRun(t, url, "receive", "copy"))
	require.Contains(t, strings.ToLower(table), "sent group dedup id priority body")
	require.Contains(t, table, " g d high x")

	mustRun(t, url, "topic", "create", "t")
	mustRun(t, url, "subscription", "create", "t", "s", "--queue", "copy")
	mustRun(t, url, "topic", "publish", "t", "y", "--group", "p", "--priority", "low")
	require.Contains(t, mustRun(t, url, "receive", "copy", "--wait", "10s", "-o", "json"), `"groupId":"p","priority":"low"`)

	for _, wrong := range [][]string{{"x", "--group", "a b"}, {"x", "--priority", "1"}, {"x", "y", "--dedup-id", "d"}, {"--lines", "--dedup-id", "d"}} {
		code, _, _ := call(t, url, "", append([]string{"send", "q"}, wrong...)...)
		require.Equal(t, exit.Usage, code, wrong)
	}
}

func TestTopicDeduplicatesForItsWindow(t *testing.T) {
	url := newHTTPServer(t)
	mustRun(t, url, "topic", "create", "t", "--rewind", "1h")
	exported, elsewhere := mustRun(t, url, "export"), newHTTPServer(t)
	require.NotContains(t, exported, "dedup-window:", "the default would count as a choice")
	require.Contains(t, exported, "unset: [dedup-window")
	mustRun(t, elsewhere, "apply", "-f", fileWith(t, exported))
	require.Equal(t, exported, mustRun(t, elsewhere, "export"))
	require.Contains(t, collapseSpaces(mustRun(t, url, "topic", "show", "t")),
		"dedup window 5m0s (default) Idempotency-Key used as the deduplication id")
	require.Contains(t, collapseSpaces(mustRun(t, url, "topic", "show", "t", "-o", "json")),
		`"dedupWindowSeconds": 300, "usesIdempotencyKey": true`)
	first := mustRun(t, url, "topic", "publish", "t", "x", "--dedup-id", "d")
	code, out, errs := call(t, url, `{"body":"y","dedupId":"d"}`, "topic", "publish", "t", "--jsonl")
	require.Zero(t, code, errs)
	require.Equal(t, first, out)
	require.Contains(t, errs, "it is a duplicate of message")

	_, _, errs = call(t, url, "", "topic", "set", "t", "--dedup-window", "24h")
	require.Contains(t, errs, "topic t accepts messages with deduplication ids at")

	require.Regexp(t, `dedup window +0s`, mustRun(t, url, "topic", "set", "t", "--dedup-window", "0s"))
	require.Contains(t, mustRun(t, url, "export"), "dedup-window: 0s")
	require.Contains(t, collapseSpaces(mustRun(t, url, "topic", "show", "t", "-o", "json")),
		`"dedupWindowSeconds": 0, "usesIdempotencyKey": false`)
	code, _, errs = call(t, url, "", "topic", "publish", "t", "x", "--dedup-id", "d")
	require.Equal(t, exit.Failure, code)
	require.Contains(t, errs, "the topic does not deduplicate")

	code, _, errs = call(t, url, "", "topic", "create", "f", "--fifo", "--dedup-window", "0s")
	require.Equal(t, exit.Failure, code)
	require.Contains(t, errs, "a FIFO topic always deduplicates")
}

func TestFileKeepsTheOrderOfEachGroup(t *testing.T) {
	url := newHTTPServer(t)
	mustRun(t, url, "queue", "create", "q", "--fifo")
	input, want := "body,group\n", make(map[string][]string)
	for i := range 40 {
		cell, group := fmt.Sprint("g", i%3), fmt.Sprint("g", i%3)
		if i%3 == 0 {
			cell, group = "", "default"
		}
		input += fmt.Sprintf("%d,%s\n", i, cell)
		want[group] = append(want[group], fmt.Sprint(i))
	}
	mustRun(t, url, "send", "q", "--csv", "--file", fileWith(t, input), "--group", "default", "--resume")
	got := make(map[string][]string)
	for line := range strings.Lines(mustRun(t, url, "receive", "q", "--limit", "100", "--delete", "-o", "json")) {
		var m struct{ MsgBody, GroupID string }
		require.NoError(t, json.Unmarshal([]byte(line), &m))
		got[m.GroupID] = append(got[m.GroupID], m.MsgBody)
	}
	require.Equal(t, want, got)
}

// With --body-column these columns are ignored, because their names are common in files that were not made for cmq.
func TestBodyColumnIgnoresColumnsNamedLikeKeys(t *testing.T) {
	url := newHTTPServer(t)
	mustRun(t, url, "queue", "create", "q")
	code, _, errs := call(t, url, "text,group,priority\nx,Sales team,P1\n", "send", "q", "--csv", "--body-column", "text")
	require.Equal(t, exit.OK, code, errs)
	require.Contains(t, errs, `"priority"`, "the user is told")
	require.NotContains(t, mustRun(t, url, "receive", "q", "-o", "json"), "groupId")
}

func TestGroupSettingsAreShownExportedAndApplied(t *testing.T) {
	url := newHTTPServer(t)
	mustRun(t, url, "queue", "create", "plain")
	require.NotContains(t, mustRun(t, url, "queue", "show", "plain"), "dedup")
	mustRun(t, url, "queue", "create", "q", "--fifo", "--dedup-window", "5m", "--dedup-per-group", "--shards", "2")
	const groupRows = "dedup window 5m0s fifo yes dedup by content yes dedup per group yes shards 2"
	require.Contains(t, collapseSpaces(mustRun(t, url, "queue", "set", "q", "--dedup-by-content")), groupRows)
	code, _, errs := call(t, url, "", "queue", "set", "q", "--fifo=false")
	require.Equal(t, exit.Failure, code)
	require.Contains(t, errs, "cannot be changed")

	exported, other := mustRun(t, url, "export"), newHTTPServer(t)
	mustRun(t, other, "apply", "-f", fileWith(t, exported))
	require.Equal(t, exported, mustRun(t, other, "export"))
	require.Contains(t, collapseSpaces(mustRun(t, other, "queue", "show", "q")), groupRows)
	mustRun(t, url, "apply", "-f", fileWith(t, "queues:\n  plain: {fifo: false, shards: 1}\n  q: {fifo: true, shards: 2, dedup-by-content: false}\n"))
	require.NotContains(t, mustRun(t, url, "queue", "show", "q"), "by content")

	for definition, want := range map[string]string{
		"plain: {fifo: true}": "fifo is chosen when a queue is created", "q: {fifo: false}": "fifo is chosen when a queue is created",
		"q: {shards: 3}": "the number of shards is chosen", "new: {dedup-by-content: true}": "needs a window",
	} {
		code, out, errs := call(t, url, "", "apply", "-f", fileWith(t, "queues:\n  "+definition+"\n"))
		require.NotEqual(t, exit.OK, code, definition)
		require.Contains(t, out+errs, want)
	}
}

func TestSettingsThatImplyALowRateSaySo(t *testing.T) {
	url := newHTTPServer(t)
	notices := func(input, command string) string {
		code, _, errs := call(t, url, input, strings.Fields(command)...)
		require.Equal(t, exit.OK, code, errs)
		return errs
	}
	require.Contains(t, notices("", "queue create q --dedup-window 24h"), "at 24.3/s")
	require.NotContains(t, notices("", "queue set q --dedup-window 5m"), "on average")
	require.Contains(t, notices("", "queue set q --max-dedup-ids 3000"), "at 10/s")
	require.Contains(t, notices("queues: {r: {dedup-window: 24h}}", "apply -f -"), "at 24.3/s")
}
