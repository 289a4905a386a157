//go:build integration

package cli_test

import (
	"encoding/json"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/cmqtest"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/commands/servercmd"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// warnings runs a command that must succeed, and returns its standard error.
func (r *deadLetterRig) warnings(line string) string {
	r.t.Helper()
	code, _, errs := call(r.t, r.server, "", strings.Fields(line)...)
	require.Equal(r.t, exit.OK, code, errs)
	return errs
}

func TestOnlyNewResourcesGetTheSafeDefaults(t *testing.T) {
	r := newDeadLetterRig(t)
	r.run("queue create 1old --max-size 64K --max-messages 100000000")
	r.run("topic create old --retention 24h")
	file := fileWith(t, "queues: {1old: {}, 2new: {}}\ntopics: {old: {}, new: {subscriptions: {s: {queue: 1old}}}}")
	require.Empty(t, r.warnings("apply -f "+file))
	require.Empty(t, r.warnings("diff -f "+file))
	for line, want := range map[string]string{
		"queue show left": `"max-size": "1M"`, "queue show 2new": `"max-size": "1M"`,
		"queue show 1old": `"max-size": "64K"`,
		"topic show new":  "345600", "topic show old": "86400", "topic set new --max-size 256K": "345600",
	} {
		require.Contains(t, r.run(line+" -o json"), want, line)
	}
	for name, want := range map[string]string{"left": "1000000000", "2new": "1000000000", "1old": "100000000"} {
		require.Regexp(t, `"max-messages": ?`+want+`\b`, r.run("queue show "+name+" -o json"), name)
	}
	r.run("topic set old --retention 15d")
}

func TestOnlyTheFormatsOfSNSWarnOfASmallQueue(t *testing.T) {
	n := memoryNode{cmqtest.Start(t), t}
	n.says("queue create small --max-size 64K")
	n.says("queue create large")
	n.says("topic create news")
	apply := func(subscription string) string {
		return "apply -f " + fileWith(t, "topics: {other: {subscriptions: {"+subscription+"}}}")
	}
	for _, step := range []struct {
		line     string
		warnings int
	}{
		{"subscription create news plain --queue small", 0},
		{"subscription create news sns --queue small --format sns", 1},
		{"subscription create news large --queue large --format sns", 0},
		{"topic set news --max-size 512K", 1},
		{apply("plain: {queue: small}"), 0},
		{apply("sns: {queue: small, format: sns-raw}"), 1},
	} {
		code, _, errs := n.try("", strings.Fields(step.line)...)
		require.Equal(t, exit.OK, code, errs)
		require.Equal(t, step.warnings, strings.Count(errs, "accepts only 65536"), step.line)
	}
}

func TestTopicIsCreatedAtAServerWithoutLongRetention(t *testing.T) {
	f, server := newFakeService(t)
	f.intercept = func(form url.Values) object {
		if form.Has("msgRetentionSeconds") {
			refusal := refuse(4000, 10350, "parameter msgRetentionSeconds value or length is out of range")
			refusal["reason"], refusal["reasonArgs"] = api.ErrParameterRange("").Reason, []string{"msgRetentionSeconds"}
			return refusal
		}
		return object{"topicId": "topic-1"}
	}
	mustRun(t, server, "topic", "create", "t")
	requireFailure(t, server, "96h is refused", "topic", "create", "t", "--retention", "96h")
}

func TestShorterRetentionSaysWhatExpires(t *testing.T) {
	r := newDeadLetterRig(t)
	r.run("topic create t")
	r.run("subscription create t s --http http://127.0.0.1/ --agent absent")
	exported := fileWith(t, r.run("export"))
	r.run("send left a b")
	r.run("topic publish t a b")
	for _, line := range []string{
		"apply --dry-run -f " + fileWith(t, "queues: {left: {retention: 2h}}"),
		"apply --dry-run -f " + fileWith(t, "topics: {t: {retention: 2h}}"),
		"queue set left --retention 1h", "topic set t --retention 1h",
	} {
		require.Regexp(t, `has 2 message.* 2 expire from 2\d+-`, r.warnings(line), line)
	}
	require.Empty(t, r.warnings("queue pause left")+r.warnings("subscription pause t s"))
	require.NotContains(t, r.run("apply -f "+exported), "paused")
	require.Contains(t, r.warnings("apply -f "+fileWith(t, "queues: {left: {paused: false}}")), "ends its pause")
}

func TestCopyOfADelayedMessageKeepsItsDueTime(t *testing.T) {
	r := newDeadLetterRig(t)
	due := func(queue string) time.Time {
		var m struct{ NextVisible time.Time }
		require.NoError(t, json.Unmarshal([]byte(r.run("queue peek "+queue+" --state delayed -o json")), &m))
		return m.NextVisible
	}
	r.run("send left locked")
	r.run("receive left")
	r.run("send left coupon --delay 90d")
	input := " --jsonl --file " + fileWith(t, r.run("queue peek left --state all -o json"))
	r.run("send right --resume" + input)
	require.WithinDuration(t, due("left"), due("right"), time.Hour)
	r.run("send failed --delay 0s" + input)
	require.Empty(t, r.run("queue peek failed --state delayed -o json"))
	r.run("topic create t")
	r.fails("topic publish t"+input, "cannot be delayed")
}

func TestJobDryRunChecksPermissionsAndChangesByIDAreAudited(t *testing.T) {
	t.Parallel()
	withDev(t, t.TempDir(), func(p servercmd.NodeAddrs, _ *devRun) {
		operate := func(line string) string {
			code, out := runLine(line+" --admin "+p.Admin, "")
			require.Equal(t, exit.OK, code, out)
			return out
		}
		keyOf := func(line string) string {
			var key printedKey
			out := operate(line + " -o json")
			require.NoError(t, json.NewDecoder(strings.NewReader(out[strings.Index(out, "{"):])).Decode(&key))
			return " --secret-id " + key.SecretID + " --secret-key " + key.SecretKey
		}
		r, root := &deadLetterRig{t: t, server: "http://" + p.HTTP}, keyOf("account create shop")
		r.run("queue create failed" + root)
		r.run("queue create orders --dead-letter failed --max-receives 1" + root)
		operate("user create anna --account shop")
		operate("user grant anna manager --queue failed --account shop")
		anna := keyOf("key create anna --account shop")
		r.fails("queue redrive failed --dry-run"+anna, "SendMessage")
		r.fails("queue move-messages failed orders --dry-run"+anna, "SendMessage")
		r.run("queue delete-messages failed --search x --dry-run" + anna)
		require.NotContains(t, r.run("job list"+root), "failed")

		ids := strings.Fields(r.run("send orders a b --delay 1h" + root))
		r.run("message cancel orders " + ids[0] + root)
		r.run("message delete orders " + ids[1] + root)
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			_, out := runLine("audit list --admin "+p.Admin, "")
			for _, id := range ids {
				require.Contains(c, out, "shop/orders message "+id)
			}
		}, time.Minute, 200*time.Millisecond)
		found := strings.Join(strings.Fields(operate("audit list -o json --search "+ids[0])), "")
		require.Contains(t, found, `"msgId":"`+ids[0]+`"`)
		require.Regexp(t, `"on":"queue\d+/orders"`, found, "programs compare this value")
		require.NotContains(t, found, ids[1])
	})
}

func TestJSONExportShowsPausesAndDoesNotChangeThem(t *testing.T) {
	r := newDeadLetterRig(t)
	r.run("topic create t")
	r.run("subscription create t s --http http://127.0.0.1/ --agent absent")
	running := r.run("export -o json")
	r.warnings("queue pause left")
	r.warnings("subscription pause t s")
	paused, isPaused := r.run("export -o json"), regexp.MustCompile(`"paused": ?true`)
	require.Len(t, isPaused.FindAllString(paused, -1), 2)
	require.Regexp(t, `"paused": ?false`, running)
	require.Contains(t, r.run("apply -f "+fileWith(t, running)), "nothing to change")

	edited := isPaused.ReplaceAllString(paused, `"paused": false`)
	require.Contains(t, r.warnings("apply -f "+fileWith(t, edited)), "ends its pause")
	require.Equal(t, running, r.run("export -o json"))
	require.Contains(t, r.run("apply -f "+fileWith(t, paused)), "nothing to change")
}
