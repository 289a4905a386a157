//go:build integration

package cli_test

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/bench"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// call runs one command line against endpoint, and returns the exit code and the output.
func call(t *testing.T, endpoint, stdin string, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	var out, errs bytes.Buffer
	a := &app.App{Stdin: strings.NewReader(stdin), Stdout: &out, Stderr: &errs,
		Environ: []string{"HOME=" + t.TempDir(), "CMQ_ENDPOINT=" + endpoint, "CMQ_SECRET_ID=AKIDa", "CMQ_SECRET_KEY=b"}}
	code = cli.Run(t.Context(), a, cli.StartNode, args)
	return code, out.String(), errs.String()
}

func TestSendReceiveDelete(t *testing.T) {
	_, url := newFakeService(t)
	code, _, errs := call(t, url, "", "send", "q", "x")
	require.Equal(t, exit.Failure, code)
	require.Contains(t, errs, "cmq queue create q")

	code, out, _ := call(t, url, "", "queue", "create", "q")
	require.Equal(t, exit.OK, code)
	require.Contains(t, out, "queue-1")
	code, out, _ = call(t, url, "", "send", "q", "one", "two\n")
	require.Equal(t, exit.OK, code)
	require.Equal(t, "1\n2\n", out)
	code, out, _ = call(t, url, "three\n", "send", "q", "-o", "json")
	require.Equal(t, exit.OK, code)
	require.Equal(t, "{\"msgId\":\"3\"}\n", out)
	code, out, _ = call(t, url, "four\n\nfive\n", "send", "q", "--lines")
	require.Equal(t, exit.OK, code)
	require.Equal(t, "4\n5\n", out)

	_, out, _ = call(t, url, "", "receive", "q", "--limit", "2", "--body")
	require.Equal(t, "one\ntwo\n\n", out)
	code, out, _ = call(t, url, "", "receive", "q", "-o", "json")
	require.Equal(t, exit.OK, code)
	var m printedMessage
	require.NoError(t, json.Unmarshal([]byte(out), &m))
	require.Equal(t, "three\n", m.Body)
	require.Equal(t, "2023-11-14T22:13:20Z", m.Enqueued.Format(time.RFC3339))
	code, out, _ = call(t, url, "", "delete", "q", m.Handle)
	require.Equal(t, exit.OK, code)
	require.Equal(t, "deleted  1\n", out)
	code, _, errs = call(t, url, "", "delete", "q", m.Handle)
	require.Equal(t, exit.Failure, code)
	require.Contains(t, errs, "the visibility timeout has ended")
	code, out, _ = call(t, url, "", "receive", "q", "--limit", "20", "--delete")
	require.Equal(t, exit.OK, code)
	require.Contains(t, out, "five")
	code, out, _ = call(t, url, "", "receive", "q", "-o", "json")
	require.Equal(t, exit.NoMessage, code)
	require.JSONEq(t, `{"error":{"exit":3,"message":"BatchReceiveMessage: no message (code 7000, module 10200, request 1)",`+
		`"code":7000,"module":10200,"requestId":"1"}}`, out)
}

func TestDestructiveCommandsAsk(t *testing.T) {
	f, url := newFakeService(t)
	call(t, url, "", "queue", "create", "q")
	for _, answer := range []string{"", "\n", "p\n", "yes\n"} {
		code, _, errs := call(t, url, answer, "queue", "delete", "q")
		require.Equal(t, exit.Usage, code)
		require.Contains(t, errs, "to delete it: \ncmq: not confirmed, so nothing was done")
		require.Contains(t, errs, "The queue is at "+url+", which comes from CMQ_ENDPOINT.\n", "it may not be the cluster that is meant")
	}
	require.Len(t, f.queues, 1)
	code, _, _ := call(t, url, "q\n", "queue", "delete", "q")
	require.Equal(t, exit.OK, code)
	require.Empty(t, f.queues)
	call(t, url, "", "queue", "create", "q")
	code, _, _ = call(t, url, "", "queue", "delete", "q", "--yes")
	require.Equal(t, exit.OK, code)
}

