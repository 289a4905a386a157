//go:build integration

package cli_test

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/cmqtest"
	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/output"
)

func TestPeekLooksIntoEnvelopesAndJobsAskForUnwrap(t *testing.T) {
	n := memoryNode{cmqtest.Start(t), t}
	n.run("queue", "create", "q")
	for id := 16; id <= 18; id++ { // each is longer than the part of a body that a table fetches
		n.run("send", "q", fmt.Sprintf(`{"Type":"Notification","TopicArn":"t","Subject":"paid","Message":"{\"id\":%d}",`+
			`"Signature":"%s","MessageAttributes":{"n":{"Type":"Number","Value":"%[1]d"}}}`, id, strings.Repeat("17", 500)))
	}
	for _, filter := range []string{"--json-path=id=17", "--header=n=17"} {
		_, out, errs := n.try("", "queue", "peek", "q", filter)
		require.Regexp(t, `^ID.*\n.*paid +n=17 +SNS: \{"id":17\}\n$`, out)
		require.Contains(t, errs, "add --unwrap")
		require.Empty(t, n.run("queue", "peek", "q", filter, "--unwrap=false"))
	}
	require.Regexp(t, `^ID.*\n.*"id":17}\n$`, n.run("queue", "peek", "q", "--search", "17"))

	errs := n.pipe("", "queue", "delete-messages", "q", "--json-path", "id=17", "--yes",
		"--secret-id", n.SecretID(), "--secret-key", n.SecretKey())
	require.Regexp(t, `NOT selected.*\n  cmq queue delete-messages q --json-path '?id=17.* --secret-key SECRET --unwrap\n$`, errs)
	require.Equal(t, 3, strings.Count(n.run("queue", "peek", "q", "--body"), "Signature"))

	require.Empty(t, n.pipe("", "queue", "delete-messages", "q", "--json-path", "id=17", "--yes", "--unwrap"))
	require.Regexp(t, `^ID.*\n.*"id":16}\n.*"id":18}\n$`, n.run("queue", "peek", "q"))
}

// A script may delete each message that its search prints.
func TestOutputForScriptsIncludesEnvelopesOnlyOnRequest(t *testing.T) {
	n := memoryNode{cmqtest.Start(t), t}
	n.run("queue", "create", "q")
	const plain, envelope = `{"id":17}`, `{"Type":"Notification","TopicArn":"t","Message":"{\"id\":17}"}`
	bodies := append(slices.Repeat([]string{plain}, 20), envelope, plain) // the envelope is on the second page
	n.run(append([]string{"send", "q"}, bodies...)...)
	for _, format := range []string{"--output=json", "--body"} {
		_, out, errs := n.try("", "queue", "peek", "q", "--all", format, "--json-path=id=17")
		require.Equal(t, 21, strings.Count(out, "\n"))
		require.NotContains(t, out, "Notification")
		require.Contains(t, errs, "to include them, add --unwrap")
		require.Contains(t, n.run("queue", "peek", "q", "--all", format, "--json-path=id=17", "--unwrap"), "Notification")
		require.Contains(t, n.run("queue", "peek", "q", format, "--json-path=Message.id=17"), "Notification")
	}
}

func TestResendEditsThePublishedMessageAndKeepsItsEnvelope(t *testing.T) {
	const head = `{"Type":"Notification","MessageId":"1","TopicArn":"t","Other":[1.0],"Subject":"s","Message":`
	envelope := func(message, attributes string) string {
		return fmt.Sprintf(`%s%q,"MessageAttributes":{%s}}`, head, message, attributes)
	}
	const region, encoding = `"region":{"Type":"String","Value":"eu"}`, `"cmq.bodyEncoding":{"Type":"String","Value":"base64"},`
	const inner = `{"Type":"Notification","MessageId":"2","TopicArn":"u","Message":"a"}`
	old, nested := envelope("old", region)+" ", envelope(inner+" ", region)
	n := memoryNode{cmqtest.Start(t), t}
	n.run("queue", "create", "failed")
	n.run("queue", "create", "q", "--dead-letter", "failed", "--max-receives", "5")
	q := n.Client().Queue("q")
	for _, row := range []struct{ stored, flag, want, header string }{
		{old, "--from=q", old, ""},
		{old, "--body=new", envelope("new", region), ""},
		{old, "--body=\xff", envelope("/w==", encoding+region), ""},
		{old, "--body=" + inner, inner, ""},
		{old, "--remove-header=REGION", head + `"old"}`, ""},
		{old, "--attribute=region:Number=5", envelope("old", `"region":{"Type":"Number","Value":"5"}`), ""},
		{old, "--header=by=ann", envelope("old", `"by":{"Type":"String","Value":"ann"},`+region), "ann"},
		{old, "--remove-envelope", "old", ""},
		{"plain", "--remove-envelope", "plain", ""},
		{nested, "--body=" + inner, envelope(inner, region), ""},
		{nested, "--body=" + old, old, ""},
	} {
		id := strings.TrimSpace(n.run("send", "q", row.stored))
		n.run("message", "dead-letter", "q", id)
		require.Eventually(t, func() bool { return n.run("queue", "peek", "failed") != "" }, time.Minute, time.Millisecond)
		note := n.pipe("", "queue", "resend", "failed", id, row.flag)
		require.Equal(t, row.flag != "--remove-envelope", strings.Contains(note, "still in its SNS envelope"), row.flag)
		m, err := q.Receive(t.Context(), 10*time.Second)
		require.NoError(t, err)
		require.Equal(t, row.want, m.Body, row.flag)
		require.Equal(t, row.header, m.Headers.All()["by"], row.flag)
		require.NoError(t, q.Delete(t.Context(), m.Handle))
	}
}

