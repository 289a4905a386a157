//go:build integration

package cli_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/output"
)

// TestEveryQueueSettingReachesTheServer fails if the command line or the SDK lacks a number of api.QueueTable.
func TestEveryQueueSettingReachesTheServer(t *testing.T) {
	t.Parallel()
	url := newHTTPServer(t)
	for _, n := range api.QueueTable(new(api.QueueSettings), new(api.QueueAttributes), new(api.DefaultLimits())).Changeable() {
		if n.Type > api.SecondsSetting {
			continue
		}
		number := n.Range.Min + 7 // differs from every default
		shown, written := strconv.FormatInt(number, 10), strconv.FormatInt(number, 10)
		if _, isDuration := n.Value.(*time.Duration); isDuration {
			d := time.Duration(number) * time.Second
			shown, written = d.String(), output.Duration(d)
		}
		row := " " + strings.ReplaceAll(n.Flag, "-", " ") + " " + shown + " "
		showsValue := func(queue string) {
			require.Contains(t, collapseSpaces(mustRun(t, url, "queue", "show", queue))+" ", row, queue)
		}

		// The feature that the setting tunes is on.
		key, value := "transactional", fmt.Sprint(n.Section == api.TransactionSection)
		needs := map[string]string{"maxDedupIds": "dedup-window", "maxRetryDelaySeconds": "retry-delay"}
		if needs[n.Name] != "" {
			key, value = needs[n.Name], "1s"
		}
		feature := "--" + key + "=" + value
		mustRun(t, url, "queue", "create", "created-"+n.Flag, feature, "--"+n.Flag, written)
		showsValue("created-" + n.Flag)
		require.Contains(t, mustRun(t, url, "export"), fmt.Sprintf(" %s: %s\n", n.Flag, written))

		mustRun(t, url, "queue", "create", "set-"+n.Flag, feature)
		mustRun(t, url, "queue", "set", "set-"+n.Flag, "--"+n.Flag, written)
		showsValue("set-" + n.Flag)

		file := fmt.Sprintf("queues:\n  applied-%s: {%[1]s: %s, %s: %s}\n", n.Flag, written, key, value)
		mustRun(t, url, "apply", "-f", fileWith(t, file))
		showsValue("applied-" + n.Flag)
	}
}

func TestTagFlagsChangeOnlyTheNamedTags(t *testing.T) {
	t.Parallel()
	url := newHTTPServer(t)
	for _, kind := range []string{"queue", "topic"} {
		mustRun(t, url, kind, "create", "x", "--tag", "a=1", "--tag", "b=2", "--tag", "c=")
		require.Contains(t, collapseSpaces(mustRun(t, url, kind, "set", "x", "--tag", "a-", "--tag", "b=x=y-")), "tag b=x=y- tag c= ")
		require.Contains(t, collapseSpaces(mustRun(t, url, kind, "show", "x", "-o", "json")), `"tags": { "b": "x=y-", "c": "" }`)
		requireFailure(t, url, "write NAME=VALUE", kind, "set", "x", "--tag", "a")
	}
}

func TestAwaitedDeadLetterPolicyIsSetShownAndRemoved(t *testing.T) {
	t.Parallel()
	url := newHTTPServer(t)
	mustRun(t, url, "queue", "create", "q", "--awaited-dead-letter", "failed", "--max-receives", "4")
	require.Contains(t, mustRun(t, url, "queue", "show", "q"), "none until failed is created, then after 4 receives")
	require.Contains(t, collapseSpaces(mustRun(t, url, "export")), "awaited-dead-letter: failed max-receives: 4")
	mustRun(t, url, "queue", "set", "q", "--no-dead-letter")
	require.NotContains(t, mustRun(t, url, "export"), "awaited")
}