func TestUsageErrors(t *testing.T) {
	for line, want := range map[string]string{
		"sned":                                   `unknown command "sned" for "cmq"; did you mean: cmq send`,
		"queue crate":                            `unknown command "crate" for "cmq queue"; did you mean: cmq queue create`,
		"zzzzz":                                  `unknown command "zzzzz" for "cmq"; see: cmq --help`,
		"send --dealy 1s q":                      `unknown flag: --dealy; did you mean --delay?`,
		"send q x --group-id g":                  `unknown flag: --group-id; did you mean --group?`,
		"site standalone x":                      `unexpected argument "x"`,
		"send --delay 5 q":                       `invalid argument "5" for "--delay"`,
		"send --delay -1s q x":                   `a duration cannot be negative`,
		"queue set q --polling-wait=-1m":         `a duration cannot be negative`,
		"queue create q --max-size 64X":          `sizes are written as 65536, 64K or 1M`,
		"queue create q --max-size -1":           `a size must be from 0 to`,
		"queue create q --max-messages 5m":       `invalid argument "5m" for "--max-messages" flag: "5m" is not a whole number`,
		"receive q --limit 99999999999999999999": `is too large or too small`,
		"bench --rate x":                         `invalid argument "x" for "--rate" flag: must be a number`,
		"subscription set t s --http u":          `did you mean --url?`,
		"subscription set t s --header a=b":      `did you mean --push-header or --filter-header?`,
		"subscription set t s --endpoint u":      `--url changes the URL of the subscription`,
		"queue delete q --force":                 `did you mean --yes?`,
		"queue delete q -y":                      `did you mean --yes?`,
		"queue create q --visibility 1m":         `did you mean --visibility-timeout?`,
		"receive q --timeout 1m":                 `did you mean --wait or --visibility-timeout?`,
		"receive q -n 5":                         `did you mean --limit?`,
		"queue rename a b":                       `a queue cannot be renamed`,
		"send":                                   `QUEUE is missing; usage: cmq send QUEUE`,
		"receive q extra":                        `unexpected argument "extra"`,
		"receive q --limit 0":                    `--limit must be at least 1`,
		"receive q --wait 31s":                   `--wait must be between 0s and 30s`,
		"extend q h":                             `the time must be between 1s and 12h`,
		"release q h --uncounted --delay 1s":     `cannot be used with --delay`,
		"receive q --visibility-timeout 0s":      `--visibility-timeout must be between 1s and 12h`,
		"send q -5":                              `put -- before it, as in: cmq send orders -- -5`,
		"send q --lines x":                       `--lines reads standard input or --file, and cannot be combined with a BODY`,
		"send q --csv cli_test.go":               `--csv reads standard input, not an argument; to read the file, use: --csv --file cli_test.go`,
		"send q --csv --jsonl":                   `use only one of --lines, --jsonl and --csv`,
		"send q x --file y":                      `--file y cannot be combined with a BODY`,
		"send q --file nowhere":                  `nowhere: no such file`,
		"send q --file .":                        `. is a directory`,
		"send q --lines --body-column x":         `--body-column needs --csv`,
		"send q --from-line 2":                   `--from-line needs`,
		"send q --lines --from-line 0":           `--from-line must be at least 1`,
		"send q x --encoding gbk":                `--encoding needs --lines`,
		"send q --lines --encoding klingon":      `unknown --encoding "klingon"`,
		"receive q -o yaml":                      `unknown output format "yaml"`,
		"receive q --context nowhere":            `there is no context "nowhere"`,
		"queue create":                           `NAME is missing`,
		"queue create q --dead-letter d":         `--dead-letter NAME must be given together with`,
		"queue set q":                            `nothing to change`,
		"queue peek q --limit 0":                 `--limit must be at least 1`,
		"queue decide q commit":                  `ID is missing`,
		"queue decide q keep 1":                  `the decision must be commit or rollback, not "keep"`,
		"queue rewind q --to yesterday":          `"yesterday" is not a valid time`,
		"queue rewind q --to 1h --id 7":          `give exactly one of`,
		"queue rewind q --to 10":                 `--to 10 needs a unit, such as 10m for minutes ago`,
		"bench --mode sideways":                  `--mode must be`,
		"bench --mode receive --rate 5":          `--rate cannot be negative, and cannot be used with --mode receive`,
		"bench --connections 0":                  `--connections must be between 1 and 1024`,
		"bench --endpoint tcp://127.0.0.1:1":     `add --endpoint http://HOST:PORT, or use existing queues with --queue`,
		"queue list --endpoint tcp://a:1":        `ListQueueLoad is available only over HTTP; add --endpoint http://HOST:PORT`,
		"send q x --endpoint tcp://a":            `is not of the form tcp://HOST:PORT`,
		"dev --nodes 0":                          `--nodes must be between 1 and 9`,
		"server --node-id x --log-level wrn":     `did you mean "warn"?`,
		"send q x --endpoint nonsense":           `is not of the form http://HOST:PORT`,
		"queue list --endpoint 127.0.0.1:1":      `tcp://HOST:PORT; did you mean http://127.0.0.1:1?`,
	} {
		code, _, errs := call(t, "http://127.0.0.1:1", "", strings.Fields(line)...)
		require.Equal(t, exit.Usage, code, line)
		require.Contains(t, errs, want, line)
	}
}