func TestResendCountsOnlyTheTextOfAnEnvelopeAndCanRemoveIt(t *testing.T) {
	n, topic := withSNSSubscription(t)
	n.run("queue", "create", "failed")
	n.run("queue", "set", "invoices", "--max-size", "256K", "--dead-letter", "failed", "--max-receives", "5")
	text, q := strings.Repeat(`"`, 140_000), n.Client().Queue("invoices") // the envelope escapes each byte
	n.aws("sns", "Publish", "TopicArn", topic, "Message", text, "MessageAttributes.entry.1.Name", "region",
		"MessageAttributes.entry.1.Value.DataType", "String", "MessageAttributes.entry.1.Value.StringValue", "eu")
	next := func() *client.Message {
		m, err := q.Receive(t.Context(), 10*time.Second)
		require.NoError(t, err)
		return m
	}
	m := next()
	require.Greater(t, len(m.Body), 280_000)
	n.run("dead-letter", "invoices", m.Handle)
	n.advanceUntil(m.ID, "queue", "peek", "failed", "-o", "json")
	resend := []string{"queue", "resend", "failed", m.ID, "--keep"}

	n.run(append(resend, "--body", text+"!")...)
	require.Contains(t, next().Body, `\"!"`)
	n.run(append(resend, "--remove-envelope")...)
	m = next()
	require.Equal(t, text, m.Body)
	require.Equal(t, map[string]string{"region": "eu"}, m.Headers.All())

	n.run("queue", "set", "invoices", "--max-size", "700000")
	for _, body := range []string{strings.Repeat("x", 700_001), strings.Repeat(`"`, 600_000)} { // the second envelope exceeds 1 MiB
		code, _, errs := n.try("", append(resend, "--body", body)...)
		require.NotEqual(t, exit.OK, code)
		require.Contains(t, errs, "the --max-size of the queue or topic that it goes to")
		require.NotContains(t, errs, "queue set failed")
	}
}

func TestOnlyATerminalShowsTheSQSIDOfACMQMessage(t *testing.T) {
	n := memoryNode{cmqtest.Start(t), t}
	onTerminal := func(args ...string) string {
		screen, err := os.Create(filepath.Join(t.TempDir(), "screen"))
		require.NoError(t, err)
		defer screen.Close()
		a := &app.App{Stdout: output.TerminalWriter{File: screen}, Stderr: io.Discard, Environ: append(n.Env(), "HOME=/nowhere")}
		require.Equal(t, exit.OK, cli.Run(t.Context(), a, cli.StartNode, args))
		shown, err := os.ReadFile(screen.Name())
		require.NoError(t, err)
		return strings.TrimSpace(string(shown))
	}
	n.run("queue", "create", "q")
	id := onTerminal("send", "q", "x")
	require.Equal(t, n.aws("sqs", "ReceiveMessage", "QueueUrl", "q")["Message.MessageId"], id)
	require.Contains(t, onTerminal("queue", "peek", "q", "--id", id), id)
	require.NotContains(t, onTerminal("queue", "peek", "q", "--id", id, "-o", "json"), id)
	n.run("message", "delete", "q", id, "--force")
	require.Regexp(t, `^\d+\n$`, n.run("send", "q", "x"))
}