// TestVariablesOverrideContext checks that environment variables override the current context, and that selecting the context warns
// about this.
func TestVariablesOverrideContext(t *testing.T) {
	dir := t.TempDir()
	run := func(variables, line string) (out, errs string) {
		var o, e strings.Builder
		a := &app.App{Stdin: strings.NewReader(""), Stdout: &o, Stderr: &e, Environ: append(strings.Fields(variables), "XDG_CONFIG_HOME="+dir)}
		require.Equal(t, exit.OK, cli.Run(t.Context(), a, cli.StartNode, strings.Fields(line)), e.String())
		return collapseSpaces(o.String()), e.String()
	}
	const add = "context add dev --endpoint http://127.0.0.1:1 --secret-id i --secret-key k"
	out, errs := run("", add)
	require.Equal(t, "saved, and in use from now on dev", out)
	require.Empty(t, errs)
	for _, row := range []struct{ variables, unset string }{
		{"CMQ_ENDPOINT=http://127.0.0.1:2 CMQ_SECRET_ID=j CMQ_SECRET_KEY=l", "CMQ_ENDPOINT CMQ_SECRET_ID CMQ_SECRET_KEY"},
		{"CMQ_ENDPOINT=http://127.0.0.1:2", "CMQ_ENDPOINT"},
		{"CMQ_CONTEXT=other", "CMQ_CONTEXT"},
	} {
		for _, line := range []string{"context use dev", add} {
			out, errs = run(row.variables, line)
			require.Contains(t, out, "in use when the variables are unset dev")
			require.Contains(t, errs, "unset "+row.unset+"\n")
		}
		_, errs = run(row.variables, "context list")
		require.Contains(t, errs, "override the context dev")
	}
	out, errs = run("CMQ_ENDPOINT=http://127.0.0.1:1 CMQ_CONTEXT=dev", "context use dev") // the variables agree with the context
	require.Equal(t, "in use from now on dev", out)
	require.Empty(t, errs)
}

// TestEndpointOfTheEnvironment checks that an error about CMQ_ENDPOINT names the variable, and that a space after a comma is
// accepted.
func TestEndpointOfTheEnvironment(t *testing.T) {
	code, _, errs := call(t, "localhost:7670", "", "queue", "list")
	require.Equal(t, exit.Usage, code)
	require.Contains(t, errs, `CMQ_ENDPOINT: endpoint "localhost:7670" is not of the form`)
	require.Contains(t, errs, "did you mean http://localhost:7670?")
	_, url := newFakeService(t)
	code, _, errs = call(t, url+", "+url, "", "queue", "list")
	require.Equal(t, exit.OK, code, errs)
}

func TestBenchAgainstAService(t *testing.T) {
	for _, args := range []string{"--mode send --batch-size 1", "--mode both --queues 2 --rate 2000",
		"--mode receive --prefill 100 --size 70000 --outstanding 8 --duration 60s"} {
		f, url := newFakeService(t)
		began := time.Now()
		code, out, errs := call(t, url, "", append(strings.Fields("bench -o json --duration 200ms --warmup 0s --outstanding 4 --pid 1"), strings.Fields(args)...)...)
		require.Equal(t, exit.OK, code, errs)
		var r bench.Result
		require.NoError(t, json.Unmarshal([]byte(out), &r))
		require.Empty(t, r.Errors)
		require.Positive(t, r.Sent+r.Received)
		require.Empty(t, f.queues, "the queues are deleted")
		switch r.Mode {
		case "send":
			require.Zero(t, r.Received)
			require.Positive(t, r.SendLatency.P50)
		case "both":
			require.Positive(t, r.EndToEnd.Count)
			require.LessOrEqual(t, float64(r.Sent), float64(r.Batch)+r.Rate*time.Since(began).Seconds(), "--rate limits the senders")
		case "receive":
			require.EqualValues(t, 100, r.Received)
			require.Positive(t, r.ReceiveLatency.Count)
			require.Positive(t, r.DeleteLatency.Count)
		}
	}
}

// With -o json, every command calls a queue's fields name and id.
func TestJSONFieldNamesAreConsistent(t *testing.T) {
	_, url := newFakeService(t)
	for _, line := range []string{"queue create q", "queue list", "queue show q"} {
		_, out, _ := call(t, url, "", append(strings.Fields(line), "-o", "json")...)
		require.Contains(t, out, `"name": "q"`, line)
	}
	_, out, _ := call(t, url, "", "queue", "list", "-o", "json")
	require.JSONEq(t, `[{"name": "q", "id": "queue-1"}]`, out)
	call(t, url, "", "queue", "delete", "q", "--yes")
	_, out, _ = call(t, url, "", "queue", "list", "-o", "json")
	require.Equal(t, "[]\n", out)
}

// TestOldestMessage checks that the time of the oldest message is shown only if there is a message, and that sizes may have units.
func TestOldestMessage(t *testing.T) {
	url := newHTTPServer(t)
	mustRun(t, url, "queue", "create", "q", "--max-size", "128K")
	shown := collapseSpaces(mustRun(t, url, "queue", "show", "q"))
	require.Contains(t, shown, "oldest message none waiting receives 0 ")
	require.Contains(t, shown, " max messages 1000000000 max size 131072 bytes ")
	mustRun(t, url, "send", "q", "x")
	require.Contains(t, collapseSpaces(mustRun(t, url, "queue", "show", "q")), "oldest message 20")
}
